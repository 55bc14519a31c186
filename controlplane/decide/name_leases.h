/* name_leases.h — expires registered names. Pure; times are CLOCK_BOOTTIME in milliseconds.
 *
 * A refresh is a log entry, so it survives the leader, but only the leader times it, by its own
 * clock. A new leader gives every name its full ttl. So a name may outlive its ttl, but never
 * expires early. */
#ifndef BROOD_CONTROLPLANE_DECIDE_NAME_LEASES_H
#define BROOD_CONTROLPLANE_DECIDE_NAME_LEASES_H

#include "raft_fsm/store/state.h"

struct name_leases;
struct name_leases *name_leases_new(void);
void name_leases_free(struct name_leases *leases);
/* Forgets everything: for a server that has just been elected. */
void name_leases_clear(struct name_leases *leases);

/* Notes new refreshes, and appends a command (commands.h) that expires the overdue names. The
 * command cites each name's last refresh, so a later one wins. Call about every 100 ms. A long gap
 * between calls extends every ttl, because refreshes may be waiting unread. Cost: O(refreshed +
 * due). */
void name_leases_tick(struct name_leases *leases, const struct state *state, uint64_t now_ms,
                      GPtrArray *commands);

#endif
