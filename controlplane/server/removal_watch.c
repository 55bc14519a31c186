#include "controlplane/server/removal_watch.h"
#include "lib/base/message.h"

#include "controlplane/decide/bootstrap.h"
#include "controlplane/server/cluster_client.h"
#include "lib/base/clock.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/threads/background.h"
#include "lib/model/server_settings.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/tokens.h"
#include <unistd.h>

#define POLL_MS 500
#define SILENCE_MS 3000         /* of the leader, before the other servers are queried */
#define REQUEST_TIMEOUT_MS 3000 /* with TLS, a first request takes three round trips */
#define REPORT_PAUSE_TICKS 2    /* short, because root's first command waits for the report */

struct removal_watch {
    struct cluster_client client;
    GThread *thread;
    struct server *server;
    struct controlplane *plane;
    struct server_identity *identity;
    const struct server_tokens *tokens;
    char own_hash[TOKEN_HASH_SIZE]; /* of this server's present admin token; "": it has none */
    uint64_t id;
    const char *version;
    const char *name; /* may be NULL */
    struct key_file *key_file;
    char **secrets_keys;   /* their ids */
    char **addresses;      /* known at the start; queried in addition to those in the state */
    unsigned report_pause; /* ticks until the version may be reported again */
    unsigned poll_pause;   /* ticks until it polls the other servers again */
    uint64_t polled_ms;    /* when it last did, by clock_boot_ms */
    char *cluster_id;      /* NULL: to be learnt, from the state or from the others */
    bool has_compared_settings;
};

static void send_report(struct removal_watch *watch, const char *leader)
{
    Brood__ServerReport report = BROOD__SERVER_REPORT__INIT;
    report.version = (char *)watch->version;
    report.machine = (char *)watch->name;
    MESSAGE_SET(&report, format, STATE_FORMAT);
    if (server_peer_addresses(watch->server) != NULL) {
        report.raft = watch->identity->self->raft;
        report.http = watch->identity->self->http;
    }
    report.key_file_error = (char *)key_file_error(watch->key_file);
    struct server_status status;
    server_status_get(watch->plane->status, &status);
    if (server_status_lacks_space(&status)) MESSAGE_SET(&report, lacks_space, true);
    if (status.backups.deleted_at_ms != 0)
        MESSAGE_SET(&report, deleted_backup_at, status.backups.deleted_at_ms);
    report.secrets_keys = watch->secrets_keys;
    report.n_secrets_keys = g_strv_length(watch->secrets_keys);
    if (watch->own_hash[0] != '\0') report.admin_sha256 = watch->own_hash;
    watch->report_pause = REPORT_PAUSE_TICKS;
    cluster_client_send_report(&watch->client, leader, watch->id, &report);
}

/* Whether the cluster has other addresses for this server, which it may correct. */
static bool has_moved(const struct removal_watch *watch, const char *raft, const char *http)
{
    const Brood__ServerSelf *self = watch->identity->self;
    if (server_peer_addresses(watch->server) == NULL) return false;
    return g_strcmp0(raft, self->raft) != 0 || g_strcmp0(http, self->http) != 0;
}

static void on_cluster(const struct call_response *response, void *data)
{
    struct removal_watch *watch = data;
    const Brood__Cluster *cluster = response->message;
    if (cluster == NULL || cluster->leader == NULL || cluster->n_servers == 0) return;
    if (g_strcmp0(cluster->cluster_id, watch->cluster_id) != 0) return;
    /* A later era may be a rehearsal on the machine of a former server. era_exchange.c decides
     * that, unless this server has never stored its cluster's id. */
    const Brood__ServerSelf *self = watch->identity->self;
    if (cluster->era_id > self->era_id && self->cluster_id != NULL) return;
    EACH_REPEATED (const Brood__ClusterServer, server, cluster, servers) {
        if (!server->has_id) return;
        if (server->id != watch->id) continue;
        /* The leader may be silent only because it does not know where this server is. */
        if (cluster->leader->http != NULL && has_moved(watch, server->raft, server->http))
            send_report(watch, cluster->leader->http);
        return;
    }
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
static void adopt_cluster_id(struct removal_watch *watch, const Brood__ServerSelf *other)
{
    g_autofree char *theirs = bootstrap_cluster_name(other);
    g_autofree char *ours = bootstrap_cluster_name(watch->identity->self);
    if (ours != NULL && g_strcmp0(ours, theirs) == 0)
        watch->cluster_id = g_strdup(other->cluster_id);
}

static void on_self(const struct call_response *response, void *data)
{
    struct removal_watch *watch = data;
    const Brood__ServerSelf *other = response->message;
    if (other == NULL) return;
    if (watch->cluster_id == NULL) adopt_cluster_id(watch, other);
    if (g_strcmp0(other->cluster_id, watch->cluster_id) != 0) return;
    if (other->era_id != watch->identity->self->era_id) return;
    peer_addresses_record(server_peer_addresses(watch->server), other->id, PEER_ADDRESS_CONFIRMED,
                          other->raft);
}

static void query_others(struct removal_watch *watch, char **addresses)
{
    for (size_t i = 0; addresses[i] != NULL; i++) {
        if (strcmp(addresses[i], watch->identity->self->http) == 0) continue;
        if (watch->cluster_id != NULL)
            cluster_client_get_cluster(&watch->client, addresses[i], on_cluster);
        cluster_client_get_self(&watch->client, addresses[i], on_self);
    }
}

static bool has_new_token(const struct removal_watch *watch, const Brood__ServerRecord *self)
{
    return watch->own_hash[0] != '\0' && g_strcmp0(self->admin_sha256, watch->own_hash) != 0;
}

static bool is_token_revoked(const struct removal_watch *watch, const struct state *state)
{
    const Brood__ServerRecord *self = state_find_server(state, watch->id);
    return self != NULL && g_strcmp0(self->admin_sha256, watch->own_hash) == 0 &&
           state_token_by_hash(state, watch->own_hash) == NULL;
}

/* Copies of the revoked token stay invalid, while root on this machine gets the new one. */
static void replace_token(struct removal_watch *watch)
{
    g_autoptr(GError) error = NULL;
    if (watch->report_pause > 0) return;
    if (server_tokens_replace_own(watch->tokens, watch->own_hash, &error)) return;
    g_warning("cannot replace this server's revoked admin token: %s", error->message);
    watch->report_pause = REPORT_PAUSE_TICKS;
}

static bool is_reported(const struct removal_watch *watch, const Brood__ServerRecord *self,
                        const struct server_status *status)
{
    uint64_t deleted_at_ms = status->backups.deleted_at_ms;
    if (deleted_at_ms != 0 && deleted_at_ms != self->deleted_backup_at) return false;
    if (self->lacks_space != server_status_lacks_space(status)) return false;
    if (has_new_token(watch, self)) return false;
    if (has_moved(watch, self->raft, self->http)) return false;
    return self->format == STATE_FORMAT && g_strcmp0(self->version, watch->version) == 0 &&
           g_strcmp0(self->key_file_error, key_file_error(watch->key_file)) == 0 &&
           server_has_same_keys(self, watch->secrets_keys, g_strv_length(watch->secrets_keys));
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

/* A rotation waits for each change, so it is reported without a pause. */
static void follow_keys(struct removal_watch *watch)
{
    g_auto(GStrv) former = watch->secrets_keys;
    watch->secrets_keys = secret_keys_ids(key_file_keys(watch->key_file));
    if (!g_strv_equal((const char *const *)former, (const char *const *)watch->secrets_keys))
        watch->report_pause = 0;
}

static void warn_ignored(const char *option)
{
    g_warning("ignoring '%s' in this server's configuration, because the cluster has another "
              "value; remove it, and use 'brood cluster set --%s' for changes",
              option, option);
}

/* The configuration only provides initial values, so an edit of it would silently have no effect.
 * The state must be current. */
static void compare_settings(struct removal_watch *watch)
{
    const Brood__ServerSettings *initial = watch->plane->options.initial_settings;
    watch->has_compared_settings = true;
    if (initial == NULL) return;
    const struct state *state = shared_state_read(watch->plane->state);
    message_autofree Brood__ServerSettings *used =
        server_settings_merge(initial, state_settings(state).servers);
    shared_state_done(watch->plane->state);
    message_autofree Brood__ServerSettings *wanted = server_settings_merge(used, initial);
    if (g_strcmp0(wanted->snapshot_dir, used->snapshot_dir) != 0) warn_ignored("snapshot-dir");
    if (wanted->snapshot_every_ms != used->snapshot_every_ms) warn_ignored("snapshot-every");
    if (wanted->snapshot_keep != used->snapshot_keep) warn_ignored("snapshot-keep");
    if (g_strcmp0(wanted->proxy_url, used->proxy_url) != 0) warn_ignored("proxy-url");
    bool has_same_names = wanted->n_api_names == used->n_api_names;
    for (size_t i = 0; has_same_names && i < used->n_api_names; i++)
        has_same_names = strcmp(wanted->api_names[i], used->api_names[i]) == 0;
    if (!has_same_names) warn_ignored("api-names");
}

static void on_tick(void *data)
{
    struct removal_watch *watch = data;
    follow_keys(watch);
    struct server_status status;
    server_status_get(watch->plane->status, &status);
    const struct state *state = shared_state_read(watch->plane->state);
    const Brood__ServerRecord *self = state_find_server(state, watch->id);
    bool first_token = watch->tokens->admin_hash[0] != '\0' && !state_tokens_bootstrapped(state);
    bool member = self != NULL && !self->leaving;
    bool needs_report = self != NULL && !is_reported(watch, self, &status);
    if (state_server_may_take_name(state, watch->id, watch->name)) needs_report = true;
    bool token_revoked = is_token_revoked(watch, state);
    /* Without a leader nothing is known to be committed, and the state may be empty. */
    if (state_settings(state).cluster_id[0] != '\0')
        string_set(&watch->cluster_id, state_settings(state).cluster_id);
    g_auto(GStrv) addresses = g_new0(char *, state_server_count(state) + 1);
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        addresses[i] = g_strdup(server->http);
        peer_addresses_record(server_peer_addresses(watch->server), server->id,
                              PEER_ADDRESS_RECORDED, server->raft);
    }
    shared_state_done(watch->plane->state);
    /* After a start, the state is that of the last snapshot until there is a leader. The stored
     * addresses are newer, and may be needed to elect one. */
    bool is_news = status.leader_id != 0 || watch->identity->self->n_known == 0;
    if (addresses[0] != NULL && is_news)
        server_identity_record_servers(watch->identity, watch->cluster_id, addresses);

    if (!watch->has_compared_settings && server_status_is_current(&status)) compare_settings(watch);
    if (token_revoked) replace_token(watch);
    if (watch->report_pause > 0) watch->report_pause -= 1;
    else if (needs_report && status.leader_http[0] != '\0') send_report(watch, status.leader_http);
    if (first_token && status.leader_http[0] != '\0')
        cluster_client_bootstrap_token(&watch->client, status.leader_http,
                                       watch->tokens->admin_hash);
    if (watch->poll_pause > 0) watch->poll_pause -= 1;
    /* An unhealthy leader waits for new reports before it hands over. */
    if (status.health != SERVER_HEALTHY &&
        watch->polled_ms <= MAX(status.health_changed_ms, status.elected_ms))
        watch->poll_pause = 0;
    /* A follower needs only the others' clocks, to evaluate credentials. */
    bool follows = member && status.last_contact_ms <= SILENCE_MS;
    bool polls = status.leads || (follows && watch->identity->https != NULL);
    if (polls && watch->poll_pause == 0) poll_peers(watch, addresses);

    bool in_doubt = !status.leads && (!member || status.last_contact_ms > SILENCE_MS);
    if (!in_doubt || watch->client.pending > 0) return;
    query_others(watch, addresses);
    query_others(watch, watch->addresses);
}

static void watch_free(struct removal_watch *watch)
{
    g_strfreev(watch->addresses);
    g_strfreev(watch->secrets_keys);
    g_free(watch->cluster_id);
    g_free(watch);
}

struct removal_watch *removal_watch_open(struct server *server, struct server_identity *identity,
                                         const char *name, const struct server_tokens *tokens,
                                         const char *version, struct key_file *keys, GError **error)
{
    struct removal_watch *watch = g_new(struct removal_watch, 1);
    *watch = (struct removal_watch){.client = {.tick = on_tick,
                                               .data = watch,
                                               .delay_ms = POLL_MS,
                                               .interval_ms = POLL_MS,
                                               .timeout_ms = REQUEST_TIMEOUT_MS,
                                               .era_id = identity->self->era_id,
                                               .tls = identity->https},
                                    .server = server,
                                    .plane = server_controlplane(server),
                                    .identity = identity,
                                    .tokens = tokens,
                                    .id = identity->self->id,
                                    .version = version,
                                    .name = name,
                                    .key_file = keys,
                                    .secrets_keys = secret_keys_ids(key_file_keys(keys)),
                                    .addresses = server_identity_other_addresses(identity),
                                    .cluster_id = g_strdup(identity->self->cluster_id)};
    g_strlcpy(watch->own_hash, tokens->own_hash, sizeof watch->own_hash);
    if (cluster_client_open(&watch->client, error)) {
        /* Without a certificate this is the only server, so the requests go to itself. */
        if (strcmp(client_scheme(watch->client.http), "http") == 0)
            client_set_token(watch->client.http, tokens->local);
        watch->thread =
            background_thread_start("removal", cluster_client_run, &watch->client, error);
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

void removal_record(const char *data_dir, uint64_t id)
{
    g_autofree char *path = g_build_filename(data_dir, REMOVAL_FILE, NULL);
    g_autofree char *text = g_strdup_printf("%" G_GUINT64_FORMAT "\n", id);
    g_autoptr(GError) error = NULL;
    if (!new_file_replace(path, text, strlen(text), &error))
        g_warning("cannot record this server's removal: %s", error->message);
}

bool removal_is_recorded(const char *data_dir, uint64_t id)
{
    g_autofree char *path = g_build_filename(data_dir, REMOVAL_FILE, NULL);
    g_autofree char *text = small_file_read(path, NULL);
    return text != NULL && g_ascii_strtoull(text, NULL, 10) == id;
}

void removal_forget(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, REMOVAL_FILE, NULL);
    unlink(path);
}
