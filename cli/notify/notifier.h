/* notifier.h — decides which messages `brood cluster notify` sends, and when. Pure; one thread.
 *
 * The caller repeats: notifier_observe, store notifier_export if it has changed, notifier_next,
 * deliver, notifier_delivered. Storing before the delivery is what gives a message the same id when
 * a successor sends it again. `now_ms` is monotonic; `wall_ms` counts from 1970. */
#ifndef BROOD_CLI_NOTIFY_NOTIFIER_H
#define BROOD_CLI_NOTIFY_NOTIFIER_H

#include "lib/model/json/json_tree.h"
#include "lib/model/schema/api.pb-c.h"
#include <stdint.h>

/* The rate limit: this many messages at once, and one more for each interval. */
#define NOTIFIER_BURST 10
#define NOTIFIER_REFILL_MS 60000
/* The back-off after a failed delivery. */
#define NOTIFIER_RETRY_FIRST_MS 1000
#define NOTIFIER_RETRY_MAX_MS 60000
/* The id of the problem that no leader responds. Its messages are sent first, alone, and regardless
 * of the rate limit. */
#define NOTIFIER_OUTAGE_ID "notifier/outage"

struct notifier;
/* A problem is reported if it is still seen `report_after_ms` after it first was. It has ended when
 * it has been absent for `resolve_after_ms`. */
struct notifier *notifier_new(uint64_t report_after_ms, uint64_t resolve_after_ms);
void notifier_free(struct notifier *notifier);

/* `problems` is the response to GET /v1/problems, and is copied. `is_complete` is false if no
 * leader has responded: then nothing is known about the problems that are not listed, and none of
 * them ends. The same holds for a code that has more problems than are listed. Those, and problems
 * that do not fit into the stored state, are reported together as one with the code
 * "too_many_problems". */
void notifier_observe(struct notifier *notifier, const Brood__ClusterProblems *problems,
                      bool is_complete, uint64_t now_ms, uint64_t wall_ms);
/* Appends a problem of the notifier itself to such a message. `id` begins with "notifier/". The
 * stored state has room for three different ones. */
void notifier_add_own_problem(Brood__ClusterProblems *problems, const char *id, const char *code,
                              const char *detail, const char *advice);

/* The message to deliver now, or NULL; docs/guides/monitoring.md describes it. The caller owns it,
 * and calls notifier_delivered before any other function. */
cJSON *notifier_next(struct notifier *notifier, uint64_t now_ms);
/* After a failure, the same changes are offered again once the back-off has passed. */
void notifier_delivered(struct notifier *notifier, bool succeeded, uint64_t now_ms);

/* What a successor must know, as an object of strings that is valid as `meta` of a registered
 * name. The caller owns it. */
cJSON *notifier_export(const struct notifier *notifier);
/* Adds what notifier_export returned to the problems that are known already. Returns false if it
 * has skipped something that it does not understand. */
bool notifier_restore(struct notifier *notifier, Brood__StringEntry *const *stored, size_t count);

#endif
