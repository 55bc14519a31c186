/* penalties.h — which children have failed on a node lately, in points that are halved as time
 * passes. Pure; integers, by the times of the commands, so that all servers count alike.
 *
 * A failure is what makes a child leave a node: its local budget of restarts is spent, or it could
 * not be started there at all. It is about the child as its spec is now: one that is removed, or is
 * to live otherwise, has not failed anywhere yet. */
#ifndef BROOD_RAFT_FSM_PENALTIES_H
#define BROOD_RAFT_FSM_PENALTIES_H

#include "model/brood.pb-c.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PENALTY_POINTS 16      /* for a failure; gone after five halvings */
#define PENALTY_HALF_MS 120000 /* in so long they are halved */

/* Those of one node, at most LIMIT_PENALTIES; the one that has decayed most gives way. */
struct penalties;
struct penalties *penalties_new(void);
void penalties_free(struct penalties *penalties);
struct penalties *penalties_copy(const struct penalties *penalties);
void penalties_clear(struct penalties *penalties);
/* The child has failed at `at_ms`. */
void penalties_add(struct penalties *penalties, const char *child, uint64_t at_ms);

/* A child leaves its node: `next` is what becomes of it, `status` what its agent said, or NULL.
 * Counts when it failed there: when it is to be tried elsewhere, or is given up. */
struct child_record;
struct state;
void penalties_note(struct state *state, const struct child_record *child,
                    const struct child_record *next, const Brood__ChildStatus *status);

/* What this child did before says nothing of any node any more. Cost: O(nodes). */
void penalties_forget(struct state *state, const char *child);

/* For the snapshot; strings are borrowed. NULL where there are none. */
Brood__SnapshotPenalty **penalties_to_messages(const struct penalties *penalties, size_t *count);
void penalties_free_messages(Brood__SnapshotPenalty **messages, size_t count);
/* False: one has no name. */
bool penalties_from_messages(struct penalties *penalties, Brood__SnapshotPenalty *const *messages,
                             size_t count);

#endif
