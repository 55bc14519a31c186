/* rebalance.h — decides which children to move to balance the nodes, and when. Pure.
 *
 * A child is moved only if its node is clearly worse than another: it has more children for its
 * weight (spread) or fewer (binpack), it is not the node that the hash selects (ring), it meets
 * fewer preferences, or it no longer meets the constraints. For a replica with the strategy
 * `spread`, having fewer peers (spread.h) matters more than the load, so a rebalance never worsens
 * the spread to even out the load.
 *
 * These are never moved: temporary children, children with the policy `hold`, surge replicas,
 * replicas of per-node services, and children that are not running. No child is moved to a node
 * that refuses it, that apart_from excludes, or where it failed recently. */
#ifndef BROOD_CONTROLPLANE_DECIDE_REBALANCE_H
#define BROOD_CONTROLPLANE_DECIDE_REBALANCE_H

#include "raft_fsm/store/state.h"

/* Finds up to `limit` moves, in order. First it examines replicas and children with placement
 * rules, by name, starting after `after` (NULL: at the first), until its work budget is spent. If
 * it gets through them all, it evens out the nodes. It skips the names in `but`, which may be NULL.
 * Cost: O(children), plus a bounded number of node checks. */
struct rebalance_moves {
    GPtrArray *moves; /* Brood__Move * */
    char *after;      /* where to resume; NULL: all children were examined */
    bool cut_short;   /* a limit was reached; more moves may exist */
};
struct rebalance_moves *rebalance_moves_new(const struct state *state, const char *after,
                                            GHashTable *but, size_t limit);
void rebalance_moves_free(struct rebalance_moves *moves);

/* Whether a rebalance may move this child at all. */
bool rebalance_may_move(const struct child_record *child);
/* Whether the child is waiting to move, handing over its state, or stopping. */
bool rebalance_is_leaving(const struct child_record *child);

/* Carries out a requested rebalance (state_rebalance_index) on the leader: a few moves at a time,
 * and at most one from each node. A move that waits for its availability budget does not count
 * against these limits. The rebalance ends without it if nothing has moved for a minute. */
#define REBALANCE_IN_FLIGHT 8
struct rebalance;
struct rebalance *rebalance_new(void);
void rebalance_free(struct rebalance *rebalance);
/* Forgets all moves: for a server that has just been elected. */
void rebalance_clear(struct rebalance *rebalance);
/* Appends the moves to begin now, or the command that ends the rebalance (commands.h). `now_ms` is
 * monotonic. Call about every 100 ms, but not while its earlier commands are in flight. */
void rebalance_tick(struct rebalance *rebalance, const struct state *state, uint64_t now_ms,
                    GPtrArray *commands);

#endif
