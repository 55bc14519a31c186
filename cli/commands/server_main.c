#include "cli/commands/server_main.h"

#include "cli/libexec.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/decide/bootstrap.h"
#include "controlplane/server/certificate_keeper.h"
#include "controlplane/server/clone_check.h"
#include "controlplane/server/era_exchange.h"
#include "controlplane/server/first_start.h"
#include "controlplane/server/key_keeper.h"
#include "controlplane/server/readmission.h"
#include "controlplane/server/removal_watch.h"
#include "controlplane/server/server.h"
#include "http/http_server.h"
#include "lib/base/decimal.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/descriptor_table.h"
#include "lib/base/log/log.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/libbrood/brood.h"
#include <config.h> /* configure's */
#include <fcntl.h>
#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

#define RAFT_NICE (-5) /* three times the share of an ordinary process */

/* Instead of an exit code: the server starts again, under a new id. */
enum { START_AGAIN = -1 };

/* One run, under one id. */
struct run {
    const struct config *config;
    struct server_options options;
    struct server *server;
    struct server_identity *identity;
    struct tls_watch *https; /* options.peers.credentials; NULL: the server is open */
    struct server_tokens tokens;
    struct http_server *http;
    struct removal_watch *removal_watch;
    struct era_exchange *era_exchange;
    struct key_keeper *key_keeper;     /* NULL: there is no --secrets-key-file */
    struct certificate_keeper *keeper; /* NULL: there is no --tls-dir */
};

static struct server_options options_of(const struct config *config)
{
    uint64_t id = identity_file_id(config->data_dir, (uint64_t)config->id);
    if (id != (uint64_t)config->id) {
        g_message("server %" G_GINT64_FORMAT " was readmitted as server %" G_GUINT64_FORMAT
                  " after its files were damaged",
                  config->id, id);
    }
    return (struct server_options){.id = id,
                                   .data_dir = config->data_dir,
                                   .raft = config->raft,
                                   .http = config->advertise_http,
                                   .peers.insecure = config->insecure,
                                   .election_timeout_ms = (unsigned)config->election_ms,
                                   .heartbeat_ms = (unsigned)config->heartbeat_ms,
                                   .snapshot_threshold = (unsigned)config->snapshot_threshold,
                                   .snapshot_trailing = (unsigned)config->snapshot_trailing,
                                   .disk_reserve = config->disk_reserve,
                                   .cluster_name = config->cluster_name,
                                   .initial_settings = config->initial_settings,
                                   .secret_keys = config->secret_keys,
                                   .lease_ms = config->lease_ms,
                                   .lease_given = config->lease_given,
                                   .backups = {.data_dir = config->data_dir,
                                               .disk_reserve = config->disk_reserve,
                                               .version = PACKAGE_VERSION},
                                   .pid_file = config->pid_file};
}

/* With the requirements that the certificate of every server must meet. */
static struct tls_files tls_files_of(const struct config *config)
{
    return (struct tls_files){.authority = config->tls_ca,
                              .certificate = config->tls_cert,
                              .key = config->tls_key,
                              .role = TLS_SERVER,
                              .address = config->advertise_http};
}

static bool open_credentials(struct run *run, GError **error)
{
    const struct config *config = run->config;
    if (!config_is_closed(config)) return true;
    char id[DECIMAL_SIZE];
    decimal_put(id, run->options.id);
    struct tls_files files = tls_files_of(config);
    files.name = id;
    /* The certificate may already be the one for its next id. */
    if (readmission_is_pending(config->data_dir)) files.role = TLS_NOBODY;
    run->options.peers.addresses = peer_addresses_new();
    run->options.peers.credentials = run->https = tls_watch_open(&files, error);
    return run->options.peers.credentials != NULL;
}

static bool open_server(struct run *run, GError **error)
{
    run->server = server_open(&run->options, error);
    if (run->server == NULL) return false;
    if (run->config->tls_dir != NULL)
        run->keeper = certificate_keeper_open(run->config, run->options.id);
    if (!open_credentials(run, error)) return false;
    if (run->keeper != NULL)
        certificate_keeper_start(run->keeper, server_controlplane(run->server),
                                 run->options.peers.credentials);
    return true;
}

static bool open_identity(struct run *run, GError **error)
{
    const struct config *config = run->config;
    struct raft_directory_mark mark;
    if (!raft_directory_read_mark(config->data_dir, &mark, error)) return false;
    const struct server_identity_options options = {.data_dir = config->data_dir,
                                                    .id = run->options.id,
                                                    .raft = config->raft,
                                                    .http = config->advertise_http,
                                                    .join = config->join,
                                                    .https = run->https,
                                                    .era_id = mark.era_id,
                                                    .initialised =
                                                        mark.phase == RAFT_DIRECTORY_INITIALISED};
    if (!clone_check(&options, error)) return false;
    run->identity = server_identity_open(&options, error);
    return run->identity != NULL;
}

static void transfer(void *server)
{
    server_transfer(server);
}

/* The host names under which the server is configured to be reached; for g_strfreev. */
static char **hosts_of(const struct config *config)
{
    g_autoptr(GStrvBuilder) hosts = g_strv_builder_new();
    g_auto(GStrv) join = g_strsplit(config->join != NULL ? config->join : "", ",", -1);
    g_strv_builder_add_many(hosts, config->http, config->advertise_http, NULL);
    g_strv_builder_addv(hosts, (const char **)join);
    return g_strv_builder_end(hosts);
}

static bool open_http(struct run *run, GError **error)
{
    const Brood__ServerSelf *self = run->identity->self;
    bool first_start = strcmp(self->phase, BOOTSTRAP_INITIALISED) != 0 && self->token == NULL;
    if (!server_tokens_load(&run->tokens, run->config, first_start, error)) return false;
    g_auto(GStrv) hosts = hosts_of(run->config);
    /* A server can do without it, until somebody asks for an archive. */
    g_autofree char *unpacker = libexec_find("brood-unpack", NULL);
    const struct http_options options = {.listen = run->config->http,
                                         .threads = (unsigned)run->config->http_threads,
                                         .server_id = run->options.id,
                                         .data_dir = run->config->data_dir,
                                         .blob_bytes_max = run->config->blob_store_bytes,
                                         .blob_grace_ms = (uint64_t)run->config->blob_grace_ms,
                                         .advertise = run->config->advertise_http,
                                         .version = PACKAGE_VERSION,
                                         .unpacker = unpacker,
                                         .tls = run->https,
                                         .insecure = run->config->insecure,
                                         .local_token_hash = run->tokens.local_hash,
                                         .admin_token_hash = run->tokens.admin_hash,
                                         .own_token_hash = run->tokens.own_hash,
                                         .audit = true,
                                         .hosts = (const char *const *)hosts,
                                         .trusted_proxies =
                                             (const char *const *)run->config->trusted_proxies,
                                         .secret_keys = run->config->secret_keys,
                                         .key_file = run->config->key_file,
                                         .self_json = server_identity_json,
                                         .self_data = run->identity,
                                         .transfer = transfer,
                                         .transfer_data = run->server};
    run->http = http_server_open(&options, server_controlplane(run->server), error);
    return run->http != NULL;
}

/* A leader sends heartbeats only between two turns of its loop. When hundreds of children on its
 * machine start or stop, an equal share of the processors stretches a turn of a few milliseconds
 * beyond the election timeout. This needs privileges; systemd's unit has a cgroup instead.
 *
 * It applies to the calling thread and those that it starts later. */
static void raise_priority(void)
{
    if (getpriority(PRIO_PROCESS, 0) != 0) return; /* the operator has chosen one */
    if (setpriority(PRIO_PROCESS, 0, RAFT_NICE) != 0) return;
    /* The kernel may share the processors between sessions first, and each child has its own. A
     * session that is not ours, such as a shell's, is left alone. */
    if (getsid(0) != getpid()) return;
    g_autofree char *text = g_strdup_printf("%d", RAFT_NICE);
    kernel_file_write(AT_FDCWD, "/proc/self/autogroup", text);
}

static bool start_raft(struct run *run, GError **error)
{
    const Brood__ServerSelf *self = run->identity->self;
    g_autofree struct raft_node_member *first = g_new(struct raft_node_member, self->n_members);
    for (size_t i = 0; i < self->n_members; i++) {
        const Brood__Server *member = self->members[i];
        first[i] = (struct raft_node_member){member->id, member->raft, member->http};
    }
    g_autofree char *cluster = bootstrap_cluster_name(self);
    run->options.peers.era_id = self->era_id;
    raise_priority();
    if (!server_start(run->server, first, self->n_members, cluster, error)) return false;
    return server_identity_set_initialised(run->identity, error);
}

/* On entry, `*error` describes the damage. */
static int await_readmission(struct run *run, GError **error)
{
    g_autoptr(GError) damage = g_steal_pointer(error);
    struct status_board *board = server_controlplane(run->server)->status;
    struct tls_files files = tls_files_of(run->config);
    if (run->keeper != NULL) files.certificate = NULL; /* it issues one for its new id itself */
    switch (readmission_wait(run->identity, &files, damage->message, board, error)) {
    case READMISSION_DONE: return START_AGAIN;
    case READMISSION_STOPPED: return EXIT_SUCCESS;
    case READMISSION_REMOVED: return SERVER_EXIT_REMOVED;
    case READMISSION_FAILED: break;
    }
    return EXIT_FAILURE;
}

/* A mark that cannot be read is reported by open_identity. */
static bool is_superseded(const char *data_dir)
{
    struct raft_directory_mark mark;
    if (!raft_directory_read_mark(data_dir, &mark, NULL)) return false;
    return mark.superseded_by != 0;
}

static int open_and_serve(struct run *run, GError **error)
{
    bool moved;
    if (is_superseded(run->config->data_dir)) {
        g_warning("cannot start: " ERA_SUPERSEDED_TEXT);
        return SERVER_EXIT_REMOVED;
    }
    if (!open_server(run, error)) return EXIT_FAILURE;
    if (!readmission_finish(run->config->data_dir, &moved, error)) return EXIT_FAILURE;
    if (moved) return START_AGAIN;
    if (!open_identity(run, error)) return *error == NULL ? EXIT_SUCCESS : EXIT_FAILURE;
    if (!open_http(run, error)) return EXIT_FAILURE;
    run->options.backups.objects = http_server_objects(run->http);
    /* HTTP is served from now on. /readyz reports whether it has a cluster, which needs other
     * servers. */
    brood_notify("READY=1\nSTATUS=waiting for the cluster");
    if (!first_start_wait(run->identity, (unsigned)run->config->bootstrap_expect, error))
        return *error == NULL ? EXIT_SUCCESS : EXIT_FAILURE;
    if (!start_raft(run, error)) {
        if (error_is(*error, ERROR_DAMAGED)) return await_readmission(run, error);
        return EXIT_FAILURE;
    }
    removal_forget(run->config->data_dir);
    brood_notify("STATUS=running as a cluster member");
    g_message("server %" G_GUINT64_FORMAT " is listening on %s://%s", run->options.id,
              tls_scheme(run->https), run->config->http);
    run->era_exchange = era_exchange_open(run->server, run->identity, error);
    if (run->era_exchange == NULL) return EXIT_FAILURE;
    if (run->config->key_file != NULL) {
        run->key_keeper = key_keeper_open(server_controlplane(run->server), run->config->key_file,
                                          run->options.id, run->https, error);
        if (run->key_keeper == NULL) return EXIT_FAILURE;
    }
    run->removal_watch =
        removal_watch_open(run->server, run->identity, run->config->name, &run->tokens,
                           PACKAGE_VERSION, run->config->key_file, error);
    if (run->removal_watch != NULL) return server_run(run->server);
    return EXIT_FAILURE;
}

int server_main(const struct config *config, GError **error)
{
    g_assert(error != NULL);
    descriptor_table_enlarge();
    log_start("server");
    /* Otherwise glibc raises both to the size of a snapshot, and keeps that much per thread. */
    mallopt(M_MMAP_THRESHOLD, 512 * 1024);
    mallopt(M_TRIM_THRESHOLD, 1024 * 1024);
    /* Otherwise glibc defers merging the small blocks that another thread has freed, such as a
     * million purged keys, and the loop's next large allocation merges them all. */
    mallopt(M_MXFAST, 0);
    if (g_mkdir_with_parents(config->data_dir, 0700) != 0) {
        fail_errno(error, "create the data directory", config->data_dir);
        return EXIT_FAILURE;
    }
    int exit_code;
    do {
        struct run run = {.config = config, .options = options_of(config)};
        exit_code = open_and_serve(&run, error);
        if (exit_code == SERVER_EXIT_REMOVED) removal_record(config->data_dir, run.options.id);
        if (exit_code != START_AGAIN) brood_notify("STOPPING=1");
        removal_watch_close(run.removal_watch);
        key_keeper_close(run.key_keeper);
        certificate_keeper_close(run.keeper);
        http_server_close(run.http);
        era_exchange_close(run.era_exchange);
        server_close(run.server);
        http_server_free(run.http);
        server_identity_close(run.identity);
        tls_watch_close(run.options.peers.credentials);
        peer_addresses_free(run.options.peers.addresses);
        g_free(run.tokens.local);
    } while (exit_code == START_AGAIN);
    return exit_code;
}
