/* rebalance.h — which children to move so that the nodes are even, and when. Pure.
 *
 * A child is moved only when its node is clearly worse for it: one that holds more children for its
 * weight (spread), fewer (binpack), another one than its hash's (ring), one with fewer of its
 * preferences, or one whose labels no longer meet its constraints. For a replica with the strategy
 * `spread`, fewer peers (spread.h) count more than the load, so a rebalance repairs the spread and
 * never worsens it for an even load. Never moved are temporary children, those of the policy
 * `hold`, surge replicas, those of per-node services, and what does not run; never to a node that
 * refuses them, that they keep apart from, or where they failed recently. */
#ifndef BROOD_CONTROLPLANE_DECIDE_REBALANCE_H
#define BROOD_CONTROLPLANE_DECIDE_REBALANCE_H

#include "raft_fsm/state.h"

/* Finds up to `limit` moves, in order. First it examines replicas and children with placement
 * rules, by name, starting after `after` (NULL: at the first), until its work budget is spent. If
 * it gets through them all, it evens out the nodes. It skips the names in `but`, which may be NULL.
 * Cost: O(children), plus a bounded number of node checks. */
struct rebalance_moves {
    GPtrArray *moves; /* Brood__Move * */
    char *after;      /* where to go on; NULL: all was examined */
    bool cut_short;   /* there may be more than these, for another reason */
};
struct rebalance_moves *rebalance_moves_new(const struct state *state, const char *after,
                                            GHashTable *but, size_t limit);
void rebalance_moves_free(struct rebalance_moves *moves);

/* Is it one that a rebalance may move at all? */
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
