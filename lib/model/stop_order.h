/* stop_order.h — the order in which children stop when their node is drained or shuts down
 * (docs/reference/stopping.md). The state machine and the agent use the same rules. Pure. */
#ifndef BROOD_MODEL_STOP_ORDER_H
#define BROOD_MODEL_STOP_ORDER_H

#include <stddef.h>
#include <stdint.h>

/* A child on the node. All pointers are borrowed, and all but `name` may be NULL. */
struct stop_item {
    const char *name, *service;
    char *const *stop_before;
    size_t stop_before_count;
    const char *follows;    /* placement.same_node_as */
    const char *ordered_by; /* its supervisor, if that starts its children in order */
    uint64_t order_index;   /* its position there: see Assignment in agent.proto */
    uint32_t order_place;
    bool per_node;
    bool leaves_with_target; /* the two count as one child, and only the target waits */
    bool is_passive;         /* others wait for it only if it has to wait itself */

    const char *waits_for; /* the result: a child that must exit first, or NULL */
};

/* Sets `waits_for` of all items, and reorders them. A dependency that would close a cycle is
 * ignored, so at least one child need not wait. Cost: O(n log n + dependencies). */
void stop_order_resolve(struct stop_item *items, size_t count);

#endif
