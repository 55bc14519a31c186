/* copy_state.h — what the servers know about a child's files on a node, and the table of its
 * transitions. The states are in ChildRare.CopyState and docs/design/files.md. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_COPY_STATE_H
#define BROOD_RAFT_FSM_STORE_COPY_STATE_H

#include "raft_fsm/store/keys.h"

#define FILE_COPY(state) BROOD__CHILD_RARE__COPY_STATE__##state

/* A view of a child record or a key record, which is valid until that changes. */
struct file_copy {
    Brood__ChildRare__CopyState state;
    uint64_t epoch;    /* the copy epoch if copy_is_issued, or else 0 */
    const char *node;  /* set if copy_is_issued or copy_has_files */
    const char *error; /* set if copy_has_failed */
};
struct file_copy child_file_copy(const struct child_record *child);
struct file_copy key_file_copy(const struct key_record *key);
/* The invariant: whether the state exists, and exactly its fields are set. */
bool copy_is_consistent(struct file_copy copy);

/* The node has been given a copy epoch, so it may save. */
bool copy_is_issued(Brood__ChildRare__CopyState state);
/* The node has files that the store lacks, and not merely until the next periodic save. */
bool copy_has_files(Brood__ChildRare__CopyState state);
/* That is because a save has failed, or the store has lost one. */
bool copy_has_failed(Brood__ChildRare__CopyState state);
/* The node of a copy that is issued, or that has files; or else NULL. Borrowed. */
const char *child_copy_on(const struct child_record *child);
const char *child_files_on(const struct child_record *child);

/* ---- For raft_fsm/ alone. `next` is an edited record, which the caller stores. */

enum copy_event {
    COPY_ISSUED,       /* with `epoch`, to next->node */
    COPY_REVOKED,      /* the child starts elsewhere, or its files are replaced */
    COPY_FILES_KEPT,   /* a process leaves files behind; on next->node, unless the copy is issued */
    COPY_FILES_GONE,   /* the child has deleted them, or starts without them */
    COPY_SAVE_FAILED,  /* with `error` */
    COPY_VERSION_LOST, /* with `error` */
    COPY_ERROR_ENDED,  /* no save is being repeated any more */
    COPY_SETTLED,      /* all changes have been saved, or are abandoned */
    COPY_EVENTS
};
/* `epoch` and `error` are 0 and NULL unless the event has them. An event that the table does not
 * allow is ignored, and reported as a defect (defect.h). */
void child_change_copy(struct child_record *next, enum copy_event event, uint64_t epoch,
                       const char *error);
void key_change_copy(struct key_record *next, enum copy_event event, uint64_t epoch,
                     const char *error);
/* These only carry a copy over from another record of the same files, or an earlier one. */
void child_take_copy(struct child_record *next, struct file_copy copy);
void key_take_copy(struct key_record *next, struct file_copy copy);

#endif
