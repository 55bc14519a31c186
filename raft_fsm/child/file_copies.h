/* file_copies.h — follows a child's copy of its saved files through its assignments. See
 * store/child_files.h for the terms. Pure.
 *
 * A copy remains the source of the child's files until another node has restored them. An
 * assignment that needs a restore therefore remembers the *former copy*, which becomes valid again
 * if the assignment ends before that. */
#ifndef BROOD_RAFT_FSM_CHILD_FILE_COPIES_H
#define BROOD_RAFT_FSM_CHILD_FILE_COPIES_H

#include "raft_fsm/store/child_files.h"

/* The field `files` of the child's Assignment, for message_free; or NULL. Any thread. */
Brood__FilesAssignment *child_files_assignment(const struct child_record *child);

/* ---- For raft_fsm/ alone. `next` is an edited copy, which the caller stores. */

/* It has just been assigned to next->node. Call this before data_follow_assignment. */
void copy_begin_assignment(struct state *state, struct child_record *next);
/* After a recovery, that assignment is of a process that was started in the lost history. */
void copy_adopt_assignment(struct state *state, struct child_record *next,
                           const Brood__LiveChild *live);
/* Stops the child if its restore fails, and its former copy is of more use or its node is broken.
 * Call this after copy_apply_status. */
void copy_review_move(struct state *state, struct child_record *next);
/* Whether the status says something new about the files of the assigned child. */
bool copy_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
void copy_apply_status(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status);
/* Records the incident and the event that `node` has set aside its unsaved changes. */
void copy_record_set_aside(struct state *state, struct child_record *next, const char *node);
/* Its assignment is about to end. `status` is the last one, or NULL if the node is gone. If the
 * files belong to another record, that one is changed at once. */
void copy_end_assignment(struct state *state, struct child_record *next,
                         const Brood__ChildStatus *status);
/* Its newest version has got other files, so no node has a valid copy. */
void child_revoke_copy(struct child_record *next);
/* It is being removed, and gives up its files. They are deleted unless they have been kept. */
void copy_disown(struct state *state, struct child_record *next);
/* Call it when a node has changed: applies copy_review_move to the children whose restores fail.
 * Cost: O(unconverged children). */
void copies_review_moves(struct state *state, const char *node);
/* Releases the children with saved files from a node that has been removed. Sleepers are released
 * when they are read. Cost: O(children). */
void copies_abandon_node(struct state *state, const char *node);

/* The next three change the owner in the state, so the view is invalid afterwards. */

/* Records that the valid copy has changes from `epoch` that could not be saved. */
void owner_record_unsaved(struct state *state, const struct files_owner *owner, uint64_t epoch,
                          const char *error);
/* Gives the owner `files`, unless that is NULL, and takes ownership of them. `covers_copy`: its
 * newest version has all of the unsaved files. */
void owner_record_save(struct state *state, const struct files_owner *owner,
                       struct saved_files *files, bool covers_copy);
/* Takes `files`, whose newest version has just been marked as lost, and binds the owner to the
 * valid copy until that is saved. */
void owner_record_loss(struct state *state, const struct files_owner *owner,
                       struct saved_files *files);

/* An agent's text, cut to a length that the state can hold for every key. For g_free. */
char *copy_bound_text(const char *text);

#endif
