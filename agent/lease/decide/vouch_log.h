/* vouch_log.h — decides whether a witness vouches for a node, and remembers that for its reports to
 * the leader. Pure: times are CLOCK_BOOTTIME in milliseconds.
 *
 * A witness without a leader vouches for any node. Once it has a leader again, it continues only
 * for stragglers: nodes whose leases the witnesses have kept alive, and that have not regained the
 * leader yet. Safety needs only that the witness holds a lease, and that each report covers every
 * earlier vouch: either the vouch was no later than `any_ms`, or the node's tag is in `tags`. */
#ifndef BROOD_AGENT_LEASE_DECIDE_VOUCH_LOG_H
#define BROOD_AGENT_LEASE_DECIDE_VOUCH_LOG_H

#include "agent/lease/decide/lease.h"
#include "lib/model/lease_parameters.h"

/* A plain value. */
struct vouch_log {
    uint64_t any_ms; /* when it last vouched, or may have, for a node that is not listed below */
    size_t count;
    uint32_t tags[STRAGGLER_TAGS];
    uint64_t vouched_ms[STRAGGLER_TAGS]; /* the last vouch for each of `tags` */
    bool revoked[STRAGGLER_TAGS];        /* by tag, according to the last grant */
};

/* Returns whether the holder of `lease` vouches for a request, and records it if so. `straggler` is
 * the tag in the request, or 0. */
bool vouch_log_request(struct vouch_log *log, const struct lease *lease, unsigned straggler,
                       uint64_t now_ms);
/* Replaces the set of stragglers whose requests are declined. Earlier vouches are still reported.
 */
void vouch_log_set_revoked(struct vouch_log *log, const uint32_t *tags, size_t count);
/* Removes the stragglers that have not asked for a whole lease. Call it before a report. */
void vouch_log_expire(struct vouch_log *log, const struct lease *lease, uint64_t now_ms);

#endif
