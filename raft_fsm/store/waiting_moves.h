/* waiting_moves.h — the index of the children whose move waits for the budget, a dependent or room
 * (child_move_waits). It is derived from the children's records, so no snapshot contains it.
 * child/moves.c decides about the moves. Pure; the state's lock guards it. */
#ifndef BROOD_RAFT_FSM_STORE_WAITING_MOVES_H
#define BROOD_RAFT_FSM_STORE_WAITING_MOVES_H

#include "raft_fsm/store/state.h"

/* For EACH_CHILD, in the order of names. Cost: O(waiting moves). */
struct record_walk walk_waiting_moves(const struct state *state);

/* When a replica has to begin leaving the node, regardless of its budget, to have its full time for
 * a hand-off and a stop before the deadline of the node's drain; or when a job has to be stopped.
 * In milliseconds since 1970; UINT64_MAX if there is no deadline, and for a member. Unpacks the
 * spec. */
uint64_t drain_due_ms(const struct node_record *node, const struct child_record *child);

/* Whether a restart or a move of the child is waiting only for a surge replica, or for room for
 * one. */
bool child_awaits_surge(const struct child_record *child);

/* ---- for raft_fsm/ only */
struct waiting_moves;
struct waiting_moves *waiting_moves_new(void);
void waiting_moves_free(struct waiting_moves *moves);
/* Whether the child belongs in the index. Besides waiting moves, that is a per-node member on a
 * node that its constraints exclude: its removal waits for the same budget. */
bool child_waits_to_leave(const struct child_record *child);
/* For such a record, which is borrowed until it is removed again. */
void waiting_moves_count(struct waiting_moves *moves, const struct child_record *child,
                         bool one_more);

/* Marks the moves that this change of a child can unblock. One of the two may be NULL. */
void waiting_moves_record_child(struct waiting_moves *moves, const struct child_record *old,
                                const struct child_record *next);
/* In place of a group: the children that fit on no other node. */
#define UNPLACED_MOVES ""
/* Marks the moves of a service's replicas, or of a group's members. */
void waiting_moves_touch(struct waiting_moves *moves, const char *peers);
/* Marks the move of one child, if it is waiting. */
void waiting_moves_touch_child(struct waiting_moves *moves, const char *name);
bool waiting_moves_are_touched(const struct waiting_moves *moves);
/* Clears the marks, and returns references to the marked children, each once, in the order of
 * names. The caller unrefs the array. */
GPtrArray *waiting_moves_take_touched(struct waiting_moves *moves);

#endif
