/* nodes.c — nodes: list, read, label, cordon, drain, confirm dead, rebalance. */
#include "controlplane/decide/rebalance.h"
#include "http/agents/agent_facts.h"
#include "http/api/handlers.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/spec/constraint.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/store/data_claims.h"

#include <string.h>

/* After a recovery, rendering one node examines all stray processes of the cluster. */
#define NODES_PER_STEP 8

/* With the read lock held. */
static char *render(struct http_thread *thread, const struct state *state,
                    const struct node_record *node)
{
    struct controlplane *plane = thread->plane;
    const struct agent_stall *stall = leader_loop_agent_stall(plane->leader, node);
    struct process_facts processes = agent_facts_processes(thread->server->agent_facts, node);
    g_autofree char *why = NULL;
    if (processes.unkillable_child[0] != '\0')
        why = g_strdup_printf("a process of '%s' cannot be killed", processes.unkillable_child);
    else if (stall != NULL) why = agent_stall_describe(stall);
    struct agent_fact agent = agent_facts_get(thread->server->agent_facts, node->name);
    return render_node(state, node, why, agent_fact_refusal(&agent, node),
                       leases_resources(leader_loop_leases(plane->leader), node->name),
                       leader_loop_lease_remaining_ms(plane->leader, node->name, node->session));
}

static bool list_next(struct request *request)
{
    struct list *list = request->data;
    unsigned added = 0;
    const struct state *state = request_read_lock_again(request);
    EACH_NODE (node, state, list->after) {
        if (!list_has_capacity(list)) break;
        list_add(list, node->name, render(request->thread, state, node));
        added++;
        if (added == NODES_PER_STEP) break;
    }
    request_read_unlock(request);
    list_advance(list, list->last);
    return added == NODES_PER_STEP;
}

void nodes_list(struct request *request)
{
    list_run(request, list_next);
}

void nodes_get(struct request *request)
{
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    const struct node_record *node = state_node(state, name);
    char *text = NULL;

    if (node != NULL) {
        text = render(request->thread, state, node);
        request->response.etag = node->modify_index;
    }
    request_read_unlock(request);
    if (text == NULL) response_problem(request, FAULT_NOT_FOUND, "", "node '%s' not found", name);
    else response_json(request, MHD_HTTP_OK, text);
}

/* ------------------------------------------------------------------ writes */

static void respond_removal(struct request *request)
{
    message_autofree Brood__NodeRemoval *removal = message_new(&brood__node_removal__descriptor);
    removal->data_left_behind =
        claims_describe_node(request_read_lock(request), request->arguments[0]);
    request_read_unlock(request);
    response_message(request, MHD_HTTP_OK, &removal->base);
}

static void change_done(struct request *request, struct apply_result *result)
{
    if (request->method == HTTP_DELETE) respond_removal(request);
    /* After a recovery, a witness that has no record in the state can be confirmed dead. */
    else if (result->node == NULL) response_no_content(request);
    else if (!wait_begin(request, result, MHD_HTTP_OK, NULL)) nodes_get(request);
}

static void change(struct request *request, Brood__NodeChange *command, write_done done)
{

    if (!request_condition(request, &command->condition)) return;
    command->name = (char *)request->arguments[0];
    request_write(request, COMMAND(NODE_CHANGE, .node_change = command), done);
}

void nodes_patch(struct request *request)
{
    Brood__NodeChange command = BROOD__NODE_CHANGE__INIT;
    struct fault fault = {.code = FAULT_NONE};

    command.kind = BROOD__NODE_CHANGE__KIND__PATCH;
    g_autoptr(cJSON) fields = NULL;
    command.patch = request_decode_patch(request, &brood__node_patch__descriptor, &fields);
    if (command.patch == NULL) return;
    if (command.patch->n_labels == 0 && json_member(fields, "labels") != NULL)
        MESSAGE_SET(&command, clears_labels, true);
    if (labels_check(request->arguments[0], command.patch->labels, command.patch->n_labels,
                     &fault) &&
        (!command.patch->has_weight || weight_check(command.patch->weight, &fault)))
        change(request, &command, change_done);
    else response_fault(request, &fault);
    message_free(command.patch);
}

void nodes_act(struct request *request)
{
    Brood__NodeChange command = BROOD__NODE_CHANGE__INIT;
    command.kind = request->route->action;
    bool abandons_data = false; /* only a removal has this parameter */
    if (!request_flag(request, "abandon_data", &abandons_data)) return;
    if (abandons_data) MESSAGE_SET(&command, abandon_data, true);
    if (request_check_empty(request)) change(request, &command, change_done);
}

void nodes_cordon(struct request *request)
{
    Brood__NodeChange command = BROOD__NODE_CHANGE__INIT;
    Brood__NodePatch patch = BROOD__NODE_PATCH__INIT;
    MESSAGE_SET(&patch, eligible, false);
    command.kind = BROOD__NODE_CHANGE__KIND__PATCH;
    command.patch = &patch;
    if (request_check_empty(request)) change(request, &command, change_done);
}

static void respond_drain_plan(struct request *request, struct apply_result *result)
{
    (void)result;
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    const struct node_record *node = state_node(state, name);
    message_autofree Brood__DrainPlan *plan =
        node != NULL ? drain_plan(state, node, request->data) : NULL;
    if (plan != NULL) plan->data_left_behind = claims_describe_node(state, name);
    request_read_unlock(request);
    if (plan == NULL) response_problem(request, FAULT_NOT_FOUND, "", "node '%s' not found", name);
    else response_message(request, MHD_HTTP_OK, &plan->base);
}

void nodes_drain(struct request *request)
{
    Brood__NodeChange command = BROOD__NODE_CHANGE__INIT;
    message_autofree Brood__DrainRequest *body =
        request_decode(request, &brood__drain_request__descriptor);

    if (body == NULL) return;
    if (body->has_deadline_ms && body->deadline_ms < 0) {
        response_problem(request, FAULT_INVALID, "/deadline_ms",
                         "'deadline_ms' must not be negative");
    } else {
        command.kind = BROOD__NODE_CHANGE__KIND__DRAIN;
        command.has_deadline_ms = body->has_deadline_ms;
        command.deadline_ms = body->deadline_ms;
        if (body->force) MESSAGE_SET(&command, force, true);
        if (request->dry_run) request_set_data(request, g_steal_pointer(&body), message_free);
        change(request, &command, request->dry_run ? respond_drain_plan : change_done);
    }
}

static bool check_text(struct request *request, const char *field, const char *text)
{
    if (text == NULL || strlen(text) <= LIMIT_TEXT_BYTES) return true;
    return response_problem(request, FAULT_INVALID, field, "'%s' must not exceed %d bytes",
                            field + 1, LIMIT_TEXT_BYTES);
}

bool nodes_check_not_renewing(struct request *request)
{
    struct controlplane *plane = request->thread->plane;
    const struct node_record *node =
        state_node(shared_state_read(plane->state), request->arguments[0]);
    bool renews = node != NULL && node->state == BROOD__NODE_STATE__NODE_SILENT &&
                  leases_is_renewing(leader_loop_leases(plane->leader), node->name, node->session,
                                     clock_boot_ms());
    shared_state_done(plane->state);
    if (!renews) return true;
    return response_problem(request, FAULT_CONFLICT, "",
                            "node '%s' is alive: its agent is renewing its lease",
                            request->arguments[0]);
}

void nodes_confirm_dead(struct request *request)
{
    Brood__NodeChange command = BROOD__NODE_CHANGE__INIT;
    message_autofree Brood__ConfirmDeadRequest *body =
        request_decode(request, &brood__confirm_dead_request__descriptor);

    if (body == NULL) return;
    if (!check_text(request, "/by", body->by)) return;
    if (!check_text(request, "/reason", body->reason)) return;
    if (!nodes_check_not_renewing(request)) return;
    command.kind = BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD;
    command.confirmed = body;
    change(request, &command, change_done);
}

/* ------------------------------------------------------------------ rebalancing */

static void respond_moves(struct request *request, struct apply_result *result)
{
    Brood__RebalancePlan message = BROOD__REBALANCE_PLAN__INIT;
    const struct rebalance_moves *found = request->data;

    MESSAGE_BORROW_ARRAY(&message, moves, found->moves);
    MESSAGE_SET(&message, complete, found->after == NULL && !found->cut_short);
    if (wait_begin(request, result, MHD_HTTP_OK, &message.base)) return;
    response_message(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED, &message.base);
}

/* The response's moves are found before the write: after it, those that the leader has already
 * begun would be missing. The leader finds its own as it goes. */
void nodes_rebalance(struct request *request)
{
    Brood__Rebalance rebalance = BROOD__REBALANCE__INIT;

    if (!request_check_empty(request)) return;
    const struct state *state = request_read_lock(request);
    struct rebalance_moves *found = rebalance_moves_new(state, NULL, NULL, LIMIT_REBALANCE_MOVES);
    request_read_unlock(request);
    request_set_data(request, found, (GDestroyNotify)rebalance_moves_free);
    request_write(request, COMMAND(REBALANCE, .rebalance = &rebalance), respond_moves);
}
