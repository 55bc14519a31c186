/* memory.h — the memory that is committed on each node, and whether a child's limit fits there.
 * Pure. All sizes are bytes. A key, or a child without a limit, counts as 0 and fits everywhere.
 *
 * A child's limit is `assigned` to its node for as long as the assignment lasts. Between two
 * assignments it is `reserved` on the node where the child is expected, so that a restart, a reboot
 * or a move does not lose its place to a pending child. A reservation is no more than the child
 * had, unless a rollout or a drain has booked a node for it. It ends when the child is placed or is
 * not to run any more (see child_keeps_memory). */
#ifndef BROOD_RAFT_FSM_STORE_MEMORY_H
#define BROOD_RAFT_FSM_STORE_MEMORY_H

#include "raft_fsm/store/state.h"

#define REFUSAL_MEMORY "not enough memory"

/* A value: whoever plans several placements adds them to a copy. */
struct node_memory {
    const struct node_record *node; /* borrowed */
    uint64_t assigned, reserved;
};
/* Strays (era.h) count as assigned. O(1) if the cluster has none. */
struct node_memory state_node_memory(const struct state *state, const struct node_record *node);

/* What a process with the child's spec takes of its node's capacity. */
uint64_t child_memory_demand(const struct child_record *child);
/* Whether the child keeps its reservation between assignments. A bound daemon does so even while it
 * is stopped or has failed, because it can start on no other node. */
bool child_keeps_memory(const struct child_record *child);
/* The node on which memory is reserved for the child, or NULL; and how much. */
const char *child_reserved_node(const struct child_record *child);
uint64_t child_reserved_bytes(const struct child_record *child);

/* What is free for a process of `child` with the limit `needed`. What the child itself holds there
 * counts as free. UINT64_MAX if the node has not reported its memory. */
uint64_t memory_free_for(struct node_memory memory, const struct child_record *child,
                         uint64_t needed);
/* Whether the limit of the child's spec fits on the node now. */
bool state_memory_fits(const struct state *state, const struct node_record *node,
                       const struct child_record *child);
/* "it needs 2 GiB, and 'n1' has 512 MiB of 4 GiB free". For g_free. */
char *memory_shortage_text(struct node_memory memory, const struct child_record *child,
                           uint64_t needed);

#endif
