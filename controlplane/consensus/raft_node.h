/* raft_node.h — one libraft instance over libuv and a data directory. Everything about libraft
 * stays behind this header, so that another implementation can take its place. Loop thread only. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_H

#include "controlplane/consensus/loop_watch.h"
#include "controlplane/peers/guard_switch.h"
#include "controlplane/peers/peer_options.h"
#include "raft_fsm/fsm.h"
#include <glib.h>
#include <stdint.h>
#include <uv.h>

struct raft_node;

/* One of the first servers of a cluster. */
struct raft_node_member {
    uint64_t id;
    const char *raft, *http; /* host:port */
};

struct raft_node_options {
    uv_loop_t *loop;
    const char *data_dir; /* see raft_directory.h for what is in it */
    bool locked; /* the caller holds raft_directory_lock; otherwise raft_node_open acquires it */
    uint64_t id;
    const char *address; /* host:port that the other servers dial */
    struct peer_options peers;
    unsigned election_timeout_ms, heartbeat_ms;
    unsigned snapshot_threshold, snapshot_trailing; /* entries */
    /* A snapshot is also taken after so many bytes of entries, and no more than that is kept behind
     * it; 0: 16 MiB. */
    uint64_t snapshot_bytes;
    struct loop_watch *watch; /* may be NULL */
    /* First start only: the first members, sorted by id, the same on each of them. Ignored when the
     * directory has been initialised. NULL: wait to be contacted. */
    const struct raft_node_member *bootstrap;
    size_t bootstrap_count;
    bool alone; /* no networking: for `brood server recover` */
};

enum raft_node_role { RAFT_NODE_FOLLOWER, RAFT_NODE_CANDIDATE, RAFT_NODE_LEADER, RAFT_NODE_FAILED };

/* `lock`, `unlock`, `applied` and `restored` are called from inside libraft, and may use only the
 * query functions of this header. The others are called directly from the loop, and may propose the
 * next batch. All but `applied` may be NULL. */
struct raft_node_hooks {
    void *data;
    /* Around every change of the state (see fsm.h). */
    void (*lock)(void *data);
    void (*unlock)(void *data);
    /* An entry was applied: on every server, for every proposer. */
    void (*applied)(void *data, const struct entry_header *header, struct apply_result *result);
    void (*restored)(void *data);
    /* Role, term or leader have changed; or `ready` (it leads, and an entry of its own term has
     * been applied). */
    void (*changed)(void *data);
    /* The batch in flight has finished. If `lost` is false, all of its entries were applied.
     * Otherwise leadership was lost first, and the outcome of the remaining entries is unknown. */
    void (*batch_over)(void *data, bool lost);
    /* A log write or a snapshot's installation failed: nothing more is acknowledged, sent or
     * received by this node. */
    void (*failed)(void *data, const char *why);
    /* After `failed`: the disk accepts writes again (tried once a second). libraft cannot resume:
     * the process must exit and be restarted. */
    void (*recovered)(void *data);
};

/* Locks the directory, loads the log and starts Raft. A single server has applied its whole log on
 * return. The process ignores SIGPIPE. Hooks are copied. Errors say what was being done.
 * ERROR_DAMAGED means that the log's files no longer hold what this server had stored; a full disk,
 * a missing permission or a read error is not damage. */
struct raft_node *raft_node_open(const struct raft_node_options *options,
                                 const struct raft_node_hooks *hooks, GError **error);

/* Proposes `count` entries (each of raft_fsm/fsm.h's framing, from raft_node_entry_new)
 * as one batch. Only while no batch is in flight, and raft_node_is_ready. Takes ownership of the
 * entries in any case. False: not proposed (it does not lead); the entries are freed. Their outcome
 * is reported by hooks->applied, one by one, then hooks->batch_over. */
bool raft_node_propose(struct raft_node *node, uint8_t **entries, const size_t *sizes,
                       size_t count);
bool raft_node_batch_in_flight(const struct raft_node *node);
/* Notifies the followers of what is committed in the next turn, without waiting for another batch.
 */
void raft_node_hasten_commit(struct raft_node *node);
/* Memory for an entry: at least `size` bytes, from any thread; free with raft_node_entry_free when
 * it is not proposed. */
uint8_t *raft_node_entry_new(size_t size);
void raft_node_entry_free(uint8_t *entry);

/* Proposes an empty entry. It counts as the batch in flight, until hooks->batch_over. */
bool raft_node_barrier(struct raft_node *node);

/* Starts to confirm that the local state includes everything that any server has applied by now.
 * This needs a round trip, but no log entry and no clock. It is independent of batches, and
 * replaces any earlier read. */
void raft_node_begin_read(struct raft_node *node);
/* Poll this in each turn of the loop. A read fails if there is no ready leader. On a follower it
 * also fails if it is not confirmed within two heartbeats, or if the follower has not yet seen one
 * of the leader's own reads in this term. */
enum read_outcome { READ_PENDING, READ_CONFIRMED, READ_FAILED };
enum read_outcome raft_node_read_outcome(struct raft_node *node);

struct state *raft_node_state(const struct raft_node *node);
/* The connections to the other servers; NULL if the node is `alone` or closing. */
struct peer_stream *raft_node_peers(const struct raft_node *node);
uint64_t raft_node_id(const struct raft_node *node);
enum raft_node_role raft_node_role(const struct raft_node *node);
bool raft_node_is_ready(const struct raft_node *node);
/* Whether the node has just started or has missed much of the log, and does not keep up with its
 * leader yet. A majority cannot rely on it. */
bool raft_node_is_catching_up(const struct raft_node *node);
/* The median duration of the last nine durable writes: of entries, the term or the vote. */
unsigned raft_node_flush_ms(const struct raft_node *node);
/* Counts a flush outside the log towards that median. */
void raft_node_record_flush(struct raft_node *node, unsigned took_ms);
uint64_t raft_node_term(const struct raft_node *node);
uint64_t raft_node_last_raft_index(const struct raft_node *node);
uint64_t raft_node_commit_raft_index(const struct raft_node *node);
/* The leader's id; 0: unknown. */
uint64_t raft_node_leader(const struct raft_node *node, char *address, size_t size_max);
/* The time since the leader was last heard from; UINT64_MAX: never. */
uint64_t raft_node_last_contact_ms(const struct raft_node *node);
/* How often the guard has prevented `hazard` (raft_guard.h). */
uint64_t raft_node_interventions(const struct raft_node *node, enum raft_guard_hazard hazard);
/* Entries of the log that are in memory, and on the disk. */
uint64_t raft_node_log_entries(const struct raft_node *node);
/* How long ago the newest snapshot was written; UINT64_MAX: there is none. */
uint64_t raft_node_snapshot_age_ms(const struct raft_node *node);
/* A spare is only listed, a standby also receives the log, and a voter also votes. */
enum raft_node_member_role { RAFT_NODE_SPARE, RAFT_NODE_STANDBY, RAFT_NODE_VOTER };
const char *raft_node_role_name(enum raft_node_member_role role);
/* One of the cluster's members by position; false past the last. `reachable`: it has responded
 * within the election timeout. `is_down`: it is not reachable, and a short stall of either machine
 * does not explain that. Decisions use the former, and reports to operators the latter. Both are
 * known only on the leader. */
struct raft_node_peer {
    uint64_t id;
    char address[256];
    enum raft_node_member_role role;
    bool reachable, is_down;
    uint64_t behind; /* entries of the log that it lacks (leader only) */
};
bool raft_node_peer(const struct raft_node *node, size_t i, struct raft_node_peer *peer);

/* ---- changes of the members: the leader's, one at a time */

/* Whether this server is a ready leader, with no change or transfer in progress. */
bool raft_node_can_change(const struct raft_node *node);
/* Called once, from the loop: with NULL when the change is committed, else with the reason. When
 * leadership is lost, the outcome is unknown. Not called after raft_node_close. */
typedef void (*raft_node_change_done)(void *data, const char *why_not);
/* These return false, and do not call `done`, if the change could not be started. An added server
 * is a spare. Do not promote an unreachable server: that blocks other changes for ten seconds. Do
 * not remove the leader: transfer leadership first. */
bool raft_node_add(struct raft_node *node, uint64_t id, const char *address,
                   raft_node_change_done done, void *data);
bool raft_node_assign(struct raft_node *node, uint64_t id, enum raft_node_member_role role,
                      raft_node_change_done done, void *data);
bool raft_node_remove(struct raft_node *node, uint64_t id, raft_node_change_done done, void *data);

/* Starts to transfer leadership to voter `id` (0: any reachable voter), if this server is the
 * leader. Nothing can be proposed until the transfer has finished. */
void raft_node_transfer_to(struct raft_node *node, uint64_t id);
/* Whether this server lets the other voters campaign first when the leader is lost. It still
 * campaigns if they fail, because it may be the only one with the whole log. */
void raft_node_set_campaigns_last(struct raft_node *node, bool campaigns_last);
/* Server `id` has closed or refused a connection. If it is the leader, an election begins within
 * milliseconds instead of after the timeout. A false alarm is harmless. */
void raft_node_peer_hung_up(struct raft_node *node, uint64_t id);
/* Sets the exit code for when raft_node_close times out. The default is 0. */
void raft_node_set_overdue_code(struct raft_node *node, int exit_code);
/* Shuts down the node. If that takes 2 s, the process exits, which is as safe as kill -9. Calls
 * `closed(data)` from the loop once all handles are closed; call raft_node_free after that. Does
 * not wait for a batch: the caller should first stop proposing and wait a limited time for
 * batch_over. */
void raft_node_close(struct raft_node *node, void (*closed)(void *data), void *data);
void raft_node_free(struct raft_node *node);

/* Checks that the stopped server of this directory may be opened at other addresses: the directory
 * is not a copy, and the server either `has_certificate`, by which the others recognise it, or is
 * the only member of its cluster. The caller holds raft_directory_lock. Changes nothing; blocks. */
bool raft_node_check_move(const char *data_dir, bool has_certificate, GError **error);

#endif
