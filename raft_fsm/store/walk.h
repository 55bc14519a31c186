/* walk.h — plain loops over the records of the state. Pure.
 *
 *     EACH_CHILD (child, walk_supervised(state, "default"))
 *         if (child->held) return child;
 *
 * The arguments are evaluated once. A walk owns nothing, so the body may use break, continue and
 * return. It must not store or remove records of the kind that it walks: collect them first. */
#ifndef BROOD_RAFT_FSM_STORE_WALK_H
#define BROOD_RAFT_FSM_STORE_WALK_H

#include "lib/base/each.h"
#include "raft_fsm/store/name_set.h"

struct record_walk {
    /* Returns the next record, borrowed. Not to be called again after it has returned NULL. */
    const void *(*next)(struct record_walk *walk);
    GTreeNode *position;      /* in a tree; NULL at its end */
    struct name_cursor names; /* in a name set */
    const char *key;          /* borrowed: the owner, service or target that the records share */
    const void *ahead;        /* a record that has been fetched but not returned */
};

/* The outer loop only declares the walk, and runs once. */
#define EACH_RECORD(type, record, walk)                                                            \
    for (struct record_walk record##_walk = (walk); record##_walk.next != NULL;                    \
         record##_walk.next = NULL)                                                                \
        for (const struct type *record; (record = record##_walk.next(&record##_walk)) != NULL;)

/* For implementing a walk: these return the key or the value at `position`, and advance it. */
static inline const void *walk_next_key(struct record_walk *walk)
{
    GTreeNode *at = walk->position;
    if (at == NULL) return NULL;
    walk->position = g_tree_node_next(at);
    return g_tree_node_key(at);
}

static inline const void *walk_next_value(struct record_walk *walk)
{
    GTreeNode *at = walk->position;
    return walk_next_key(walk) != NULL ? g_tree_node_value(at) : NULL;
}

/* A walk from the first key after `after` (NULL: from the beginning). A NULL tree is empty. */
static inline struct record_walk walk_tree(GTree *tree, const void *after,
                                           const void *(*next)(struct record_walk *walk))
{
    struct record_walk walk = {.next = next};
    if (tree != NULL)
        walk.position = after == NULL ? g_tree_node_first(tree) : g_tree_upper_bound(tree, after);
    return walk;
}

#endif
