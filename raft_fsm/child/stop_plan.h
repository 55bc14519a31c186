/* stop_plan.h — the plan that every planned stop follows (docs/reference/stopping.md). Pure.
 *
 *   1. Surge. If a replacement may run beside the child, it becomes ready first (surge.h).
 *   2. Leave discovery. child_want_down makes the child `stopping`. There is no way back from here.
 *   3. Delay. The agent lets a ready process serve for its stop_delay.
 *   4. Order. The agent extends that delay for as long as `assigned->stop_after` names a dependent
 *      that is stopping too, on any node. stops_advance maintains that field.
 *   5. Signal. The agent conducts the hand-off, and stops the process as store/stop_settings.h
 * describes.
 *   6. Result. child_unassign records a kill or an unsuccessful exit.
 *
 * An operation only chooses the children and the time, and calls child_plan_stop or
 * child_want_down. It gets the right order if it stops dependents no later than their dependencies:
 * in the same command, or as drain_order_new and rollout/suspension.h arrange it.
 *
 * Step 4 cannot deadlock or starve. A stop waits only for stops that began no later than its own,
 * and never for one that waits for it. The fence ignores the plan, and deadlines cut it short.
 * An agent that shuts down cannot rely on servers, so it carries out step 4 for its node itself. */
#ifndef BROOD_RAFT_FSM_CHILD_STOP_PLAN_H
#define BROOD_RAFT_FSM_CHILD_STOP_PLAN_H

#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/rollouts.h"

/* Begins a planned stop of an assigned child, with a hand-off if its spec has one. `reason` is
 * shown to users. A stop for IDLE, and one for MOVE with a hand-off, is only offered to the agent,
 * which reports whether it proceeds. Any other stop is ordered, and replaces such an offer. */
void child_plan_stop(struct state *state, struct child_record *next,
                     Brood__PlannedStop__Cause cause, const char *reason);
/* Requests that the agent stop the assignment, within `stop_within_ms` unless that is -1. Follows
 * the same plan, but begins no hand-off. */
void child_want_down(struct state *state, struct child_record *next, int64_t stop_within_ms);
/* The same without a deadline. `reason` is shown to users. */
void child_order_stop(struct state *state, struct child_record *next, const char *reason);
/* Makes the stop final, in `phase`. For a stop that the agent has already begun. */
void child_confirm_stop(struct state *state, struct child_record *next,
                        Brood__PendingStop__Phase phase, Brood__PlannedStop__Cause cause);

/* Whether the child's stop is part of the rollout of its step, which may be NULL. */
static inline bool step_has_stopped(const struct step *step, const struct child_record *child)
{
    return step != NULL && (step->state != STEP(WAITING) || child->rare->suspended);
}

/* Records when the stop of `next` began. Called by child_store; `old` may be NULL. */
void stop_plan_record_child(const struct state *state, const struct child_record *old,
                            struct child_record *next);

/* The engine for step 4. It must run after the other engines have settled, so that it sees all the
 * stops that the command begins. */
void stops_advance(struct state *state);

/* A drain can be blocked or cancelled, so it begins a child's stop only when its dependents have
 * left the node. Maps the name of each child that has to stay to that of such a dependent. If
 * `causes`, a set of names, is not NULL, only the waits that these children cause, directly or not,
 * are included. The table owns its strings, and the caller unrefs it. Cost: O(n log n) in the
 * node's children. */
GHashTable *drain_order_new(const struct state *state, const char *node, GHashTable *causes);

#endif
