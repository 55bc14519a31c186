/* join.c — POST /v1/join, which issues a new machine's certificates. raft_fsm/commands/join.c
 * decides whether the machine may join. */
#include "http/api/authority.h"
#include "http/api/handlers.h"
#include "http/auth/sender.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "lib/base/address.h"
#include "lib/base/message.h"
#include "lib/model/server_settings.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/machines.h"

#include <string.h>

struct joining {
    Brood__JoinRequest *body;
    Brood__Authority *authority;
    char key_id[TLS_KEY_ID_SIZE]; /* of the node */
    char *certificate;            /* of the node; disclosed only after the command has succeeded */
    char *server_key;             /* in PEM; NULL unless a server joins */
    char raft_host[ADDRESS_HOST_SIZE], http_host[ADDRESS_HOST_SIZE];
};

static void joining_free(void *data)
{
    struct joining *joining = data;
    message_free(joining->body);
    message_free(joining->authority);
    g_free(joining->certificate);
    g_free(joining->server_key);
    g_free(joining);
}

/* The next five functions respond with a problem if they fail. */

static char *read_public_key(struct request *request, const char *pem, const char *field)
{
    g_autoptr(GError) error = NULL;
    char *key = NULL;
    if (pem != NULL) key = tls_request_public_key(pem, &error);
    if (key == NULL)
        response_problem(request, FAULT_INVALID, field, "%s",
                         error != NULL ? error->message : "'certificate_request' is required");
    return key;
}

/* The host becomes a name in the certificate, where the domain "brood" would grant an identity. */
static bool read_host(struct request *request, const char *address, const char *field,
                      char host[ADDRESS_HOST_SIZE])
{
    char port[ADDRESS_PORT_SIZE];
    if (address != NULL && address_is_reachable(address) && address_split(address, host, port)) {
        g_autofree char *lower = g_ascii_strdown(host, -1);
        if (!g_str_has_suffix(lower, ".brood")) return true;
    }
    return response_problem(request, FAULT_INVALID, field,
                            "'%s' must be the host:port at which other machines reach the server",
                            strrchr(field, '/') + 1);
}

static bool read_server(struct request *request, struct joining *joining)
{
    const Brood__JoinServer *server = joining->body->server;
    if (!read_host(request, server->raft, "/server/raft", joining->raft_host)) return false;
    if (!read_host(request, server->http, "/server/http", joining->http_host)) return false;
    if (strcmp(server->raft, server->http) == 0)
        return response_problem(request, FAULT_INVALID, "/server/raft",
                                "'raft' and 'http' must be different addresses");
    joining->server_key =
        read_public_key(request, server->certificate_request, "/server/certificate_request");
    return joining->server_key != NULL;
}

static char *sign(struct request *request, struct tls_subject subject, const char *key)
{
    const struct joining *joining = request->data;
    g_autoptr(GError) error = NULL;
    subject.now_s = (int64_t)(sender_date_ms(request) / 1000);
    char *chain = authority_sign(joining->authority, request->thread->server->options.secret_keys,
                                 &subject, key, &error);
    if (chain == NULL) response_problem(request, FAULT_INTERNAL, "", "%s", error->message);
    return chain;
}

static bool add_server_credentials(struct request *request, uint64_t id,
                                   Brood__JoinResponse *response)
{
    const struct joining *joining = request->data;
    g_autofree char *name = g_strdup_printf("%" G_GUINT64_FORMAT, id);
    bool one_host = strcmp(joining->http_host, joining->raft_host) == 0;
    const char *hosts[] = {joining->http_host, one_host ? NULL : joining->raft_host, NULL};
    char *chain =
        sign(request, (struct tls_subject){.role = TLS_SERVER, .name = name, .hosts = hosts},
             joining->server_key);
    if (chain == NULL) return false;
    response->server = message_new(&brood__joined_server__descriptor);
    response->server->id = id;
    response->server->certificate = chain;
    response->server->secrets_key =
        g_strconcat(secret_keys_text(request->thread->server->options.secret_keys), "\n", NULL);
    return true;
}

/* The state may still have the former addresses of a server that has moved. */
static const Brood__ServerRecord *find_joined_server(const struct state *state,
                                                     const Brood__JoinRequest *body)
{
    const Brood__ServerRecord *own = state_machine_server(state, body->name);
    if (own != NULL && own->id == body->server->id && !own->leaving) return own;
    return state_server_at(state, body->server->raft, body->server->http);
}

static void joined(struct request *request, struct apply_result *result)
{
    (void)result;
    if (request->dry_run) {
        response_no_content(request);
        return;
    }
    struct joining *joining = request->data;
    const Brood__JoinServer *server = joining->body->server;
    message_autofree Brood__JoinResponse *response = message_new(&brood__join_response__descriptor);
    response->ca = g_strdup(joining->authority->bundle);
    response->certificate = g_steal_pointer(&joining->certificate);

    /* A request with a known Idempotency-Key succeeds without being applied again, so the success
     * alone does not entitle the caller to credentials. */
    const struct state *state = request_read_lock(request);
    bool has_name = g_strcmp0(state_node_key(state, joining->body->name), joining->key_id) == 0;
    const Brood__ServerRecord *record = NULL;
    if (server != NULL && request->caller.kind == BROOD__TOKEN__KIND__SERVER_JOIN)
        record = find_joined_server(state, joining->body);
    uint64_t id = record != NULL ? record->id : 0;
    response->cluster_id = g_strdup(state_settings(state).cluster_id);
    response->cluster_name = g_strdup(state_settings(state).name);
    g_auto(GStrv) servers = state_server_addresses(state);
    /* A node may be unable to reach the servers' own addresses, or may outlive all of them. */
    if (server == NULL)
        response->servers = server_settings_api_addresses(state_settings(state).servers, servers);
    else response->servers = g_strdupv(servers);
    response->n_servers = g_strv_length(response->servers);
    request_read_unlock(request);

    if (!has_name || (server != NULL && id == 0)) {
        response_problem(request, FAULT_CONFLICT, "",
                         "the machine joined, but has since been removed or revoked");
        return;
    }
    if (server != NULL) {
        if (!add_server_credentials(request, id, response)) return;
    }
    response_message(request, MHD_HTTP_OK, &response->base);
}

static void propose(struct request *request, struct joining *joining)
{
    Brood__Join command = BROOD__JOIN__INIT;
    Brood__AddServer server = BROOD__ADD_SERVER__INIT;
    command.name = joining->body->name;
    command.key = joining->key_id;
    if (joining->body->server != NULL) {
        server.id = joining->body->server->id;
        server.raft = joining->body->server->raft;
        server.http = joining->body->server->http;
        command.server = &server;
    }
    request_write(request, COMMAND(JOIN, .join = &command), joined);
}

void join_post(struct request *request)
{
    struct joining *joining = g_new0(struct joining, 1);
    request_set_data(request, joining, joining_free);
    joining->body = request_decode(request, &brood__join_request__descriptor);
    const Brood__JoinRequest *body = joining->body;
    if (body == NULL) return;
    struct fault fault;
    if (!name_check(body->name != NULL ? body->name : "", "/name", &fault)) {
        response_fault(request, &fault);
        return;
    }
    g_autofree char *key =
        read_public_key(request, body->certificate_request, "/certificate_request");
    if (key == NULL) return;
    if (body->server != NULL && !read_server(request, joining)) return;
    joining->authority = authority_for_request(request);
    if (joining->authority == NULL) return;
    /* Signing comes first, so that a CA that cannot sign leaves the state unchanged. */
    joining->certificate =
        sign(request, (struct tls_subject){.role = TLS_AGENT, .name = body->name}, key);
    tls_key_id(key, joining->key_id);
    if (joining->certificate != NULL) propose(request, joining);
}
