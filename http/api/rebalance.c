/* rebalance.c — the nodes are evened out: now, or whenever one joins. */
#include "controlplane/decide/rebalance.h"
#include "http/api/handlers.h"
#include "http/response.h"
#include "http/writing.h"
#include "model/limits.h"
#include "raft_fsm/format.h"

/* The moves as they are seen now; the leader makes its plan again on the way. */
static void answer_moves(struct request *request, struct apply_result *result)
{
    (void)result;
    Brood__RebalancePlan message = BROOD__REBALANCE_PLAN__INIT;
    const struct state *state = request_read_lock(request);
    struct rebalance_moves *plan = rebalance_moves_new(state, NULL, NULL, LIMIT_REBALANCE_MOVES);

    request_read_unlock(request);
    message.n_moves = plan->moves->len;
    message.moves = (Brood__Move **)plan->moves->pdata;
    message.has_complete = true;
    message.complete = plan->after == NULL && !plan->cut_short;
    response_message(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED, &message.base);
    rebalance_moves_free(plan);
}

void rebalance_post(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__Rebalance rebalance = BROOD__REBALANCE__INIT;

    if (!request_check_empty(request)) return;
    command.kind_case = BROOD__COMMAND__KIND_REBALANCE;
    command.rebalance = &rebalance;
    writing_propose(request, &command, answer_moves);
}

static void patch_done(struct request *request, struct apply_result *result)
{
    (void)result;
    cluster_get(request);
}

void cluster_patch(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutCluster put = BROOD__PUT_CLUSTER__INIT;
    Brood__ClusterPatch *patch = request_decode(request, &brood__cluster_patch__descriptor);

    if (patch == NULL) return;
    if (patch->format > STATE_FORMAT) { /* whatever the servers are said to run */
        response_problem(request, FAULT_CONFLICT, "/format",
                         "this server leads, and understands format %d at most", STATE_FORMAT);
        brood__cluster_patch__free_unpacked(patch, NULL);
        return;
    }
    put.has_rebalance = patch->has_rebalance;
    put.rebalance = patch->rebalance;
    put.has_format = patch->has_format;
    put.format = patch->format;
    command.kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command.put_cluster = &put;
    writing_propose(request, &command, patch_done);
    brood__cluster_patch__free_unpacked(patch, NULL);
}
