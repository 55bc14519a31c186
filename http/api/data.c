/* data.c — the files that children keep on a node. The agent lists and deletes them, and the
 * servers decide which are in use. */
#include "http/api/handlers.h"
#include "http/api/log_source.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"

#define AGENT_MS 12000 /* less than a follower waits for a request that it has forwarded */
#define RESPONSE_BYTES_MAX ((size_t)64 << 20)

/* Sends the request on to the node's agent, or responds with a problem. */
static void ask_agent(struct request *request, const char *child,
                      void (*done)(const struct client_response *response, void *request))
{
    const char *name = request->arguments[0];
    g_autofree char *path = g_strconcat("/v1/data?node=", name, "&name=", child, NULL);
    const struct state *state = request_read_lock(request);
    const struct node_record *node = state_node(state, name);
    bool is_gone = node == NULL || node_is_gone(node);
    g_autofree char *bound = claims_describe_node(state, name);
    request_read_unlock(request);
    struct client_request call = {.method = http_method_name(request->method),
                                  .timeout_ms = AGENT_MS,
                                  .body_size_max = RESPONSE_BYTES_MAX,
                                  .done = done};
    if (!is_gone && !request->dry_run && logs_fetch_from_agent(request, name, path, call)) return;
    response_problem(request, node == NULL ? FAULT_NOT_FOUND : FAULT_CONFLICT, "",
                     "node '%s' %s%s%s", name, node == NULL ? "not found" : "has no running agent",
                     bound != NULL ? "; " : "", bound != NULL ? bound : "");
}

static void respond_failure(struct request *request, const struct client_response *response)
{
    cJSON *document = cJSON_ParseWithLength(response->body, response->size);
    const char *detail = response->outcome == CLIENT_RESPONDED ? call_problem_read(document).detail
                                                               : response->error;
    enum fault_code code =
        response->status == MHD_HTTP_NOT_FOUND ? FAULT_NOT_FOUND : FAULT_CONFLICT;
    if (response->outcome != CLIENT_RESPONDED)
        code = request->method == HTTP_GET || response->outcome == CLIENT_UNREACHABLE
                   ? FAULT_UNAVAILABLE
                   : FAULT_UNKNOWN_OUTCOME;
    response_problem(request, code, "", "node '%s': %s", request->arguments[0],
                     detail != NULL ? detail : "the response of its agent is malformed");
    cJSON_Delete(document);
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
    if (g_steal_pointer(&request->call) == NULL) return; /* cancelled */
    message_autofree Brood__NodeData *list = NULL;
    if (response->status == MHD_HTTP_OK)
        list = (void *)json_decode_tolerant(&brood__node_data__descriptor, response->body,
                                            response->size, NULL);
    if (list == NULL) {
        respond_failure(request, response);
        return;
    }
    const struct state *state = request_read_lock(request);
    data_complete_list(state, request->arguments[0], list);
    request_read_unlock(request);
    size_t count = 0;
    EACH_REPEATED (Brood__DataItem, entry, list, items) {
        if (entry->in_use && request->number != 0) message_free(entry);
        else list->items[count++] = entry;
    }
    list->n_items = count;
    if (count > 0) qsort(list->items, count, sizeof(Brood__DataItem *), compare_entries);
    response_message(request, MHD_HTTP_OK, &list->base);
}

void data_list(struct request *request)
{
    bool only_unused = false;
    if (!request_flag(request, "unused", &only_unused)) return;
    request->number = only_unused;
    ask_agent(request, "", on_listed);
}

/* The binding goes last, so that it still protects the data if the agent has failed. */
static void on_deleted(const struct client_response *response, void *data)
{
    struct request *request = data;
    bool has_binding = request->number != 0;
    if (g_steal_pointer(&request->call) == NULL) return; /* cancelled */
    if (response->status == MHD_HTTP_OK || (response->status == MHD_HTTP_NOT_FOUND && has_binding))
        request_write(request, COMMAND(FORGET_DATA, .forget_data = request->data),
                      response_deleted);
    else respond_failure(request, response);
}

void data_delete(struct request *request)
{
    bool force = false;
    if (!request_flag(request, "force", &force) || !request_check_empty(request)) return;
    Brood__ForgetData *forget = message_new(&brood__forget_data__descriptor);
    forget->node = g_strdup(request->arguments[0]);
    forget->name = g_strdup(request->arguments[1]);
    forget->force = force;
    request_set_data(request, forget, message_free);
    Brood__Command *command = COMMAND(FORGET_DATA, .forget_data = forget);
    struct apply_result tried;
    const struct state *state = request_read_lock(request);
    const struct node_record *node = state_node(state, forget->node);
    request->number = data_retained(state, forget->name, forget->node) != NULL;
    bool skips_agent =
        node == NULL || node_is_gone(node) ? force && request->number != 0 : request->dry_run;
    state_try(state, command, &tried);
    request_read_unlock(request);
    if (tried.fault.code != FAULT_NONE || !name_check(forget->name, "/child", &tried.fault))
        response_fault(request, &tried.fault);
    else if (skips_agent) request_write(request, command, response_deleted);
    else ask_agent(request, forget->name, on_deleted);
    apply_result_clear(&tried);
}
