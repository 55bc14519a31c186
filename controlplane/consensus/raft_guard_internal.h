/* raft_guard_internal.h — what raft_guard.c (messages, elections) and raft_guard_disk.c (disk,
 * state machine) share. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_GUARD_INTERNAL_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_GUARD_INTERNAL_H

#include "controlplane/consensus/raft_guard.h"

#define PEERS_MAX 16 /* servers of a cluster; there are three or five */

struct peer {
    raft_id id;
    raft_time heard_ms;
};

struct raft_guard {
    struct raft *raft;
    struct raft_io *io;
    struct raft_io original; /* the table as it was */
    struct raft_fsm *machine;
    struct raft_fsm fsm; /* what libraft sees instead of `machine` */
    struct raft_guard_hooks hooks;
    raft_io_tick_cb tick;
    unsigned tick_ms;
    raft_io_recv_cb receive;
    raft_io_close_cb closed;

    bool started, closing, frozen;
    int state;
    raft_term term;
    raft_time changed_ms; /* since when it is in this state and term */
    raft_id leader;
    raft_index own_first; /* while it leads: the first index of its own term; 0: not appended yet */
    bool ready;
    bool mute; /* acknowledgements are dropped */
    /* The leader's message that is being handled, while it is. */
    struct {
        bool active;
        raft_term term;
        raft_index previous;       /* AppendEntries: where its entries begin to compare */
        raft_index compared_up_to; /* what the logs have been compared up to, if it is accepted */
    } handled;
    /* The Raft index of a configuration that libraft takes for committed, although it may not be;
     * 0: none. It matters until it is applied. */
    raft_index unsettled;
    bool members_taken_back; /* that configuration has just been truncated */
    /* Pending writes of the log, and ticks since one completed. Ticks, not time: a stopped process
     * must not blame its disk for the pause. */
    unsigned writing, waited_ticks;
    /* The log's end was deleted, and the writes that came after that have not all ended. */
    bool truncating;
    bool close_waits;                /* for them (H21) */
    struct guarded_append *withheld; /* ended, but libraft is not to know before it is closed */
    struct guarded_put *withheld_put;
    struct raft_message early; /* a snapshot that came too early (H22); type 0: none */
    unsigned puts;             /* snapshots that are being written */
    bool installing;           /* one of them is the leader's, and takes the log's place */
    bool restore_failed;       /* of the snapshot that is being installed */
    uint64_t counts[RAFT_GUARD_HAZARD_COUNT];
    raft_time leader_heard_ms;
    struct peer peers[PEERS_MAX];
};

struct raft_guard *raft_guard_of(const struct raft_io *io);

/* The countermeasure against `hazard` had something to do. */
void raft_guard_count(struct raft_guard *guard, enum raft_guard_hazard hazard);

/* The same, unless a test has taken that countermeasure out: then false. */
bool raft_guard_intervene(struct raft_guard *guard, enum raft_guard_hazard hazard);

/* Freezes it, if it is started and not being closed; `status` is libraft's. */
void raft_guard_freeze(struct raft_guard *guard, const char *what, const char *detail);
void raft_guard_freeze_for(struct raft_guard *guard, const char *what, int status);

/* H16, at each tick: do writes of the log still end? */
void raft_guard_watch_writes(struct raft_guard *guard);

/* H21, at each tick: carries out a deferred close. True: it is closing, or closed. */
bool raft_guard_finish_close(struct raft_guard *guard);

/* Puts the functions of raft_guard_disk.c into the io's table, and before the state machine. */
void raft_guard_disk_attach(struct raft_guard *guard);

#endif
