/* agent_answers.h — what a server tells an agent, from its own state. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_AGENT_ANSWERS_H
#define BROOD_CONTROLPLANE_DECIDE_AGENT_ANSWERS_H

#include "raft_fsm/state.h"

/* A node's assignments that changed after `index` (0: all). Take them under the state's lock; they
 * are references, so the answer can be built without it. */
struct agent_assignments {
    bool known; /* there is such a node */
    uint64_t session, revision, after;
    GPtrArray *children; /* struct child_record * */
};
void agent_assignments_take(struct agent_assignments *taken, const struct state *state,
                            const char *node, uint64_t index);
void agent_assignments_clear(struct agent_assignments *taken);
/* The answer, with all defaults of the specs filled in. For message_free. */
Brood__Assignments *agent_assignments_answer(const struct agent_assignments *taken);

/* A server sends new assignments at once, until it has used up a burst of answers. From then on
 * they are spaced, so that each answer, and the report that follows it, carries several children.
 */
#define ANSWER_BURST 500
#define ANSWER_GAP_MS 4
struct answer_budget {
    uint64_t full_at_ms; /* when the whole burst is available again */
};
/* Counts one answer, and returns for how long to hold it back: at most `max_ms`. */
uint64_t answer_budget_spend(struct answer_budget *budget, uint64_t now_ms, uint64_t max_ms);

#endif
