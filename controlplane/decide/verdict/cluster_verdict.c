/* cluster_verdict.c — the verdicts on adding or removing a server, and on a rebalance. */
#include "controlplane/decide/verdict/evaluation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/waiting_moves.h"

static void find(struct evaluation *evaluation, Brood__Verdict__Outcome outcome, const char *what)
{
    evaluation_find(evaluation, outcome, 0, "%s %s",
                    state_server_label(evaluation->state, evaluation->expected->server).text, what);
}

/* An unknown server is waited for, because it can join without having been announced. */
void evaluate_server_joined(struct evaluation *evaluation)
{
    uint64_t id = evaluation->expected->server;
    const Brood__ServerRecord *server = state_find_server(evaluation->state, id);
    if (state_server_was_removed(evaluation->state, id))
        find(evaluation, OUTCOME(SUPERSEDED), "was removed, and ids cannot be reused");
    else if (server == NULL) find(evaluation, OUTCOME(PENDING), "is not a cluster member yet");
    else if (server->leaving) find(evaluation, OUTCOME(SUPERSEDED), "is being removed");
    else if (server->awaited) find(evaluation, OUTCOME(PENDING), "has not been started");
    else if (!evaluation->expected->server_votes)
        find(evaluation, OUTCOME(PENDING), "is not a voter yet");
    else if (!evaluation->expected->server_has_objects)
        find(evaluation, OUTCOME(PENDING),
             "has not confirmed that it has copied all blobs and saved files");
}

void evaluate_rebalance(struct evaluation *evaluation)
{
    if (state_rebalance_index(evaluation->state) != 0) {
        evaluation_find(evaluation, OUTCOME(PENDING), 0, "the rebalance is in progress");
        evaluation->verdict->bounded = true; /* each move has a time limit */
        return;
    }
    /* A rebalance ends without the moves that have waited too long. A drain reports its own. */
    EACH_CHILD (child, walk_waiting_moves(evaluation->state)) {
        const struct node_record *node =
            child->node != NULL ? state_node(evaluation->state, child->node) : NULL;
        if (node == NULL || node->draining) continue;
        evaluation_find(evaluation, OUTCOME(BLOCKED), OUTCOME_GRACE_MS,
                        "the rebalance has ended, but %s is still waiting to move: %s", child->name,
                        child->reason);
        break;
    }
}
