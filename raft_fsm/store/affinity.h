/* affinity.h — placement.same_node_as: a *sidecar* runs on the node of its *target*. Pure.
 *
 * The rule binds only the sidecar. A target is placed and moved as if it had none, except that it
 * prefers a node with memory for them. child/moves.c moves the sidecars after it. */
#ifndef BROOD_RAFT_FSM_STORE_AFFINITY_H
#define BROOD_RAFT_FSM_STORE_AFFINITY_H

#include "raft_fsm/store/state.h"

#define REFUSAL_FOLLOWS "it follows"

/* The node on which the sidecars of `target` belong, borrowed from the state. NULL if the target
 * has none, is about to leave it, or is part of a cycle. Accepts NULL. */
const char *state_target_node(const struct state *state, const char *target);
/* Why that is NULL: "it follows 'db', which is stopped". For g_free. */
char *state_target_absence(const struct state *state, const char *target);

/* Whether the child's placement depends on its target. It does not if there is no target, or if
 * their supervisor starts the child before the target, because each would wait for the other. It
 * always does for a child that is about to be bound to its data, which could not follow later. */
bool sidecar_is_tied(const struct state *state, const struct child_record *child);
/* Why same_node_as forbids the node to the child (static), or NULL. It complements
 * node_refuses_child. */
const char *sidecar_refusal(const struct state *state, const struct child_record *child,
                            const struct node_record *node);
/* Whether the child has a node, and its target has another. */
bool sidecar_is_left_behind(const struct state *state, const struct child_record *child);
/* Whether the child's target stays on the child's node for now. */
bool sidecar_is_with_target(const struct state *state, const struct child_record *child);

/* The children that move with a child: its sidecars, their sidecars, and so on. */
struct sidecar_load {
    size_t children;       /* that are on its node */
    uint64_t memory_bytes; /* the limits of those of its supervisor that are to run */
    bool has_bound; /* one of these is bound to its data on that node, and would stay behind */
};
/* Cost: O(those children). */
struct sidecar_load state_sidecar_load(const struct state *state, const struct child_record *child);

/* A set of sidecars, ordered by target and name. The keys are borrowed records. For g_tree_unref.
 */
GTree *sidecars_new(void);
/* For EACH_CHILD: those of the set that follow `target`. */
struct record_walk walk_sidecars(GTree *sidecars, const char *target);

#endif
