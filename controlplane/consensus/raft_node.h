/* raft_node.h — one libraft instance over libuv and a data directory. Everything about libraft
 * stays behind this header, so that another implementation can take its place. Loop thread only. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_H

#include "controlplane/guard_switch.h"
#include "controlplane/loop_watch.h"
#include "controlplane/peers/peer_options.h"
#include "raft_fsm/fsm.h"
#include <glib.h>
#include <stdbool.h>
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
    bool alone; /* nobody is listened to or dialled: for `brood server recover` */
};

enum raft_node_role { RAFT_NODE_FOLLOWER, RAFT_NODE_CANDIDATE, RAFT_NODE_LEADER, RAFT_NODE_FAILED };

/* `lock`, `unlock`, `applied` and `restored` come from inside libraft, and may call none of this
 * header's functions that act. The others come from the loop, between its other callbacks: from
 * there the next batch may be proposed. Any but `applied` may be NULL. */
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
    /* The batch in flight is over: all of its entries were applied (lost == false), or leadership
     * was lost before that and the rest's outcome is unknown (lost == true). */
    void (*batch_over)(void *data, bool lost);
    /* A log write or a snapshot's installation failed: nothing more is acknowledged, sent or
     * received by this node. */
    void (*failed)(void *data, const char *why);
    /* After `failed`: the disk accepts writes again (tried once a second). libraft cannot resume:
     * the process must exit and be restarted. */
    void (*recovered)(void *data);
};

/* Opens: locks the directory, loads, starts; a server alone has applied its whole log then. The
 * process ignores SIGPIPE. Hooks are copied. Errors say what was being done. ERROR_DAMAGED means
 * that the log's files no longer hold what this server had stored; a full disk, a missing
 * permission or a read error is not damage. */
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

/* Begins to confirm that the state has all that any server has applied by now. That takes a round
 * trip, but no entry and no clock. One read at a time, beside any batch; it replaces the last. */
void raft_node_begin_read(struct raft_node *node);
/* To be polled in each turn of the loop. It fails without a ready leader, and on a follower that is
 * not confirmed within two heartbeats, or has seen no read of the leader's own in this term. */
enum read_outcome { READ_PENDING, READ_CONFIRMED, READ_FAILED };
enum read_outcome raft_node_read_outcome(struct raft_node *node);

struct state *raft_node_state(const struct raft_node *node);
/* Its connections to the other servers; NULL: it is alone, or being closed. */
struct peer_stream *raft_node_peers(const struct raft_node *node);
uint64_t raft_node_id(const struct raft_node *node);
enum raft_node_role raft_node_role(const struct raft_node *node);
bool raft_node_is_ready(const struct raft_node *node);
/* It has just started, or has missed much of the log, and does not keep up with its leader yet.
 * A majority cannot rely on it. */
bool raft_node_is_catching_up(const struct raft_node *node);
uint64_t raft_node_term(const struct raft_node *node);
uint64_t raft_node_last_raft_index(const struct raft_node *node);
uint64_t raft_node_commit_raft_index(const struct raft_node *node);
/* The leader's id; 0: unknown. */
uint64_t raft_node_leader(const struct raft_node *node, char *address, size_t size_max);
/* Since the leader was heard; UINT64_MAX: never. */
uint64_t raft_node_last_contact_ms(const struct raft_node *node);
/* How often the guard kept libraft from what `hazard` says (raft_guard.h). */
uint64_t raft_node_interventions(const struct raft_node *node, enum raft_guard_hazard hazard);
/* Entries of the log that are in memory, and on the disk. */
uint64_t raft_node_log_entries(const struct raft_node *node);
/* How long ago the newest snapshot was written; UINT64_MAX: there is none. */
uint64_t raft_node_snapshot_age_ms(const struct raft_node *node);
/* A spare is only known, a standby is sent the log, a voter decides. */
enum raft_node_member_role { RAFT_NODE_SPARE, RAFT_NODE_STANDBY, RAFT_NODE_VOTER };
const char *raft_node_role_name(enum raft_node_member_role role);
/* One of the cluster's members by position; false past the last. `reachable`: it has responded
 * within the election timeout (leader only). */
struct raft_node_peer {
    uint64_t id;
    char address[256];
    enum raft_node_member_role role;
    bool reachable;
    uint64_t behind; /* entries of the log that it lacks (leader only) */
};
bool raft_node_peer(const struct raft_node *node, size_t i, struct raft_node_peer *peer);

/* ---- changes of the members: the leader's, one at a time */

/* Leads, is ready, and no change or transfer is under way. */
bool raft_node_can_change(const struct raft_node *node);
/* Called once, from the loop: with NULL when the change is committed, else with the reason. When
 * leadership is lost, the outcome is unknown. Not called after raft_node_close. */
typedef void (*raft_node_change_done)(void *data, const char *why_not);
/* False: not begun, and `done` is not called. An added server is a spare. One that does not respond
 * must not be made a voter: no other change is possible for ten seconds then. Do not remove the
 * leader itself: it hands over first. */
bool raft_node_add(struct raft_node *node, uint64_t id, const char *address,
                   raft_node_change_done done, void *data);
bool raft_node_assign(struct raft_node *node, uint64_t id, enum raft_node_member_role role,
                      raft_node_change_done done, void *data);
bool raft_node_remove(struct raft_node *node, uint64_t id, raft_node_change_done done, void *data);

/* Hands leadership to another voter, if it leads; does not wait. `id` 0: to a reachable one, if
 * there is any. Until that is over nothing can be proposed. */
void raft_node_transfer_to(struct raft_node *node, uint64_t id);
/* Server `id` has closed or refused a connection. If it is the leader, an election begins within
 * milliseconds instead of after the timeout. A false alarm is harmless. */
void raft_node_peer_hung_up(struct raft_node *node, uint64_t id);
/* The exit code of a process that hangs in raft_node_close (0). */
void raft_node_set_overdue_code(struct raft_node *node, int exit_code);
/* Stops safely; a process that hangs in it for 2 s ends itself (as harmless as kill -9). Calls
 * `closed(data)` from the loop once nothing of it is left on the loop; then raft_node_free. No
 * batch is waited for: the caller stops its intake and lets batch_over come first, or gives that up
 * after a time. */
void raft_node_close(struct raft_node *node, void (*closed)(void *data), void *data);
void raft_node_free(struct raft_node *node);

#endif
