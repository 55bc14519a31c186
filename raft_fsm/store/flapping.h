/* flapping.h — sets a node aside when it is lost repeatedly. Pure. It uses the commands'
 * timestamps, so all servers get the same result.
 *
 * This is decided when the loss is applied, not later by the leader, because waiting children are
 * placed as soon as the node has registered again. The leader ends the period (bad_nodes.h). Unlike
 * other nodes that are set aside, a flapping node still receives children that fit nowhere else. */
#ifndef BROOD_RAFT_FSM_STORE_FLAPPING_H
#define BROOD_RAFT_FSM_STORE_FLAPPING_H

#include "raft_fsm/store/state.h"

#define FLAPPING_LOSSES 3                /* a node is set aside from this many losses on, */
#define FLAPPING_FIRST_MS (60 * 1000)    /* at first for this long after its return, */
#define FLAPPING_MAX_MS (32 * 60 * 1000) /* and twice as long for each further loss, up to this */
#define FLAPPING_MEMORY_MS (10 * 60 * 1000) /* beyond the period; then the losses are forgotten */

/* These edit a record that is not stored yet. `at_ms` is the time of the command. */

/* Counts a loss. True if the node is set aside for it. */
bool flapping_note_loss(struct node_record *next, uint64_t at_ms);
/* A lost node has registered again: its period begins now, unless its losses are forgotten. */
void flapping_note_return(struct node_record *next, uint64_t at_ms);

/* Whether a flapping node's period has ended at the steady time `at_ms`. */
bool flapping_is_over(const struct node_record *node, uint64_t at_ms);

#endif
