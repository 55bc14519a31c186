/* proposals.h — the queue into Raft. Any thread adds to it; the loop proposes what waits in
 * batches of bounded size, one at a time. */
#ifndef BROOD_CONTROLPLANE_PROPOSALS_H
#define BROOD_CONTROLPLANE_PROPOSALS_H

#include "controlplane/decide/leases.h"
#include "controlplane/shared_state.h"
#include <uv.h>

struct proposals;

/* A write, barrier, renewal or precheck. The caller keeps it until `done` is called, exactly once.
 */
struct operation {
    void (*done)(struct operation *operation); /* in the loop's thread; must not block */
    void *data;                                /* the caller's own */
    struct apply_result result; /* the caller clears it; result.fault says how it went */

    /* The rest is private to the control plane. */
    enum { OPERATION_WRITE, OPERATION_BARRIER, OPERATION_RENEWAL, OPERATION_PRECHECK } kind;
    GList link; /* in the queue that holds it */
    uint64_t queued_ms;
    /* Of a write: */
    uint8_t *entry; /* NULL: too large, or handed to Raft */
    size_t entry_size;
    size_t weight; /* see command_own_weight */
    Brood__Command__KindCase command_kind;
    bool may_use_disk_reserve;       /* see command_may_use_disk_reserve */
    uint64_t server_id, replaces_id; /* that it adds or removes; 0: none */
    uint64_t raft_index;             /* of the first entry after it came, if it is a precheck */
    /* Of a renewal: */
    struct lease_renewal renewal;
};

/* Stamps the command and queues a packed copy. Any thread. Faults, besides the command's own:
 * - FAULT_NO_LEADER, FAULT_TOO_LARGE, FAULT_UNAVAILABLE (full queue, bad disk): nothing happened;
 * - FAULT_UNKNOWN_OUTCOME: leadership was lost on the way, or no quorum responded within 10 s. */
void proposals_submit(struct proposals *proposals, struct operation *operation,
                      Brood__Command *command);
/* The same without a result, for a caller that periodically compares the state with its goal. */
void proposals_submit_detached(struct proposals *proposals, Brood__Command *command);
/* Completes once this server has applied everything that any server had applied before this call,
 * so a read after that is linearizable. On FAULT_NO_LEADER (see raft_node_read_outcome), forward
 * the request to the leader. Any thread. */
void proposals_barrier(struct proposals *proposals, struct operation *operation);
/* Renews a node's lease once a quorum has confirmed, after this call, that this server leads. The
 * response is in result.grant.
 * FAULT_CONFLICT: the session is not the node's newest, or the node is lost, and must register
 * again. Any thread. */
void proposals_renew(struct proposals *proposals, struct operation *operation, const char *node,
                     const Brood__LeaseRequest *request);
/* For a dry run of AddServer or RemoveServer: after the next entry, says whether the quorum would
 * allow it, which the state alone cannot. A write that removes a server passes the same precheck
 * first. Any thread. */
void proposals_try_membership(struct proposals *proposals, struct operation *operation,
                              const Brood__Command *command);
/* The length of the queue. Any thread. */
size_t proposals_waiting(struct proposals *proposals);

/* ---- loop thread only */

struct raft_node;
struct status_board;

/* `renew(data, renewal)` fills in the response to a renewal that has passed its barrier. */
struct proposals *proposals_open(uv_loop_t *loop, const struct shared_state *state,
                                 struct status_board *board,
                                 void (*renew)(void *data, struct operation *renewal), void *data,
                                 GError **error);
/* Until a node is attached, every operation is refused. */
void proposals_attach(struct proposals *proposals, struct raft_node *node);
/* Completes what was applied, takes over what was queued, and refuses what cannot be done. */
void proposals_collect(struct proposals *proposals);
/* Collects, and gives Raft the next batch or barrier, if none is in flight. */
void proposals_flush(struct proposals *proposals);
/* Makes the loop take another turn without waiting. */
void proposals_wake(struct proposals *proposals);
/* As the hooks of raft_node.h with these names. */
void proposals_applied(struct proposals *proposals, const struct entry_header *header,
                       struct apply_result *result);
void proposals_batch_over(struct proposals *proposals, bool lost);
/* Fails the operations that have waited too long for a quorum. */
void proposals_expire(struct proposals *proposals);
/* Refuses the collected writes with FAULT_NO_LEADER. */
void proposals_drop_writes(struct proposals *proposals);
/* Refuses what waits, and all that comes later, with FAULT_NO_LEADER. */
void proposals_stop(struct proposals *proposals);
/* Nothing is in flight. */
bool proposals_is_idle(const struct proposals *proposals);
/* Completes all that is left. proposals_free follows once the loop has closed the handles. */
void proposals_close(struct proposals *proposals);
void proposals_free(struct proposals *proposals);

#endif
