/* reports.h — queues the statuses that the control plane has not seen yet, and forms batches of
 * them. Pure. For each name it keeps only the newest status, and the latest earlier status that
 * reports a failed check. At most one batch is in flight. */
#ifndef BROOD_AGENT_SESSION_DECIDE_REPORTS_H
#define BROOD_AGENT_SESSION_DECIDE_REPORTS_H

#include "lib/model/schema/status.pb-c.h"
#include <stddef.h>

struct reports;
struct reports *reports_new(void);
void reports_free(struct reports *reports);

/* Queues a copy of `status`. It replaces a queued status of the same name, unless that status
 * reports a failed check, in which case both are kept in order. */
void reports_put(struct reports *reports, const Brood__ChildStatus *status);
/* Whether statuses are queued and no batch is in flight. */
bool reports_ready(const struct reports *reports);
/* Whether statuses are queued behind the batch in flight. */
bool reports_remain(const struct reports *reports);
/* Whether nothing is queued and no batch is in flight. */
bool reports_idle(const struct reports *reports);

/* Begins a batch with the oldest statuses, at most LIMIT_REPORT_CHILDREN. No other batch may be in
 * flight. The statuses are borrowed until reports_arrived or reports_failed, and the array until
 * the next change. */
Brood__ChildStatus *const *reports_begin_batch(struct reports *reports, size_t *count);
/* The batch was acknowledged. Calls `ended` for each status that has ended (borrowed). */
void reports_arrived(struct reports *reports,
                     void (*ended)(const Brood__ChildStatus *status, void *data), void *data);
/* The batch may not have arrived. Queues its statuses again, except those that are superseded. */
void reports_failed(struct reports *reports);
/* Forgets everything: a new registration reports it all again. */
void reports_clear(struct reports *reports);

/* Returns the pid to show to users: the program's. `status->pid` may be that of its runner. */
int32_t reports_shown_pid(const Brood__ChildStatus *status);

#endif
