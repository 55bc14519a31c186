/* server.c — `brood server`: its flags. The program is server/server_main.c. */
#include "cli/command.h"
#include "cli/options/config_file.h"
#include "cli/secret_input.h"
#include "server/server_main.h"
#include <signal.h>

static struct config config = CONFIG_DEFAULTS;
static char *disk_reserve, *snapshot_every, *blob_store_size, *blob_grace, *secrets_key_file;

static gboolean parse_tokens(const char *name, const char *value, void *data, GError **error)
{
    (void)data;
    return option_switch_parse(name, value, &config.tokens, error);
}

static const GOptionEntry options[] = {
    {"id", 0, 0, G_OPTION_ARG_INT64, &config.id, "Server id; never reuse one within a cluster",
     "N"},
    {"data-dir", 0, 0, G_OPTION_ARG_FILENAME, &config.data_dir,
     "Directory for the Raft log and snapshots", "DIR"},
    {"http", 0, 0, G_OPTION_ARG_FILENAME, &config.http,
     "Listen address for the API and the dashboard", "HOST:PORT"},
    {"raft", 0, 0, G_OPTION_ARG_FILENAME, &config.raft, "Listen address for the other servers",
     "HOST:PORT"},
    {"advertise-http", 0, 0, G_OPTION_ARG_FILENAME, &config.advertise_http,
     "API address to advertise (default: --http)", "HOST:PORT"},
    {"bootstrap-expect", 0, 0, G_OPTION_ARG_INT, &config.bootstrap_expect,
     "Number of initial servers in a new cluster", "N"},
    {"join", 0, 0, G_OPTION_ARG_FILENAME, &config.join,
     "HTTP addresses of all initial servers, or of some members of a running cluster", "A,B,C"},
    {"lease-ms", 0, 0, G_OPTION_ARG_INT64, &config.lease_ms,
     "Node lease duration for a new cluster (default: 10000)", "MS"},
    {"election-ms", 0, 0, G_OPTION_ARG_INT, &config.election_ms,
     "Raft election timeout (default: 300)", "MS"},
    {"heartbeat-ms", 0, 0, G_OPTION_ARG_INT, &config.heartbeat_ms,
     "Raft heartbeat interval (default: 30)", "MS"},
    {"snapshot-threshold", 0, 0, G_OPTION_ARG_INT, &config.snapshot_threshold,
     "Minimum number of log entries between snapshots (default: 4096)", "N"},
    {"snapshot-trailing", 0, 0, G_OPTION_ARG_INT, &config.snapshot_trailing,
     "Log entries kept for lagging followers (default: 4096)", "N"},
    {"disk-reserve", 0, 0, G_OPTION_ARG_FILENAME, &disk_reserve,
     "Refuse writes below this much free space; 0 disables the check (default: 64MiB, at most a "
     "quarter of the disk)",
     "SIZE"},
    {"snapshot-dir", 0, 0, G_OPTION_ARG_FILENAME, &config.snapshot_dir,
     "While leader, save periodic backups of the state in this existing directory", "DIR"},
    {"snapshot-every", 0, 0, G_OPTION_ARG_FILENAME, &snapshot_every,
     "Interval between backups (default: 1h)", "DURATION"},
    {"keep", 0, 0, G_OPTION_ARG_INT, &config.keep, "Number of backups to keep (default: 24)", "N"},
    {"blob-store-size", 0, 0, G_OPTION_ARG_FILENAME, &blob_store_size,
     "Refuse 'brood push' beyond this total size (default: 20GiB)", "SIZE"},
    {"blob-grace", 0, 0, G_OPTION_ARG_FILENAME, &blob_grace,
     "Keep a pushed file for this long although no spec names it (default: 1d)", "DURATION"},
    {"http-threads", 0, 0, G_OPTION_ARG_INT, &config.http_threads,
     "Number of API threads (default: 1)", "N"},
    {"peer-secret-file", 0, 0, G_OPTION_ARG_FILENAME, &config.peer_secret_file,
     "File with the shared secret that authenticates servers to each other", "FILE"},
    {"tls-cert", 0, 0, G_OPTION_ARG_FILENAME, &config.tls_cert,
     "Certificate for both ports (brood tls cert --server ID); the API then asks for tokens",
     "FILE"},
    {"tls-key", 0, 0, G_OPTION_ARG_FILENAME, &config.tls_key, "Private key for --tls-cert", "FILE"},
    {"tls-ca", 0, 0, G_OPTION_ARG_FILENAME, &config.tls_ca,
     "CA certificate for verifying servers, agents and clients", "FILE"},
    INSECURE_OPTION("Serve the API without TLS and tokens, even beyond loopback"),
    {"allow-host", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &config.allow_hosts,
     "Another DNS name by which clients reach the API, such as a proxy's (repeatable)", "NAME"},
    {"tokens", 0, G_OPTION_FLAG_OPTIONAL_ARG, G_OPTION_ARG_CALLBACK, parse_tokens,
     "Require tokens on a single server without TLS; with TLS they always are", NULL},
    {"admin-token-file", 0, 0, G_OPTION_ARG_FILENAME, &config.admin_token_file,
     "File with the first admin token of a new cluster; see 'brood token generate'", "FILE"},
    {"secrets-key-file", 0, 0, G_OPTION_ARG_FILENAME, &secrets_key_file,
     "Seal the children's secrets with this key; the same on all servers", "FILE"},
    {"pid-file", 0, 0, G_OPTION_ARG_FILENAME, &config.pid_file,
     "Write the process id here (default: DIR/server.pid)", "FILE"},
    CONFIG_FILE_OPTION,
    {NULL, 0, 0, G_OPTION_ARG_NONE, NULL, NULL, NULL}};

int server_command(int argc, char **argv)
{
    struct command_line line = {
        .usage = "--id N --data-dir DIR --http HOST:PORT --raft HOST:PORT [OPTION...]",
        .summary =
            "Runs a control plane server. For example, the first of three in a new cluster:\n\n"
            "  brood server --id 1 --data-dir /var/lib/brood \\\n"
            "    --http 10.0.0.1:4700 --raft 10.0.0.1:4701 \\\n"
            "    --tls-ca ca.pem --tls-cert server-1.pem --tls-key server-1.key \\\n"
            "    --bootstrap-expect 3 --join 10.0.0.1:4700,10.0.0.2:4700,10.0.0.3:4700\n\n"
            "To add a server to a running cluster, omit --bootstrap-expect and list only\n"
            "existing servers in --join.\n\n"
            "See also 'brood server check' and 'brood server recover'.",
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
    config.insecure = option_insecure;
    config.tls_for_raft_only = server_certificate_is_for_raft_only(&config);
    if (!config_check(&config, &error)) return command_fail(EXIT_USAGE, "%s", error->message);
    if (config.pid_file == NULL)
        config.pid_file = g_build_filename(config.data_dir, "server.pid", NULL);
    uint64_t reserve_bytes = 0;
    if (!option_size("disk-reserve", disk_reserve, &reserve_bytes)) return EXIT_USAGE;
    if (disk_reserve != NULL) config.disk_reserve = (int64_t)reserve_bytes;
    if (!option_size("blob-store-size", blob_store_size, &config.blob_store_bytes) ||
        !option_duration("blob-grace", blob_grace, &config.blob_grace_ms))
        return EXIT_USAGE;
    if (!option_duration("snapshot-every", snapshot_every, &config.snapshot_every_ms))
        return EXIT_USAGE;
    if (config.snapshot_every_ms < 1000)
        return command_fail(EXIT_USAGE, "--snapshot-every must be a second or more");
    if (!option_secret_keys(secrets_key_file, &config.secret_keys)) return EXIT_USAGE;
    exit_code = server_main(&config, &error);
    secret_keys_free(config.secret_keys);
    return error != NULL ? command_fail(EXIT_FAILED, "%s", error->message) : exit_code;
}
