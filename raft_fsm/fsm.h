/* fsm.h — the table of functions that libraft calls; the only file of this folder that includes
 * raft.h. */
#ifndef BROOD_RAFT_FSM_FSM_H
#define BROOD_RAFT_FSM_FSM_H

#include "raft_fsm/commands/apply.h"
#include <raft.h>

/* How the owner guards the state against readers in other threads, and learns what was applied. All
 * are called in libraft's thread. `lock`/`unlock` surround each change; `applied` comes after
 * `unlock`, with the entry's header and result (borrowed); `restored` after a snapshot has taken
 * the state's place. Any may be NULL. */
struct fsm_hooks {
    void *data;
    void (*lock)(void *data);
    void (*unlock)(void *data);
    void (*applied)(void *data, const struct entry_header *header, struct apply_result *result);
    void (*restored)(void *data);
    /* Takes ownership of the state that a restore has replaced, to free it off the loop thread. */
    void (*replaced)(void *data, struct state *old);
    bool (*snapshot_allowed)(void *data); /* false: not now; asked again at the next entry */
    void (*snapshot_taken)(void *data);   /* another thread serialises it from here on */
};

/* The error for an entry or a snapshot of a newer format (format.h). It does not mean damage. */
#define FSM_TOO_NEW RAFT_INVALID
#define FSM_TOO_NEW_TEXT                                                                           \
    "it is of a newer release of brood than this one, which does not understand it: install that"

struct fsm;
struct fsm *fsm_new(const struct fsm_hooks *hooks); /* hooks are copied */
void fsm_free(struct fsm *fsm);
/* For raft_init. Belongs to `fsm`. Snapshots are serialised through raft_io's async_work: the io
 * must have version 2. */
struct raft_fsm *fsm_raft(struct fsm *fsm);
/* The present state; replaced by a restore. Guarded by the hooks' lock. */
struct state *fsm_state(const struct fsm *fsm);
/* Bytes of the newest snapshot that was taken or restored; 0: none was. libraft's thread. */
size_t fsm_snapshot_size(const struct fsm *fsm);

#endif
