/* usage.c — the resource usage of nodes and children. The servers store none of it: each request
 * asks the agents concerned, concurrently, and returns what has arrived by its deadline. */

#include "http/agents/agent_calls.h"
#include "http/api/handlers.h"
#include "http/api/name_filter.h"
#include "http/core/admission.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/access.h"

#include <string.h>

#define TIMEOUT_DEFAULT_MS 500
#define TIMEOUT_MAX_MS 10000
#define CALLS_MAX 128 /* in progress for one request */
/* A request counts as one handshake, and one more for this many calls. Counting every call would
 * allow a client only one request at a time. */
#define CALLS_PER_HANDSHAKE 8
#define RESPONSE_BYTES_MAX ((size_t)32 << 20)

struct surveyed_node {
    struct survey *survey;
    struct node_record *record;
    struct client_call *call;
    Brood__Usage *usage; /* its agent's response */
    char *error;         /* why there is none */
};

struct survey {
    struct request *request;
    const char *node, *name, *service; /* the filters; each may be NULL */
    bool with_history;
    uint64_t deadline_ms;
    GPtrArray *nodes; /* struct surveyed_node, sorted by name */
    guint next;       /* the first that has not been asked */
    unsigned calls;
    guint nodes_written, nodes_finished; /* a node is finished once its children are written */
    size_t next_child;                   /* of the first node that is not finished */
    bool has_children;
};

static void free_node(void *data)
{
    struct surveyed_node *node = data;
    node_unref(node->record);
    message_free(node->usage);
    g_free(node->error);
    g_free(node);
}

static void free_survey(void *data)
{
    struct survey *survey = data;
    g_ptr_array_unref(survey->nodes);
    g_free(survey);
}

static void cancel(struct request *request)
{
    const struct survey *survey = request->data;
    for (guint i = 0; i < survey->next; i++) {
        struct surveyed_node *node = survey->nodes->pdata[i];
        if (node->call != NULL) client_cancel(g_steal_pointer(&node->call));
    }
}

/* ------------------------------------------------------------------ choosing nodes and children */

static bool is_wanted(const struct survey *survey, const struct child_record *child)
{
    return child != NULL && child->node != NULL &&
           selection_has_child(survey->request->about, child) &&
           (survey->name == NULL || strcmp(child->name, survey->name) == 0) &&
           (survey->service == NULL || g_strcmp0(child->spec->service, survey->service) == 0) &&
           access_child(survey->request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL);
}

static void add_host(const struct survey *survey, const struct child_record *child,
                     GHashTable *hosts)
{
    if (is_wanted(survey, child)) g_hash_table_add(hosts, (char *)child->node);
}

static void select_nodes(struct survey *survey, const struct state *state)
{
    g_autoptr(GHashTable) hosts = g_hash_table_new(g_str_hash, g_str_equal);
    bool by_children = survey->name != NULL || survey->service != NULL;
    if (survey->name != NULL) add_host(survey, state_child(state, survey->name), hosts);
    else if (survey->service != NULL)
        EACH_CHILD (child, walk_members_and_replicas(state, survey->service, NULL))
            add_host(survey, child, hosts);
    const struct selection *about = survey->request->about;
    if (about != NULL) {
        g_autoptr(GPtrArray) children = selection_children(about, state);
        EACH_POINTER (const struct child_record, child, children)
            add_host(survey, child, hosts);
        if (about->kind == SELECTS(NODE)) g_hash_table_add(hosts, about->name);
        by_children = true;
    }
    EACH_NODE (record, state, NULL) {
        if ((survey->node != NULL && strcmp(record->name, survey->node) != 0) ||
            (by_children && !g_hash_table_contains(hosts, record->name)))
            continue;
        struct surveyed_node node = {.survey = survey, .record = node_ref(record)};
        g_ptr_array_add(survey->nodes, g_memdup2(&node, sizeof node));
    }
}

/* ------------------------------------------------------------------ the response */

/* An agent is trusted only about the children that are assigned to its node. */
static bool is_shown(const struct surveyed_node *node, const Brood__ChildUsage *usage)
{
    struct request *request = node->survey->request;
    const struct child_record *child = state_child(request_read_lock_again(request), usage->name);
    bool shown = is_wanted(node->survey, child) && strcmp(child->node, node->record->name) == 0 &&
                 strcmp(usage->node, child->node) == 0;
    request_read_unlock(request);
    return shown;
}

static void write_item(GString *out, const ProtobufCMessage *item, bool follows_another)
{
    g_autofree char *text = json_encode_text(item, NULL);
    if (follows_another) g_string_append_c(out, ',');
    g_string_append(out, text);
}

static void write_next_node(struct survey *survey, GString *out)
{
    const struct surveyed_node *node = survey->nodes->pdata[survey->nodes_written];
    Brood__NodeUsage failed = BROOD__NODE_USAGE__INIT;
    failed.name = node->record->name;
    failed.error = node->error;
    const Brood__NodeUsage *usage = node->usage != NULL ? node->usage->nodes[0] : &failed;
    write_item(out, &usage->base, survey->nodes_written > 0);
    survey->nodes_written++;
}

static bool write_next(struct request *request, GString *out)
{
    struct survey *survey = request->data;
    if (survey->nodes_written == 0) g_string_append(out, "{\"nodes\":[");
    if (survey->nodes_written < survey->nodes->len) {
        write_next_node(survey, out);
        return true;
    }
    if (survey->nodes_finished == 0 && survey->next_child == 0)
        g_string_append(out, "],\"children\":[");
    if (survey->nodes_finished == survey->nodes->len) {
        g_string_append(out, "]}");
        return false;
    }
    struct surveyed_node *node = survey->nodes->pdata[survey->nodes_finished];
    if (node->usage == NULL || survey->next_child == node->usage->n_children) {
        g_clear_pointer(&node->usage, message_free);
        survey->nodes_finished++;
        survey->next_child = 0;
        return true;
    }
    const Brood__ChildUsage *usage = node->usage->children[survey->next_child];
    survey->next_child++;
    if (!is_shown(node, usage)) return true;
    write_item(out, &usage->base, survey->has_children);
    survey->has_children = true;
    return true;
}

static void respond(struct survey *survey)
{
    survey->request->wait.cancel = NULL;
    request_hold(survey->request, SHARE_AGENT_CONNECTIONS, 0);
    request_hold(survey->request, SHARE_AGENT_HANDSHAKES, 0);
    slices_respond(survey->request, "application/json", write_next);
}

/* ------------------------------------------------------------------ asking the agents */

/* Sets either node->usage or node->error. */
static void take_response(struct surveyed_node *node, const struct client_response *response)
{
    if (response->outcome != CLIENT_RESPONDED) {
        node->error = g_strdup_printf("its agent did not respond: %s", response->error);
        return;
    }
    if (response->status == MHD_HTTP_TOO_MANY_REQUESTS) {
        node->error = g_strdup("this client has sent too many requests to its agent");
        return;
    }
    if (response->status != MHD_HTTP_OK) {
        node->error = g_strdup_printf("its agent responded with status %u", response->status);
        return;
    }
    message_autofree Brood__Usage *usage = (Brood__Usage *)json_decode_tolerant(
        &brood__usage__descriptor, response->body, response->size, NULL);
    if (usage == NULL || usage->n_nodes != 1)
        node->error = g_strdup("the response of its agent is malformed");
    else if (strcmp(usage->nodes[0]->name, node->record->name) != 0)
        node->error = g_strdup("the agent of another node responded at its address");
    else node->usage = g_steal_pointer(&usage);
}

static void advance(struct survey *survey);

static void on_response(const struct client_response *response, void *data)
{
    struct surveyed_node *node = data;
    if (node->call == NULL) return; /* cancelled */
    node->call = NULL;
    node->survey->calls--;
    take_response(node, response);
    advance(node->survey);
}

/* Why the agent is not asked; NULL if it is. */
static const char *find_obstacle(const struct surveyed_node *node, uint64_t now_ms)
{
    if (node->record->state == BROOD__NODE_STATE__NODE_LEFT) return "the node has left";
    if (node_is_gone(node->record)) return "the node is lost";
    if (!node_has_agent(node->record)) return "its agent has no HTTP address";
    if (now_ms < node->survey->deadline_ms) return NULL;
    return "timed out before the request was sent to its agent";
}

static void ask(struct surveyed_node *node)
{
    struct survey *survey = node->survey;
    struct http_thread *thread = survey->request->thread;
    uint64_t now_ms = http_thread_now_ms(thread);
    node->error = g_strdup(find_obstacle(node, now_ms));
    if (node->error != NULL) return;
    g_autofree char *name =
        g_uri_escape_string(survey->name != NULL ? survey->name : "", NULL, FALSE);
    g_autofree char *path = g_strdup_printf("/v1/usage?history=%d%s%s", survey->with_history,
                                            survey->name != NULL ? "&name=" : "", name);
    survey->calls++;
    struct client_request call = {
        .body_size_max = RESPONSE_BYTES_MAX, .data = node, .done = on_response};
    call.connect_timeout_ms = call.timeout_ms = survey->deadline_ms - now_ms;
    node->call = send_to_agent_for(survey->request, node->record, path, call);
}

/* Asks further agents, and responds once none is left. */
static void advance(struct survey *survey)
{
    while (survey->next < survey->nodes->len && survey->calls < CALLS_MAX)
        ask(survey->nodes->pdata[survey->next++]);
    if (survey->calls == 0) respond(survey);
}

/* False after responding with a problem. */
static bool read_filter(struct request *request, const char *parameter, const char **value)
{
    struct fault fault;
    *value = request_parameter(request, parameter);
    if (*value == NULL) return true;
    if (child_name_check(*value, parameter, &fault)) return true;
    return response_fault(request, &fault);
}

void usage_get(struct request *request)
{
    struct survey wanted = {.request = request};
    uint64_t timeout_ms = TIMEOUT_DEFAULT_MS;
    if (!read_filter(request, "node", &wanted.node)) return;
    if (!read_filter(request, "name", &wanted.name)) return;
    if (!read_filter(request, "service", &wanted.service)) return;
    if (!name_filter_read(request, ABOUT_OPTIONAL)) return;
    if (!request_flag(request, "history", &wanted.with_history)) return;
    if (!request_number(request, "timeout_ms", 1, TIMEOUT_MAX_MS, &timeout_ms)) return;
    if (!request_may_hold(request, SHARE_AGENT_CONNECTIONS) ||
        !request_may_hold(request, SHARE_AGENT_HANDSHAKES)) {
        admission_refuse(request, "requests to agents");
        return;
    }
    struct survey *survey = g_memdup2(&wanted, sizeof wanted);
    survey->deadline_ms = http_thread_now_ms(request->thread) + timeout_ms;
    survey->nodes = g_ptr_array_new_with_free_func(free_node);
    request_set_data(request, survey, free_survey);
    select_nodes(survey, request_read_lock(request));
    request_read_unlock(request);
    unsigned calls = MIN(survey->nodes->len, CALLS_MAX);
    request_hold(request, SHARE_AGENT_CONNECTIONS, calls);
    request_hold(request, SHARE_AGENT_HANDSHAKES, 1 + calls / CALLS_PER_HANDSHAKE);
    request->waited = true;
    request->wait.cancel = cancel;
    advance(survey);
}
