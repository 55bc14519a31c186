/* server_command.c — `brood server`: joins the control plane and the REST API. */
#include "config.h"

#include "cli/command.h"
#include "cli/config_file.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/peers/peer_credentials.h"
#include "http/http_server.h"
#include "libbrood/brood.h"
#include "server/config.h"
#include "server/first_start.h"
#include "server/readmission.h"
#include "server/removal_watch.h"
#include "server/server.h"
#include <errno.h>
#include <glib/gstdio.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#define SNAPSHOT_EVERY_MS (3600 * 1000)

static struct config config = CONFIG_DEFAULTS;

static const GOptionEntry options[] = {
    {"id", 0, 0, G_OPTION_ARG_INT64, &config.id,
     "This server's number, never used twice in a cluster", "N"},
    {"data-dir", 0, 0, G_OPTION_ARG_FILENAME, &config.data_dir,
     "Where it keeps its log and snapshots", "DIR"},
    {"http", 0, 0, G_OPTION_ARG_FILENAME, &config.http, "Listen here for the API and the dashboard",
     "HOST:PORT"},
    {"raft", 0, 0, G_OPTION_ARG_FILENAME, &config.raft, "Listen here for the other servers",
     "HOST:PORT"},
    {"advertise-http", 0, 0, G_OPTION_ARG_FILENAME, &config.advertise_http,
     "Where others reach its API (as --http)", "HOST:PORT"},
    {"bootstrap-expect", 0, 0, G_OPTION_ARG_INT, &config.bootstrap_expect,
     "How many first servers a new cluster has", "N"},
    {"join", 0, 0, G_OPTION_ARG_FILENAME, &config.join,
     "HTTP addresses of all first servers, or of some that run", "A,B,C"},
    {"lease-ms", 0, 0, G_OPTION_ARG_INT64, &config.lease_ms,
     "Lease of the agents in a new cluster (10000)", "MS"},
    {"election-ms", 0, 0, G_OPTION_ARG_INT, &config.election_ms,
     "Silence of the leader before an election (300)", "MS"},
    {"heartbeat-ms", 0, 0, G_OPTION_ARG_INT, &config.heartbeat_ms,
     "Between the leader's signs of life (30)", "MS"},
    {"snapshot-threshold", 0, 0, G_OPTION_ARG_INT, &config.snapshot_threshold,
     "Log entries between two snapshots at least (4096)", "N"},
    {"snapshot-trailing", 0, 0, G_OPTION_ARG_INT, &config.snapshot_trailing,
     "Log entries kept for those behind (4096)", "N"},
    {"disk-reserve", 0, 0, G_OPTION_ARG_FILENAME, &config.disk_reserve,
     "Refuse writes when less is free (64MiB, or a quarter of a small disk; 0: never)", "SIZE"},
    {"snapshot-dir", 0, 0, G_OPTION_ARG_FILENAME, &config.snapshot_dir,
     "Keep copies of the cluster's state in this folder, which must exist, while this server leads",
     "DIR"},
    {"snapshot-every", 0, 0, G_OPTION_ARG_FILENAME, &config.snapshot_every,
     "A new copy each time (1h)", "DURATION"},
    {"keep", 0, 0, G_OPTION_ARG_INT, &config.keep, "So many copies (24); the oldest go", "N"},
    {"http-threads", 0, 0, G_OPTION_ARG_INT, &config.http_threads, "Threads for the API (1)", "N"},
    {"peer-secret-file", 0, 0, G_OPTION_ARG_FILENAME, &config.peer_secret_file,
     "The secret by which the servers of this cluster know each other", "FILE"},
    {"tls-cert", 0, 0, G_OPTION_ARG_FILENAME, &config.tls_cert,
     "TLS between servers: this one's certificate, for the name server-ID.brood", "FILE"},
    {"tls-key", 0, 0, G_OPTION_ARG_FILENAME, &config.tls_key, "Its key", "FILE"},
    {"tls-ca", 0, 0, G_OPTION_ARG_FILENAME, &config.tls_ca,
     "The authority of all servers' certificates", "FILE"},
    {"pid-file", 0, 0, G_OPTION_ARG_FILENAME, &config.pid_file,
     "Write the process id here (DIR/server.pid)", "FILE"},
    CONFIG_FILE_OPTION,
    {NULL, 0, 0, G_OPTION_ARG_NONE, NULL, NULL, NULL}};

static uint64_t own_id; /* config.id, or the one that has come after it: see join_own_id */

static struct join *open_join(GError **error)
{
    struct raft_directory_mark mark;
    if (!raft_directory_read_mark(config.data_dir, &mark, error)) return NULL;
    struct join_options join_options = {.data_dir = config.data_dir,
                                        .id = own_id,
                                        .raft = config.raft,
                                        .http = config.advertise_http,
                                        .addresses = config.join,
                                        .expect = (unsigned)config.bootstrap_expect,
                                        .tls = config.tls_cert != NULL,
                                        .peer_secret = config.peer_secret_file != NULL,
                                        .initialised = mark.phase == RAFT_DIRECTORY_INITIALISED};
    return join_open(&join_options, error);
}

static void transfer(void *server)
{
    server_transfer(server);
}

static struct http_server *open_http(struct server *server, struct join *join, GError **error)
{
    struct http_options http_options = {.listen = config.http,
                                        .threads = (unsigned)config.http_threads,
                                        .server_id = own_id,
                                        .advertise = config.advertise_http,
                                        .version = PACKAGE_VERSION,
                                        .self_json = join_self_json,
                                        .self_data = join,
                                        .transfer = transfer,
                                        .transfer_data = server};
    return http_server_open(&http_options, server_controlplane(server), error);
}

static void removed(void *server)
{
    server_end_removed(server);
}

static struct removal_watch *open_removal_watch(struct server *server, struct join *join,
                                                GError **error)
{
    g_auto(GStrv) addresses = join_other_addresses(join);
    g_autofree char *cluster_id = join_cluster_id(join);
    g_autofree char *cluster_name = join_cluster_name(join);
    struct removal_watch_options removal_watch_options = {.id = own_id,
                                                          .plane = server_controlplane(server),
                                                          .addresses = addresses,
                                                          .version = PACKAGE_VERSION,
                                                          .cluster_id = cluster_id,
                                                          .cluster_name = cluster_name,
                                                          .servers = join_note_servers,
                                                          .servers_data = join,
                                                          .removed = removed,
                                                          .data = server};
    return removal_watch_open(&removal_watch_options, error);
}

/* What follows from one run of the server. */
enum { SERVE_AGAIN = -1 };

static void explain(void *server, const char *why)
{
    server_explain(server, why);
}

static struct peer_options peer_options(void)
{
    return (struct peer_options){.id = readmission_is_pending(config.data_dir) ? 0 : own_id,
                                 .secret_file = config.peer_secret_file,
                                 .certificate_file = config.tls_cert,
                                 .key_file = config.tls_key,
                                 .authority_file = config.tls_ca};
}

/* Before it talks to anybody: what is wrong here would be told by the others' logs alone. */
static bool check_credentials(void)
{
    const struct peer_options peers = peer_options();
    g_autoptr(GError) error = NULL;
    struct peer_credentials *credentials = peer_credentials_read(&peers, NULL, &error);
    peer_credentials_unref(credentials);
    if (credentials == NULL) command_fail(EXIT_FAILED, "%s", error->message);
    return credentials != NULL;
}

/* Its files are damaged: it waits to be taken in as a new server. */
static int readmission(struct server *server, struct join *join, const char *damage, GError **error)
{
    const struct peer_options peers = peer_options();
    struct readmission_options readmission_options = {.data_dir = config.data_dir,
                                                      .id = own_id,
                                                      .raft = config.raft,
                                                      .http = config.advertise_http,
                                                      .peers = &peers,
                                                      .damage = damage,
                                                      .explain = explain,
                                                      .data = server};
    server_explain(server, damage);
    switch (readmission_wait(join, &readmission_options, error)) {
    case READMISSION_DONE: return SERVE_AGAIN;
    case READMISSION_STOPPED: return EXIT_DONE;
    case READMISSION_REMOVED: return SERVER_EXIT_REMOVED;
    case READMISSION_FAILED: break;
    }
    return EXIT_FAILED;
}

/* True: it takes part. Else `*exit_code` is set, and an error if there is something to say. */
static bool start(struct server *server, struct join *join, int *exit_code, GError **error)
{
    size_t count;
    g_autoptr(GError) damage = NULL;
    if (!join_wait(join, error)) {
        *exit_code = *error == NULL ? EXIT_DONE : EXIT_FAILED;
        return false;
    }
    Brood__Server *const *members = join_members(join, &count);
    g_autofree struct raft_node_member *first = g_new0(struct raft_node_member, count + 1);
    g_autofree char *cluster = join_cluster_name(join);
    for (size_t i = 0; i < count; i++) {
        first[i] = (struct raft_node_member){
            .id = members[i]->id, .raft = members[i]->raft, .http = members[i]->http};
    }
    if (!server_start(server, first, count, cluster, error)) {
        if (server_is_damage(*error)) {
            damage = g_steal_pointer(error);
            *exit_code = readmission(server, join, damage->message, error);
        }
        return false;
    }
    if (!join_set_initialised(join, error)) return false;
    brood_notify("STATUS=takes part in its cluster");
    g_message("server %" G_GUINT64_FORMAT " serves http://%s", own_id, config.http);
    return true;
}

/* Who started us may have left us 1024, which clients alone can use up. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
}

/* Opens in the order in which things need each other, runs, and closes in reverse. Returns the exit
 * code, or SERVE_AGAIN. */
static int serve(const struct server_options *server_options)
{
    g_autoptr(GError) error = NULL;
    int exit_code = EXIT_FAILED;
    bool moved = false;
    struct join *join = NULL;
    struct http_server *http = NULL;
    struct removal_watch *removal_watch = NULL;
    struct server *server = server_open(server_options, &error);
    if (server != NULL && readmission_finish(config.data_dir, &moved, &error) && !moved)
        join = open_join(&error);
    if (moved) exit_code = SERVE_AGAIN;
    if (join != NULL) http = open_http(server, join, &error);
    /* It answers from now on; whether it takes part in a cluster, which may want others first, says
     * /readyz. */
    if (http != NULL) brood_notify("READY=1\nSTATUS=waits for its cluster");
    if (http != NULL && start(server, join, &exit_code, &error))
        removal_watch = open_removal_watch(server, join, &error);
    if (removal_watch != NULL) exit_code = server_run(server);
    if (exit_code != SERVE_AGAIN) brood_notify("STOPPING=1");
    if (error != NULL) command_fail(EXIT_FAILED, "%s", error->message);
    removal_watch_close(removal_watch);
    http_server_close(http);
    server_close(server);
    http_server_free(http);
    join_close(join);
    return exit_code;
}

/* A server that has lost its files begins anew, under the id that it was given. */
static int serve_as_own(struct server_options *server_options)
{
    int exit_code;
    do {
        own_id = server_options->id = join_own_id(config.data_dir, (uint64_t)config.id);
        if (own_id != (uint64_t)config.id) {
            g_message("the server that was number %" G_GINT64_FORMAT " is number %" G_GUINT64_FORMAT
                      " since it lost its files",
                      config.id, own_id);
        }
        server_options->peers = peer_options();
        exit_code = check_credentials() ? serve(server_options) : EXIT_FAILED;
    } while (exit_code == SERVE_AGAIN);
    return exit_code;
}

/* False after it has said what is wrong. */
static bool read_copies_options(struct server_options *server_options)
{
    int64_t every_ms = SNAPSHOT_EVERY_MS;
    if (!option_duration("snapshot-every", config.snapshot_every, &every_ms)) return false;
    if (every_ms < 1000) {
        command_fail(EXIT_USAGE, "--snapshot-every must be a second or more");
        return false;
    }
    server_options->copies =
        (struct snapshot_copies_options){.folder = config.snapshot_dir,
                                         .every_ms = (uint64_t)every_ms,
                                         .keep = (unsigned)config.keep,
                                         .disk_reserve = server_options->disk_reserve,
                                         .version = PACKAGE_VERSION};
    return true;
}

int server_command(int argc, char **argv)
{
    struct command_line line = {
        .usage = "--id N --data-dir DIR --http HOST:PORT --raft HOST:PORT [OPTION...]",
        .summary = "Runs a server of the control plane.\n\n"
                   "  brood server --id 1 --data-dir /var/lib/brood --http 10.0.0.1:4700 --raft "
                   "10.0.0.1:4701 "
                   "--peer-secret-file /etc/brood/peer-secret "
                   "--bootstrap-expect 3 --join 10.0.0.1:4700,10.0.0.2:4700,10.0.0.3:4700\n\n"
                   "Without --bootstrap-expect, a server that --join does not name is added to the "
                   "cluster that runs there.\n\n"
                   "  brood server check --data-dir DIR   says what a stopped server's directory "
                   "holds\n"
                   "  brood server recover --data-dir DIR --show   when most servers are lost for "
                   "good",
        .options = options,
        .plain = true};
    g_autoptr(GError) error = NULL;
    int exit_code;
    signal(SIGPIPE, SIG_IGN); /* before any thread: libcurl puts back what it finds */
    signal(SIGHUP, SIG_IGN);  /* until it has files that can be read again */
    signal(SIGXFSZ, SIG_IGN); /* a file that may not grow is a failed write, not an end */
    if (!config_file_insert(&argc, &argv, &error))
        return command_fail(EXIT_USAGE, "%s", error->message);
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    raise_descriptor_limit();
    if (!config_check(&config, &error)) return command_fail(EXIT_USAGE, "%s", error->message);
    if (g_mkdir_with_parents(config.data_dir, 0700) != 0) {
        return command_fail(EXIT_FAILED, "cannot make the data directory '%s': %s", config.data_dir,
                            g_strerror(errno));
    }
    if (config.pid_file == NULL)
        config.pid_file = g_build_filename(config.data_dir, "server.pid", NULL);
    uint64_t disk_reserve = 0;
    if (!option_size("disk-reserve", config.disk_reserve, &disk_reserve)) return EXIT_USAGE;
    struct server_options server_options = {
        .id = (uint64_t)config.id,
        .data_dir = config.data_dir,
        .raft = config.raft,
        .election_timeout_ms = (unsigned)config.election_ms,
        .heartbeat_ms = (unsigned)config.heartbeat_ms,
        .snapshot_threshold = (unsigned)config.snapshot_threshold,
        .snapshot_trailing = (unsigned)config.snapshot_trailing,
        .disk_reserve = config.disk_reserve == NULL ? DISK_RESERVE_DEFAULT : (int64_t)disk_reserve,
        .lease_ms = config.lease_ms,
        .pid_file = config.pid_file};
    if (!read_copies_options(&server_options)) return EXIT_USAGE;
    return serve_as_own(&server_options);
}
