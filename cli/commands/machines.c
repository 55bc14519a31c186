/* machine: lists the machines, and removes them. */
#include "cli/commands/machines.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/wait/wait.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include <stdio.h>

static struct {
    bool force, dead, abandons_data;
} options;

static void add_machine_row(struct table *table, const void *item)
{
    const Brood__ClusterMachine *machine = item;
    table_add(table, machine->name);
    cell_positive(table, machine->server);
    table_add(table, machine->node);
    table_add(table, machine->address);
    table_add(table, machine->certificate);
    cell_yes_no(table, machine->has_keys);
    cell_yes_no(table, machine->removing);
}

static const struct columns machine_columns = {
    .type = &brood__cluster_machine__descriptor,
    .headings = {"NAME", "SERVER", "NODE", "ADDRESS", "CERTIFICATE", "KEYS", "REMOVING"},
    .add_row = add_machine_row,
};

const struct command machines_command = {
    .name = "machine ls",
    .summary = "List the machines",
    .usage = "[OPTION...]",
    .description =
        "Lists every machine that is a server or a node, or has joined without starting\n"
        "its agent. KEYS shows whether it has the keys that the servers share. A former\n"
        "server is listed until those have been replaced.",
    .run = run_listing,
    .data = &(const struct listing){.path = "/v1/machines", .columns = &machine_columns},
};

static GPtrArray *list_machines(struct api *api, struct api_response *response)
{
    return pages_get(api, "/v1/machines", &brood__cluster_machine__descriptor, response);
}

static const Brood__ClusterMachine *find_machine(const GPtrArray *machines, const char *name)
{
    EACH_POINTER (const Brood__ClusterMachine, machine, machines)
        if (g_str_equal(machine->name, name)) return machine;
    return NULL;
}

void machine_print_remains(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    g_autoptr(GPtrArray) machines = list_machines(api, &response);
    const Brood__ClusterMachine *machine = machines != NULL ? find_machine(machines, name) : NULL;
    if (machine == NULL || machine->removing) return;
    const char *remains = "is still listed as a node";
    if (machine->has_server) remains = "is still a server, with the cluster's keys";
    else if (machine->has_keys) remains = "still has the secrets key and the CA's key";
    fflush(stdout);
    fprintf(stderr, "The machine %s. To remove it completely, run: brood machine rm %s\n", remains,
            name);
}

/* ------------------------------------------------------------------ rm */

static const struct cli_option remove_options[] = {
    {"force", 0, OPTION_FLAG(&options.force),
     "Revoke the certificate at once, instead of draining the node first"},
    {"dead", 0, OPTION_FLAG(&options.dead),
     "Confirm that the machine is off; if it is not, a child may run twice"},
    {"abandon-data", 0, OPTION_FLAG(&options.abandons_data),
     "Remove it even if it has the only copy of a child's files"},
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait (default: 5m)"},
    {0},
};

/* Sets `wait->since`. */
static int begin_removal(struct api *api, struct wait *wait)
{
    g_autofree char *query = g_strdup_printf(
        "?force=%s&dead=%s%s", options.force ? "true" : "false", options.dead ? "true" : "false",
        options.abandons_data ? "&abandon_data=true" : "");
    g_autofree char *path = api_path("/v1/machines/", wait->name, query);
    struct api_request request = {.method = "DELETE", .path = path, .retries_conflict = true};
    if (wait->deadline_ms != INT64_MAX) request.conflict_deadline_ms = wait->deadline_ms;
    g_auto(api_response) response = {0};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    wait->since = response.index;
    return EXIT_DONE;
}

static int await_removal(struct api *api, const struct wait *wait)
{
    if (wait_options.no_wait) return show_action(wait->name, "delete", "being removed");
    g_auto(api_response) response = {0};
    message_autofree Brood__Verdict *verdict = wait_verdict(api, wait, &response);
    int exit_code;
    if (verdict != NULL) exit_code = wait_report(verdict);
    else exit_code = api_fail(&response);
    if (exit_code == EXIT_DONE) return show_action(wait->name, "delete", "removed");
    if (verdict == NULL)
        fputs("The removal continues. Run 'brood machine ls' to follow it.\n", stderr);
    else if (exit_code == EXIT_BLOCKED || exit_code == EXIT_TIMED_OUT)
        fputs("The removal continues once this is resolved. See also --force and --dead in 'brood "
              "machine rm --help'.\n",
              stderr);
    return exit_code;
}

/* The id of the server whose removal revokes the caller's token, or 0. */
static uint64_t read_own_server(struct api *api)
{
    g_auto(api_response) response = {0};
    if (!api_get(api, "/v1/tokens/self", &response)) return 0;
    message_autofree Brood__OwnToken *token = api_decode(&response, &brood__own_token__descriptor);
    return token != NULL ? token->server : 0;
}

/* The cluster's own objection, such as to removing the only server, takes precedence. */
static int refuse_own_removal(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    if (!api_call(api, "DELETE", "/v1/machines/{}?force=true&abandon_data=true&dry_run=true", name,
                  NULL, &response))
        return api_fail(&response);
    return command_fail(EXIT_CONFLICT,
                        "nothing was removed: your token ends with the server of %s, so this "
                        "command could not wait for the result. Run it on another server, or add "
                        "--no-wait and follow 'brood machine ls' there",
                        name);
}

/* Checks the arguments, and fills `waits` in the order of removal. The caller's own machine comes
 * last, because no request is accepted after its removal. */
static int plan_removals(const struct invocation *call, struct wait *waits)
{
    uint64_t own_server = read_own_server(call->api);
    g_auto(api_response) response = {0};
    g_autoptr(GPtrArray) machines = list_machines(call->api, &response);
    if (machines == NULL) return api_fail(&response);
    int front = 0, back = call->count - 1;
    for (int i = 0; i < call->count; i++) {
        const char *name = call->arguments[i];
        const Brood__ClusterMachine *machine = find_machine(machines, name);
        if (machine == NULL) return command_fail(EXIT_NOT_FOUND, "machine '%s' not found", name);
        bool is_own = own_server != 0 && machine->server == own_server;
        if (is_own && !wait_options.no_wait) return refuse_own_removal(call->api, name);
        struct wait wait = {.goal = GOAL_MACHINE_REMOVED,
                            .name = name,
                            .deadline_ms = wait_deadline(wait_options.timeout_ms)};
        if (is_own) waits[back--] = wait;
        else waits[front++] = wait;
    }
    return EXIT_DONE;
}

/* All removals begin before the first wait, because new keys need every remaining server. */
static int run_machines_remove(const struct invocation *call)
{
    api_learn_servers(call->api); /* the only server that was given may be among them */
    g_autofree struct wait *waits = g_new0(struct wait, call->count);
    int exit_code = plan_removals(call, waits);
    for (int i = 0; i < call->count && exit_code == EXIT_DONE; i++) {
        exit_code = begin_removal(call->api, &waits[i]);
        if (exit_code == EXIT_DONE) continue;
        for (int begun = 0; begun < i; begun++)
            fprintf(stderr, "The removal of %s continues.\n", waits[begun].name);
    }
    for (int i = 0; i < call->count && exit_code == EXIT_DONE; i++)
        exit_code = await_removal(call->api, &waits[i]);
    return exit_code;
}

const struct command machines_remove_command = {
    .name = "machine rm",
    .summary = "Remove a machine's server, node and credentials",
    .usage = "MACHINE... [OPTION...]",
    .description =
        "Removes the machine's server, unless that would cost the quorum. Drains its\n"
        "node, revokes its certificate, and removes the node when its lease has expired.\n"
        "If the machine is or was a server, replaces the secrets key and the CA.\n\n"
        "The servers complete the removal even if this command is interrupted. Until the\n"
        "drain has ended, 'brood node uncordon' keeps the node. Use --force for a\n"
        "machine that you no longer trust.\n\n"
        "Afterwards, 'brood leave' on the machine erases its keys.",
    .arguments = {1, UNLIMITED},
    .options = {remove_options},
    .run = run_machines_remove,
};
