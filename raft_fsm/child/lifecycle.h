/* lifecycle.h — the basic steps in the life of a child, on which the other files in child/
 * build. Pure.
 *
 * Throughout this directory, a parameter named `next` is a copy from child_copy that is being
 * edited. The caller passes it to child_store afterwards. */
#ifndef BROOD_RAFT_FSM_CHILD_LIFECYCLE_H
#define BROOD_RAFT_FSM_CHILD_LIFECYCLE_H

#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/child/transitions.h"
#include "raft_fsm/store/state.h"

#define REASON_UPDATED "its spec has changed"
#define REASON_SUSPENDED "waiting for a child that it depends on"
#define REASON_STOPPED "stop requested"
#define REASON_IDLE "it is idle"

/* Updates the fields that are derived from the others (the runs, the memory reservation, and
 * whether the spec ran well), and stores the record. Takes ownership of `next`. `type` is the type
 * of the event to add, or NULL for none. */
void child_store(struct state *state, struct child_record *next, const char *type);
/* Makes a child without a node ready to be placed, and clears its restart history. */
void child_make_pending(struct state *state, struct child_record *next);
/* Applies the event to a child that has no assignment, and clears every wait and failure. */
void child_set_idle(struct child_record *next, enum child_event event);
/* Stops the child, and removes its record as soon as its processes are gone. Its state and its
 * saved files are kept for its name (store/removed_data.h). */
void child_remove(struct state *state, const struct child_record *child);
/* The same, but they are deleted, unless the caller has kept them. */
void child_erase(struct state *state, const struct child_record *child);
/* Derives an assigned child's state and reason from its node, its assignment and the last
 * report. */
void child_settle(const struct state *state, struct child_record *next);
/* Marks a child without a node as failed. It stays so until an operator restarts it. */
void child_give_up(const struct state *state, struct child_record *next, const char *reason);
/* Calls child_settle for each child of the node, and stores those whose state changes. If the node
 * is `newly_lost`, it stores all: those that were unknown have another reason now. */
void node_settle_children(struct state *state, const char *node, bool newly_lost);
/* Keeps room on `node` (which may be NULL) for a child that is being stopped, until it is placed
 * again. Otherwise two stops could rely on the same room. The scheduler may choose another node. */
void child_book_node(struct child_record *next, const struct node_record *node);

#endif
