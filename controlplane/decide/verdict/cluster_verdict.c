/* cluster_verdict.c — the verdicts on adding or removing a server, and on a rebalance. */
#include "controlplane/decide/verdict/judges.h"
#include "raft_fsm/store/waiting_moves.h"

static void find(struct judgement *judgement, Brood__Verdict__Outcome outcome, const char *what)
{
    judgement_find(judgement, outcome, 0, "server %" G_GUINT64_FORMAT " %s",
                   judgement->expected->server, what);
}

/* An unknown server is waited for, because it can join without having been announced. */
void judge_server_joined(struct judgement *judgement)
{
    uint64_t id = judgement->expected->server;
    const Brood__ServerRecord *server = state_find_server(judgement->state, id);
    if (state_server_was_removed(judgement->state, id))
        find(judgement, OUTCOME(SUPERSEDED), "was removed, and ids cannot be reused");
    else if (server == NULL) find(judgement, OUTCOME(PENDING), "is not a cluster member yet");
    else if (server->leaving) find(judgement, OUTCOME(SUPERSEDED), "is being removed");
    else if (server->awaited) find(judgement, OUTCOME(PENDING), "has not been started");
    else if (!judgement->expected->server_votes)
        find(judgement, OUTCOME(PENDING), "is not a voter yet");
    else if (!judgement->expected->server_has_blobs)
        find(judgement, OUTCOME(PENDING), "has not confirmed that it has copied all blobs");
}

void judge_server_removed(struct judgement *judgement)
{
    uint64_t id = judgement->expected->server;
    const Brood__ServerRecord *server = state_find_server(judgement->state, id);
    if (state_server_was_removed(judgement->state, id)) return;
    if (server == NULL) find(judgement, OUTCOME(NOT_FOUND), "not found");
    else if (server->leaving) find(judgement, OUTCOME(PENDING), "is still being removed");
    else find(judgement, OUTCOME(CONFLICT), "is not being removed");
}

void judge_rebalance(struct judgement *judgement)
{
    if (state_rebalance_index(judgement->state) != 0) {
        judgement_find(judgement, OUTCOME(PENDING), 0, "the rebalance is in progress");
        judgement->verdict->bounded = true; /* each move has a time limit */
        return;
    }
    /* A rebalance ends without the moves that have waited too long. A drain reports its own. */
    EACH_CHILD (child, walk_waiting_moves(judgement->state)) {
        const struct node_record *node =
            child->node != NULL ? state_node(judgement->state, child->node) : NULL;
        if (node == NULL || node->draining) continue;
        judgement_find(judgement, OUTCOME(BLOCKED), OUTCOME_GRACE_MS,
                       "the rebalance has ended, but %s is still waiting to move: %s", child->name,
                       child->reason);
        break;
    }
}
