/* reload_check.c — tests everything that a new agent needs, while the old agent is still running.
 */
#include "agent/agent_internal.h"
#include "agent/isolation/decide/gateway_program.h"
#include "agent/launch/runner_request.h"
#include "agent/records/store.h"
#include "agent/session/request_slot.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/small_file.h"
#include "lib/base/message.h"
#include "lib/httpd/listener.h"
#include <fcntl.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define STALL_MS 1000
#define REQUEST_TIMEOUT_MS 2000
#define SERVERS_MS 5000 /* for an election, and to get past servers that do not respond */

/* An agent can run on a full disk, so a failed write does not fail the check. On a stalled disk the
 * write hangs, as the new agent would, and the warden times out. */
static bool check_directory(const char *directory, GError **error)
{
    g_autofree char *probe = g_build_filename(directory, "reload.probe", NULL);
    g_autofree char *logs = g_build_filename(directory, "logs", NULL);
    g_autofree char *records = g_build_filename(directory, "children.records", NULL);
    if (small_file_replace(probe, "", 0, NULL)) unlink(probe);
    if (g_mkdir_with_parents(logs, 0700) != 0) return fail_errno(error, "create directory", logs);
    int file = open(records, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0) return fail_errno(error, "open", records);
    close(file);
    return true;
}

/* The machine may no longer have the address. The running agent holds the port, so any port is used
 * for the test. */
static bool check_address(const char *http, GError **error)
{
    const char *port = http != NULL ? strrchr(http, ':') : NULL;
    if (port == NULL) return true;
    g_autofree char *any_port = g_strdup_printf("%.*s:0", (int)(port - http), http);
    int socket;
    unsigned chosen;
    if (!listener_open(any_port, &socket, 1, &chosen, error)) return false;
    close(socket);
    return true;
}

/* Runs the program without arguments, which also shows that its libraries load. It must exit with
 * `usage_code`. */
static bool check_program(const char *path, int usage_code, GError **error)
{
    char *arguments[] = {(char *)path, NULL}, *environment[] = {NULL};
    g_autofree char *output = NULL;
    g_autoptr(GError) failure = NULL;
    int status;
    bool ran = g_spawn_sync(NULL, arguments, environment, G_SPAWN_STDOUT_TO_DEV_NULL, NULL, NULL,
                            NULL, &output, &status, &failure);
    if (ran && WIFEXITED(status) && WEXITSTATUS(status) == usage_code) return true;
    const char *why = "the program is damaged";
    if (!ran) why = failure->message;
    else if (*output != '\0') why = g_strchomp(output);
    return error_set(error, ERROR_FAILED, "cannot run the installed program %s: %s", path, why);
}

static bool check_installation(const struct agent_options *options, GError **error)
{
    if (options->warden_argv != NULL) runner_request_locate(options->warden_argv[0]);
    g_autofree char *directory = g_path_get_dirname(runner_request_program());
    g_autofree char *gateway = g_build_filename(directory, GATEWAY_PROGRAM, NULL);
    return check_program(runner_request_program(), 1, error) && check_program(gateway, 1, error) &&
           check_program(options->unpacker, 2, error);
}

/* ---------------------------------------------------------------- the servers */

struct dry_run {
    struct request_slot slot;
    Brood__AgentRegistration *registration;
    uint64_t deadline_ms;
    bool finished;
    GError *error; /* of the last response */
};

static void send_registration(void *data)
{
    struct request_slot *slot = data;
    const struct dry_run *run = slot->owner;
    request_slot_send(slot, "PUT", "?dry_run", &run->registration->base, REQUEST_TIMEOUT_MS);
}

static void on_response(struct request_slot *slot, struct call_response *response)
{
    struct dry_run *run = slot->owner;
    g_clear_error(&run->error);
    run->finished = response->status == 204;
    if (run->finished) return;
    g_autofree char *why = request_slot_describe_error(response);
    error_set(&run->error, ERROR_FAILED,
              "the new agent could not register with server %s: %s; if the servers are down, "
              "reload when they are running again",
              response->server, why);
    uint64_t wait_ms = endpoints_failed(slot->endpoints);
    run->finished = clock_boot_ms() + wait_ms >= run->deadline_ms;
    if (!run->finished) request_slot_schedule(slot, wait_ms);
}

/* Only a leader can confirm the credentials, so this fails during an outage of the servers. */
static bool check_registration(uv_loop_t *loop, const struct agent_options *options,
                               const struct identity *identity, GError **error)
{
    struct client *client = client_open(loop, error);
    if (client == NULL) return false;
    client_set_tls(client, options->tls);
    client_set_era(client, identity->era_id);
    g_autofree char *servers = agent_all_servers(options);
    struct dry_run run = {.slot = {.owner = &run,
                                   .client = client,
                                   .node = options->name,
                                   .cluster_id = identity->cluster_id,
                                   .endpoints = endpoints_new(servers),
                                   .stall_ms = STALL_MS,
                                   .send = send_registration,
                                   .done = on_response},
                          .registration = message_new(&brood__agent_registration__descriptor),
                          .deadline_ms = clock_boot_ms() + SERVERS_MS};
    agent_describe_identity(run.registration, identity);
    endpoints_spread(run.slot.endpoints, options->name); /* the order of a real start */
    request_slot_open(&run.slot, loop);
    request_slot_schedule(&run.slot, 0);
    while (!run.finished)
        uv_run(loop, UV_RUN_ONCE);
    request_slot_close(&run.slot);
    client_close(client, NULL, NULL);
    uv_run(loop, UV_RUN_DEFAULT);
    endpoints_free(run.slot.endpoints);
    message_free(run.registration);
    if (run.error == NULL) return true;
    g_propagate_error(error, run.error);
    return false;
}

/* The checks that need no server. */
static bool check_machine(const struct agent_options *options, GError **error)
{
    if (!check_directory(options->data_dir, error)) return false;
    if (!store_check_keys(options->data_dir, options->secret_keys, error)) return false;
    if (!check_installation(options, error)) return false;
    return check_address(options->http, error);
}

bool agent_check(const struct agent_options *options, GError **error)
{
    struct identity identity;
    uv_loop_t loop;
    uv_loop_init(&loop);
    bool passed = identity_read(&identity, options->data_dir, error);
    if (passed) passed = check_machine(options, error);
    if (passed) passed = check_registration(&loop, options, &identity, error);
    identity_close(&identity);
    uv_loop_close(&loop);
    return passed;
}
