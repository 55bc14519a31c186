/* exposed.c — /v1/proxy/routes: tells a proxy where the exposed processes run, issues its tickets,
 * and takes its reports of failures and traffic. */
#include "raft_fsm/store/exposed.h"
#include "http/agents/agent_facts.h"
#include "http/api/handlers.h"
#include "http/api/traffic_history.h"
#include "http/core/overloads.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/auth/proxy_ticket.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/era.h"

/* Only the servers and the agent know its instance. With the secrets key, a backup does not. */
char *exposed_ticket_key(const struct http_thread *thread, const struct state *state,
                         const struct node_record *node)
{
    const char *instance = node->registration->instance;
    g_autofree char *salt = g_strdup_printf("%" G_GUINT64_FORMAT " %s", state_era(state).id,
                                            instance != NULL ? instance : "");
    return secret_keys_derive(thread->server->options.secret_keys, salt);
}

static bool check_count(struct request *request, size_t count, size_t max, const char *field)
{
    if (count <= max) return true;
    return response_problem(request, FAULT_INVALID, field, "'%s' must not exceed %zu entries",
                            field + 1, max);
}

static void add_moved_workers(Brood__Routes *answer, const struct state *state,
                              const Brood__Token *token, const Brood__RouteQuery *query)
{
    EACH_REPEATED (const Brood__RoutePlace, known, query, workers) {
        const struct child_record *child = state_routed_child(state, token, known->name);
        if (known->epoch == (child != NULL ? child->epoch : 0)) continue;
        Brood__RoutePlace *place = message_new(&brood__route_place__descriptor);
        place->name = g_strdup(known->name);
        if (child != NULL) {
            place->node = g_strdup(child->node);
            MESSAGE_SET(place, epoch, child->epoch);
        }
        MESSAGE_APPEND(answer, workers, place);
    }
}

/* When the state was last known to be current. A server that is cut off may not know that a token
 * has been revoked, so its tickets must not look newer than that. */
static uint64_t state_current_at_ms(const struct request *request, const struct state *state)
{
    uint64_t now_ms = shared_state_steady_ms(request->thread->plane->state),
             silence_ms = http_thread_status(request->thread)->last_contact_ms;
    return MAX(state_steady_ms(state), now_ms - MIN(silence_ms, now_ms));
}

static void add_tickets(Brood__Routes *answer, const struct request *request,
                        const struct state *state, const Brood__RouteQuery *query)
{
    if (query->n_tickets == 0) return;
    const struct token_record *caller = request->caller.record;
    uint64_t now_ms = state_current_at_ms(request, state);
    answer->scope = state_route_scope(state, request->caller.rules);
    EACH_REPEATED (const char, name, query, tickets) {
        const struct node_record *node = state_routed_node(state, name);
        if (node == NULL) continue;
        g_autofree char *key = exposed_ticket_key(request->thread, state, node);
        Brood__RouteTicket *ticket = message_new(&brood__route_ticket__descriptor);
        ticket->node = g_strdup(name);
        ticket->ticket =
            proxy_ticket_new(key, caller != NULL ? caller->token->id : NULL, now_ms, answer->scope);
        MESSAGE_APPEND(answer, tickets, ticket);
    }
}

static void record_failures(struct request *request, const struct state *state,
                            const Brood__RouteQuery *query)
{
    EACH_REPEATED (const Brood__RouteFailure, failure, query, failures) {
        if (state_routed_node(state, failure->node) == NULL) continue;
        g_autofree char *text = g_strdup_printf("the proxy at %s (%s) %s", request->caller.from,
                                                request->caller.name, failure->error);
        agent_facts_record_proxy_failure(request->thread->server->agent_facts, failure->node, text);
    }
}

/* A follower answers stale queries, but keeps no history. */
static void record_traffic(struct request *request, const struct state *state,
                           const Brood__RouteQuery *query)
{
    const struct server_status *status = http_thread_status(request->thread);
    if (!status->leads) return;
    struct traffic_history *history = request->thread->server->traffic_history;
    uint64_t now_ms = clock_boot_ms();
    traffic_history_advance(history, status->term, now_ms);
    EACH_REPEATED (const Brood__RouteTraffic, counts, query, traffic) {
        const struct workload *workload = state_workload(state, counts->workload);
        if (workload != NULL && workload->wanted->spec->exposed &&
            access_service(request->caller.rules, BROOD__RULE__RIGHT__VISIT, workload, NULL))
            traffic_history_add(history, workload->create_index, counts);
    }
}

/* The key need not exist, since requests also wait for one that cannot be started. */
static void record_largest_holder(struct request *request, const struct state *state,
                                  const char *name)
{
    if (name == NULL) return;
    g_auto(GStrv) parts = g_strsplit(name, "/", 2);
    const struct workload *workload = parts[0] != NULL ? state_workload(state, parts[0]) : NULL;
    struct fault fault;
    if (workload == NULL || !workload->wanted->spec->exposed ||
        !access_service(request->caller.rules, BROOD__RULE__RIGHT__VISIT, workload, NULL) ||
        (parts[1] != NULL && !key_check(parts[1], &fault)))
        return;
    overloads_add(request->thread->server->proxy_overloads, name, "connections at a proxy",
                  clock_boot_ms());
}

static void answer_query(struct request *request)
{
    message_autofree Brood__RouteQuery *query =
        request_decode_tolerant(request, &brood__route_query__descriptor);
    if (query == NULL) return;
    if (!check_count(request, query->n_workers, LIMIT_ROUTE_WORKERS, "/workers")) return;
    if (!check_count(request, query->n_tickets, LIMIT_NODES, "/tickets")) return;
    if (!check_count(request, query->n_failures, LIMIT_ROUTE_FAILURES, "/failures")) return;
    if (!check_count(request, query->n_traffic, LIMIT_ROUTE_TRAFFIC, "/traffic")) return;

    message_autofree Brood__Routes *answer = message_new(&brood__routes__descriptor);
    const struct state *state = request_read_lock(request);
    answer->index = state_index(state);
    if (query->index < state_routes_index(state) || query->index > answer->index ||
        state_index_is_lost(state, query->index))
        answer->list = state_route_list(state, request->caller.rules);
    add_moved_workers(answer, state, request->caller.rules, query);
    add_tickets(answer, request, state, query);
    record_failures(request, state, query);
    record_traffic(request, state, query);
    record_largest_holder(request, state, query->largest_holder);
    request_read_unlock(request);
    /* An empty list would tell the proxy that everything was deleted. */
    if (answer->index == 0)
        response_problem(request, FAULT_UNAVAILABLE, "", "this server has no state yet");
    else response_message(request, MHD_HTTP_OK, &answer->base);
}

static void on_confirmed(struct request *request, struct operation *barrier)
{
    if (barrier->result.fault.code == FAULT_NONE) answer_query(request);
    else response_fault(request, &barrier->result.fault);
}

/* A proxy answers 404 for what the list lacks, and a deposed leader may not know of a new service.
 */
void exposed_post(struct request *request)
{
    if (!request_flag(request, "stale", &request->stale)) return;
    if (request->stale) answer_query(request);
    else if (!forward_unless_leader(request)) request_barrier(request, on_confirmed);
}
