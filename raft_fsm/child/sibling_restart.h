/* sibling_restart.h — one_for_all and rest_for_one: restarts several children in order.
 *
 * The restart advances after each command that changes one of the supervisor's children. It stops
 * the last child that has a node, waits for the agent to confirm, and continues backwards.
 * Then it lets the first child be placed, waits until it runs, and continues forwards. All progress
 * is in the replicated state, so a change of leader does not affect it. Children that an operator
 * stopped, or that have ended for good, are skipped. So are surge replicas, which are never
 * `ordered`. */
#ifndef BROOD_RAFT_FSM_CHILD_SIBLING_RESTART_H
#define BROOD_RAFT_FSM_CHILD_SIBLING_RESTART_H

#include "raft_fsm/store/state.h"

/* The stored child `cause` has ended: restarts it with all its siblings, or with those after it. A
 * restart in progress starts over. No child starts before `not_before_ms`. */
void sibling_restart_begin(struct state *state, const struct child_record *cause,
                           uint64_t not_before_ms);
/* A child of an ordered supervisor was just created: its turn comes when those before it run. */
void sibling_restart_admit(struct state *state, const struct child_record *child);
/* Makes the supervisor idle. The caller clears the children's turns. */
void sibling_restart_end(struct state *state, const char *application);
/* After each command: advances each restart whose children have changed, as far as it can go. */
void sibling_restarts_advance(struct state *state);

#endif
