/* raft_guard.h — works around the known bugs of libraft 0.15 from outside, by wrapping its public
 * struct raft_io.
 *
 * The bugs are listed in guard_switch.h, and the workarounds in
 * docs/design/consensus.md. Each has a test that fails without the guard
 * (tests/integration/test_guard_removed.py).
 *
 * Loop thread only. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_GUARD_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_GUARD_H

#include "controlplane/consensus/raft_node.h"
#include "controlplane/peers/guard_switch.h"

#include <raft.h>
#include <stdint.h>

/* Called from inside libraft: they may only note what happened, and must call neither libraft nor
 * the guard's functions that reach it. Any may be NULL. */
struct raft_guard_hooks {
    void *data;
    /* State, term, leader or readiness have changed, or it has begun or ended catching up. */
    void (*changed)(void *data);
    /* The node has been frozen: it no longer ticks, sends or receives. Called once. */
    void (*frozen)(void *data, const char *why);
    /* The leader's snapshot is about to replace the log. */
    void (*installing)(void *data, uint64_t term, uint64_t index);
    /* A snapshot of this server's own, or one from the leader, is on the disk (status 0), or could
     * not be written. */
    void (*snapshot_put)(void *data, int status);
    /* For how many milliseconds the loop has been busy in its current turn. */
    uint64_t (*turn_ms)(void *data);
    /* Advances the io's cached clock, after a write has blocked the loop. */
    void (*update_time)(void *data);
};

struct raft_guard;

/* Interposes itself between `raft` and `io`, and between `raft` and its state machine: after
 * raft_init, before raft_start. It uses raft->data. */
struct raft_guard *raft_guard_new(struct raft *raft, struct raft_io *io,
                                  const struct raft_guard_hooks *hooks);
/* After libraft's close callback, or when raft_start was never reached. Accepts NULL. */
void raft_guard_free(struct raft_guard *guard);

/* Checks for a change of role, term or leader. The guard calls it after each event; the caller must
 * call it after raft_start. */
void raft_guard_check(struct raft_guard *guard);

/* Wraps raft_apply. Aborts unless the length of each command is a multiple of 8. */
int raft_guard_apply(struct raft_guard *guard, struct raft_apply *request,
                     const struct raft_buffer *buffers, unsigned count, raft_apply_cb done);

/* These move libraft's timers. Not from inside libraft; each does nothing in the wrong state. */
/* A follower forgets its leader until it hears from it again, so that it can grant votes. */
void raft_guard_forget_leader(struct raft_guard *guard);
/* Expires the election timeout now, unless a disk write is in progress. */
void raft_guard_campaign(struct raft_guard *guard);
/* Sends a heartbeat now to each follower that keeps up, and has stored committed entries since the
 * last such heartbeat. Returns true if one may still be writing committed entries, and so needs
 * another call: a follower advances its commit index only as far as it has stored. */
bool raft_guard_announce_commit(struct raft_guard *guard);

/* Sends the other following voters a no-op message, so that libraft connects to them. */
void raft_guard_greet_voters(struct raft_guard *guard);

/* As raft_node_begin_read and raft_node_read_outcome. Not from inside libraft. */
void raft_guard_begin_read(struct raft_guard *guard);
enum read_outcome raft_guard_read_outcome(struct raft_guard *guard);

/* An entry of libraft's log in memory: after its offset, and not after its last index. */
const struct raft_entry *raft_guard_log_entry(const struct raft_log *log, raft_index index);

bool raft_guard_is_frozen(const struct raft_guard *guard);
/* Whether this server is the leader and has applied an entry of its own term. */
bool raft_guard_is_ready(const struct raft_guard *guard);
/* As raft_node_record_flush and raft_node_flush_ms. */
void raft_guard_record_flush(struct raft_guard *guard, raft_time took_ms);
unsigned raft_guard_flush_ms(const struct raft_guard *guard);
/* As raft_node_is_catching_up. */
bool raft_guard_is_catching_up(const struct raft_guard *guard);

/* How often the guard has prevented `hazard`. H1, H6, H8 and H9 are handled elsewhere and are not
 * counted. */
uint64_t raft_guard_interventions(const struct raft_guard *guard, enum raft_guard_hazard hazard);

/* When (by the io's clock) the present leader, or a peer that responds to this leader, was last
 * heard; 0: never. */
uint64_t raft_guard_leader_heard_ms(const struct raft_guard *guard);
uint64_t raft_guard_peer_heard_ms(const struct raft_guard *guard, uint64_t id);
/* Records that a peer has closed or refused a connection. The record lasts until the peer is heard
 * again. A peer that has never been heard gets none. */
void raft_guard_record_hangup(struct raft_guard *guard, uint64_t id);
bool raft_guard_peer_has_hung_up(const struct raft_guard *guard, uint64_t id);

#endif
