/* server: the options; the program itself is in cli/commands/server_main.c. server check: inspects
 * the data directory of a stopped server. */
#include "cli/command.h"
#include "cli/commands/server_main.h"
#include "cli/options/settings_options.h"
#include "cli/secret_input.h"
#include "cli/setup/local_address.h"
#include "controlplane/consensus/raft_inspect.h"
#include "controlplane/key_file.h"
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>

static struct config config = CONFIG_DEFAULTS;
static char *address_interface;
static char *secrets_key_file;

static bool parse_lease(const struct cli_option *option, const char *text, GError **error)
{
    config.lease_given = true;
    return option_parse_int64(option, text, error);
}

static const struct cli_option server_options[] = {
    {"id", 0, OPTION_NUMBER(&config.id, "N"), "Server id; never reuse one within a cluster"},
    {"name", 0, OPTION_TEXT(&config.name, "NAME"),
     "Name of this machine; the same as that of its node"},
    {"data-dir", 0, OPTION_PATH(&config.data_dir, "DIR"),
     "Directory for the Raft log and snapshots"},
    {"http", 0, OPTION_TEXT(&config.http, "HOST:PORT"),
     "Listen address for the API and the dashboard"},
    {"raft", 0, OPTION_TEXT(&config.raft, "HOST:PORT"),
     "Listen address for Raft connections from the other servers"},
    {"address-interface", 0, OPTION_TEXT(&address_interface, "NAME"),
     "Network interface whose address replaces the IP address in --http and --raft if the machine "
     "no longer has that one"},
    {"advertise-http", 0, OPTION_TEXT(&config.advertise_http, "HOST:PORT"),
     "API address to advertise (default: --http)"},
    {"bootstrap-expect", 0, OPTION_NUMBER(&config.bootstrap_expect, "N"),
     "Number of initial servers in a new cluster"},
    {"join", 0, OPTION_TEXT(&config.join, "A,B,C"),
     "HTTP addresses of all initial servers, or of some members of a running cluster"},
    {"cluster-name", 0, OPTION_TEXT(&config.cluster_name, "NAME"),
     "Name to give the cluster if it has none"},
    {"lease-ms", 0, OPTION(parse_lease, &config.lease_ms, "MS"),
     "Node lease duration for a new cluster (default: 15000)"},
    {"election-ms", 0, OPTION_NUMBER(&config.election_ms, "MS"),
     "Raft election timeout (default: 300)"},
    {"heartbeat-ms", 0, OPTION_NUMBER(&config.heartbeat_ms, "MS"),
     "Raft heartbeat interval (default: 30)"},
    {"snapshot-threshold", 0, OPTION_NUMBER(&config.snapshot_threshold, "N"),
     "Minimum number of log entries between snapshots (default: 4096)"},
    {"snapshot-trailing", 0, OPTION_NUMBER(&config.snapshot_trailing, "N"),
     "Log entries kept for lagging followers (default: 4096)"},
    {"disk-reserve", 0, OPTION_SIZE(&config.disk_reserve),
     "Refuse writes when free disk space is below this size; 0 disables the check (default: 64MiB, "
     "at most a quarter of the disk)"},
    {"blob-store-size", 0, OPTION_SIZE(&config.blob_store_bytes),
     "Maximum total size of the files stored with 'brood artifact push' (default: 20GiB)"},
    {"blob-grace", 0, OPTION_DURATION(&config.blob_grace_ms),
     "How long to keep a pushed file that no spec refers to (default: 1d)"},
    {"http-threads", 0, OPTION_NUMBER(&config.http_threads, "N"),
     "Number of API threads (default: 1)"},
    {"tls-cert", 0, OPTION_PATH(&config.tls_cert, "FILE"),
     "Certificate for the API and Raft ports, from 'brood cluster tls cert'; the API then requires "
     "tokens"},
    {"tls-dir", 0, OPTION_PATH(&config.tls_dir, "DIR"),
     "Directory with the self-renewing certificate from 'brood init' or 'brood join'"},
    {"tls-key", 0, OPTION_PATH(&config.tls_key, "FILE"), "Private key for --tls-cert"},
    {"tls-ca", 0, OPTION_PATH(&config.tls_ca, "FILE"),
     "CA certificate for verifying servers, agents and clients"},
    {"insecure", 0, OPTION_SWITCH(&config.insecure),
     "Allow non-loopback addresses without TLS and tokens; for test networks only"},
    {"trusted-proxy", 0, OPTION_TEXTS(&config.trusted_proxies, "IP"),
     "Trust the X-Forwarded-For header from this proxy (repeatable)"},
    {"admin-token-file", 0, OPTION_PATH(&config.admin_token_file, "FILE"),
     "File with the first admin token of a new cluster; see 'brood token generate'"},
    {"secrets-key-file", 0, OPTION_PATH(&secrets_key_file, "FILE"),
     "Key that encrypts the children's secrets; must be the same on all servers"},
    {"pid-file", 0, OPTION_PATH(&config.pid_file, "FILE"),
     "File to write the process id to (default: server.pid in the data directory)"},
    {0},
};

/* config_check reports a missing address. */
static bool follow_interface(char **address, GError **error)
{
    if (*address == NULL) return true;
    g_autofree char *configured = *address;
    *address = local_address_follow(configured, address_interface, config.join, error);
    return *address != NULL;
}

static int run_server(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    signal(SIGPIPE, SIG_IGN); /* before any thread: libcurl restores the handler that it finds */
    signal(SIGHUP, SIG_IGN);  /* until the server installs its reload handler */
    signal(SIGXFSZ, SIG_IGN); /* exceeding the file size limit must only fail the write */
    struct rlimit files;      /* a restore opens every link of a chain at once */
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});

    /* This comes first, because it is the state of the installed server.conf. */
    if (config.tls_dir != NULL && secrets_key_file == NULL)
        return command_fail(EXIT_USAGE, "--secrets-key-file is required with --tls-dir; to set up "
                                        "this machine, run 'brood init' or 'brood join'");
    /* Not a usage error, so that the service manager tries again until the network is up. */
    if (!follow_interface(&config.http, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    if (!follow_interface(&config.raft, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    if (!config_check(&config, &error)) return command_fail(EXIT_USAGE, "%s", error->message);
    if (config.pid_file == NULL)
        config.pid_file = g_build_filename(config.data_dir, "server.pid", NULL);
    config.initial_settings = settings_options_given();
    if (!secret_read_keys(secrets_key_file, &config.secret_keys)) return EXIT_USAGE;
    if (secrets_key_file != NULL)
        config.key_file = key_file_open(secrets_key_file, config.secret_keys);
    int exit_code = server_main(&config, &error);
    key_file_close(config.key_file);
    secret_keys_free(config.secret_keys);
    if (error != NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    return exit_code;
}

const struct command server_command = {
    .name = "server",
    .summary = "Run a control plane server; add or recover servers",
    .usage = "--id N --data-dir DIR --http HOST:PORT --raft HOST:PORT [OPTION...]",
    .description =
        "Runs a control plane server. For example, the first of three in a new cluster:\n\n"
        "  brood server --id 1 --data-dir /var/lib/brood \\\n"
        "    --http 10.0.0.1:4700 --raft 10.0.0.1:4701 \\\n"
        "    --tls-ca ca.pem --tls-cert server-1.pem --tls-key server-1.key \\\n"
        "    --bootstrap-expect 3 --join 10.0.0.1:4700,10.0.0.2:4700,10.0.0.3:4700\n\n"
        "To add a server to a running cluster, omit --bootstrap-expect and list only\n"
        "existing servers in --join.\n\n"
        "See also 'brood server check' and 'brood server recover'.",
    .options = {server_options, initial_settings_options},
    .api = API_NONE,
    .has_config_file = true,
    .run = run_server,
};

/* ---------------------------------------------------------------- check */

#define NO_INDEX G_MININT64

static struct {
    char *data_dir;
    int64_t index;
} check = {.index = NO_INDEX};

static const struct cli_option check_options[] = {
    {"data-dir", 0, OPTION_PATH(&check.data_dir, "DIR"), "Data directory of a stopped server"},
    {"index", 0, OPTION_NUMBER(&check.index, "N"),
     "Hash the state at this log index (default: the last)"},
    {0},
};

static void print_inspection(const struct raft_inspect *report)
{
    printf("server    %" PRIu64 " at %s\n", report->id, report->address);
    printf("term      %" PRIu64 "\n", report->term);
    printf("vote      %" PRIu64 "\n", report->voted_for);
    printf("snapshot  %" PRIu64 " of term %" PRIu64 "\n", report->snapshot_index,
           report->snapshot_term);
    printf("log       %" PRIu64 " to %" PRIu64 " (last entry in term %" PRIu64 ")\n",
           report->first_index, report->last_index, report->last_term);
    printf("applied   %" PRIu64 "\n", report->applied_raft_index);
    printf("index     %" PRIu64 "\n", report->applied_index);
    printf("sha256    %s\n", report->digest);
}

static int run_server_check(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    struct raft_inspect report;
    if (check.data_dir == NULL) return command_fail(EXIT_USAGE, "--data-dir is required");
    if (check.index != NO_INDEX && check.index < 1)
        return command_fail(EXIT_USAGE, "--index must be at least 1");
    uint64_t index = check.index == NO_INDEX ? 0 : (uint64_t)check.index; /* 0: the last */
    if (!raft_inspect_directory(check.data_dir, index, &report, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    print_inspection(&report);
    return EXIT_DONE;
}

const struct command server_check_command = {
    .name = "server check",
    .summary = "Check a stopped server's data directory",
    .usage = "--data-dir DIR [--index N]",
    .description =
        "Checks that a stopped server's data directory loads, and prints the range of its\n"
        "log and a hash of its state. Changes nothing.\n\n"
        "All servers print the same sha256 for the same committed index. The last "
        "entries\n"
        "of a log may be uncommitted; /metrics shows a running cluster's commit index.",
    .options = {check_options},
    .api = API_NONE,
    .run = run_server_check,
};
