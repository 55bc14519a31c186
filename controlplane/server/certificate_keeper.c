#include "controlplane/server/certificate_keeper.h"
#include "controlplane/authority.h"
#include "lib/base/address.h"
#include "lib/base/decimal.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/message.h"
#include "lib/base/threads/background.h"
#include "lib/model/server_settings.h"
#include "lib/tls/managed.h"
#include "raft_fsm/store/sealed_secrets.h"
#include <string.h>

#define ROUND_MS 500

struct certificate_keeper {
    const struct config *config;
    char id[DECIMAL_SIZE];
    Brood__Authority *authority; /* the newest known; NULL: the server has only just joined */
    char **api_hosts;            /* the newest known */
    bool is_stored;              /* the files are those for `authority` and `api_hosts` */
    bool is_failing;             /* the last renewal has failed, which is logged once */
    struct controlplane *plane;
    struct tls_watch *watch;
    uint64_t ticket; /* of the reload after the last renewal */
    struct periodic *task;
};

/* For g_strfreev. */
static char **hosts_of(const struct config *config, char **api_hosts)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    g_autoptr(GStrvBuilder) hosts = g_strv_builder_new();
    if (address_split(config->advertise_http, host, port)) g_strv_builder_add(hosts, host);
    g_strv_builder_add_many(hosts, "localhost", "127.0.0.1", "::1", NULL);
    g_strv_builder_addv(hosts, (const char **)api_hosts);
    return g_strv_builder_end(hosts);
}

/* For g_strfreev. A missing copy is replaced as soon as the server has caught up. */
static char **read_api_hosts(const struct config *config)
{
    g_autofree char *path = g_build_filename(config->tls_dir, TLS_DIRECTORY_API_NAMES, NULL);
    g_autofree char *text = NULL;
    if (g_file_get_contents(path, &text, NULL, NULL)) return g_strsplit(text, "\n", -1);
    if (config->initial_settings == NULL) return g_new0(char *, 1);
    return server_settings_api_hosts(config->initial_settings);
}

static bool write_api_hosts(const struct certificate_keeper *keeper, GError **error)
{
    g_autofree char *path =
        g_build_filename(keeper->config->tls_dir, TLS_DIRECTORY_API_NAMES, NULL);
    g_auto(GStrv) stored = read_api_hosts(keeper->config);
    if (g_strv_equal((const char *const *)stored, (const char *const *)keeper->api_hosts))
        return true;
    g_autofree char *text = g_strjoinv("\n", keeper->api_hosts);
    return new_file_replace(path, text, strlen(text), error);
}

/* A server that was restored from a backup has no key yet. */
static char *read_public_key(const char *path, GError **error)
{
    g_autofree char *key = NULL;
    if (g_file_test(path, G_FILE_TEST_EXISTS)) {
        key = small_file_read(path, error);
        if (key == NULL) return NULL;
    } else {
        key = tls_key_generate(error);
        if (key == NULL) return NULL;
        if (!new_file_replace(path, key, strlen(key), error)) return NULL;
    }
    return tls_key_public(key, error);
}

/* The CA is stored before the certificate: once the leader has seen the certificate and has ended a
 * rotation, a restart must not return to the previous CA. */
static bool write_files(const struct certificate_keeper *keeper, GError **error)
{
    const struct config *config = keeper->config;
    g_auto(GStrv) hosts = hosts_of(config, keeper->api_hosts);
    const struct tls_subject subject = {
        .role = TLS_SERVER, .name = keeper->id, .hosts = (const char *const *)hosts};
    g_autofree char *key = read_public_key(config->tls_key, error);
    if (key == NULL) return false;
    if (!write_api_hosts(keeper, error)) return false;
    g_autofree char *chain =
        authority_sign(keeper->authority, config->secret_keys, &subject, key, error);
    if (chain == NULL) return false;
    if (!authority_write(keeper->authority, config->tls_dir, error)) return false;
    return tls_directory_store(config->tls_dir, keeper->authority->bundle, chain, error);
}

static void renew(struct certificate_keeper *keeper)
{
    g_autoptr(GError) error = NULL;
    keeper->is_stored = write_files(keeper, &error);
    if (keeper->is_stored) keeper->ticket = tls_watch_reload(keeper->watch);
    else if (!keeper->is_failing)
        g_warning("cannot renew this server's certificate, will retry: %s", error->message);
    keeper->is_failing = !keeper->is_stored;
}

/* Takes over the state's CA, unless that is older than the copy or than the certificate in use, as
 * it is while the log is replayed. Returns false in that case. */
static bool follow_state(struct certificate_keeper *keeper, uint64_t version_in_use)
{
    Brood__Authority *own = keeper->authority;
    const Brood__Authority *stored = state_authority(shared_state_read(keeper->plane->state));
    bool is_current =
        stored != NULL && stored->version >= (own != NULL ? own->version : version_in_use);
    if (is_current && (own == NULL || !message_equal(&own->base, &stored->base))) {
        message_free(own);
        keeper->authority = message_copy(&stored->base);
        keeper->is_stored = false;
    }
    shared_state_done(keeper->plane->state);
    return is_current;
}

static void follow_api_names(struct certificate_keeper *keeper)
{
    struct server_status status;
    server_status_get(keeper->plane->status, &status);
    if (!server_status_is_current(&status)) return; /* the state may be older than the copy */
    const struct state *state = shared_state_read(keeper->plane->state);
    g_auto(GStrv) hosts = server_settings_api_hosts(state_settings(state).servers);
    shared_state_done(keeper->plane->state);
    if (g_strv_equal((const char *const *)hosts, (const char *const *)keeper->api_hosts)) return;
    g_strfreev(keeper->api_hosts);
    keeper->api_hosts = g_steal_pointer(&hosts);
    keeper->is_stored = false;
}

static void run_round(void *data)
{
    struct certificate_keeper *keeper = data;
    if (!tls_watch_has_reloaded(keeper->watch, keeper->ticket)) return;
    g_autoptr(tls_credentials) current = tls_watch_current(keeper->watch);
    bool is_state_current = follow_state(keeper, current->identity.authority_version);
    if (keeper->authority == NULL) return;
    follow_api_names(keeper);
    /* Only the leader accepts it. */
    if (!is_state_current) authority_propose(keeper->authority, keeper->plane->proposals);

    if (!keeper->is_stored) renew(keeper);
}

struct certificate_keeper *certificate_keeper_open(const struct config *config, uint64_t id)
{
    g_autoptr(GError) error = NULL;
    struct certificate_keeper *keeper = g_new0(struct certificate_keeper, 1);
    keeper->config = config;
    keeper->api_hosts = read_api_hosts(config);
    decimal_put(keeper->id, id);
    keeper->authority = authority_read(config->tls_dir, &error);
    if (keeper->authority != NULL) renew(keeper);
    else if (!g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOENT))
        g_warning("this server's copy of the CA will be replaced: %s", error->message);
    return keeper;
}

void certificate_keeper_start(struct certificate_keeper *keeper, struct controlplane *plane,
                              struct tls_watch *watch)
{
    keeper->plane = plane;
    keeper->watch = watch;
    keeper->task = periodic_start("certificate", ROUND_MS, run_round, keeper, NULL);
}

void certificate_keeper_close(struct certificate_keeper *keeper)
{
    if (keeper == NULL) return;
    periodic_stop(keeper->task);
    message_free(keeper->authority);
    g_strfreev(keeper->api_hosts);
    g_free(keeper);
}
