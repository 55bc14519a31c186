#include "controlplane/server/removal_watch.h"
#include "lib/base/message.h"

#include "controlplane/decide/bootstrap.h"
#include "controlplane/server/cluster_client.h"
#include "lib/base/clock.h"
#include "lib/base/threads/background.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/tokens.h"

#define POLL_MS 500
#define SILENCE_MS 3000         /* of the leader, before the other servers are queried */
#define REQUEST_TIMEOUT_MS 3000 /* with TLS, a first request takes three round trips */
#define RELEASE_PAUSE_TICKS 10

struct removal_watch {
    struct cluster_client client;
    GThread *thread;
    struct server *server;
    struct controlplane *plane;
    struct server_identity *identity;
    const struct server_tokens *tokens;
    uint64_t id;
    const char *version;
    char **secrets_keys;    /* their ids */
    char **addresses;       /* known at the start; queried in addition to those in the state */
    unsigned release_pause; /* ticks until the release may be reported again */
    unsigned poll_pause;    /* ticks until the leader polls the other servers again */
    uint64_t polled_ms;     /* when it last did, by clock_boot_ms */
    char *cluster_id;       /* NULL: to be learnt, from the state or from the others */
};

static void on_cluster(const struct call_response *response, void *data)
{
    struct removal_watch *watch = data;
    const Brood__Cluster *cluster = response->message;
    if (cluster == NULL || cluster->leader == NULL || cluster->n_servers == 0) return;
    if (g_strcmp0(cluster->cluster_id, watch->cluster_id) != 0) return;
    for (size_t i = 0; i < cluster->n_servers; i++)
        if (!cluster->servers[i]->has_id || cluster->servers[i]->id == watch->id) return;
    g_warning(
        "server %" G_GUINT64_FORMAT
        " has been removed from the cluster %s; exiting. Do not start it with this data directory "
        "again. A replacement server requires a new data directory and a new id",
        watch->id, watch->cluster_id);
    server_end_removed(watch->server);
    cluster_client_stop(&watch->client);
}

/* A server that was killed in its first moments has not stored its cluster's id. It adopts that of
 * a server with the same first members. */
static void on_self(const struct call_response *response, void *data)
{
    struct removal_watch *watch = data;
    const Brood__ServerSelf *other = response->message;
    if (other == NULL || watch->cluster_id != NULL) return;
    g_autofree char *theirs = bootstrap_cluster_name(other);
    g_autofree char *ours = bootstrap_cluster_name(watch->identity->self);
    if (ours != NULL && g_strcmp0(ours, theirs) == 0)
        watch->cluster_id = g_strdup(other->cluster_id);
}

static void query_others(struct removal_watch *watch, char **addresses)
{
    for (size_t i = 0; addresses[i] != NULL; i++) {
        if (strcmp(addresses[i], watch->identity->self->http) == 0) continue;
        if (watch->cluster_id != NULL)
            cluster_client_get_cluster(&watch->client, addresses[i], on_cluster);
        else cluster_client_get_self(&watch->client, addresses[i], on_self);
    }
}

static bool is_reported(const struct removal_watch *watch, const Brood__ServerRecord *self)
{
    return self->format == STATE_FORMAT && g_strcmp0(self->version, watch->version) == 0 &&
           server_has_same_keys(self, watch->secrets_keys, g_strv_length(watch->secrets_keys));
}

static void report_release(struct removal_watch *watch, const char *leader)
{
    Brood__ServerRelease release = BROOD__SERVER_RELEASE__INIT;
    release.version = (char *)watch->version;
    MESSAGE_SET(&release, format, STATE_FORMAT);
    release.secrets_keys = watch->secrets_keys;
    release.n_secrets_keys = g_strv_length(watch->secrets_keys);
    watch->release_pause = RELEASE_PAUSE_TICKS;
    cluster_client_report_release(&watch->client, leader, watch->id, &release);
}

static void on_peer_view(const struct call_response *response, void *data)
{
    const struct removal_watch *watch = data;
    const Brood__Cluster *view = response->message;
    if (view != NULL && g_strcmp0(view->cluster_id, watch->cluster_id) == 0)
        peer_reports_put(watch->plane->peer_reports, view, watch->polled_ms, clock_boot_ms());
}

static void poll_peers(struct removal_watch *watch, char **addresses)
{
    watch->polled_ms = clock_boot_ms();
    watch->poll_pause = PEER_REPORT_INTERVAL_MS / POLL_MS;
    for (size_t i = 0; addresses[i] != NULL; i++)
        if (strcmp(addresses[i], watch->identity->self->http) != 0)
            cluster_client_get_own_view(&watch->client, addresses[i], on_peer_view);
}

static void on_tick(void *data)
{
    struct removal_watch *watch = data;
    const struct state *state = shared_state_read(watch->plane->state);
    const Brood__ServerRecord *self = state_find_server(state, watch->id);
    bool first_token = watch->tokens->admin_hash[0] != '\0' && !state_tokens_bootstrapped(state);
    bool member = self != NULL && !self->leaving;
    bool new_release = self != NULL && !is_reported(watch, self);
    /* Without a leader nothing is known to be committed, and the state may be empty. */
    if (state_settings(state).cluster_id[0] != '\0') {
        g_free(watch->cluster_id);
        watch->cluster_id = g_strdup(state_settings(state).cluster_id);
    }
    g_auto(GStrv) addresses = g_new0(char *, state_server_count(state) + 1);
    for (size_t i = 0; i < state_server_count(state); i++)
        addresses[i] = g_strdup(state_server(state, i)->http);
    shared_state_done(watch->plane->state);
    if (addresses[0] != NULL)
        server_identity_note_servers(watch->identity, watch->cluster_id, addresses);

    struct server_status status;
    server_status_get(watch->plane->status, &status);
    if (watch->release_pause > 0) watch->release_pause -= 1;
    else if (new_release && status.leader_http[0] != '\0')
        report_release(watch, status.leader_http);
    if (first_token && status.leader_http[0] != '\0')
        cluster_client_bootstrap_token(&watch->client, status.leader_http,
                                       watch->tokens->admin_hash);
    if (watch->poll_pause > 0) watch->poll_pause -= 1;
    if (status.leads && watch->poll_pause == 0) poll_peers(watch, addresses);

    bool in_doubt = !status.leads && (!member || status.last_contact_ms > SILENCE_MS);
    if (!in_doubt || watch->client.pending > 0) return;
    query_others(watch, addresses);
    query_others(watch, watch->addresses);
}

static void *run(void *client)
{
    cluster_client_run(client);
    return NULL;
}

static void watch_free(struct removal_watch *watch)
{
    g_strfreev(watch->addresses);
    g_strfreev(watch->secrets_keys);
    g_free(watch->cluster_id);
    g_free(watch);
}

struct removal_watch *removal_watch_open(struct server *server, struct server_identity *identity,
                                         const struct server_tokens *tokens, const char *version,
                                         const struct secret_keys *keys, GError **error)
{
    struct removal_watch *watch = g_new(struct removal_watch, 1);
    *watch = (struct removal_watch){.client = {.tick = on_tick,
                                               .data = watch,
                                               .delay_ms = POLL_MS,
                                               .interval_ms = POLL_MS,
                                               .timeout_ms = REQUEST_TIMEOUT_MS,
                                               .tls = identity->https},
                                    .server = server,
                                    .plane = server_controlplane(server),
                                    .identity = identity,
                                    .tokens = tokens,
                                    .id = identity->self->id,
                                    .version = version,
                                    .secrets_keys = secret_keys_ids(keys),
                                    .addresses = server_identity_other_addresses(identity),
                                    .cluster_id = g_strdup(identity->self->cluster_id)};
    if (cluster_client_open(&watch->client, error)) {
        /* Without a certificate this is the only server, so the requests go to itself. */
        if (strcmp(client_scheme(watch->client.http), "http") == 0)
            client_set_token(watch->client.http, tokens->local);
        watch->thread = background_thread_start("removal", run, &watch->client, error);
        if (watch->thread != NULL) return watch;
        cluster_client_close(&watch->client);
    }
    watch_free(watch);
    return NULL;
}

void removal_watch_close(struct removal_watch *watch)
{
    if (watch == NULL) return;
    cluster_client_cancel(&watch->client);
    g_thread_join(watch->thread);
    cluster_client_close(&watch->client);
    watch_free(watch);
}
