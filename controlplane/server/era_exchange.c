#include "controlplane/server/era_exchange.h"

#include "controlplane/consensus/raft_directory.h"
#include "controlplane/server/cluster_client.h"
#include "lib/base/files/memory_file.h"
#include "lib/base/message.h"
#include "lib/base/threads/background.h"
#include "lib/tls/verify.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/sealed_secrets.h"
#include <unistd.h>

#define ERA_PATH "/v1/cluster/era"
#define TICK_MS 1000
#define SILENCE_MS 1000 /* of the leader, before a follower asks the other members */
#define REQUEST_TIMEOUT_MS 3000
#define PEERS_MAX 16
#define RESPONSE_BYTES_MAX 4096
#define STATUS_UNAUTHORIZED 401
/* A server's own chain already has its certificate and the newest cross-certificate. */
#define CHAIN_DEPTHS (TLS_CHAIN_MAX - 1)

/* The later era may have retired the CA of the earlier one, so only the later side is verified:
 * `client` asks without a certificate, and `announcer` accepts any server. */
struct era_exchange {
    struct cluster_client client;
    struct client *announcer;
    GThread *thread;
    struct server *server;
    struct controlplane *plane;
    char *data_dir, *own_address;
    /* These two are from server.json until there is a leader. */
    char *cluster_id;            /* NULL: not known */
    char **members;              /* their API addresses */
    GHashTable *busy;            /* the addresses to which a request is in flight */
    GHashTable *strangers;       /* former addresses that now lead to another cluster */
    unsigned announcements;      /* in flight */
    GHashTable *depths;          /* address → that of the chain in the last announcement to it */
    int chain_fds[CHAIN_DEPTHS]; /* in-memory files, or -1; libcurl accepts only paths */
    uint64_t authority_version;  /* of the certificate that the strangers have refused */
    _Atomic bool is_superseded;
};

static void send_request(struct era_exchange *exchange, struct client *client,
                         struct call_request request)
{
    g_hash_table_add(exchange->busy, g_strdup(request.server));
    request.path = ERA_PATH;
    request.timeout_ms = REQUEST_TIMEOUT_MS;
    request.body_size_max = RESPONSE_BYTES_MAX;
    request.data = exchange;
    call_send(client, &request);
}

/* ---- announcing an era */

static void stop_if_done(struct era_exchange *exchange)
{
    if (exchange->is_superseded && exchange->announcements == 0)
        cluster_client_stop(&exchange->client);
}

/* Appends the `depth` cross-certificates before the newest. False if there are not that many. */
static bool extend_chain(struct era_exchange *exchange, GString *chain, unsigned depth)
{
    const Brood__Authority *authority = state_authority(shared_state_read(exchange->plane->state));
    bool exists = authority != NULL && depth < authority->n_lineage;
    for (unsigned i = 1; exists && i <= depth; i++)
        g_string_append(chain, authority->lineage[authority->n_lineage - 1 - i]);
    shared_state_done(exchange->plane->state);
    return exists;
}

/* Selects the chain of the next announcement, and returns false if there is none of that depth. An
 * old server accepts only a chain that ends near its own CA, and we do not know which that is. */
static bool select_chain(struct era_exchange *exchange, unsigned depth)
{
    g_autoptr(tls_credentials) own = tls_watch_current(exchange->client.tls);
    if (own == NULL) return depth == 0;
    if (depth == 0) {
        client_set_certificate(exchange->announcer, own->certificate.copy_path);
        return true;
    }
    if (depth >= CHAIN_DEPTHS) return false;
    g_autoptr(GString) chain = g_string_new((const char *)own->certificate.pem.data);
    if (!extend_chain(exchange, chain, depth)) return false;
    int *fd = &exchange->chain_fds[depth];
    if (*fd < 0) *fd = memory_file_open("brood-chain", "", 0);
    if (*fd < 0) return false;
    if (!memory_file_replace(*fd, chain->str, chain->len)) return false;
    g_autofree char *path = memory_file_path(*fd);
    client_set_certificate(exchange->announcer, path);
    return true;
}

static void on_announced(struct call_response *response, void *data);

/* Returns false, and sends nothing, if there is no chain of that depth. */
static bool announce(struct era_exchange *exchange, uint64_t era_id, const char *address,
                     unsigned depth)
{
    if (!select_chain(exchange, depth)) return false;
    g_hash_table_insert(exchange->depths, g_strdup(address), GUINT_TO_POINTER(depth));
    Brood__ServerEra era = BROOD__SERVER_ERA__INIT;
    era.cluster_id = exchange->cluster_id;
    MESSAGE_SET(&era, era_id, era_id);
    const struct call_request request = {
        .method = "PUT", .server = address, .message = &era.base, .done = on_announced};
    exchange->announcements += 1;
    send_request(exchange, exchange->announcer, request);
    return true;
}

static bool retry_with_longer_chain(struct era_exchange *exchange,
                                    const struct call_response *response)
{
    if (response->status != STATUS_UNAUTHORIZED || exchange->is_superseded) return false;
    unsigned depth = GPOINTER_TO_UINT(g_hash_table_lookup(exchange->depths, response->server));
    return announce(exchange, exchange->plane->era_id, response->server, depth + 1);
}

static void on_announced(struct call_response *response, void *data)
{
    struct era_exchange *exchange = data;
    if (exchange->client.stopped) return;
    g_hash_table_remove(exchange->busy, response->server);
    bool is_retried = retry_with_longer_chain(exchange, response);
    if (!is_retried && cluster_client_is_rejection(response)) {
        g_warning("the server at the former address %s has refused the announcement of a later era "
                  "with status %u; "
                  "if it belongs to this cluster, stop it",
                  response->server, response->status);
        g_hash_table_add(exchange->strangers, g_strdup(response->server));
    }
    exchange->announcements -= 1;
    stop_if_done(exchange);
}

static void announce_to_former_servers(struct era_exchange *exchange)
{
    const struct state *state = shared_state_read(exchange->plane->state);
    struct era era = state_era(state);
    g_auto(GStrv) former = state_former_servers(state);
    shared_state_done(exchange->plane->state);
    if (!era.taken_over) return;
    /* During a rotation, the chains are wrong until this server has its new certificate. */
    g_autoptr(tls_credentials) own = tls_watch_current(exchange->client.tls);
    if (own != NULL && own->identity.authority_version != exchange->authority_version) {
        exchange->authority_version = own->identity.authority_version;
        g_hash_table_remove_all(exchange->strangers);
    }
    for (size_t i = 0; former[i] != NULL; i++) {
        if (g_hash_table_contains(exchange->busy, former[i])) continue;
        if (g_hash_table_contains(exchange->strangers, former[i])) continue;
        announce(exchange, era.id, former[i], 0);
    }
}

/* ---- learning of a later era */

static bool record_later_era(const char *data_dir, uint64_t era_id, GError **error)
{
    struct raft_directory_mark mark;
    if (!raft_directory_read_mark(data_dir, &mark, error)) return false;
    mark.superseded_by = era_id;
    return raft_directory_write_mark(data_dir, &mark, error);
}

static void end_server(struct era_exchange *exchange, uint64_t later_id)
{
    g_autoptr(GError) error = NULL;
    exchange->is_superseded = true;
    g_warning("exiting: " ERA_SUPERSEDED_TEXT);
    server_end_removed(exchange->server);
    if (!record_later_era(exchange->data_dir, later_id, &error))
        g_warning("cannot record the later era: %s", error->message);
    /* The later era does not know the members that have joined since its copy was made. */
    for (size_t i = 0; exchange->members[i] != NULL; i++)
        if (!g_str_equal(exchange->members[i], exchange->own_address))
            announce(exchange, later_id, exchange->members[i], 0);
    stop_if_done(exchange);
}

static void on_era(struct call_response *response, void *data)
{
    struct era_exchange *exchange = data;
    const Brood__ServerEra *era = response->message;
    if (exchange->client.stopped || exchange->is_superseded) return;
    g_hash_table_remove(exchange->busy, response->server);
    if (era == NULL || g_strcmp0(era->cluster_id, exchange->cluster_id) != 0) return;
    if (era->era_id <= exchange->plane->era_id) return;
    g_message("the server at %s belongs to a later era", response->server);
    end_server(exchange, era->era_id);
}

static void ask_members(struct era_exchange *exchange)
{
    for (size_t i = 0; exchange->members[i] != NULL; i++) {
        const struct call_request request = {.method = "GET",
                                             .server = exchange->members[i],
                                             .response_type = &brood__server_era__descriptor,
                                             .done = on_era};
        if (g_str_equal(request.server, exchange->own_address)) continue;
        if (g_hash_table_contains(exchange->busy, request.server)) continue;
        send_request(exchange, exchange->client.http, request);
    }
}

/* ---- the thread */

static bool has_leader(const struct server_status *status)
{
    return status->leads || (status->leader_id != 0 && status->last_contact_ms <= SILENCE_MS);
}

static void read_members(struct era_exchange *exchange, const struct server_status *status)
{
    /* Until there is a leader, the state is that of the last snapshot. It may list a server that
     * has since been removed, and whose machine now rehearses a restore. */
    bool knows_members = exchange->cluster_id != NULL && exchange->members[0] != NULL;
    if (knows_members && !has_leader(status)) return;
    const struct state *state = shared_state_read(exchange->plane->state);
    const char *cluster_id = state_settings(state).cluster_id;
    /* A server that replays the log passes through the members of earlier eras. */
    if (cluster_id[0] != '\0' && state_era(state).id == exchange->plane->era_id) {
        string_set(&exchange->cluster_id, cluster_id);
        g_strfreev(exchange->members);
        exchange->members = state_server_addresses(state);
    }
    shared_state_done(exchange->plane->state);
}

/* Raft contact proves that the other server belongs to the same era. */
static bool lacks_contact(const struct era_exchange *exchange, const struct server_status *status)
{
    if (!status->leads) return !has_leader(status);
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(exchange->plane->status, peers, PEERS_MAX);
    for (size_t i = 0; i < count; i++)
        if (peers[i].id != status->id && !peers[i].reachable) return true;
    return false;
}

static void on_tick(void *data)
{
    struct era_exchange *exchange = data;
    if (exchange->is_superseded) return;
    struct server_status status;
    server_status_get(exchange->plane->status, &status);
    read_members(exchange, &status);
    if (exchange->cluster_id == NULL) return;
    uint64_t announced_id = exchange->plane->announced_era_id;
    if (announced_id != 0) {
        end_server(exchange, announced_id);
        return;
    }
    if (lacks_contact(exchange, &status)) ask_members(exchange);
    if (status.leads) announce_to_former_servers(exchange);
}

/* ---- opening and closing */

static void copy_identity(struct era_exchange *exchange, const struct server_identity *identity)
{
    g_autoptr(GStrvBuilder) members = g_strv_builder_new();
    EACH_REPEATED (const char, address, identity->self, known)
        g_strv_builder_add(members, address);
    exchange->members = g_strv_builder_end(members);
    exchange->cluster_id = g_strdup(identity->self->cluster_id);
    exchange->own_address = g_strdup(identity->self->http);
    exchange->data_dir = g_strdup(identity->data_dir);
}

static bool start(struct era_exchange *exchange, GError **error)
{
    if (!cluster_client_open(&exchange->client, error)) return false;
    client_set_certificate(exchange->client.http, NULL);
    exchange->announcer = client_open(&exchange->client.loop, error);
    if (exchange->announcer == NULL) return false;
    client_set_tls(exchange->announcer, exchange->client.tls);
    client_skip_verification(exchange->announcer);
    exchange->thread = background_thread_start("era", cluster_client_run, &exchange->client, error);
    return exchange->thread != NULL;
}

struct era_exchange *era_exchange_open(struct server *server,
                                       const struct server_identity *identity, GError **error)
{
    struct era_exchange *exchange = g_new0(struct era_exchange, 1);
    /* The first tick has no delay, so that old servers usually exit before they elect a leader. */
    exchange->client = (struct cluster_client){
        .tick = on_tick, .data = exchange, .interval_ms = TICK_MS, .tls = identity->https};
    exchange->server = server;
    exchange->plane = server_controlplane(server);
    exchange->busy = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    exchange->strangers = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    exchange->depths = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (size_t i = 0; i < CHAIN_DEPTHS; i++)
        exchange->chain_fds[i] = -1;
    copy_identity(exchange, identity);
    if (start(exchange, error)) return exchange;
    era_exchange_close(exchange);
    return NULL;
}

void era_exchange_close(struct era_exchange *exchange)
{
    if (exchange == NULL) return;
    if (exchange->thread != NULL) {
        if (!exchange->is_superseded) cluster_client_cancel(&exchange->client);
        g_thread_join(exchange->thread);
    }
    client_close(exchange->announcer, NULL, NULL);
    if (exchange->client.http != NULL) cluster_client_close(&exchange->client);
    g_hash_table_unref(exchange->busy);
    g_hash_table_unref(exchange->strangers);
    g_hash_table_unref(exchange->depths);
    for (size_t i = 0; i < CHAIN_DEPTHS; i++)
        if (exchange->chain_fds[i] >= 0) close(exchange->chain_fds[i]);
    g_strfreev(exchange->members);
    g_free(exchange->cluster_id);
    g_free(exchange->own_address);
    g_free(exchange->data_dir);
    g_free(exchange);
}
