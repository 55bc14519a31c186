/* child_files.h — finds the saved files of children (docs/design/files.md). Pure; the state's lock
 * guards it.
 *
 * A name and a files_id identify a list of versions. One record owns it: a child, a sleeper, or
 * what is kept of a removed child (removed_data.h). A child that is being removed owns none.
 *
 * The owner has a *copy epoch*, which was issued to one node, or else 0. Only that node's copy is
 * valid, and only that node may save. The owner has *unsaved files* if its last node has files that
 * the store lacks: they were written without saves, their save has failed, or the store has lost
 * it. A child with saved files is then bound to that node (data_locations.h). */
#ifndef BROOD_RAFT_FSM_STORE_CHILD_FILES_H
#define BROOD_RAFT_FSM_STORE_CHILD_FILES_H

#include "lib/model/saved_files.h"
#include "raft_fsm/store/copy_state.h"

/* The index at which the child was created, unless it has inherited or was given its files. */
uint64_t child_files_id(const struct child_record *child);
bool child_has_unsaved_files(const struct child_record *child);
bool key_has_unsaved_files(const struct key_record *key);
/* The node that gets the valid copy back unless the child's present node restores its files, or
 * NULL. Borrowed. */
const char *child_former_copy_on(const struct child_record *child);
/* Whether there is such a node, and the present one has reported that the restore fails. */
bool child_cannot_restore(const struct child_record *child);
/* The node to which a failing restore sends the child back, until it is assigned there; or NULL. */
const char *child_returns_to(const struct child_record *child);
const char *key_returns_to(const struct key_record *key);
/* A child that returns to `node`, or else, unless `is_failing`, one whose former copy is there; or
 * NULL. Cost: O(unconverged children). */
const struct child_record *state_find_leaving_copy(const struct state *state, const char *node,
                                                   bool is_failing);
/* A key or child of a removed workload whose last save has failed, or NULL. Borrowed. */
const struct key_record *state_find_unsaved_removed(const struct state *state);

/* A view of the record that owns some files. Its pointers are borrowed until the state changes. */
struct files_owner {
    const char *name;
    const struct child_record *child; /* exactly one of these two is set */
    const struct key_record *key;
    struct key_table *table; /* of `key` */
    const struct saved_files *files;
    struct file_copy copy;
    const char *unsaved_on; /* the node that has its unsaved files, or NULL */
    const Brood__DataLocation *data;
};
struct files_owner child_as_files_owner(const struct child_record *child);
/* Returns false if the files are gone for good, or never existed. Cost: O(log n). */
bool state_find_files(const struct state *state, const char *name, uint64_t files_id,
                      struct files_owner *owner);
/* Whether the copy that `node` made under `copy_epoch` is valid. Accepts NULL with 0. */
bool files_copy_is_valid(const struct state *state, const struct files_owner *owner,
                         const char *node, uint64_t copy_epoch);

/* Whether a version has the object, even one of a removed child that may come back. */
bool state_object_is_referenced(const struct state *state, const char *name, uint64_t files_id,
                                uint64_t object_id);
/* Whether a version has the content, and the child is assigned to the node with the valid copy of
 * those files. A node that has claimed the child in a recovery must also meet its constraints. */
bool files_may_read(const struct state *state, const char *node, const char *name,
                    uint64_t files_id, uint64_t content_id);

/* ---- All lists, in pages. */

struct named_files {
    char *name;
    struct saved_files *files; /* it has versions */
};
/* Examines about `limit` names after `*after` (NULL: from the beginning), and returns their lists
 * as struct named_files, in the order of names. The caller unrefs the array, which stays valid
 * without the lock. Replaces `*after`, for g_free, with the cursor of the next page, or with NULL
 * after the last. A list that exists throughout is visited once, even if its key wakes or is
 * removed. Cost: O((limit + tables of keys) · log n). */
GPtrArray *state_files_page(const struct state *state, char **after, size_t limit);

/* ---- Recent changes. They are local to one server. */

struct object_change {
    char *name;
    uint64_t files_id, object_id;
    bool is_referenced; /* as of the call; otherwise it has been released */
};
/* Returns the objects that commands after `index` have added or released, as struct object_change,
 * oldest first. The caller unrefs the array, and passes state_index the next time. Returns NULL if
 * some are no longer known, as after a snapshot was restored or a large service was deleted. The
 * caller must then compare all its objects with the state. Cost: O(changes · log n). */
GPtrArray *state_object_changes(const struct state *state, uint64_t index);
/* No files were deleted or lost after this index: see Assignments.sweep_index. */
uint64_t state_sweep_index(const struct state *state);
/* The index of the last purge that has deleted files, or 0. Unlike the above, it is replicated. */
uint64_t state_purge_index(const struct state *state);

/* ---- For raft_fsm/ alone. */

struct files_journal *files_journal_new(void);
void files_journal_free(struct files_journal *journal);
/* Declares that the changes up to the present index are unknown. */
void files_journal_restart(struct state *state);
/* Makes the agents report their copies. */
void files_request_sweep(struct state *state);
/* Records that one object is added or released. */
void files_record_object(struct state *state, const char *name, uint64_t files_id,
                         uint64_t object_id);
/* Records that a list, which may be NULL, is replaced by `next`. */
void files_record_change(struct state *state, const char *name, const struct saved_files *old,
                         const struct saved_files *next);
/* Records that the owner of these files, if there are any, is deleted or gives them up. */
void files_record_release(struct state *state, const char *name, const struct saved_files *files,
                          uint64_t copy_epoch);
/* The same for all keys of a table. */
void files_record_dropped_table(struct state *state, const struct key_table *table);
/* Call after a purge: the files that this command has released must be erased without delay. */
void files_record_purge(struct state *state);

/* Edits a copy: its unsaved files have been saved, or are abandoned. */
void child_forget_unsaved_files(struct child_record *next);
void key_forget_unsaved_files(struct key_record *next);

#endif
