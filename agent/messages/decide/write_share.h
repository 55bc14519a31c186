/* write_share.h — paces a child whose large commits would delay the writes of others
 * (docs/design/workers.md#shares-of-the-writes). Pure; times are on any monotonic clock.
 *
 * A node has one report in flight, which carries at most one commit of each child. A small commit
 * therefore delays another by no more than that takes itself, and is never paced. Large ones may
 * occupy the reports for a quarter of the time while others write, and otherwise all of it. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_WRITE_SHARE_H
#define BROOD_AGENT_MESSAGES_DECIDE_WRITE_SHARE_H

#include <stddef.h>
#include <stdint.h>

#define WRITE_SHARE_SMALL_BYTES (8u * 1024)
#define WRITE_SHARE_TEXT                                                                           \
    "reached its share of the cluster's writes, so its commits wait while other children write"

/* Of one child. Zero it. */
struct write_share {
    uint64_t since_ms;  /* when its present run of large commits began */
    uint64_t repaid_us; /* when its past commits will be within its share */
    uint64_t resume_ms; /* its next commit waits until then */
    uint64_t waited_ms; /* since others began to write */
};

/* A commit, and the report that has carried it. */
struct carried_commit {
    size_t bytes, report_bytes; /* the second is the sum of all its commits */
    uint64_t began_ms, ended_ms;
    uint64_t others_ms; /* when the last report began that showed a write of another child */
    bool has_messages;  /* for other children */
};
/* Sets `resume_ms`, which is at most a second away. */
void write_share_charge(struct write_share *share, const struct carried_commit *commit);
/* Whether its large commits have lately taken more than its share. */
bool write_share_is_in_use(const struct write_share *share, uint64_t now_ms);
/* Whether the child has waited for long enough that its status should say so. */
bool write_share_is_exceeded(const struct write_share *share);

#endif
