/* name_leases.h — registered names + now → those whose time has passed. Pure; times are
 * CLOCK_BOOTTIME in milliseconds.
 *
 * A refresh is an entry of the log, so that it survives the leader; when it came is what the leader
 * alone measures, by its own clock. A new leader gives every name its whole ttl from its first
 * look. So a name may live longer than its ttl, but never goes before it. */
#ifndef BROOD_CONTROLPLANE_DECIDE_NAME_LEASES_H
#define BROOD_CONTROLPLANE_DECIDE_NAME_LEASES_H

#include "raft_fsm/state.h"

struct name_leases;
struct name_leases *name_leases_new(void);
void name_leases_free(struct name_leases *leases);
/* Forgets everything: for a server that has just been elected. */
void name_leases_clear(struct name_leases *leases);

/* Takes note of what was refreshed since the last look, and appends a command that expires what
 * was not (to be freed with brood__command__free_unpacked); it names the refresh that it was
 * decided on, so that a later one wins. Comes round every 100 ms or so; after a gap (this process
 * was stopped) every name has as much longer, since refreshes may wait to be read. Cost: what was
 * refreshed or is due. */
void name_leases_look(struct name_leases *leases, const struct state *state, uint64_t now_ms,
                      GPtrArray *commands);

#endif
