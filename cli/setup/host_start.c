#include "cli/setup/host_start.h"
#include "agent/status_socket.h"
#include "cli/command.h"
#include "cli/context.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/schema/agent.pb-c.h"
#include <stdio.h>

#define START_TIMEOUT_MS 90000 /* systemd's default */
#define PROBE_TIMEOUT_MS 5000
#define PAUSE_US 100000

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

static int fail_start(const struct daemon *daemon, enum exit_code exit_code, const char *what)
{
    return command_fail(exit_code,
                        "this machine is configured, but its %s %s; see 'journalctl -u brood-%s', "
                        "and then run this command again",
                        daemon->kind, what, daemon->kind);
}

static bool probe(struct api *api, const char *path)
{
    g_auto(api_response) response = {0};
    api_limit(api, PROBE_TIMEOUT_MS);
    return api_get(api, path, &response);
}

static int start_server(const struct daemon *server, const char *bundle)
{
    int exit_code = EXIT_DONE;
    g_autofree char *address = server_api_address(server->wanted);
    g_autofree char *url = g_strconcat("https://", address, NULL);
    api_autoclose struct api *api =
        api_open_at(&(struct context){.servers = url, .authority = (char *)bundle}, &exit_code);
    if (api == NULL) return exit_code;
    /* An interrupted command may have changed the settings without restarting the server. */
    bool is_current = !daemon_is_changed(server) && probe(api, "/livez");
    if (!RUN(0, "systemctl", "enable", "--quiet", "brood-server") ||
        !RUN(0, "systemctl", is_current ? "start" : "restart", "brood-server"))
        return fail_start(server, EXIT_FAILED, "did not start");
    for (int64_t end_ms = monotonic_ms() + START_TIMEOUT_MS; !probe(api, "/readyz");) {
        if (monotonic_ms() > end_ms) return fail_start(server, EXIT_TIMED_OUT, "is not ready");
        g_usleep(PAUSE_US);
    }
    return EXIT_DONE;
}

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

static int start_agent(const struct daemon *agent)
{
    int64_t began_ms = monotonic_ms();
    enum agent_state state = probe_agent(agent, INT64_MIN);
    if (!RUN(0, "systemctl", "enable", "--quiet", "brood-agent") ||
        !RUN(0, "systemctl", "start", "brood-agent"))
        return fail_start(agent, EXIT_FAILED, "did not start");
    if (state != AGENT_STOPPED && (state == AGENT_WITHOUT_LEASE || daemon_is_changed(agent)) &&
        !RUN(0, "/proc/self/exe", "agent", "reload", "--reconfigure", "--config", agent->config))
        return fail_start(agent, EXIT_FAILED, "still has its previous settings");
    while (probe_agent(agent, began_ms) != AGENT_WITH_LEASE) {
        if (monotonic_ms() > began_ms + START_TIMEOUT_MS)
            return fail_start(agent, EXIT_TIMED_OUT, "has not registered");
        g_usleep(PAUSE_US);
    }
    return EXIT_DONE;
}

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

int host_start(const struct host *host, bool with_server, const char *bundle)
{
    if (!host->is_system || !g_file_test("/run/systemd/system", G_FILE_TEST_IS_DIR) ||
        !RUN(G_SPAWN_STDERR_TO_DEV_NULL, "systemctl", "cat", "brood-agent")) {
        print_commands(host, with_server);
        return EXIT_DONE;
    }
    int exit_code = with_server ? start_server(&host->server, bundle) : EXIT_DONE;
    if (exit_code == EXIT_DONE) exit_code = start_agent(&host->agent);
    if (exit_code == EXIT_DONE)
        printf("%s enabled and running.\n",
               with_server ? "brood-server and brood-agent are" : "brood-agent is");
    return exit_code;
}
