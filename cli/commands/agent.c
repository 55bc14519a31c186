/* agent: executes the warden, which starts `agent-process` with the same options. */
#include "cli/libexec.h"
#include "config.h"

#include "agent/agent.h"
#include "agent/helpers/warden/protocol.h"
#include "agent/status/status_socket.h"
#include "cli/command.h"
#include "cli/options/node_labels.h"
#include "cli/secret_input.h"
#include "cli/setup/local_address.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/log/log.h"
#include "lib/client/endpoints.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <grp.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#if !GLIB_CHECK_VERSION(2, 76, 0)
/* These versions have an allocator of their own, which would keep most of the memory of a file
 * index that has given way. It can be switched off only before GLib's constructor runs. */
static void prefer_malloc(int count, char **arguments, char **environment)
{
    (void)environment;
    if (count < 2 || strcmp(arguments[1], "agent-process") != 0) return;
    G_GNUC_BEGIN_IGNORE_DEPRECATIONS
    g_slice_set_config(G_SLICE_CONFIG_ALWAYS_MALLOC, 1);
    G_GNUC_END_IGNORE_DEPRECATIONS
}
[[gnu::section(".preinit_array"), gnu::used]] static typeof(prefer_malloc) *const at_load =
    prefer_malloc;
#endif

#define RELOAD_TIMEOUT_MS 80000       /* for two reloads; less than systemd waits */
#define STOP_WITHIN_DEFAULT_MS 600000 /* the most that databases need */

static struct {
    char *name, *servers, *data_dir, *http, *advertise, *tls_ca, *tls_cert, *tls_key,
        *secrets_key_file, *watchdog, *agent_pid_file, *warden_pid_file, *log_group;
    char *tls_dir, *ports, *address_interface;
    bool insecure, log_journal;
    int weight;
    char **labels;
    char *runtime_dir;
    int64_t stop_within_ms, log_retention_ms;
    uint64_t cache_bytes;
} options = {.weight = 1,
             .stop_within_ms = STOP_WITHIN_DEFAULT_MS,
             .log_retention_ms = 7 * G_TIME_SPAN_DAY / 1000,
             .cache_bytes = UINT64_C(10) << 30};

static struct secret_keys *secret_keys; /* of --secrets-key-file */
static struct port_range port_range;    /* of --ports */
static gid_t log_gid;                   /* of --log-group */

static const struct cli_option agent_options[] = {
    {"name", 0, OPTION_TEXT(&options.name, "NAME"), "Node name (default: the host name)"},
    {"servers", 0, OPTION_TEXT(&options.servers, "URL[,URL]"), "HTTP addresses of the servers"},
    {"data-dir", 0, OPTION_PATH(&options.data_dir, "DIR"),
     "Directory for the agent's state and the children's logs"},
    {"runtime-dir", 0, OPTION_PATH(&options.runtime_dir, "DIR"),
     "Directory for the children's API tokens, preferably in /run (default: --data-dir)"},
    {"http", 0, OPTION_TEXT(&options.http, "HOST:PORT"),
     "HTTP listen address (default: 127.0.0.1, any free port)"},
    {"address-interface", 0, OPTION_TEXT(&options.address_interface, "NAME"),
     "Network interface whose address replaces the IP address in --http if the machine no longer "
     "has that one"},
    {"advertise", 0, OPTION_TEXT(&options.advertise, "HOST"),
     "Address at which clients reach the children (default: the host of --http)"},
    {"ports", 0, OPTION_TEXT(&options.ports, "FIRST-LAST"),
     "Range of the children's dynamic ports (default: 20000-31999)"},
    {"tls-dir", 0, OPTION_PATH(&options.tls_dir, "DIR"),
     "Directory of the credentials from 'brood join', which the agent renews; enables TLS"},
    {"tls-ca", 0, OPTION_PATH(&options.tls_ca, "FILE"),
     "CA certificate of your own PKI, instead of --tls-dir; enables TLS"},
    {"tls-cert", 0, OPTION_PATH(&options.tls_cert, "FILE"),
     "This node's certificate (brood cluster tls cert --agent NAME)"},
    {"tls-key", 0, OPTION_PATH(&options.tls_key, "FILE"), "Private key for --tls-cert"},
    {"insecure", 0, OPTION_SWITCH(&options.insecure),
     "Allow a non-loopback --http address without TLS"},
    {"weight", 0, OPTION_NUMBER(&options.weight, "N"),
     "This node's relative share of children, 1 to 1000 (default: 1)"},
    {"label", 0, OPTION_TEXTS(&options.labels, "KEY=VALUE"),
     "Node label for placement, such as zone=a (repeatable)"},
    {"secrets-key-file", 0, OPTION_PATH(&options.secrets_key_file, "FILE"),
     "Key that encrypts the secrets in DIR; do not reuse the servers' key"},
    {"stop-within", 0, OPTION_DURATION(&options.stop_within_ms),
     "Maximum time for each child to stop, including its stop delay, when the agent shuts down "
     "(default: 10m)"},
    {"artifact-cache-size", 0, OPTION_SIZE(&options.cache_bytes),
     "Remove the oldest unused artifacts when the cache exceeds this size (default: 10GiB)"},
    {"log-retention", 0, OPTION_DURATION(&options.log_retention_ms),
     "Delete the output of removed and moved children at this age (default: 7d)"},
    {"log-journal", 0, OPTION_SWITCH(&options.log_journal),
     "Also send the children's output to the systemd journal"},
    {"log-group", 0, OPTION_TEXT(&options.log_group, "GROUP"),
     "Unix group that may read the children's output in DIR/logs (for log shippers)"},
    {"watchdog", 0, OPTION_PATH(&options.watchdog, "DEVICE"),
     "Watchdog device, such as /dev/watchdog, to reset the machine if fencing fails"},
    {"agent-pid-file", 0, OPTION_PATH(&options.agent_pid_file, "FILE"),
     "Write the agent's process id here (default: DIR/agent.pid)"},
    {"warden-pid-file", 0, OPTION_PATH(&options.warden_pid_file, "FILE"),
     "Write the warden's process id here (default: DIR/warden.pid)"},
    {0},
};

/* Returns an error message, or NULL if --http is valid. */
static const char *find_http_fault(bool tls)
{
    if (options.http == NULL) return NULL;
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    g_autofree char *address = g_strdup(options.http);
    if (g_str_has_suffix(address, ":0")) address[strlen(address) - 1] = '1'; /* any port */
    if (!address_split(address, host, port)) return "--http must be HOST:PORT";
    if (tls || options.insecure || address_host_is_loopback(host)) return NULL;
    return "a non-loopback --http address requires --tls-ca or --insecure: without TLS, anyone on "
           "the network can read the children's output and send them messages";
}

/* Validates --servers and the TLS options. Returns an error message, or NULL if they are valid. */
static const char *find_connection_fault(void)
{
    if (options.servers == NULL)
        return "--servers is required; to set up this machine, run 'brood init' or 'brood join'";
    bool tls = options.tls_ca != NULL;
    struct endpoints *endpoints = endpoints_new(options.servers);
    if (endpoints == NULL)
        return "--servers must be a comma-separated list of http://HOST:PORT or https://HOST:PORT";
    bool https = endpoints_use_tls(endpoints);
    bool has_proxy = endpoints_have_proxy(endpoints);
    endpoints_free(endpoints);
    if (has_proxy)
        return "URLs in --servers must not contain a path: an agent cannot use a reverse proxy";
    if (https != tls) return "--tls-ca and https:// addresses in --servers must be used together";
    if ((options.tls_cert == NULL) != (options.tls_key == NULL))
        return "--tls-cert and --tls-key must be used together";
    if (options.tls_cert != NULL && !tls) return "--tls-cert requires --tls-ca";
    if (options.tls_cert == NULL && tls) return "--tls-ca requires --tls-cert and --tls-key";
    return find_http_fault(tls);
}

/* `*watch` stays NULL without TLS. False after an error message. */
static bool open_tls(struct tls_watch **watch)
{
    const struct tls_files files = {.authority = options.tls_ca,
                                    .certificate = options.tls_cert,
                                    .key = options.tls_key,
                                    .role = TLS_AGENT,
                                    .name = options.name};
    g_autoptr(GError) error = NULL;
    if (options.tls_ca == NULL) return true;
    *watch = tls_watch_open(&files, &error);
    if (*watch != NULL) return true;
    return command_reject(EXIT_FAILED, "%s%s", error->message,
                          options.tls_dir != NULL
                              ? "; 'brood join' obtains a new certificate and keeps the node's data"
                              : "");
}

static bool may_give_files_to(gid_t group)
{
    int count = MAX(getgroups(0, NULL), 0);
    g_autofree gid_t *groups = g_new(gid_t, count);
    bool may = geteuid() == 0 || getegid() == group;
    for (int i = getgroups(count, groups); i > 0 && !may; i--)
        may = groups[i - 1] == group;
    return may;
}

/* Sets log_gid. False after an error message. */
static bool resolve_log_group(void)
{
    guint64 number;
    if (options.log_group == NULL) return true;
    if (!g_ascii_string_to_unsigned(options.log_group, 10, 0, (gid_t)-1 - 1, &number, NULL)) {
        const struct group *group = getgrnam(options.log_group);
        if (group == NULL)
            return command_reject(EXIT_USAGE, "--log-group: group '%s' not found",
                                  options.log_group);
        number = group->gr_gid;
    }
    log_gid = (gid_t)number;
    if (may_give_files_to(log_gid)) return true;
    return command_reject(EXIT_USAGE, "--log-group: the agent's user is not a member of '%s'",
                          options.log_group);
}

/* Only warns: the administrator controls the modes of the parent directories, and an ACL may grant
 * access that the modes deny. */
static void warn_of_closed_directories(const char *directory)
{
    struct stat status;
    if (stat(directory, &status) == 0 &&
        (status.st_mode & (status.st_gid == log_gid ? S_IXGRP : S_IXOTH)) == 0) {
        g_warning("--log-group: the group '%s' cannot access directory %s; run 'chmod a+x' on that "
                  "directory",
                  options.log_group, directory);
    }
    g_autofree char *parent = g_path_get_dirname(directory);
    if (strcmp(parent, directory) != 0) warn_of_closed_directories(parent);
}

static bool check_options(void)
{
    if (options.name == NULL) options.name = g_ascii_strdown(g_get_host_name(), -1);
    if (!name_is_valid(options.name))
        return command_reject(
            EXIT_USAGE,
            "--name: invalid node name '%s': only a-z, 0-9, '.', '_' and '-' are allowed",
            options.name);
    if (options.tls_dir != NULL) {
        if (options.tls_ca != NULL || options.tls_cert != NULL || options.tls_key != NULL)
            return command_reject(
                EXIT_USAGE, "--tls-dir cannot be used with --tls-ca, --tls-cert or --tls-key");
        options.tls_ca = g_build_filename(options.tls_dir, "ca.pem", NULL);
        options.tls_cert = g_build_filename(options.tls_dir, "cert.pem", NULL);
        options.tls_key = g_build_filename(options.tls_dir, "key.pem", NULL);
    }
    if (options.tls_ca != NULL && options.servers != NULL) {
        g_autofree char *given = options.servers;
        options.servers = endpoints_prefer_tls(given);
    }
    const char *fault = find_connection_fault();
    if (fault != NULL) return command_reject(EXIT_USAGE, "%s", fault);
    if (options.data_dir == NULL) return command_reject(EXIT_USAGE, "--data-dir is required");
    port_range = PORT_RANGE_DEFAULT;
    if (options.ports != NULL && !port_range_parse(options.ports, &port_range))
        return command_reject(EXIT_USAGE, "--ports must be a range such as 20000-31999, not '%s'",
                              options.ports);
    if (options.weight < 1 || options.weight > LIMIT_NODE_WEIGHT)
        return command_reject(EXIT_USAGE, "--weight must be between 1 and %d, not %d",
                              LIMIT_NODE_WEIGHT, options.weight);
    g_autoptr(GError) error = NULL;
    if (!node_labels_check(options.labels, options.name, &error))
        return command_reject(EXIT_USAGE, "%s", error->message);
    return resolve_log_group();
}

/* Paths must mean the same to the warden, whose working directory is "/". */
static void make_absolute(char **path)
{
    if (*path == NULL) return;
    char *absolute = g_canonicalize_filename(*path, NULL);
    g_free(*path);
    *path = absolute;
}

/* Checks the options and completes them. False after an error message. */
static bool prepare_options(void)
{
    if (!check_options()) return false;
    if (!secret_read_keys(options.secrets_key_file, &secret_keys)) return false;
    make_absolute(&options.secrets_key_file);
    make_absolute(&options.data_dir);
    make_absolute(&options.runtime_dir);
    make_absolute(&options.tls_dir);
    make_absolute(&options.tls_ca);
    make_absolute(&options.tls_cert);
    make_absolute(&options.tls_key);
    make_absolute(&options.agent_pid_file);
    make_absolute(&options.warden_pid_file);
    make_absolute(&options.watchdog);
    if (options.warden_pid_file == NULL)
        options.warden_pid_file = g_build_filename(options.data_dir, "warden.pid", NULL);
    return true;
}

/* ---------------------------------------------------------------- the warden */

static char *find_warden(GError **error)
{
    const char *given = g_getenv("BROOD_WARDEN");
    if (given != NULL && *given != '\0') return g_canonicalize_filename(given, NULL);
    char *path = libexec_find("brood-warden", error);
    if (path == NULL) g_prefix_error(error, "BROOD_WARDEN is not set, and ");
    return path;
}

static void add(GStrvBuilder *arguments, const char *option, const char *value)
{
    if (value != NULL) g_strv_builder_add_many(arguments, option, value, NULL);
}

/* The warden's command line, with the worker's after "--"; for g_strfreev. `program` is the path by
 * which the warden starts the agent. NULL with an error. */
static char **warden_arguments(const char *program, GError **error)
{
    g_autofree char *warden = find_warden(error);
    if (warden == NULL) return NULL;
    g_autoptr(GStrvBuilder) arguments = g_strv_builder_new();
    g_strv_builder_add(arguments, warden);
    add(arguments, "--name", options.name);
    add(arguments, "--data-dir", options.data_dir);
    add(arguments, "--pid-file", options.warden_pid_file);
    add(arguments, "--watchdog", options.watchdog);
    g_strv_builder_add_many(arguments, "--", program, "agent-process", NULL);
    add(arguments, "--name", options.name);
    add(arguments, "--servers", options.servers);
    add(arguments, "--data-dir", options.data_dir);
    add(arguments, "--runtime-dir", options.runtime_dir);
    add(arguments, "--http", options.http);
    add(arguments, "--address-interface", options.address_interface);
    add(arguments, "--advertise", options.advertise);
    add(arguments, "--ports", options.ports);
    add(arguments, "--tls-dir", options.tls_dir);
    if (options.tls_dir == NULL) {
        add(arguments, "--tls-ca", options.tls_ca);
        add(arguments, "--tls-cert", options.tls_cert);
        add(arguments, "--tls-key", options.tls_key);
    }
    if (options.insecure) g_strv_builder_add(arguments, "--insecure");
    for (char **label = options.labels; label != NULL && *label != NULL; label++)
        add(arguments, "--label", *label);
    add(arguments, "--secrets-key-file", options.secrets_key_file);
    g_autofree char *stop_within =
        g_strdup_printf("%" G_GINT64_FORMAT "ms", options.stop_within_ms);
    add(arguments, "--stop-within", stop_within);
    g_autofree char *cache_size = g_strdup_printf("%" G_GUINT64_FORMAT, options.cache_bytes);
    add(arguments, "--artifact-cache-size", cache_size);
    g_autofree char *retention =
        g_strdup_printf("%" G_GINT64_FORMAT "ms", options.log_retention_ms);
    add(arguments, "--log-retention", retention);
    if (options.log_journal) g_strv_builder_add(arguments, "--log-journal");
    /* As a number, so that a restart of the worker does not depend on the name service. */
    g_autofree char *log_group = g_strdup_printf("%u", (unsigned)log_gid);
    add(arguments, "--log-group", options.log_group != NULL ? log_group : NULL);
    g_autofree char *weight = g_strdup_printf("%d", options.weight);
    add(arguments, "--weight", weight);
    add(arguments, "--agent-pid-file", options.agent_pid_file);
    add(arguments, "--warden-pid-file", options.warden_pid_file);
    add(arguments, "--watchdog", options.watchdog);
    return g_strv_builder_end(arguments);
}

/* Returns the absolute path by which this program was started, for g_free. Symbolic links stay
 * unresolved, so that a reload follows a link that has been switched to a new release. */
static char *started_path(GError **error)
{
    g_autofree char *found = g_find_program_in_path(program_invocation_name);
    g_autofree char *path = found != NULL ? g_canonicalize_filename(found, NULL) : NULL;
    struct stat named, running;
    bool is_this_program = path != NULL && stat(path, &named) == 0 &&
                           stat("/proc/self/exe", &running) == 0 &&
                           named.st_dev == running.st_dev && named.st_ino == running.st_ino;
    if (is_this_program) return g_steal_pointer(&path);
    return g_file_read_link("/proc/self/exe", error);
}

/* ---------------------------------------------------------------- the commands */

static int run_agent(const struct invocation *call)
{
    (void)call;
    if (!prepare_options()) return EXIT_USAGE;
    struct tls_watch *tls = NULL;
    if (!open_tls(&tls)) return EXIT_FAILED; /* the warden would start the agent again and again */
    tls_watch_close(tls);
    /* For the warden and the agent too. Children of other users must reach their artifacts, data
     * and cgroups; every private file is created with a mode of its own. */
    umask(022);
    if (g_mkdir_with_parents(options.data_dir, 0711) != 0)
        return command_fail(EXIT_FAILED, "cannot create directory %s: %s", options.data_dir,
                            g_strerror(errno));
    log_start("agent");
    if (options.log_group != NULL) warn_of_closed_directories(options.data_dir);
    g_autoptr(GError) error = NULL;
    g_autofree char *program = started_path(&error);
    g_auto(GStrv) arguments = NULL;
    if (program != NULL) arguments = warden_arguments(program, &error);
    if (arguments == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    log_flush();
    execv(arguments[0], arguments);
    return command_fail(EXIT_FAILED, "cannot start %s: %s", arguments[0], g_strerror(errno));
}

const struct command agent_command = {
    .name = "agent",
    .summary = "Run children on this machine",
    .usage = "--servers URL[,URL] --data-dir DIR [OPTION...]",
    .description =
        "Runs children on this machine. To stop the agent and its children, send SIGTERM\n"
        "to the process in DIR/warden.pid.\n\n"
        "  brood agent --name n1 --servers https://a:4700,https://b:4700 \\\n"
        "    --tls-ca ca.pem --tls-cert agent-n1.pem --tls-key agent-n1.key \\\n"
        "    --http 10.0.0.11:4702 --data-dir /var/lib/brood-agent --label zone=a",
    .options = {agent_options},
    .api = API_NONE,
    .has_config_file = true,
    .run = run_agent,
};

/* In the data directory: the warden's command line for the new settings, quoted as for a shell. The
 * warden must not wait for a disk, so the check reads the file and passes the arguments on. */
#define SETTINGS_FILE "reload.settings"

static bool reconfigures;

static const struct cli_option reload_options[] = {
    {"reconfigure", 0, OPTION_FLAG(&reconfigures),
     "Replace the agent's settings with these options"},
    {0},
};

static bool offer_settings(const char *path, GError **error)
{
    g_auto(GStrv) arguments = warden_arguments("brood", error);
    g_autoptr(GString) line = g_string_new(NULL);
    if (arguments == NULL) return false;
    for (char **argument = arguments; *argument != NULL; argument++) {
        g_autofree char *quoted = g_shell_quote(*argument);
        g_string_append_printf(line, "%s ", quoted);
    }
    /* Readable for an agent that is not root; a command line contains no secret. */
    umask(022);
    return g_file_set_contents(path, line->str, -1, error);
}

/* If new settings are offered, executes the check with them. Returns true if there are none.
 * `warden` is the present command line. */
static bool check_offered_settings(char **warden, GError **error)
{
    g_autofree char *path = g_build_filename(options.data_dir, SETTINGS_FILE, NULL), *line = NULL;
    g_auto(GStrv) offered = NULL;
    if (!g_file_test(path, G_FILE_TEST_EXISTS)) return true;
    if (!g_file_get_contents(path, &line, NULL, error)) return false;
    if (unlink(path) != 0) return fail_errno(error, "remove", path);
    if (!g_shell_parse_argv(line, NULL, &offered, error)) return false;
    size_t program = 1;
    for (; strcmp(warden[program - 1], "--") != 0; program++)
        if (g_strcmp0(warden[program], offered[program]) != 0)
            return error_set(
                error, ERROR_INVALID,
                "only a restart can change --name, --data-dir, --watchdog or --warden-pid-file");
    g_autoptr(GPtrArray) check = g_ptr_array_new();
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = program; offered[i] != NULL; i++) {
        char *argument = i == program ? warden[i] : offered[i];
        g_ptr_array_add(check, argument);
        g_string_append_len(text, argument, (gssize)strlen(argument) + 1);
    }
    if (check->len > WARDEN_CHECK_ARGUMENTS_MAX || text->len > WARDEN_CHECK_ARGUMENTS_SIZE)
        return error_set(error, ERROR_INVALID, "the settings are too long for a reload");
    g_ptr_array_add(check, (char *)WARDEN_CHECK_OPTION);
    g_ptr_array_add(check, NULL);
    if (new_file_write_all(STDOUT_FILENO, text->str, text->len))
        execv(warden[program], (char **)check->pdata);
    return fail_errno(error, "run", warden[program]);
}

static int run_agent_reload(const struct invocation *call)
{
    (void)call;
    /* Report invalid settings now, before they make the next start fail. */
    if (reconfigures) {
        if (!prepare_options()) return EXIT_USAGE;
    } else if (options.servers != NULL) {
        if (!check_options()) return EXIT_USAGE;
    }
    if (options.data_dir == NULL) return command_fail(EXIT_USAGE, "--data-dir is required");
    g_autoptr(GError) error = NULL;
    g_autofree char *offer = g_build_filename(options.data_dir, SETTINGS_FILE, NULL);
    if (reconfigures) {
        if (!offer_settings(offer, &error)) return command_fail(EXIT_FAILED, "%s", error->message);
    }
    g_autofree char *response =
        status_socket_read(options.data_dir, WARDEN_RELOAD_SOCKET, RELOAD_TIMEOUT_MS, &error);
    bool was_ignored = false;
    if (reconfigures) was_ignored = unlink(offer) == 0;
    if (response == NULL) {
        return command_fail(EXIT_FAILED,
                            "%s; check that the warden is running and responsive, that --data-dir "
                            "is correct, and that you are the warden's user or root",
                            error->message);
    }
    if (strcmp(response, WARDEN_RELOAD_DONE) != 0)
        return command_fail(EXIT_FAILED, "reload failed: %s",
                            *response != '\0' ? response : "the warden exited");
    if (was_ignored) return command_fail(EXIT_FAILED, "the agent has not read the new settings");
    printf("agent reloaded: it now runs the installed program, with %s settings\n",
           reconfigures ? "the new" : "unchanged");
    return EXIT_DONE;
}

const struct command agent_reload_command = {
    .name = "agent reload",
    .summary = "Replace this node's agent with the installed program",
    .usage = "--data-dir DIR | --config FILE [--reconfigure]",
    .description =
        "Replaces the running agent with the currently installed program. The\n"
        "children keep running. The new program first checks that it can run. If that\n"
        "check fails, the old agent keeps running and this command fails with the\n"
        "reason.\n\n"
        "With --reconfigure, the given options of 'brood agent' replace all settings of\n"
        "the running agent. Otherwise they are used only to find the data directory.",
    .options = {agent_options, reload_options},
    .api = API_NONE,
    .has_config_file = true,
    .run = run_agent_reload,
};

static bool only_checks;

static const struct cli_option worker_options[] = {
    {"check", 0, OPTION_SWITCH(&only_checks), "Only check that this agent can run"},
    {0},
};

static int check_worker(const struct agent_options *settings)
{
    g_autoptr(GError) error = NULL;
    if (!agent_check(settings, &error)) return command_fail(EXIT_FAILED, "%s", error->message);
    return WARDEN_CHECK_PASSED;
}

/* If --servers names a server at the host of --http, it has moved together with this agent, which
 * now listens on `http`. Returns its new host:port for g_free, or NULL. */
static char *find_moved_server(const char *http)
{
    if (http == NULL || g_str_equal(http, options.http)) return NULL;
    char former[ADDRESS_HOST_SIZE], host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (!address_split(options.http, former, port)) return NULL;
    g_auto(GStrv) words = g_strsplit_set(options.servers, ", /", -1);
    for (char **word = words; *word != NULL; word++) {
        if (!address_split(*word, host, port)) continue;
        if (g_str_equal(host, former))
            return local_address_follow(*word, options.address_interface, options.servers, NULL);
    }
    return NULL;
}

static int run_agent_process(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    if (!prepare_options()) return EXIT_USAGE;
    /* The warden passes the installed path as argv[0], also when it runs the previous binary. */
    g_auto(GStrv) warden = warden_arguments(program_invocation_name, &error);
    if (warden == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    if (only_checks) {
        if (!check_offered_settings(warden, &error))
            return command_fail(EXIT_FAILED, "%s", error->message);
    }
    g_autofree char *http = NULL;
    if (options.http != NULL) {
        http =
            local_address_follow(options.http, options.address_interface, options.servers, &error);
        if (http == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    }
    g_autofree char *moved_server = find_moved_server(http);
    signal(SIGPIPE, SIG_IGN);
    g_autofree char *libexec = g_path_get_dirname(warden[0]);
    g_autofree char *unpacker = g_build_filename(libexec, "brood-unpack", NULL);
    const struct logs_options logs = {.journal = options.log_journal ? g_log_writer_journald : NULL,
                                      .has_group = options.log_group != NULL,
                                      .group = log_gid};
    const char *runtime_dir = options.runtime_dir != NULL ? options.runtime_dir : options.data_dir;
    struct agent_options settings = {.name = options.name,
                                     .servers = options.servers,
                                     .moved_server = moved_server,
                                     .data_dir = options.data_dir,
                                     .runtime_dir = runtime_dir,
                                     .tls_dir = options.tls_dir,
                                     .http = http,
                                     .advertise = options.advertise,
                                     .labels = (const char *const *)options.labels,
                                     .ports = port_range,
                                     .weight = (unsigned)options.weight,
                                     .stop_within_ms = options.stop_within_ms,
                                     .log_retention_ms = options.log_retention_ms,
                                     .artifact_cache_bytes = options.cache_bytes,
                                     .unpacker = unpacker,
                                     .logs = logs,
                                     .secret_keys = secret_keys,
                                     .version = PACKAGE_VERSION,

                                     .pid_file = options.agent_pid_file,
                                     .warden_argv = warden};
    int exit_code = EXIT_FAILED;
    if (open_tls(&settings.tls))
        exit_code = only_checks ? check_worker(&settings) : agent_main(&settings);
    tls_watch_close(settings.tls);
    return exit_code;
}

const struct command agent_process_command = {
    .name = "agent-process",
    .usage = "--servers URL[,URL] --data-dir DIR [OPTION...]",
    .description = "The agent's worker process. The warden starts it with the options of\n"
                   "'brood agent'.",
    .options = {agent_options, worker_options},
    .api = API_NONE,
    .has_config_file = true,
    .run = run_agent_process,
};
