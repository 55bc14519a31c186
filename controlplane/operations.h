/* operations.h — what http may ask of the control plane; the queue into the loop and the read lock
 * live here.
 *
 * Threads: every function says who may call it. `done` callbacks and change notices run in the
 * loop's thread and must only hand over to the caller's own thread. */
#ifndef BROOD_CONTROLPLANE_OPERATIONS_H
#define BROOD_CONTROLPLANE_OPERATIONS_H

#include "controlplane/decide/leases.h"
#include "controlplane/disk_watch.h"
#include "controlplane/guard_switch.h"
#include "model/brood.pb-c.h"
#include "raft_fsm/commands/apply.h"
#include "raft_fsm/state.h"
#include <stdbool.h>
#include <stdint.h>

struct operations;

/* One request to the loop. The caller owns it, and keeps it until `done` has been called, which
 * happens exactly once. */
struct operation {
    void (*done)(struct operation *operation); /* in the loop's thread */
    void *operation_data;                      /* the caller's own */
    struct apply_result result; /* the caller clears it; result.fault says how it went */
    /* A lease renewal's answer, valid when result.fault.code is FAULT_NONE. */
    int64_t lease_ms, kill_budget_ms;
    uint64_t assignments_index;
    /* Private to operations.c. */
    struct operation *next;
    int kind;
    uint8_t *entry;
    size_t entry_size;
    uint64_t sequence;
    uint64_t queued_ms;
    uint64_t session;
    char node[64];
    struct agent_trouble trouble;
    uint64_t server_id; /* that is to be added or removed; 0: none */
    uint64_t replaces_id;
    Brood__Command__KindCase command_kind;
    bool removes_server;
    bool queued;
};

/* Proposes a command; stamps `command->at_ms`; packs it before returning, so the command stays the
 * caller's. Any thread. Faults in the result: those of the command itself, and FAULT_NO_LEADER
 * (this server does not lead: nothing happened), FAULT_UNAVAILABLE (the queue is full, or the disk
 * has failed: nothing happened), FAULT_TOO_LARGE, FAULT_UNKNOWN_OUTCOME (it may or may not happen:
 * leadership was lost on the way, or no quorum answered within 10 s). */
void operations_propose(struct operations *operations, struct operation *operation,
                        Brood__Command *command);

/* Is done once an entry that was submitted after this call has been applied here: what is read
 * after that is linearizable. Any thread. Only a leader can; otherwise FAULT_NO_LEADER. */
void operations_barrier(struct operations *operations, struct operation *operation);

/* Asks for a lease for a node's session; granted after such an entry. FAULT_CONFLICT when the
 * session is not the node's newest, or the node is lost: it must register again. Any thread. */
void operations_renew(struct operations *operations, struct operation *operation, const char *node,
                      const Brood__LeaseRequest *asked);

/* Answers a dry run from the present state. Any thread. */
void operations_try(struct operations *operations, const Brood__Command *command,
                    struct apply_result *result);

/* The state, for reading. Any thread but the loop's; hold it for as short as possible, and never
 * while doing I/O. */
const struct state *operations_read_lock(struct operations *operations);
void operations_read_unlock(struct operations *operations);

/* Copies of the state in a folder: see snapshot_copies.h. */
struct copies_state {
    uint64_t newest_ms; /* since 1970; 0: there is none, or this server keeps none now */
    char trouble[200];  /* why the last one could not be kept; "": it could */
};

/* What this server knows of its place in the cluster. Any thread; a consistent copy. */
struct server_status {
    uint64_t id;
    bool leads; /* it leads, and has applied an entry of its own term: it may serve as the leader */
    uint64_t leader_id;    /* 0: unknown */
    char leader_http[256]; /* "" when unknown; host:port */
    char leader_raft[256];
    uint64_t term, commit_index;
    uint64_t
        last_contact_ms; /* since the leader was last heard; 0 on the leader; UINT64_MAX: never */
    bool failed;         /* the disk has failed; nothing is accepted */
    char failure[256];   /* why, in a sentence */
    struct disk_state disk;
    struct copies_state copies;
    int64_t certificate_good_until; /* its last second, since 1970; 0: there is none */
    char credentials_fault[512]; /* why new files are not in force, in a sentence; "": they are */
    size_t queue_length;
    uint64_t
        moves_held_ms; /* for so long still, because too many nodes are lost; 0: they are not */
    uint64_t snapshot_age_ms; /* of the newest snapshot; UINT64_MAX: there is none */
    uint64_t log_entries;     /* that are kept */
    uint64_t interventions[RAFT_GUARD_HAZARD_COUNT]; /* of the guard against libraft */
    uint64_t longest_turn_us;                        /* of the loop, in the last 10 to 20 seconds */
    uint64_t longest_turn_processor_us; /* the same of the time that it ran on a processor */
};
/* Why writes are refused for want of room, as a sentence. */
void operations_describe_disk(const struct disk_state *disk, char *text, size_t text_size);
/* How long this server's certificate is still good, as a sentence; false: for more than 30 days, or
 * there is none. `now_s`: since 1970. */
bool operations_describe_certificate(const struct server_status *status, int64_t now_s, char *text,
                                     size_t text_size);
/* Everybody is told that this server can do nothing, and why. Any thread. */
void operations_fail(struct operations *operations, const char *why);
void operations_status(struct operations *operations, struct server_status *status);
/* Which servers are voters and can be reached, by id; only meaningful on the leader. Any thread.
 * Returns the number written. */
struct server_peer {
    uint64_t id;
    char raft[256];
    char role[16];
    bool reachable;
    char refusal[256]; /* why it and this server refuse each other; "": they do not */
};
size_t operations_peers(struct operations *operations, struct server_peer *peers, size_t size_max);

/* Milliseconds that a node's lease still runs as the leader counts it; -1 when this server does not
 * lead or knows none. Call it with the read lock held. */
int64_t operations_lease_remaining_ms(struct operations *operations, const char *node,
                                      uint64_t session);

/* As leases_trouble. Call it with the read lock held. */
const struct agent_trouble *operations_agent_trouble(struct operations *operations,
                                                     const struct node_record *node);

/* As leases_may_have_heard, of now; also of a node that is alive and has no lease yet, since this
 * server has just been elected. Call it with the read lock held. */
bool operations_may_have_heard(struct operations *operations, const struct node_record *node,
                               int64_t within_ms);

/* Calls `changed(data)` in the loop's thread after every turn of the loop in which the state, the
 * leadership or the failure changed. Subscribers are added before the loop runs, at most 16. */
void operations_subscribe(struct operations *operations, void (*changed)(void *data), void *data);

#endif
