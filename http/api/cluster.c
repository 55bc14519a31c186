/* cluster.c — the servers: who leads, who is there, how the settings stand. */
#include "base/address.h"
#include "config.h"
#include "http/api/alarms.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/problem.h"
#include "http/reading.h"
#include "http/response.h"
#include "http/writing.h"
#include "raft_fsm/era.h"

#include <string.h>

#define PEERS_MAX 16
#define VERSION_MAX 64

bool cluster_interest(struct request *request, struct waiter_interest *interest)
{
    (void)request;
    interest->kind = WAITER_CLUSTER;
    return true;
}

static void append_text(GString *out, const char *name, const char *text)
{
    g_string_append_printf(out, "\"%s\":", name);
    json_append_string(out, text != NULL ? text : "");
}

static const struct server_peer *find_peer(const struct server_peer *peers, size_t count,
                                           uint64_t id)
{
    for (size_t i = 0; i < count; i++)
        if (peers[i].id == id) return &peers[i];
    return NULL;
}

/* With the read lock held. Roles and reachability are known on the leader alone. */
static void append_servers(GString *out, struct http_thread *thread, const struct state *state)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = operations_peers(thread->operations, peers, PEERS_MAX);

    g_string_append(out, "\"servers\":[");
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        const struct server_peer *peer = find_peer(peers, count, server->id);

        g_string_append_printf(out, "%s{\"id\":%" G_GUINT64_FORMAT ",", i == 0 ? "" : ",",
                               server->id);
        append_text(out, "raft", server->raft);
        g_string_append_c(out, ',');
        append_text(out, "http", server->http);
        g_string_append_c(out, ',');
        append_text(out, "role", peer != NULL ? peer->role : "spare");
        g_string_append_c(out, ',');
        append_text(out, "version", server->version);
        g_string_append_printf(out, ",\"format\":%u", server->format);
        g_string_append_printf(out, ",\"awaited\":%s,\"leaving\":%s",
                               server->awaited ? "true" : "false",
                               server->leaving ? "true" : "false");
        g_string_append_printf(out, ",\"reachable\":%s}",
                               !thread->status.leads || peer == NULL ? "null"
                               : peer->reachable                     ? "true"
                                                                     : "false");
    }
    g_string_append_c(out, ']');
}

/* With the read lock held. */
static void append_alarm(const char *code, const char *text, void *data)
{
    GString *out = data;
    if (out->str[out->len - 1] == '}') g_string_append_c(out, ',');
    g_string_append_c(out, '{');
    append_text(out, "code", code);
    g_string_append_c(out, ',');
    append_text(out, "detail", text);
    g_string_append_c(out, '}');
}

void cluster_get(struct request *request)
{
    struct http_thread *thread = request->thread;
    const struct server_status *status = http_thread_status(thread);
    GString *out = g_string_new("{");
    const struct state *state = request_read_lock(request);
    struct cluster_settings settings = state_settings(state);
    size_t size = 0;

    append_text(out, "cluster_id", settings.cluster_id);
    g_string_append_printf(out, ",\"era\":%" G_GUINT64_FORMAT ",\"settling\":%s",
                           state_era(state).number, state_era(state).settling ? "true" : "false");
    if (status->leader_id == 0) {
        g_string_append(out, ",\"leader\":null,");
    } else {
        g_string_append_printf(out, ",\"leader\":{\"id\":%" G_GUINT64_FORMAT ",",
                               status->leader_id);
        append_text(out, "http", status->leader_http);
        g_string_append_c(out, ',');
        append_text(out, "raft", status->leader_raft);
        g_string_append(out, "},");
    }
    g_string_append_printf(
        out,
        "\"term\":%" G_GUINT64_FORMAT ",\"index\":%" G_GUINT64_FORMAT
        ",\"lease_ms\":%" G_GINT64_FORMAT ",\"kill_budget_ms\":%" G_GINT64_FORMAT
        ",\"answered_by\":%" G_GUINT64_FORMAT ",\"next_server_id\":%" G_GUINT64_FORMAT ",",
        status->term, request->shown_index, settings.lease_ms, settings.kill_budget_ms,
        thread->server->options.server_id, state_next_server_id(state));
    g_string_append_printf(out, "\"rebalance\":\"%s\",\"rebalancing\":%s,",
                           settings.rebalance == BROOD__REBALANCE_POLICY__ON_JOIN ? "on_join"
                                                                                  : "on_request",
                           state_rebalance_index(state) != 0 ? "true" : "false");
    g_string_append_printf(out, "\"format\":%u,\"known_format\":%u,", settings.format,
                           state_known_format(state));
    append_text(out, "version", thread->server->options.version);
    g_string_append_c(out, ',');
    append_text(out, "libraft", LIBRAFT_VERSION);
    g_string_append_c(out, ',');
    append_servers(out, thread, state);
    g_string_append_c(out, ',');
    g_string_append(out, "\"alarms\":[");
    alarms_each(thread, state, append_alarm, out);
    g_string_append_c(out, ']');
    request_read_unlock(request);
    g_string_append_c(out, '}');
    size = out->len;
    response_json(request, MHD_HTTP_OK, g_string_free(out, FALSE), size);
}

void cluster_self(struct request *request)
{
    const struct http_options *options = &request->thread->server->options;
    char *text = options->self_json == NULL ? NULL : options->self_json(options->self_data);

    if (text == NULL) {
        response_problem(request, FAULT_UNAVAILABLE, "", "this server has nothing to say yet");
        return;
    }
    response_json(request, MHD_HTTP_OK, text, strlen(text));
}

/* ------------------------------------------------------------------ servers */

static void server_answer(struct request *request, unsigned status, uint64_t id)
{
    Brood__Server answer = BROOD__SERVER__INIT;
    const struct state *state = request_read_lock(request);
    const Brood__ServerRecord *server = state_find_server(state, id);
    struct server_peer peers[PEERS_MAX];
    size_t count = operations_peers(request->thread->operations, peers, PEERS_MAX);
    const struct server_peer *peer = find_peer(peers, count, id);
    g_autofree char *raft = server == NULL ? NULL : g_strdup(server->raft);
    g_autofree char *http = server == NULL ? NULL : g_strdup(server->http);
    request_read_unlock(request);

    answer.has_id = true;
    answer.id = id;
    answer.raft = raft;
    answer.http = http;
    answer.role = (char *)(peer == NULL ? "spare" : peer->role);
    answer.has_reachable = peer != NULL;
    answer.reachable = peer != NULL && peer->reachable;
    response_message(request, status, &answer.base);
}

static bool check_server(struct request *request, const Brood__ServerRequest *asked)
{
    struct fault fault = {.code = FAULT_NONE};

    if (!asked->has_id || asked->id < 1 || asked->id > G_MAXINT32) {
        fault_set(&fault, FAULT_INVALID, "/id", "'id' must lie between 1 and %d", G_MAXINT32);
    } else if (asked->raft == NULL || !address_is_reachable(asked->raft)) {
        fault_set(&fault, FAULT_INVALID, "/raft",
                  "'raft' must be host:port, such as 10.0.0.1:4701");
    } else if (asked->http == NULL || !address_is_reachable(asked->http)) {
        fault_set(&fault, FAULT_INVALID, "/http", "'http' must be host:port");
    } else if (strcmp(asked->raft, asked->http) == 0) {
        fault_set(&fault, FAULT_INVALID, "/raft", "'raft' is the same as 'http'");
    } else if (asked->token != NULL && (*asked->token == '\0' || strlen(asked->token) > 64)) {
        fault_set(&fault, FAULT_INVALID, "/token", "'token' must be 1 to 64 bytes");
    } else {
        return true;
    }
    response_fault(request, &fault);
    return false;
}

static void add_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) {
        response_empty(request, MHD_HTTP_NO_CONTENT);
        return;
    }
    server_answer(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK, request->number);
}

/* A server that joins says its token, and may be of a later release than this one. */
static Brood__ServerRequest *decode_server_request(struct request *request)
{
    const ProtobufCMessageDescriptor *type = &brood__server_request__descriptor;
    Brood__ServerRequest *asked = request_decode_tolerant(request, type);
    if (asked == NULL || asked->token != NULL) return asked;
    brood__server_request__free_unpacked(asked, NULL);
    return request_decode(request, type);
}

void cluster_add_server(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__AddServer add = BROOD__ADD_SERVER__INIT;
    Brood__ServerRequest *asked = decode_server_request(request);

    if (asked == NULL) return;
    if (check_server(request, asked)) {
        request->number = add.id = asked->id;
        add.raft = asked->raft;
        add.http = asked->http;
        add.token = asked->token;
        add.has_replaces = asked->replaces != 0;
        add.replaces = asked->replaces;
        command.kind_case = BROOD__COMMAND__KIND_ADD_SERVER;
        command.add_server = &add;
        writing_propose(request, &command, add_done);
    }
    brood__server_request__free_unpacked(asked, NULL);
}

static bool read_server_id(struct request *request)
{
    if (g_ascii_string_to_unsigned(request->arguments[0], 10, 1, G_MAXINT32, &request->number,
                                   NULL)) {
        return true;
    }
    response_problem(request, FAULT_NOT_FOUND, "", "there is no server '%s'",
                     request->arguments[0]);
    return false;
}

/* It goes into the log, and is shown on terminals. */
static bool is_version(const char *text)
{
    static const char allowed[] = G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS ".+~-";
    return text != NULL && text[0] != '\0' && strlen(text) <= VERSION_MAX &&
           strspn(text, allowed) == strlen(text);
}

static void release_done(struct request *request, struct apply_result *result)
{
    (void)result;
    response_empty(request, MHD_HTTP_NO_CONTENT);
}

void cluster_put_release(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutServerRelease put = BROOD__PUT_SERVER_RELEASE__INIT;

    if (!read_server_id(request)) return;
    put.id = request->number;
    put.release = request_decode_tolerant(request, &brood__server_release__descriptor);
    if (put.release == NULL) return;
    if (!is_version(put.release->version)) {
        response_problem(request, FAULT_INVALID, "/version",
                         "'version' is a release such as 0.1.0, of at most %d bytes", VERSION_MAX);
        brood__server_release__free_unpacked(put.release, NULL);
        return;
    }
    command.kind_case = BROOD__COMMAND__KIND_PUT_SERVER_RELEASE;
    command.put_server_release = &put;
    writing_propose(request, &command, release_done);
    brood__server_release__free_unpacked(put.release, NULL);
}

static void remove_done(struct request *request, struct apply_result *result)
{
    (void)result;
    if (request->dry_run) {
        response_empty(request, MHD_HTTP_NO_CONTENT);
        return;
    }
    server_answer(request, MHD_HTTP_ACCEPTED, request->number);
}

void cluster_remove_server(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__RemoveServer remove = BROOD__REMOVE_SERVER__INIT;

    if (!request_check_empty(request) || !read_server_id(request)) return;
    remove.id = request->number;
    command.kind_case = BROOD__COMMAND__KIND_REMOVE_SERVER;
    command.remove_server = &remove;
    writing_propose(request, &command, remove_done);
}

/* Another voter that would be heard: only the leader knows, and it is the one that is asked. */
static bool has_heir(struct http_thread *thread)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = operations_peers(thread->operations, peers, PEERS_MAX);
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
        response_problem(request, FAULT_CONFLICT, "", "this server cannot hand leadership over");
        return;
    }
    if (!has_heir(request->thread)) {
        response_problem(request, FAULT_CONFLICT, "",
                         "nobody can take over: no other server that votes can be reached");
        return;
    }
    if (!request->dry_run) options->transfer(options->transfer_data);
    response_empty(request, MHD_HTTP_ACCEPTED);
}
