/* key_timers.h — what happens to sleeping keys as time passes: alarms wake them, unused keys
 * expire, and old receipts and discarded states are freed. The queues for places have timers too.
 * Pure.
 *
 * The command AdvanceKeys does a bounded amount of the work that is due at its own time. The leader
 * only decides when to propose it. */
#ifndef BROOD_RAFT_FSM_COMMANDS_KEY_TIMERS_H
#define BROOD_RAFT_FSM_COMMANDS_KEY_TIMERS_H

#include "raft_fsm/store/state.h"

/* The most keys that one command handles for each kind of timer. */
#define KEY_TIMERS_BATCH 256

/* The names of the services for which AdvanceKeys would make progress at this steady time and date.
 * They are borrowed; the caller unrefs the array. Cost: O(on-demand services). */
GPtrArray *key_timers_due(const struct state *state, uint64_t steady_ms, uint64_t date_ms);

#endif
