/* agent_answers.h — what a server tells an agent, from its own state. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_AGENT_ANSWERS_H
#define BROOD_CONTROLPLANE_DECIDE_AGENT_ANSWERS_H

#include "raft_fsm/state.h"

/* What a node is to run, of what changed after `index` (0: all of it), taken from the state while
 * it stands still. `children` are references, to be made an answer of later. */
struct agent_assignments {
    bool known; /* there is such a node */
    uint64_t session, revision, after;
    GPtrArray *children; /* struct child_record * */
};
void agent_assignments_take(struct agent_assignments *taken, const struct state *state,
                            const char *node, uint64_t index);
void agent_assignments_clear(struct agent_assignments *taken);
/* The specs have everything spelt out that the agent needs to know. For
 * brood__assignments__free_unpacked. */
Brood__Assignments *agent_assignments_answer(const struct agent_assignments *taken);

#endif
