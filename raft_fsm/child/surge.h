/* surge.h — the first step of a planned stop with start_first: the surge replica NAME.next must be
 * ready before NAME leaves discovery, and stays until NAME is ready again. Pure.
 *
 * A rollout tests a new spec with its surge replica, so its step decides when that has passed and
 * when it goes. Moves, restarts and shutdowns share one that has the child's own spec, and that
 * exists only for as long as the child's record calls for it. */
#ifndef BROOD_RAFT_FSM_CHILD_SURGE_H
#define BROOD_RAFT_FSM_CHILD_SURGE_H

#include "lib/model/fault.h"
#include "raft_fsm/store/revision.h"
#include "raft_fsm/store/state.h"

/* Whether a surge replica with `spec` may run beside the child's present process. */
bool surge_is_possible(const struct child_record *child, const struct spec *spec);
/* Whether the name of the child's surge replica belongs to another child or to a rollout. */
bool surge_name_is_taken(const struct state *state, const struct child_record *child);
/* Creates the child's surge replica, whose name must not be taken. It replaces an earlier one, and
 * then starts only after that has stopped. `spec` is borrowed. */
/* With a NULL `revision`, it gets the child's own spec. */
void surge_create(struct state *state, const struct child_record *child,
                  const struct revision *revision);
/* Whether there is room for a surge replica as well, if `spec` makes the child leave its node. */
bool surge_fits_move(const struct state *state, const struct child_record *child,
                     const struct spec *spec);

enum surge_purpose {
    SURGE_FOR_MOVE,
    SURGE_FOR_RESTART,
    SURGE_FOR_DRAIN_PLAN, /* a move, as if the node were already draining */
};
enum surge_need {
    SURGE_SATISFIED, /* the child may stop */
    SURGE_MISSING,   /* the caller has to call surge_start, and then wait */
    SURGE_AWAITED,   /* the child's counterpart is not ready yet */
    SURGE_REFUSED,   /* no surge replica can be created, and no other replica serves */
};
/* Whether the child's workload has start_first. */
bool child_starts_first(const struct state *state, const struct child_record *child);
/* What the stop of a stored child that has a node still needs. A surge replica in turn waits for
 * the child that it stands in for. Cost: O(nodes) if there is no surge replica yet. */
enum surge_need surge_check(const struct state *state, const struct child_record *child,
                            enum surge_purpose purpose);
/* After SURGE_MISSING: creates the surge replica, and reserves room for it. */
void surge_start(struct state *state, const struct child_record *child, enum surge_purpose purpose);

/* A child's surge replica, or the child that a surge replica stands in for. NULL if there is none,
 * or if it is being removed. Borrowed from the state. */
const struct child_record *surge_counterpart(const struct state *state,
                                             const struct child_record *child);
/* Whether an awaited counterpart has failed to start, fits on no node, or is out of reach. Accepts
 * NULL. */
bool surge_is_stuck(const struct state *state, const struct child_record *counterpart);
/* The reason to show for a child whose move or restart needs a surge replica. For g_free. */
char *surge_wait_reason(const struct state *state, const struct child_record *child);

/* Returns false with FAULT_CONFLICT if a restart needs a surge replica that cannot run. */
bool surge_check_restart(const struct state *state, const struct child_record *child,
                         struct fault *fault);
/* Starts the surge replicas for a node that is shutting down. Returns whether any is still worth
 * waiting for. Cost: O(the node's children). */
bool surge_prepare_shutdown(struct state *state, const char *node);
/* After each command: continues the stops that wait for a surge replica, and removes the surge
 * replicas that are no longer needed. */
void surges_advance(struct state *state);

#endif
