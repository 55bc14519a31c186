/* data.c — the files that children keep on a node. The agent lists and deletes them, and the
 * servers decide which are in use. */
#include "http/agents/agent_calls.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"

#define AGENT_MS 12000 /* less than a follower waits for a request that it has forwarded */
#define RESPONSE_BYTES_MAX ((size_t)64 << 20)

/* Sends the request on to the node's agent, or responds with a problem. A list has no `child`. */
static void ask_agent(struct request *request, const char *child,
                      void (*done)(const struct client_response *response, void *request))
{
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    const struct node_record *node = state_node(state, name);
    bool is_gone = node == NULL || node_is_gone(node) || node->registration->instance == NULL;
    g_autofree char *id = g_uri_escape_string(is_gone ? "" : node->registration->instance, "", 0);
    g_autofree char *escaped = child != NULL ? g_uri_escape_string(child, NULL, FALSE) : NULL;
    g_autofree char *path =
        g_strconcat("/v1/data?instance=", id, child != NULL ? "&name=" : "", escaped, NULL);
    g_autofree char *bound = claims_describe_node(state, name);
    request_read_unlock(request);
    struct client_request call = {.method = http_method_name(request->method),
                                  .timeout_ms = AGENT_MS,
                                  .body_size_max = RESPONSE_BYTES_MAX,
                                  .done = done};
    if (!is_gone && !request->dry_run && fetch_from_agent(request, name, path, call)) return;
    response_problem(request, node == NULL ? FAULT_NOT_FOUND : FAULT_CONFLICT, "",
                     "node '%s' %s%s%s", name, node == NULL ? "not found" : "has no running agent",
                     bound != NULL ? "; " : "", bound != NULL ? bound : "");
}

static void respond_failure(struct request *request, const struct client_response *response)
{
    g_autoptr(cJSON) document = cJSON_ParseWithLength(response->body, response->size);
    const char *detail = response->outcome == CLIENT_RESPONDED ? call_problem_read(document).detail
                                                               : response->error;
    enum fault_code code =
        response->status == MHD_HTTP_NOT_FOUND ? FAULT_NOT_FOUND : FAULT_CONFLICT;
    if (response->status == MHD_HTTP_TOO_MANY_REQUESTS) code = FAULT_OVERLOADED;
    if (response->outcome != CLIENT_RESPONDED)
        code = request->method == HTTP_GET || response->outcome == CLIENT_UNREACHABLE
                   ? FAULT_UNAVAILABLE
                   : FAULT_UNKNOWN_OUTCOME;
    response_problem(request, code, "", "node '%s': %s", request->arguments[0],
                     detail != NULL ? detail : "the response of its agent is malformed");
}

static int compare_entries(const void *a, const void *b)
{
    const Brood__DataItem *const *left = a, *const *right = b;
    int order = strcmp((*left)->name, (*right)->name);
    return order != 0 ? order : strcmp((*left)->kind, (*right)->kind);
}

static void on_listed(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->wait.call) == NULL) return; /* cancelled */
    message_autofree Brood__NodeData *list = NULL;
    if (response->status == MHD_HTTP_OK)
        list = (void *)json_decode_tolerant(&brood__node_data__descriptor, response->body,
                                            response->size, NULL);
    if (list == NULL) {
        respond_failure(request, response);
        return;
    }
    data_complete_list(request_read_lock(request), request->arguments[0], list);
    request_read_unlock(request);
    if (list->n_items > 0) qsort(list->items, list->n_items, sizeof(void *), compare_entries);
    response_message(request, MHD_HTTP_OK, &list->base);
}

void data_list(struct request *request)
{
    ask_agent(request, NULL, on_listed);
}

/* The binding goes last, so that it still protects the data if the agent has failed. */
static void on_deleted(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->wait.call) == NULL) return; /* cancelled */
    Brood__ForgetData *forget = request->data;
    bool is_bound = data_retained(request_read_lock(request), forget->name, forget->node) != NULL;
    request_read_unlock(request);
    if (is_bound && (response->status == MHD_HTTP_OK || response->status == MHD_HTTP_NOT_FOUND))
        request_write(request, COMMAND(FORGET_DATA, .forget_data = forget), response_deleted);
    else if (response->status == MHD_HTTP_OK) response_no_content(request);
    else respond_failure(request, response);
}

static void delete_if_unused(struct request *request, struct operation *barrier)
{
    Brood__ForgetData *forget = request->data;
    Brood__Command *command = COMMAND(FORGET_DATA, .forget_data = forget);
    struct apply_result *tried = &barrier->result;
    const struct state *state = request_read_lock(request);
    const struct node_record *node = state_node(state, forget->node);
    bool is_forced = forget->force && data_retained(state, forget->name, forget->node) != NULL;
    bool skips_agent = node == NULL || node_is_gone(node) ? is_forced : request->dry_run;
    if (tried->fault.code == FAULT_NONE) state_try(state, command, tried);
    request_read_unlock(request);
    if (tried->fault.code == FAULT_NONE && !files_name_is_valid(forget->name))
        child_name_check(forget->name, "/child", &tried->fault);
    if (tried->fault.code != FAULT_NONE) response_fault(request, &tried->fault);
    else if (skips_agent) request_write(request, command, response_deleted);
    else ask_agent(request, forget->name, on_deleted);
}

void data_delete(struct request *request)
{
    bool force = false;
    if (!request_flag(request, "force", &force)) return;
    if (!request_check_empty(request)) return;
    Brood__ForgetData *forget = message_new(&brood__forget_data__descriptor);
    forget->node = g_strdup(request->arguments[0]);
    forget->name = g_strdup(request->arguments[1]);
    forget->force = force;
    request_set_data(request, forget, message_free);
    request_barrier(request, delete_if_unused); /* a deposed leader may not know of a new child */
}
