/* server.c — `brood server`: its flags. The program is server/main.c. */
#include "cli/command.h"
#include "cli/config_file.h"
#include "server/main.h"
#include <signal.h>

static struct config config = CONFIG_DEFAULTS;
static char *disk_reserve, *snapshot_every;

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
    {"disk-reserve", 0, 0, G_OPTION_ARG_FILENAME, &disk_reserve,
     "Refuse writes when less is free (64MiB, or a quarter of a small disk; 0: never)", "SIZE"},
    {"snapshot-dir", 0, 0, G_OPTION_ARG_FILENAME, &config.snapshot_dir,
     "Keep copies of the cluster's state in this folder, which must exist, while this server leads",
     "DIR"},
    {"snapshot-every", 0, 0, G_OPTION_ARG_FILENAME, &snapshot_every, "A new copy each time (1h)",
     "DURATION"},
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
    if (!config_check(&config, &error)) return command_fail(EXIT_USAGE, "%s", error->message);
    if (config.pid_file == NULL)
        config.pid_file = g_build_filename(config.data_dir, "server.pid", NULL);
    uint64_t reserve_bytes = 0;
    if (!option_size("disk-reserve", disk_reserve, &reserve_bytes)) return EXIT_USAGE;
    if (disk_reserve != NULL) config.disk_reserve = (int64_t)reserve_bytes;
    if (!option_duration("snapshot-every", snapshot_every, &config.snapshot_every_ms))
        return EXIT_USAGE;
    if (config.snapshot_every_ms < 1000)
        return command_fail(EXIT_USAGE, "--snapshot-every must be a second or more");
    exit_code = server_main(&config, &error);
    return error != NULL ? command_fail(EXIT_FAILED, "%s", error->message) : exit_code;
}
