/* cluster.c — the cluster: its leader and settings; adding and removing servers. */
#include "config.h"
#include "controlplane/objects/object_store.h"
#include "http/api/authority.h"
#include "http/api/cluster_leases.h"
#include "http/api/files_store.h"
#include "http/api/handlers.h"
#include "http/api/problems.h"
#include "http/api/servers.h"
#include "http/api/waiting.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/log/trace.h"
#include "lib/base/message.h"
#include "lib/model/server_settings.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/format.h"

#include <string.h>

#define VERSION_MAX 64

/* With the read lock held. Only the leader knows who is reachable. */
static void describe_servers(Brood__Cluster *cluster, struct http_thread *thread,
                             const struct state *state)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);

    cluster->n_servers = state_server_count(state);
    cluster->servers = g_new(Brood__ClusterServer *, cluster->n_servers);
    for (size_t i = 0; i < cluster->n_servers; i++) {
        const Brood__ServerRecord *record = state_server(state, i);
        const struct server_peer *peer = servers_find_peer(peers, count, record->id);
        Brood__ClusterServer *server = message_new(&brood__cluster_server__descriptor);
        MESSAGE_SET(server, id, record->id);
        server->machine = g_strdup(record->machine);
        server->raft = g_strdup(record->raft);
        server->http = g_strdup(record->http);
        server->version = g_strdup(record->version);
        MESSAGE_SET(server, format, record->format);
        MESSAGE_SET(server, awaited, record->awaited);
        MESSAGE_SET(server, leaving, record->leaving);
        if (peer != NULL) server->role = g_strdup(peer->role);
        if (peer != NULL && thread->status.leads) MESSAGE_SET(server, reachable, peer->reachable);
        cluster->servers[i] = server;
    }
}

static void describe_server_settings(Brood__Cluster *cluster,
                                     const struct cluster_settings *settings)
{
    cluster->snapshot_dir = g_strdup(server_settings_snapshot_dir(settings->servers));
    MESSAGE_SET(cluster, snapshot_every_ms, settings->servers->snapshot_every_ms);
    MESSAGE_SET(cluster, snapshot_keep, settings->servers->snapshot_keep);
    cluster->proxy_url = g_strdup(server_settings_proxy_url(settings->servers));
    cluster->recovery_public_key = g_strdup(settings->servers->recovery_public_key);
    if (settings->backup_at != 0) MESSAGE_SET(cluster, backup_at, settings->backup_at);
    EACH_REPEATED (const char, name, settings->servers, api_names)
        MESSAGE_APPEND(cluster, api_names, g_strdup(name));
    EACH_REPEATED (const char, network, settings->servers, node_networks)
        MESSAGE_APPEND(cluster, node_networks, g_strdup(network));
}

void cluster_get(struct request *request)
{
    struct http_thread *thread = request->thread;
    const struct server_status *status = http_thread_status(thread);
    message_autofree Brood__Cluster *cluster = message_new(&brood__cluster__descriptor);
    MESSAGE_SET(cluster, answered_by, thread->server->options.server_id);
    MESSAGE_SET(cluster, answered_at, clock_wall_ms());
    MESSAGE_SET(cluster, term, status->term);
    cluster->version = g_strdup(thread->server->options.version);
    cluster->libraft = g_strdup(LIBRAFT_VERSION);
    if (status->leader_id != 0) {
        cluster->leader = message_new(&brood__cluster_leader__descriptor);
        MESSAGE_SET(cluster->leader, id, status->leader_id);
        cluster->leader->http = g_strdup(status->leader_http);
        cluster->leader->raft = g_strdup(status->leader_raft);
    }

    const struct state *state = request_read_lock(request);
    struct cluster_settings settings = state_settings(state);
    cluster->cluster_id = g_strdup(settings.cluster_id);
    cluster->name = g_strdup(settings.name);
    MESSAGE_SET(cluster, era, state_era(state).number);
    MESSAGE_SET(cluster, era_id, state_era(state).id);
    MESSAGE_SET(cluster, settling, state_era(state).settling);
    MESSAGE_SET(cluster, index, request->response.shown_index);
    MESSAGE_SET(cluster, next_server_id, state_next_server_id(state));
    MESSAGE_SET(cluster, retention_ms, settings.retention_ms);
    MESSAGE_SET(cluster, node_retention_ms, settings.node_retention_ms);
    MESSAGE_SET(cluster, rebalance, settings.rebalance);
    MESSAGE_SET(cluster, rebalancing, state_rebalance_index(state) != 0);
    MESSAGE_SET(cluster, format, settings.format);
    MESSAGE_SET(cluster, known_format, state_known_format(state));
    MESSAGE_SET(cluster, flush_ms, thread->status.flush_ms);
    MESSAGE_SET(cluster, erased_index, object_store_erased_index(thread->server->objects, false));
    describe_server_settings(cluster, &settings);
    cluster->files_store = files_store_describe(state);
    describe_servers(cluster, thread, state);
    cluster_leases_describe(cluster, thread, state);
    authority_describe(cluster, thread, state);
    struct problem_list *list = problem_list_new(request->caller.rules);
    problems_add_own(list, thread, state);
    problem_list_name_servers(list, state);
    request_read_unlock(request);
    message_autofree Brood__ClusterProblems *own = problem_list_finish(list, SEVERITY(INFO));
    EACH_REPEATED (const Brood__ClusterProblem, problem, own, items)
        MESSAGE_APPEND(cluster, problems, message_copy(&problem->base));
    response_message(request, MHD_HTTP_OK, &cluster->base);
}

static void patch_done(struct request *request, struct apply_result *result)
{
    (void)result;
    cluster_get(request);
}

/* Returns false after responding with a problem. */
static bool check_confirmation(struct request *request, bool is_given, bool value,
                               const char *field)
{
    if (!is_given || value) return true;
    return response_problem(request, FAULT_INVALID, field,
                            "'%s' must be true, because a confirmation cannot be withdrawn",
                            field + 1);
}

void cluster_patch(struct request *request)
{
    Brood__PutCluster put = BROOD__PUT_CLUSTER__INIT;
    Brood__ServerSettings settings = BROOD__SERVER_SETTINGS__INIT;
    g_autoptr(cJSON) fields = NULL;
    message_autofree Brood__ClusterPatch *patch =
        request_decode_patch(request, &brood__cluster_patch__descriptor, &fields);

    if (patch == NULL) return;
    if (!check_confirmation(request, patch->has_confirm_tokens, patch->confirm_tokens,
                            "/confirm_tokens"))
        return;
    if (!check_confirmation(request, patch->has_confirm_nodes, patch->confirm_nodes,
                            "/confirm_nodes"))
        return;
    if (patch->format > STATE_FORMAT) { /* regardless of the reported versions */
        response_problem(request, FAULT_CONFLICT, "/format",
                         "the leader supports only state formats up to %d", STATE_FORMAT);
        return;
    }
    message_borrow_fields(&put.base, &patch->base);
    put.cluster_name = patch->name;
    message_borrow_fields(&settings.base, &patch->base);
    MESSAGE_SET(&settings, sets_api_names, cJSON_HasObjectItem(fields, "api_names"));
    MESSAGE_SET(&settings, sets_node_networks, cJSON_HasObjectItem(fields, "node_networks"));
    put.settings = &settings;
    if (patch->files_store != NULL)
        files_store_select(request, patch->files_store, &put, patch_done);
    else request_write(request, COMMAND(PUT_CLUSTER, .put_cluster = &put), patch_done);
}

void cluster_self(struct request *request)
{
    const struct http_options *options = &request->thread->server->options;
    char *text = options->self_json == NULL ? NULL : options->self_json(options->self_data);

    if (text == NULL) {
        response_problem(request, FAULT_UNAVAILABLE, "",
                         "this server's status is not available yet");
        return;
    }
    response_json(request, MHD_HTTP_OK, text);
}

static bool append_line(const char *line, size_t size, void *text)
{
    g_string_append_len(text, line, (gssize)size);
    return true;
}

void cluster_trace(struct request *request)
{
    GString *text = g_string_new(NULL);
    trace_read(append_line, text);
    response_text(request, MHD_HTTP_OK, "text/plain; charset=utf-8", g_string_free(text, FALSE));
}

/* ------------------------------------------------------------------ servers */

static void respond_server(struct request *request, unsigned status)
{
    char *text = servers_render(request->thread, request_read_lock(request), request->server_id);
    request_read_unlock(request);
    response_json(request, status, text);
}

static bool check_server(struct request *request, const Brood__ServerRequest *body)
{
    struct fault fault = {.code = FAULT_NONE};

    if (!body->has_id || body->id < 1 || body->id > G_MAXINT32) {
        fault_set(&fault, FAULT_INVALID, "/id", "'id' must be between 1 and %d", G_MAXINT32);
    } else if (body->raft == NULL || !address_is_reachable(body->raft)) {
        fault_set(&fault, FAULT_INVALID, "/raft",
                  "'raft' must be host:port, such as 10.0.0.1:4701");
    } else if (body->http == NULL || !address_is_reachable(body->http)) {
        fault_set(&fault, FAULT_INVALID, "/http", "'http' must be host:port");
    } else if (strcmp(body->raft, body->http) == 0) {
        fault_set(&fault, FAULT_INVALID, "/raft", "'raft' and 'http' must be different addresses");
    } else if (body->token != NULL && (*body->token == '\0' || strlen(body->token) > 64)) {
        fault_set(&fault, FAULT_INVALID, "/token", "'token' must be 1 to 64 bytes");
    } else {
        return true;
    }
    return response_fault(request, &fault);
}

static void add_done(struct request *request, struct apply_result *result)
{
    unsigned status = result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK;
    if (request->dry_run) response_no_content(request);
    else if (!wait_begin(request, result, status, NULL)) respond_server(request, status);
}

/* A joining server sends its directory token and may run a later version, so its request is decoded
 * tolerantly; an operator's is decoded strictly. */
static Brood__ServerRequest *decode_server_request(struct request *request)
{
    const ProtobufCMessageDescriptor *type = &brood__server_request__descriptor;
    Brood__ServerRequest *body = request_decode_tolerant(request, type);
    if (body == NULL || body->token != NULL) return body;
    message_free(body);
    return request_decode(request, type);
}

void cluster_add_server(struct request *request)
{
    Brood__AddServer add = BROOD__ADD_SERVER__INIT;
    message_autofree Brood__ServerRequest *body = decode_server_request(request);

    if (body == NULL) return;
    if (!check_server(request, body)) return;
    request->server_id = add.id = body->id;
    add.raft = body->raft;
    add.http = body->http;
    add.token = body->token;
    add.has_replaces = body->replaces != 0;
    add.replaces = body->replaces;
    request_write(request, COMMAND(ADD_SERVER, .add_server = &add), add_done);
}

/* A version is stored in the log and printed on terminals, so its characters are restricted. */
static bool is_version(const char *text)
{
    static const char allowed[] = G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS ".+~-";
    return text != NULL && text[0] != '\0' && strlen(text) <= VERSION_MAX &&
           strspn(text, allowed) == strlen(text);
}

void cluster_put_report(struct request *request)
{
    Brood__PutServerReport put = BROOD__PUT_SERVER_REPORT__INIT;

    if (!servers_read_id(request)) return;
    put.id = request->server_id;
    put.report = request_decode_tolerant(request, &brood__server_report__descriptor);
    if (put.report == NULL) return;
    if (!is_version(put.report->version)) {
        response_problem(request, FAULT_INVALID, "/version",
                         "'version' must be a version number such as 0.1.0, of at most %d bytes",
                         VERSION_MAX);
    } else {
        request_write(request, COMMAND(PUT_SERVER_REPORT, .put_server_report = &put),
                      response_written);
    }
    message_free(put.report);
}

/* Is another voter reachable? Only the leader knows. */
static bool has_other_voter(struct http_thread *thread)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);
    uint64_t own_id = http_thread_status(thread)->id;

    for (size_t i = 0; i < count; i++)
        if (peers[i].id != own_id && peers[i].reachable && strcmp(peers[i].role, "voter") == 0)
            return true;
    return false;
}

void cluster_transfer(struct request *request)
{
    const struct http_options *options = &request->thread->server->options;

    if (!request_check_empty(request)) return;
    if (options->transfer == NULL) {
        response_problem(request, FAULT_CONFLICT, "", "this server cannot transfer leadership");
        return;
    }
    if (!has_other_voter(request->thread)) {
        response_problem(request, FAULT_CONFLICT, "",
                         "cannot transfer leadership: no other voting server is reachable");
        return;
    }
    if (!request->dry_run) options->transfer(options->transfer_data);
    response_empty(request, MHD_HTTP_ACCEPTED);
}
