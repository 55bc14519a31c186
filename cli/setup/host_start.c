#include "cli/setup/host_start.h"
#include "agent/status/status_socket.h"
#include "cli/command.h"
#include "cli/context.h"
#include "cli/options/config_file.h"
#include "cli/setup/host_probe.h"
#include "cli/setup/host_wait.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/schema/agent.pb-c.h"
#include <stdio.h>

#define QUIET_MS 3000    /* a start that takes less time needs no explanation */
#define VERBOSE_MS 10000 /* before this, only warnings are shown */
#define CHECK_EVERY_MS 1000
#define BLOCKED_CHECKS 5 /* after an election, a healthy server is briefly shown as unreachable */
#define PAUSE_US 100000

/* ---------------------------------------------------------------- systemd */

/* Runs a program, and returns whether it has succeeded. It prints its own errors. */
#define RUN(flags, ...) run(flags, (const char *[]){__VA_ARGS__, NULL})
static bool run(GSpawnFlags flags, const char **argv)
{
    int status;
    fflush(stdout);
    return g_spawn_sync(NULL, (char **)argv, NULL,
                        flags | G_SPAWN_SEARCH_PATH | G_SPAWN_STDOUT_TO_DEV_NULL, NULL, NULL, NULL,
                        NULL, &status, NULL) &&
           status == 0;
}

/* Returns the lines that a program prints, for g_strfreev; none if it cannot be run. */
#define READ_LINES(...) read_lines((const char *[]){__VA_ARGS__, NULL})
static char **read_lines(const char **argv)
{
    g_autofree char *output = NULL;
    g_spawn_sync(NULL, (char **)argv, NULL, G_SPAWN_SEARCH_PATH | G_SPAWN_STDERR_TO_DEV_NULL, NULL,
                 NULL, &output, NULL, NULL, NULL);
    return g_strsplit(output != NULL ? g_strchomp(output) : "", "\n", -1);
}

/* The start of one unit. */
struct start {
    const struct host *host;
    const char *unit;
    int64_t began_ms, checked_ms; /* times of monotonic_ms */
    double began_date_s;
};

static struct start start_begin(const struct host *host, const char *unit)
{
    return (struct start){.host = host,
                          .unit = unit,
                          .began_ms = monotonic_ms(),
                          .checked_ms = monotonic_ms(),
                          .began_date_s = (double)g_get_real_time() / G_USEC_PER_SEC};
}

static void print_journal(const struct start *start, const char *priority)
{
    char date[G_ASCII_DTOSTR_BUF_SIZE];
    g_ascii_formatd(date, sizeof date, "%.3f", start->began_date_s);
    g_autofree char *since = g_strconcat("--since=@", date, NULL);
    g_auto(GStrv) lines = READ_LINES("journalctl", "--quiet", "--output=cat", "--unit", start->unit,
                                     since, "--priority", priority, "_TRANSPORT=stdout");
    for (char **line = lines; *line != NULL; line++)
        host_print_reason(start->host, start->unit, *line);
}

static int fail_start(const struct start *start, enum exit_code exit_code, const char *what)
{
    RUN(G_SPAWN_STDERR_TO_DEV_NULL, "journalctl", "--sync");
    print_journal(start, "info");
    return command_fail(exit_code,
                        "this machine is configured, but %s %s; run this command again when the "
                        "cause is fixed",
                        start->unit, what);
}

static bool has_property(const struct start *start, const char *assignment)
{
    g_auto(GStrv) lines =
        READ_LINES("systemctl", "show", "--property=ActiveState,SubState", start->unit);
    return g_strv_contains((const char *const *)lines, assignment);
}

/* Does not wait, because systemd would do so for 90 seconds without giving a reason. */
static int start_unit(struct start *start, bool restarts)
{
    bool done = RUN(0, "systemctl", "enable", "--quiet", start->unit);
    if (done && restarts) done = RUN(0, "systemctl", "stop", start->unit);
    /* A failure or message that is found later must be one of this start. */
    *start = start_begin(start->host, start->unit);
    RUN(G_SPAWN_STDERR_TO_DEV_NULL, "systemctl", "reset-failed", start->unit);
    if (done) done = RUN(0, "systemctl", "start", "--no-block", start->unit);
    if (!done) return fail_start(start, EXIT_FAILED, "did not start");
    return EXIT_DONE;
}

/* Pauses between two probes, and returns whether the slower checks are due. */
static bool pause_start(struct start *start)
{
    g_usleep(PAUSE_US);
    if (monotonic_ms() < start->checked_ms + CHECK_EVERY_MS) return false;
    start->checked_ms = monotonic_ms();
    return true;
}

/* This and the other checks return EXIT_DONE if the daemon may still become ready. */
static int check_unit(const struct start *start)
{
    if (has_property(start, "ActiveState=failed") || has_property(start, "SubState=auto-restart"))
        return fail_start(start, EXIT_FAILED, "has exited");
    if (monotonic_ms() >= start->host->deadline_ms)
        return fail_start(start, EXIT_TIMED_OUT, "has not become ready within --timeout");
    int64_t waited_ms = monotonic_ms() - start->began_ms;
    if (waited_ms >= QUIET_MS) print_journal(start, waited_ms >= VERBOSE_MS ? "info" : "warning");
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- the server */

static bool probe(struct api *api, const char *path, struct api_response *response)
{
    api_limit(api, PROBE_TIMEOUT_MS);
    return api_send(api, &(struct api_request){.method = "GET", .path = path, .once = true},
                    response);
}

static int start_server(struct start *start, struct api *api)
{
    g_auto(api_response) response = {0};
    /* An interrupted command may have changed the settings without restarting the server. */
    bool responds = probe(api, "/livez", &response);
    return start_unit(start, !responds || daemon_is_changed(&start->host->server));
}

/* The cluster admits no server while a voter is unreachable. Returns the address of such a voter if
 * this machine's server waits for it, for g_free, and otherwise NULL. */
static char *find_blocking_server(const struct host *host)
{
    g_autofree char *others = config_file_get(host->server.wanted, "join");
    if (others == NULL) return NULL;
    g_autofree char *urls = g_strconcat("https://", others, NULL);
    g_auto(api_response) response = {0};
    if (!daemon_probe(&host->server, urls, "/v1/cluster", &response)) return NULL;
    message_autofree Brood__Cluster *cluster = api_decode(&response, &brood__cluster__descriptor);
    if (cluster == NULL) return NULL;
    g_autofree char *own = server_api_address(host->server.wanted);
    bool is_awaited = false;
    const char *silent = NULL;
    EACH_REPEATED (const Brood__ClusterServer, server, cluster, servers) {
        bool votes = strcmp(server->role, "voter") == 0 && !server->leaving;
        if (g_strcmp0(server->http, own) == 0) is_awaited = server->awaited;
        else if (votes && server->has_reachable && !server->reachable) silent = server->http;
    }
    return is_awaited ? g_strdup(silent) : NULL;
}

/* `body` is that of /readyz, and may be NULL. */
static void print_readiness(const struct start *start, const char *body)
{
    if (body == NULL || monotonic_ms() < start->began_ms + QUIET_MS) return;
    g_auto(GStrv) lines = g_strsplit(body, "\n", -1);
    for (char **line = lines; *line != NULL; line++)
        if (g_str_has_prefix(*line, "[-] "))
            host_print_reason(start->host, "waiting for the server", *line + strlen("[-] "));
}

static int await_server(struct start *start, struct api *api)
{
    unsigned blocked_checks = 0;
    g_auto(api_response) response = {0};
    while (!probe(api, "/readyz", &response)) {
        if (!pause_start(start)) continue;
        print_readiness(start, response.body);
        int exit_code = check_unit(start);
        if (exit_code != EXIT_DONE) return exit_code;
        g_autofree char *blocking = find_blocking_server(start->host);
        blocked_checks = blocking != NULL ? blocked_checks + 1 : 0;
        if (blocked_checks == BLOCKED_CHECKS)
            return command_fail(EXIT_CONFLICT,
                                "this machine's server cannot be added while the server at %s does "
                                "not respond; start that one, or remove it with 'brood machine "
                                "rm'. Both services keep running here, and the server will then "
                                "be added automatically",
                                blocking);
    }
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- the agent */

enum agent_state { AGENT_STOPPED, AGENT_WITHOUT_LEASE, AGENT_WITH_LEASE };

/* Only a lease that was granted after `since_ms`, a time of monotonic_ms, counts. */
static enum agent_state probe_agent(const struct daemon *agent, int64_t since_ms)
{
    g_autofree char *text =
        status_socket_read(agent->data_dir, STATUS_SOCKET_NAME, PROBE_TIMEOUT_MS, NULL);
    if (text == NULL) return AGENT_STOPPED;
    message_autofree Brood__LocalStatus *status = (Brood__LocalStatus *)json_decode_tolerant(
        &brood__local_status__descriptor, text, strlen(text), NULL);
    bool granted = status != NULL && status->lease != NULL &&
                   status->lease->state == BROOD__LOCAL_LEASE__STATE__GRANTED &&
                   monotonic_ms() - (int64_t)status->lease->since_grant_ms >= since_ms;
    return granted ? AGENT_WITH_LEASE : AGENT_WITHOUT_LEASE;
}

static int start_agent(struct start *start)
{
    const struct daemon *agent = &start->host->agent;
    enum agent_state state = probe_agent(agent, INT64_MIN);
    /* A unit that has never become active has no children, and may be trying outdated settings. An
     * active one may have children even if its agent does not respond, so it is only reloaded. */
    bool has_warden = state != AGENT_STOPPED || has_property(start, "ActiveState=active") ||
                      has_property(start, "ActiveState=reloading");
    int exit_code = start_unit(start, !has_warden);
    if (exit_code != EXIT_DONE || !has_warden) return exit_code;
    if (state == AGENT_WITH_LEASE && !daemon_is_changed(agent)) return EXIT_DONE;
    if (RUN(0, "/proc/self/exe", "agent", "reload", "--reconfigure", "--config", agent->config))
        return EXIT_DONE;
    return fail_start(start, EXIT_FAILED, "still has its previous settings");
}

static int check_node_credentials(const struct host *host)
{
    if (host->is_admitted) return EXIT_DONE;
    g_autofree char *servers = config_file_get(host->agent.wanted, "servers");
    if (servers == NULL) return EXIT_DONE;
    g_auto(api_response) response = {0};
    daemon_probe(&host->agent, servers, "/v1/tokens/self", &response);
    if (response.status != 401) return EXIT_DONE;
    return command_fail(
        EXIT_DENIED,
        "the cluster refuses the node '%s': %s\n"
        "To admit this machine, run 'brood token join | brood join'. If it replaces "
        "a dead machine of that name, first run 'brood node confirm-dead %s'.",
        host->name, response.error, host->name);
}

static int await_agent(struct start *start)
{
    while (probe_agent(&start->host->agent, start->began_ms) != AGENT_WITH_LEASE) {
        if (!pause_start(start)) continue;
        int exit_code = check_unit(start);
        if (exit_code != EXIT_DONE) return exit_code;
    }
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- both */

static void print_commands(const struct host *host, bool with_server)
{
    g_autofree char *server = g_shell_quote(host->server.config);
    g_autofree char *agent = g_shell_quote(host->agent.config);
    bool agent_runs = probe_agent(&host->agent, 0) != AGENT_STOPPED;
    printf("No service was started. %s\n", with_server && host->self != NULL
                                               ? "To apply changes, stop the server and run:"
                                               : "Run:");
    if (with_server) {
        fputs("    ", stdout);
        if (host->server.uid != geteuid()) printf("sudo -u '#%u' ", host->server.uid);
        printf("brood server --config %s &\n", server);
    }
    printf(agent_runs ? "    brood agent reload --reconfigure --config %s\n"
                      : "    brood agent --config %s &\n",
           agent);
}

static bool has_units(const struct host *host)
{
    if (!host->is_system || !g_file_test("/run/systemd/system", G_FILE_TEST_IS_DIR)) return false;
    return RUN(G_SPAWN_STDERR_TO_DEV_NULL, "systemctl", "cat", "brood-agent");
}

bool host_stop(const struct host *host, GError **error)
{
    if (!has_units(host)) return true;
    /* The agent stops first, so that it can still tell the server. */
    static const char *const units[] = {"brood-agent", "brood-server"};
    for (size_t i = 0; i < G_N_ELEMENTS(units); i++)
        if (!RUN(0, "systemctl", "disable", "--quiet", "--now", units[i]))
            return error_set(error, ERROR_FAILED, "cannot stop %s; nothing was erased", units[i]);
    return true;
}

bool host_stop_server(const struct host *host, GError **error)
{
    if (!has_units(host)) return true;
    if (RUN(0, "systemctl", "stop", "brood-server")) return true;
    return error_set(error, ERROR_FAILED, "cannot stop brood-server");
}

/* The agent starts before the wait, so that the node works even if the server is not admitted. */
static int start_with_server(struct start *agent, const char *bundle)
{
    int exit_code = EXIT_DONE;
    g_autofree char *address = server_api_address(agent->host->server.wanted);
    g_autofree char *url = g_strconcat("https://", address, NULL);
    api_autoclose struct api *api =
        api_open_at(&(struct context){.servers = url, .authority = (char *)bundle}, &exit_code);
    if (api == NULL) return exit_code;
    struct start server = start_begin(agent->host, "brood-server");
    exit_code = start_server(&server, api);
    if (exit_code == EXIT_DONE) exit_code = start_agent(agent);
    if (exit_code == EXIT_DONE) exit_code = await_server(&server, api);
    return exit_code;
}

int host_start(const struct host *host, bool with_server, const char *bundle)
{
    if (!has_units(host)) {
        int exit_code = check_node_credentials(host);
        if (exit_code == EXIT_DONE) print_commands(host, with_server);
        return exit_code;
    }
    struct start agent = start_begin(host, "brood-agent");
    int exit_code;
    if (with_server) exit_code = start_with_server(&agent, bundle);
    else exit_code = start_agent(&agent);
    if (exit_code == EXIT_DONE) exit_code = check_node_credentials(host);
    if (exit_code == EXIT_DONE) exit_code = await_agent(&agent);
    if (exit_code == EXIT_DONE)
        printf("%s enabled and running.\n",
               with_server ? "brood-server and brood-agent are" : "brood-agent is");
    return exit_code;
}
