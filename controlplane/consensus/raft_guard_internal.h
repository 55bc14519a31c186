/* raft_guard_internal.h — what the files raft_guard*.c share. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_GUARD_INTERNAL_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_GUARD_INTERNAL_H

#include "controlplane/consensus/raft_guard.h"

#define PEERS_MAX 16 /* servers of a cluster; there are three or five */
#define FLUSH_SAMPLES 9

/* A read that is waiting for confirmation. */
struct read {
    raft_term term;   /* in which it began; 0: there is none */
    uint64_t number;  /* of the leader's round, or of the follower's request */
    raft_index index; /* to be applied first; UINT64_MAX: the leader has not responded */
    unsigned ticks;   /* how long a follower has waited */
};

/* What a leader knows of another server. */
struct peer {
    raft_id id;
    raft_time heard_ms;
    bool has_hung_up;     /* since it was last heard */
    uint64_t echoed;      /* the latest round */
    bool prompt;          /* among the first majority to respond since the last tick */
    struct read read;     /* the read that it has requested */
    uint64_t request;     /* the peer's number for that request */
    raft_index announced; /* how far raft_guard_announce_commit has let it commit */
    raft_index applied;   /* the peer's applied index at the time of the request */
};

/* A follower's progress in catching up. */
struct catch_up {
    bool heard;           /* from a leader, since this server started */
    raft_index committed; /* the most that a leader has reported */
    unsigned laps_left;   /* 0: it has caught up */
    raft_index goal;      /* of this lap */
    raft_time began_ms;
};

/* The time without a leader; all zero while there is one. */
struct elections {
    unsigned terms;            /* that have begun */
    raft_time yields_until_ms; /* to another candidate; 0: it has not yielded in this term */
};

struct raft_guard {
    struct raft *raft;
    struct raft_io *io;
    struct raft_io original; /* the unwrapped function table */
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
    /* The leader's message that is currently being handled. */
    struct {
        bool active;
        raft_term term;
        raft_index previous;       /* AppendEntries: its previous log index */
        raft_index compared_up_to; /* last compared index, if the message is accepted */
    } handled;
    /* The Raft index of a configuration that libraft takes for committed, although it may not be;
     * 0: none. It matters until it is applied. */
    raft_index unsettled;
    bool members_rolled_back; /* that configuration has just been truncated */
    /* Pending writes of the log, and ticks since one completed. Ticks, not time: a stopped process
     * must not blame its disk for the pause. */
    unsigned writing, waited_ticks;
    /* The log was truncated, and the writes submitted after that have not all completed. */
    bool truncating;
    bool close_waits;                /* closing waits for those writes (H21) */
    struct guarded_append *withheld; /* completed; reported to libraft only on closing */
    struct guarded_put *withheld_put;
    struct raft_message early; /* a snapshot that came too early (H22); type 0: none */
    unsigned puts;             /* snapshots that are being written */
    bool installing;           /* one of them is the leader's, and replaces the log */
    bool restore_failed;       /* of the snapshot that is being installed */
    uint64_t counts[RAFT_GUARD_HAZARD_COUNT];
    raft_time leader_heard_ms;
    struct peer peers[PEERS_MAX];
    struct catch_up catch_up;
    struct elections elections;
    unsigned flushes_ms[FLUSH_SAMPLES]; /* how long the last writes took, the newest first */

    struct read read;        /* this server's own */
    unsigned read_doublings; /* of a follower's timeout for a read */
    uint64_t number;         /* of the latest round or request */
    bool sparing;            /* rounds go to prompt peers only */
};

struct raft_guard *raft_guard_of(const struct raft_io *io);

/* Counts an intervention against `hazard`. */
void raft_guard_count(struct raft_guard *guard, enum raft_guard_hazard hazard);

/* Counts an intervention and returns true, unless a test has disabled the workaround. */
bool raft_guard_intervene(struct raft_guard *guard, enum raft_guard_hazard hazard);

/* Freezes the node, unless it is not started or is closing. `status` is a libraft error. */
void raft_guard_freeze(struct raft_guard *guard, const char *what, const char *detail);
void raft_guard_freeze_for(struct raft_guard *guard, const char *what, int status);

/* H16, at each tick: freezes the node if log writes no longer complete. */
void raft_guard_watch_writes(struct raft_guard *guard);

/* H21, at each tick: carries out a deferred close. True: it is closing, or closed. */
bool raft_guard_finish_close(struct raft_guard *guard);

/* Installs the wrappers of raft_guard_disk.c around the io and the state machine. */
void raft_guard_disk_attach(struct raft_guard *guard);

/* Returns NULL if the peer has never been heard from. */
struct peer *raft_guard_find_peer(struct raft_guard *guard, raft_id id);
/* Records that the peer has just been heard from. */
struct peer *raft_guard_record_peer(struct raft_guard *guard, raft_id id);
/* Its progress, if this server leads and is probing it; else NULL. */
struct raft_progress *raft_guard_probed(struct raft_guard *guard, raft_id id);
/* Sends a message without entries, bypassing libraft. Delivery is not guaranteed. */
void raft_guard_send_own(struct raft_guard *guard, const struct raft_message *message);

/* raft_guard_reads.c: at the start; after each tick; for each message (true: libraft is not to see
 * it); after each message that libraft has seen. */
void raft_guard_reads_open(struct raft_guard *guard);
void raft_guard_reads_tick(struct raft_guard *guard);
bool raft_guard_reads_receive(struct raft_guard *guard, const struct raft_message *message);
void raft_guard_reads_respond(struct raft_guard *guard);
/* Sends a ping, which carries the leader's commit index. The follower responds, but commits
 * nothing. */
void raft_guard_reads_ping(struct raft_guard *guard, raft_id id, const char *address);

/* raft_guard_elections.c: after each event, before `term` is updated; in the place of libraft's
 * tick; before the response to a vote request is sent, which it may change. */
void raft_guard_elections_check(struct raft_guard *guard);
void raft_guard_run_timers(struct raft_guard *guard);
void raft_guard_elections_respond(struct raft_guard *guard, struct raft_message *message);
/* Whether this server's pre-vote is suspended in favour of another candidate. */
bool raft_guard_is_yielding(const struct raft_guard *guard);

/* raft_guard_catch_up.c: before libraft sees a message; after each tick; on a leader, before
 * libraft sees a rejection; after the state machine has applied an entry. */
void raft_guard_catch_up_receive(struct raft_guard *guard, const struct raft_message *message);
void raft_guard_catch_up_tick(struct raft_guard *guard);
void raft_guard_catch_up_aim(struct raft_guard *guard, const struct raft_message *message);
void raft_guard_catch_up_applied(struct raft_guard *guard);

#endif
