/* agent: becomes a warden, which starts the agent proper (`agent-worker`) with the same options. */
#include "config.h"

#include "agent/agent.h"
#include "base/address.h"
#include "base/log.h"
#include "cli/command.h"
#include "cli/libexec.h"
#include "cli/node_join.h"
#include "cli/options/config_file.h"
#include "cli/secret_input.h"
#include "client/endpoints.h"
#include "model/limits.h"
#include "model/spec/constraint.h"
#include "model/spec/spec.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define STOP_WITHIN_DEFAULT_MS 600000 /* what databases ask for at most */

static char *option_name, *option_servers, *option_data_dir, *option_http, *option_advertise;
static char **option_labels;
static char *option_tls_ca, *option_tls_cert, *option_tls_key;
static char *option_join_token_file;
static char *option_secrets_key_file;
static struct secret_keys *secret_keys;
static int option_weight = 1;
static char *option_cache_size;
static uint64_t cache_bytes = UINT64_C(10) << 30;
static char *option_stop_within;
static int64_t stop_within_ms = STOP_WITHIN_DEFAULT_MS;
static char *option_agent_pid_file, *option_warden_pid_file, *option_watchdog;

static const GOptionEntry entries[] = {
    {"name", 0, 0, G_OPTION_ARG_FILENAME, &option_name, "Node name (default: the host name)",
     "NAME"},
    {"servers", 0, 0, G_OPTION_ARG_FILENAME, &option_servers, "HTTP addresses of the servers",
     "URL[,URL]"},
    {"data-dir", 0, 0, G_OPTION_ARG_FILENAME, &option_data_dir,
     "Directory for the agent's state and the children's logs", "DIR"},
    {"http", 0, 0, G_OPTION_ARG_FILENAME, &option_http,
     "HTTP listen address (default: 127.0.0.1, any free port)", "HOST:PORT"},
    {"advertise", 0, 0, G_OPTION_ARG_FILENAME, &option_advertise,
     "Address at which clients reach the children (default: the host of --http)", "HOST"},
    {"tls-ca", 0, 0, G_OPTION_ARG_FILENAME, &option_tls_ca,
     "CA certificate of the cluster; turns TLS on", "FILE"},
    {"tls-cert", 0, 0, G_OPTION_ARG_FILENAME, &option_tls_cert,
     "This node's certificate (brood tls cert --agent NAME)", "FILE"},
    {"tls-key", 0, 0, G_OPTION_ARG_FILENAME, &option_tls_key, "Private key for --tls-cert", "FILE"},
    {"join-token-file", 0, 0, G_OPTION_ARG_FILENAME, &option_join_token_file,
     "File with a token from 'brood token join', instead of a certificate; needed once (default: "
     "the token in $BROOD_JOIN_TOKEN)",
     "FILE"},
    INSECURE_OPTION("Allow --http beyond loopback without TLS"),
    {"weight", 0, 0, G_OPTION_ARG_INT, &option_weight,
     "This node's relative share of children, 1 to 1000 (default: 1)", "N"},
    {"label", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &option_labels,
     "Node label for placement, such as zone=a (repeatable)", "KEY=VALUE"},
    {"secrets-key-file", 0, 0, G_OPTION_ARG_FILENAME, &option_secrets_key_file,
     "Seal the secrets in DIR with this key; not the servers' key", "FILE"},
    {"stop-within", 0, 0, G_OPTION_ARG_FILENAME, &option_stop_within,
     "Upper limit on each child's shutdown_ms when the agent stops (default: 10m)", "DURATION"},
    {"artifact-cache-size", 0, 0, G_OPTION_ARG_FILENAME, &option_cache_size,
     "Above this size, remove the oldest artifacts that no child needs (default: 10GiB)", "SIZE"},
    {"watchdog", 0, 0, G_OPTION_ARG_FILENAME, &option_watchdog,
     "Watchdog device, such as /dev/watchdog, to reset the machine if fencing fails", "DEVICE"},
    {"agent-pid-file", 0, 0, G_OPTION_ARG_FILENAME, &option_agent_pid_file,
     "Write the agent's process id here (default: DIR/agent.pid)", "FILE"},
    {"warden-pid-file", 0, 0, G_OPTION_ARG_FILENAME, &option_warden_pid_file,
     "Write the warden's process id here (default: DIR/warden.pid)", "FILE"},
    CONFIG_FILE_OPTION,
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

static bool listens_on_loopback(void)
{
    if (option_http == NULL) return true;
    g_autofree char *address = g_strdup(option_http);
    if (g_str_has_suffix(address, ":0")) address[strlen(address) - 1] = '1'; /* any port */
    return address_is_loopback(address);
}

/* What is wrong with the servers' addresses and the options for TLS; NULL: nothing. */
static const char *find_connection_fault(void)
{
    bool tls = option_tls_ca != NULL;
    struct endpoints *endpoints = endpoints_new(option_servers);
    if (endpoints == NULL)
        return "--servers: write http://HOST:PORT or https://HOST:PORT, several separated by "
               "commas";
    bool https = endpoints_use_tls(endpoints);
    endpoints_free(endpoints);
    if (https != tls) return "--tls-ca and https:// in --servers go together";
    if ((option_tls_cert == NULL) != (option_tls_key == NULL))
        return "--tls-cert and --tls-key go together";
    if (option_tls_cert != NULL && !tls) return "--tls-ca is needed with --tls-cert";
    if (tls || option_insecure || listens_on_loopback()) return NULL;
    return "--http can be reached by strangers, who could read the children's output and send them "
           "messages: give --tls-ca, or --insecure";
}

/* `*watch` stays NULL without TLS. False after a sentence about what is wrong with the files. */
static bool open_tls(struct tls_watch **watch)
{
    const struct tls_files files = {.authority = option_tls_ca,
                                    .certificate = option_tls_cert,
                                    .key = option_tls_key,
                                    .role = TLS_AGENT,
                                    .name = option_name};
    g_autoptr(GError) error = NULL;
    if (option_tls_ca == NULL || (*watch = tls_watch_open(&files, &error)) != NULL) return true;
    command_fail(EXIT_FAILED, "%s", error->message);
    return false;
}

static bool check_options(void)
{
    if (option_name == NULL) option_name = g_ascii_strdown(g_get_host_name(), -1);
    if (!name_is_valid(option_name)) {
        command_fail(EXIT_USAGE, "--name: a node's name has a-z, 0-9, '.', '_' and '-', not '%s'",
                     option_name);
        return false;
    }
    if (option_tls_ca != NULL && option_servers != NULL) {
        g_autofree char *given = option_servers;
        option_servers = endpoints_prefer_tls(given);
    }
    const char *fault = find_connection_fault();
    if (fault != NULL) {
        command_fail(EXIT_USAGE, "%s", fault);
        return false;
    }
    if (option_data_dir == NULL) {
        command_fail(EXIT_USAGE, "--data-dir is required");
        return false;
    }
    if (option_weight < 1 || option_weight > LIMIT_NODE_WEIGHT) {
        command_fail(EXIT_USAGE, "--weight: from 1 to %d, not %d", LIMIT_NODE_WEIGHT,
                     option_weight);
        return false;
    }
    for (char **label = option_labels; label != NULL && *label != NULL; label++) {
        const char *equals = strchr(*label, '=');
        if (equals == NULL || equals == *label) {
            command_fail(EXIT_USAGE, "--label: '%s' is not of the form KEY=VALUE", *label);
            return false;
        }
        g_autofree char *key = g_strndup(*label, (size_t)(equals - *label));
        if (!label_is_valid(key)) {
            command_fail(EXIT_USAGE,
                         "--label: '%s' is not a label: 1 to 63 letters, digits, '.', '_', '-' "
                         "and '/' are allowed",
                         key);
            return false;
        }
    }
    return true;
}

/* Paths must mean the same to the warden, whose working directory is "/". */
static void make_absolute(char **path)
{
    if (*path == NULL) return;
    char *absolute = g_canonicalize_filename(*path, NULL);
    g_free(*path);
    *path = absolute;
}

/* Fills the options; false with `*exit_code` set. */
static bool parse(int argc, char **argv, int *exit_code)
{
    struct command_line line = {
        .usage = "--servers URL[,URL] --data-dir DIR [OPTION...]",
        .summary =
            "Runs children on this machine. To stop the agent and its children, send SIGTERM\n"
            "to the process in DIR/warden.pid.\n\n"
            "  brood agent --name n1 --servers https://a:4700,https://b:4700 \\\n"
            "    --tls-ca ca.pem --tls-cert agent-n1.pem --tls-key agent-n1.key \\\n"
            "    --data-dir /var/lib/brood-agent --label zone=a",
        .options = entries,
        .plain = true};
    g_autoptr(GError) error = NULL;
    if (!config_file_insert(&argc, &argv, &error)) {
        *exit_code = command_fail(EXIT_USAGE, "%s", error->message);
        return false;
    }
    if (!command_line_parse(&line, argc, argv, exit_code)) return false;
    *exit_code = EXIT_USAGE;
    if (!check_options() || !option_duration("stop-within", option_stop_within, &stop_within_ms))
        return false;
    if (!option_size("artifact-cache-size", option_cache_size, &cache_bytes)) return false;
    if (!option_secret_keys(option_secrets_key_file, &secret_keys)) return false;
    make_absolute(&option_secrets_key_file);
    make_absolute(&option_data_dir);
    make_absolute(&option_tls_ca);
    make_absolute(&option_tls_cert);
    make_absolute(&option_tls_key);
    make_absolute(&option_agent_pid_file);
    make_absolute(&option_warden_pid_file);
    make_absolute(&option_watchdog);
    if (option_warden_pid_file == NULL)
        option_warden_pid_file = g_build_filename(option_data_dir, "warden.pid", NULL);
    return true;
}

static char *find_warden(GError **error)
{
    const char *given = g_getenv("BROOD_WARDEN");
    if (given != NULL && *given != '\0') return g_canonicalize_filename(given, NULL);
    char *path = libexec_find("brood-warden", error);
    if (path == NULL) g_prefix_error(error, "BROOD_WARDEN is not set, and ");
    return path;
}

static void add(GPtrArray *arguments, const char *option, const char *value)
{
    if (value == NULL) return;
    g_ptr_array_add(arguments, g_strdup(option));
    g_ptr_array_add(arguments, g_strdup(value));
}

/* The warden's command line, with the worker's after "--"; for g_strfreev. */
static char **warden_arguments(const char *warden, const char *program)
{
    GPtrArray *arguments = g_ptr_array_new();
    g_ptr_array_add(arguments, g_strdup(warden));
    add(arguments, "--name", option_name);
    add(arguments, "--data-dir", option_data_dir);
    add(arguments, "--pid-file", option_warden_pid_file);
    add(arguments, "--watchdog", option_watchdog);
    g_ptr_array_add(arguments, g_strdup("--"));
    g_ptr_array_add(arguments, g_strdup(program));
    g_ptr_array_add(arguments, g_strdup("agent-worker"));
    add(arguments, "--name", option_name);
    add(arguments, "--servers", option_servers);
    add(arguments, "--data-dir", option_data_dir);
    add(arguments, "--http", option_http);
    add(arguments, "--advertise", option_advertise);
    add(arguments, "--tls-ca", option_tls_ca);
    add(arguments, "--tls-cert", option_tls_cert);
    add(arguments, "--tls-key", option_tls_key);
    if (option_insecure) g_ptr_array_add(arguments, g_strdup("--insecure"));
    for (char **label = option_labels; label != NULL && *label != NULL; label++)
        add(arguments, "--label", *label);
    add(arguments, "--secrets-key-file", option_secrets_key_file);
    add(arguments, "--stop-within", option_stop_within);
    add(arguments, "--artifact-cache-size", option_cache_size);
    g_autofree char *weight = g_strdup_printf("%d", option_weight);
    add(arguments, "--weight", weight);
    add(arguments, "--agent-pid-file", option_agent_pid_file);
    add(arguments, "--warden-pid-file", option_warden_pid_file);
    add(arguments, "--watchdog", option_watchdog);
    g_ptr_array_add(arguments, NULL);
    return (char **)g_ptr_array_free(arguments, FALSE);
}

/* Finds both programs; false after a sentence about what is missing. */
static bool make_warden_arguments(char ***arguments)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *program = g_file_read_link("/proc/self/exe", &error);
    g_autofree char *warden = program == NULL ? NULL : find_warden(&error);
    if (warden == NULL) {
        command_fail(EXIT_FAILED, "%s", error->message);
        return false;
    }
    *arguments = warden_arguments(warden, program);
    return true;
}

int agent_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    char **arguments = NULL;
    if (!parse(argc, argv, &exit_code)) return exit_code;
    struct tls_watch *tls = NULL;
    if (!open_tls(&tls)) return EXIT_FAILED; /* the warden would start the agent again and again */
    tls_watch_close(tls);
    if (g_mkdir_with_parents(option_data_dir, 0711) != 0)
        return command_fail(EXIT_FAILED, "make %s: %s", option_data_dir, g_strerror(errno));
    global_options.server = option_servers;
    global_options.cacert = option_tls_ca;
    log_start("agent");
    exit_code = node_join(option_name, option_data_dir, option_join_token_file);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!make_warden_arguments(&arguments)) return EXIT_FAILED;
    log_flush();
    execv(arguments[0], arguments);
    exit_code = command_fail(EXIT_FAILED, "start %s: %s", arguments[0], g_strerror(errno));
    g_strfreev(arguments);
    return exit_code;
}

int agent_worker_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    char **warden = NULL;
    if (!parse(argc, argv, &exit_code)) return exit_code;
    g_autofree char *token = NULL;
    if (!node_token_read(option_data_dir, &token)) return EXIT_FAILED;
    if (!make_warden_arguments(&warden)) return EXIT_FAILED;
    signal(SIGPIPE, SIG_IGN);
    g_autofree char *libexec = g_path_get_dirname(warden[0]);
    g_autofree char *unpacker = g_build_filename(libexec, "brood-unpack", NULL);
    struct agent_options options = {.name = option_name,
                                    .servers = option_servers,
                                    .data_dir = option_data_dir,
                                    .http = option_http,
                                    .advertise = option_advertise,
                                    .labels = (const char *const *)option_labels,
                                    .weight = (unsigned)option_weight,
                                    .stop_within_ms = stop_within_ms,
                                    .artifact_cache_bytes = cache_bytes,
                                    .unpacker = unpacker,
                                    .secret_keys = secret_keys,
                                    .version = PACKAGE_VERSION,
                                    .token = token,
                                    .pid_file = option_agent_pid_file,
                                    .warden_argv = warden};
    exit_code = open_tls(&options.tls) ? agent_main(&options) : EXIT_FAILED;
    tls_watch_close(options.tls);
    g_strfreev(warden);
    return exit_code;
}
