/* data_locations.h — where children have their data, and which nodes may therefore run them
 * (docs/guides/data.md). Pure.
 *
 * A location is a node's name and the id of its agent. It is recorded when a child that is bound or
 * has a state directory is assigned. It is a *binding* while the spec's files are local, or while
 * they are saved and the node has unsaved ones (child_files.h). It outlives a
 * spec without a state directory, which may be rolled back, and the child itself, which may be
 * created again. The state directories on that node are checked by
 * agent/helpers/runner/state_marks.h. */
#ifndef BROOD_RAFT_FSM_STORE_DATA_LOCATIONS_H
#define BROOD_RAFT_FSM_STORE_DATA_LOCATIONS_H

#include "raft_fsm/store/state.h"

/* Whether the node is that of the location, and has not been reinstalled. Accepts NULL for both. */
bool data_is_on(const Brood__DataLocation *data, const struct node_record *node);
/* Borrowed. NULL if the child is not bound, or has not been placed yet. */
const Brood__DataLocation *child_binding(const struct child_record *child);
/* The only node that the binding allows: the node with the data, or the target of a rebind. NULL if
 * there is no such restriction. Borrowed. */
const char *child_bound_node(const struct child_record *child);
/* Why the child's binding forbids the node (static), or NULL. Every assignment must pass this. */
const char *binding_refuses(const struct child_record *child, const struct node_record *node);

/* Whether it should run, and either the node of its data or a state directory is unavailable. */
bool child_awaits_data(const struct child_record *child);
/* Whether the current search for its shared directories has found them missing on `node`. */
bool child_lacked_data_on(const struct child_record *child, const char *node);
/* The reason of a child whose bound node refuses it, with the command that starts it regardless.
 * `node` is NULL if that has been removed. For g_free. */
char *binding_wait_reason(const struct child_record *child, const struct node_record *node,
                          const char *refusal);

/* Whether the files of the child `name` on `node` must be kept: the child exists, and the node has
 * its latest assignment, a kept run or its data, or is the target of its move. Files that are
 * named NAME@INDEX must be kept while that key exists. */
bool data_is_in_use(const struct state *state, const char *name, const char *node);
/* Sets `in_use` in the list of an agent, and adds the bindings of removed children to its node. */
void data_complete_list(const struct state *state, const char *node, Brood__NodeData *list);
/* The location that the removed child `name` has left on `node`, or NULL. Borrowed. */
const Brood__DataLocation *data_retained(const struct state *state, const char *name,
                                         const char *node);

/* ---- For raft_fsm/ alone. `next` is an edited copy, which the caller stores. */

/* Both are called when it has been assigned to next->node. The first adds an event if that leaves
 * data behind. */
void data_record_left_behind(struct state *state, const struct child_record *next);
void data_follow_assignment(struct state *state, struct child_record *next);
/* Requests or cancels a rebind to `node`, which may be NULL. A child without a location
 * needs one to get a state directory apart from another child's. Returns whether one is pending. */
bool data_set_rebind(const struct state *state, struct child_record *next, const char *node,
                     bool rebinds);
/* Its spec has been replaced, and the stop that this may need has been requested. */
void data_follow_spec(const struct state *state, struct child_record *next);
/* Makes `*data`, which may be NULL, the location of unsaved files. Its index becomes `epoch`, the
 * last one that has changed them. */
void data_locate_unsaved(Brood__DataLocation **data, const struct node_record *node,
                         uint64_t epoch);
/* Whether the program has certainly not run in this epoch. */
bool child_has_never_run(const struct child_record *child, const Brood__ChildStatus *status);
/* Whether the status says something new about the data of the assigned child. */
bool data_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
void data_apply_status(struct child_record *next, const Brood__ChildStatus *status);
/* Its assignment is about to end. `status` is the last one, or NULL if the node is gone. */
void data_apply_end(struct child_record *next, const Brood__ChildStatus *status);
/* After a recovery: `node` runs a process that the state does not have there. If that is newer than
 * the child's binding, the child was rebound in the lost history, and is now rebound again. If
 * there is no such child, the node is retained as the location for one that is created again.
 * Returns the rebound copy of the child for the caller to store, or NULL. */
struct child_record *data_follow_stray(struct state *state, const char *node,
                                       const Brood__LiveChild *live);

/* The locations of removed children: at most LIMIT_RETAINED_LOCATIONS, the newest ones. */
struct retained_locations;
/* Their claims are entered in `claims`, which is borrowed. */
struct retained_locations *retained_locations_new(GTree *claims);
void retained_locations_free(struct retained_locations *retained);
size_t data_retained_count(const struct state *state);
/* The child is being removed. */
void data_retain(struct state *state, const struct child_record *child);
/* Drops the location of a removed child, if it has one. */
void data_forget(struct state *state, const char *name);
/* A new child takes over the location of the removed one of its name. */
void data_inherit(struct state *state, struct child_record *next);
/* Copies, as Brood__SnapshotDataLocation, oldest first. The caller unrefs the array. */
GPtrArray *data_snapshot(const struct state *state);
/* Adds a copy of one of them. Returns what is wrong with it, or NULL. */
const char *data_restore(struct state *state, const Brood__SnapshotDataLocation *retained);
/* NULL, or the first invariant that does not hold. */
const char *data_check_invariants(const struct state *state);

#endif
