/* era.h — a state that is recovered from an older copy begins a new era.
 *
 * What was decided after the copy was made is not known, and may still run. So all sessions of
 * nodes end, and the revision rises above every index, epoch and fencing token that may have been
 * given out. Agents register anew and say what runs: what the state has there is kept, everything
 * else is killed before its name is started again. Nothing is placed until the era is settled: the
 * leader has then led for longer than any lease of before, so that what no agent has told of is
 * over. */
#ifndef BROOD_RAFT_FSM_ERA_H
#define BROOD_RAFT_FSM_ERA_H

#include "raft_fsm/state.h"

struct era {
    uint64_t number;          /* 1: the cluster was never recovered */
    uint64_t index;           /* its first revision; 0 in the first era */
    uint64_t copied_revision; /* the last revision that the copy holds */
    bool settling;
};
struct era state_era(const struct state *state);

/* The command that begins an era, for whoever has just made an older copy the truth: it must be
 * the first that is applied to it. `at_ms` is the time of day. `server` is the only server from now
 * on; NULL: the servers stay as they are. For brood__command__free_unpacked. */
Brood__Command *era_command_new(const struct state *state, uint64_t at_ms,
                                const Brood__ServerRecord *server);

/* Was this revision given out after the copy was made? What it stood for is lost. */
bool state_index_is_lost(const struct state *state, uint64_t index);
/* Has the node not registered since the era began? */
bool state_node_is_awaited(const struct state *state, const struct node_record *node);
/* May the child be started anywhere, as far as processes of before are concerned? Otherwise
 * `reason` is why not, in a sentence; NULL: it is not asked for. */
bool state_may_place(const struct state *state, const struct child_record *child, char *reason,
                     size_t reason_size);

#endif
