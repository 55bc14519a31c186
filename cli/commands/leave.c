/* leave: undoes init or join on this machine. It changes nothing in the cluster. */
#include "cli/command.h"
#include "cli/setup/host_erase.h"
#include "cli/setup/host_start.h"
#include "controlplane/server/removal_watch.h"
#include "lib/base/each.h"
#include <stdio.h>

static bool force;

static const struct cli_option leave_options[] = {
    {"force", 0, OPTION_FLAG(&force), "Erase a server even if it may still be a member"},
    {0},
};

/* The quorum may depend on a member, and it may hold the only copy of the state. */
static bool may_be_member(const struct host *host)
{
    if (host->self == NULL) return false;
    AS_OWNER(&host->server);
    return !removal_is_recorded(host->server.data_dir, host->self->id);
}

static int run_leave(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    g_auto(setup_host) host = {0};
    if (!host_open(&host, &error)) return host_fail(error);
    if (!daemon_has(&host.agent, "tls-dir") && !host.agent.has_certificate)
        return command_fail(EXIT_NOT_FOUND,
                            "'%s' has not been set up by 'brood init' or 'brood join'",
                            host.directory);
    if (!force && may_be_member(&host))
        return command_fail(
            EXIT_CONFLICT,
            "this machine's server may still be a member of its cluster; run 'brood machine rm %s' "
            "first. If it was removed while it was stopped, or to destroy the cluster, add "
            "--force, "
            "which erases the server's copy of the state and its keys",
            host.name);
    if (!host_stop(&host, &error)) return host_fail(error);
    g_autoptr(GPtrArray) unsaved = g_ptr_array_new_with_free_func(g_free);
    bool is_erased = host_erase(&host, unsaved, &error);
    EACH_POINTER (const char, path, unsaved)
        fprintf(stderr, "warning: '%s' may have the only copy of changes that were not saved\n",
                path);
    if (!is_erased) return host_fail(error);
    printf(
        "This machine has left its cluster, and its keys are erased. The children's data is kept.\n"
        "If the cluster has other machines, and 'brood machine ls' still lists it, run this "
        "there:\n"
        "    brood machine rm %s\n",
        host.name);
    return EXIT_DONE;
}

const struct command leave_command = {
    .name = "leave",
    .summary = "Stop this machine's services, and erase its keys",
    .usage = "[--force] [--dir DIR]",
    .description =
        "Stops and disables the services, which stops the children on this machine. Then\n"
        "erases the machine's keys and certificates, its server's copy of the state, and\n"
        "your contexts for the cluster. The children's data and output are kept, and the\n"
        "machine can join a cluster again.\n\n"
        "Remove the machine from the cluster first, with 'brood machine rm'. Without\n"
        "systemd, or with --dir, stop the server and the agent yourself. The command is\n"
        "safe to repeat.",
    .options = {leave_options, host_directory_options},
    .api = API_NONE,
    .run = run_leave,
};
