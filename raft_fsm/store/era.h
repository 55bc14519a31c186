/* era.h — recovery from an older copy of the state begins a new era.
 *
 * Decisions made after the copy are unknown, and their processes may still run. So all node
 * sessions end, and the revision jumps above every index, epoch and fencing token that may have
 * been issued. Agents register again and list their processes. Those that the state has on that
 * node are kept. The others are strays, and are killed before their names start again. Nothing is
 * placed until the era is settled: by then every old lease has ended, and with it the fenced
 * processes of nodes that did not report. */
#ifndef BROOD_RAFT_FSM_STORE_ERA_H
#define BROOD_RAFT_FSM_STORE_ERA_H

#include "raft_fsm/store/state.h"

struct era {
    uint64_t number;          /* 1: the cluster was never recovered */
    uint64_t index;           /* its first revision; 0 in the first era */
    uint64_t copied_revision; /* the last revision that the copy holds */
    bool settling;
    bool tokens_confirmed; /* an admin has reviewed the tokens of the copy */
};
struct era state_era(const struct state *state);

/* The command that begins an era, which must be the first one applied to a recovered copy. `at_ms`
 * is the wall-clock time. `server` is the only server from now on; NULL: the servers stay as they
 * are. For message_free. */
Brood__Command *era_command_new(const struct state *state, uint64_t at_ms,
                                const Brood__ServerRecord *server);

/* Whether the revision was issued after the copy was made, so that its content is lost. */
bool state_index_is_lost(const struct state *state, uint64_t index);
/* Has the node not registered since the era began? */
bool state_node_is_awaited(const struct state *state, const struct node_record *node);
/* Whether processes may be alive on a node that is gone: held children, or held strays. */
bool state_node_may_run_children(const struct state *state, const struct node_record *node);
/* Whether the child can start without meeting a process from before the recovery. If not, `reason`
 * says why; it may be NULL with size 0. */
bool state_may_place(const struct state *state, const struct child_record *child, char *reason,
                     size_t reason_size);

#endif
