/* rebalance.h — which children to move so that the nodes are even, and when. Pure.
 *
 * A child is moved only when its node is clearly worse for it: one that holds more children for its
 * weight (spread), fewer (binpack), another one than its hash's (ring), one with fewer of its
 * preferences, or one whose labels no longer meet its constraints. Never moved are temporary
 * children, those of the policy `hold`, and what does not run; never to a node that refuses them,
 * that they keep apart from, or where they failed lately. */
#ifndef BROOD_CONTROLPLANE_DECIDE_REBALANCE_H
#define BROOD_CONTROLPLANE_DECIDE_REBALANCE_H

#include "raft_fsm/state.h"

/* The moves in their order, at most `limit`. Children that ask for something (constrained) are
 * looked at by name from the first after `after` (NULL: from the beginning), as many as may be
 * without holding up who waits; once all of them have been, the nodes are evened out by the others.
 * `but` has the names that are left alone (NULL: none). Cost: O(children) at most, with a bound on
 * how often a child is held against a node. */
struct rebalance_moves {
    GPtrArray *moves; /* Brood__Move * */
    char *after;      /* where to go on; NULL: all was looked at */
    bool cut_short;   /* there may be more than these, for another reason */
};
struct rebalance_moves *rebalance_moves_new(const struct state *state, const char *after,
                                            GHashTable *but, size_t limit);
void rebalance_moves_free(struct rebalance_moves *moves);

/* Is it one that a rebalance may move at all? */
bool rebalance_may_move(const struct child_record *child);
/* Does it leave its node: is it asked for its state before it goes, or does it stop? */
bool rebalance_is_leaving(const struct child_record *child);

/* The leader's part in what was asked for (state_rebalance_index): a few moves at a time, no two
 * off one node. */
#define REBALANCE_IN_FLIGHT 8
struct rebalance;
struct rebalance *rebalance_new(void);
void rebalance_free(struct rebalance *rebalance);
/* Forgets its plan: for a server that has just been elected. */
void rebalance_clear(struct rebalance *rebalance);
/* Appends the moves to begin now, or that it is done (to be freed with
 * brood__command__free_unpacked). `now_ms` is any clock that only grows. Comes round every 100 ms
 * or so, and not while earlier commands of it are under way. */
void rebalance_look(struct rebalance *rebalance, const struct state *state, uint64_t now_ms,
                    GPtrArray *commands);

#endif
