/* due_times.h — evaluates schedules for the leader. Pure, apart from what `load_zone` does.
 *
 * It keeps nothing between calls. The replicated state orders the schedules by their next due time
 * (raft_fsm/store/schedules.h), and each step begins at that time, never at the present. So a new
 * leader has nothing to rebuild, and a schedule that is not due costs nothing. */
#ifndef BROOD_CONTROLPLANE_DECIDE_DUE_TIMES_H
#define BROOD_CONTROLPLANE_DECIDE_DUE_TIMES_H

#include "raft_fsm/store/state.h"

/* As time_zone_load in lib/base/time_zone.h. */
typedef GTimeZone *(*zone_loader)(const char *name, GError **error);

/* Appends one command (commands.h) that advances the schedules which are due at `at_ms` (wall
 * clock) or have no next due time yet; none if there is no such schedule. The work is bounded, so
 * call it again when the command has been applied. Each zone is loaded at most once in a call. */
void due_times_step(const struct state *state, uint64_t at_ms, zone_loader load_zone,
                    GPtrArray *commands);

#endif
