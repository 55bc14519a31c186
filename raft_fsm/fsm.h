/* fsm.h — state × command → state, events, result; and the table of functions by which libraft
 * drives it. Deterministic: equal states and equal commands give equal states. A refusal is a
 * result. Each family of commands has a file in commands/. */
#ifndef BROOD_RAFT_FSM_FSM_H
#define BROOD_RAFT_FSM_FSM_H

#include "lib/model/fault.h"
#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/store/state.h"

/* Applies one command. The index grows by one whether the command is refused or not.
 * `result` is filled in any case; the caller clears it. */
void state_apply(struct state *state, const Brood__Command *command, struct apply_result *result);

/* A log entry: a frame around a packed command. The frame names who proposed it and in which order,
 * so that an entry that reaches the log twice is applied once; it is padded to a multiple of 8,
 * without which libraft 0.15 loses it. */
#define ENTRY_HEADER_SIZE 32
struct entry_header {
    uint64_t proposer; /* one run of one server */
    uint64_t sequence; /* grows with each proposal of that run */
    uint64_t size;     /* of the packed command that follows */
};
size_t entry_size(const Brood__Command *command);
/* Writes entry_size() bytes. */
void entry_pack(const Brood__Command *command, uint64_t proposer, uint64_t sequence,
                uint8_t *entry);
/* Sets who proposes a packed entry, and in which order. */
void entry_set_proposer(uint8_t *entry, uint64_t proposer, uint64_t sequence);
bool entry_read_header(const uint8_t *entry, size_t size, struct entry_header *header);

/* Applies one log entry. False: the entry is malformed and nothing has changed; the caller's
 * process must stop, because its state would differ from the others'. A repeated entry changes
 * nothing but the index, and its result has the fault FAULT_CONFLICT. */
bool state_apply_entry(struct state *state, const uint8_t *entry, size_t size,
                       struct apply_result *result);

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
    /* Takes ownership of something large, such as the state that a restore has replaced, to free it
     * off the loop thread. */
    void (*dispose)(void *data, void *garbage, GDestroyNotify destroy);
    bool (*snapshot_allowed)(void *data); /* false: not now; called again at the next entry */
    void (*snapshot_taken)(void *data);   /* another thread serialises it from here on */
};

/* The error for an entry or a snapshot of a newer format (format.h). It does not mean damage. */
#define FSM_TOO_NEW RAFT_INVALID
#define FSM_TOO_NEW_TEXT                                                                           \
    "it was written by a newer version of brood, in a format that this version cannot read: "      \
    "install the newer version"

struct fsm;
struct raft_fsm;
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
