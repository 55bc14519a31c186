/* brood — the one program: servers, agents, and the commands that talk to them. */
#include "config.h"

#include "base/log.h"
#include "cli/command.h"
#include "model/nearest.h"
#include <stdio.h>
#include <string.h>

const struct command commands[] = {
    {"run", run_command, "Run a command as a supervised child"},
    {"apply", apply_command, "Create and update children from manifests"},
    {"diff", diff_command, "Compare manifests with the cluster, or two generations"},
    {"deployments", deployments_command, "List the deployments, or show one"},
    {"deployments watch", deployments_watch_command, "Follow a rollout to its end"},
    {"deployments pause", deployments_pause_command, "Pause a rollout"},
    {"deployments resume", deployments_resume_command, "Resume a paused rollout"},
    {"deployments abort", deployments_abort_command, "End a rollout where it is"},
    {"rollback", rollback_command, "Take a deployment back"},
    {"history", history_command, "List the generations of a child's spec"},
    {"export", export_command, "Print supervisors and children as manifests"},
    {"import", import_command, "Convert systemd units, compose files and others to manifests"},
    {"push", push_command, "Store a program or an archive in the cluster"},
    {"blobs", blobs_command, "List the files that were pushed"},
    {"blobs rm", blobs_remove_command, "Remove pushed files that no spec names"},
    {"status", status_command, "Check the cluster's health"},
    {"ps", list_command, "List the children, problems first"},
    {"show", show_command, "Show a child's status, spec and events"},
    {"logs", logs_command, "Print a child's output"},
    {"start", start_command, "Start stopped children"},
    {"stop", stop_command, "Stop children"},
    {"restart", restart_command, "Restart children"},
    {"reload", reload_command, "Make a child read its configuration again"},
    {"move", move_command, "Move a child to another node"},
    {"rm", remove_command, "Stop and remove children"},
    {"signal", signal_command, "Send a signal to a child"},
    {"call", call_command, "Call a child or a group and print the replies"},
    {"send", send_command, "Send a message to a child or a group"},
    {"secret", secret_command, "List a child's secrets, without their values"},
    {"secret set", secret_set_command, "Set a child's secret from standard input"},
    {"secret rm", secret_remove_command, "Remove a child's secret"},
    {"secret key", secret_key_command, "Make a key that seals secrets on disk"},
    {"whereis", whereis_command, "Look up the node, address and ports of a name"},
    {"dns", dns_command, "Serve names and groups by DNS"},
    {"template", template_command, "Keep a file up to date with the members of groups"},
    {"register", register_command, "Register a name for an external service"},
    {"unregister", unregister_command, "Remove a registered name"},
    {"rebalance", rebalance_command, "Spread children evenly across the nodes"},
    {"supervisors", supervisors_command, "List the supervisors"},
    {"groups", groups_command, "List, join or leave groups"},
    {"nodes", nodes_command, "List the nodes"},
    {"nodes set", nodes_set_command, "Change the labels or the weight of a node"},
    {"nodes rm", nodes_remove_command, "Remove a node that is permanently gone"},
    {"nodes revoke", node_revoke_command, "Revoke a node's token and certificates"},
    {"node revoke", node_revoke_command, NULL},
    {"drain", drain_command, "Move all children off a node"},
    {"undrain", undrain_command, "Allow children on a drained node again"},
    {"events", events_command, "Print cluster events"},
    {"cluster", cluster_command, "List, add, remove or replace servers"},
    {"snapshot", snapshot_command, "Back up and restore the cluster's state"},
    {"snapshot save", snapshot_save_command, "Save the cluster's state to a file"},
    {"snapshot inspect", snapshot_inspect_command, "Verify and summarise a snapshot file"},
    {"snapshot restore", snapshot_restore_command,
     "Create a server's data directory from a snapshot"},
    {"tls", tls_command, "Create the certificates of a cluster"},
    {"tls ca", tls_ca_command, "Create a certificate authority"},
    {"tls cert", tls_cert_command, "Create a server's, an agent's or a client's certificate"},
    {"token", token_list_command, "List the API tokens"},
    {"token list", token_list_command, NULL},
    {"token create", token_create_command, "Create a token for a person or a pipeline"},
    {"token join", token_join_command, "Create a token with which one node joins"},
    {"token revoke", token_revoke_command, "Revoke a token"},
    {"token self", token_self_command, "Show the token in use and its rights"},
    {"token bootstrap", token_bootstrap_command, "Create a cluster's first admin token"},
    {"token generate", token_generate_command, "Make a secret for --admin-token-file"},
    {"api", api_command, "Send any request to the REST API"},
    {"dev", dev_command, "Run a development cluster on this machine"},
    {"server", server_command, "Run a control plane server"},
    {"server check", server_check_command, "Check a stopped server's data directory"},
    {"server recover", server_recover_command, "Recover from the permanent loss of quorum"},
    {"server recover-token", server_recover_token_command,
     "Create an admin token when all are lost"},
    {"agent", agent_command, "Run children on this machine"},
    {"agent-worker", agent_worker_command, NULL},
    {"manual", manual_command, NULL},     /* for the build: writes the man pages */
    {"complete", complete_command, NULL}, /* for shells: what could come next */
    {NULL, NULL, NULL},
};

static char *help_text(void)
{
    GString *text =
        g_string_new("Usage: brood [OPTION...] COMMAND [ARGUMENT...]\n\n"
                     "A distributed supervisor: processes with names, kept running.\n\n");
    for (const struct command *command = commands; command->name != NULL; command++) {
        if (command->summary == NULL) continue;
        g_string_append_printf(text, "  %-20s %s\n", command->name, command->summary);
    }
    g_string_append(text,
                    "\nOptions for all commands that contact a server:\n"
                    "  -s, --server URL[,URL]   Servers to try in turn\n"
                    "                           (default: $BROOD_ADDR, or http://127.0.0.1:4700)\n"
                    "      --cacert FILE        CA certificate of the cluster ($BROOD_CACERT)\n"
                    "      --cert, --key FILE   Client certificate ($BROOD_CERT, $BROOD_KEY)\n"
                    "      --token TOKEN        API token; safer: $BROOD_TOKEN\n"
                    "      --token-file FILE    ($BROOD_TOKEN_FILE, or ~/.config/brood/token)\n"
                    "  -o, --output FORMAT      table (default), wide, json or name\n"
                    "  -h, --help               Help on a command: brood COMMAND --help\n"
                    "      --version            Print the version\n");
    g_string_append(text, "\nExit codes ('run --attach' exits with the job's own):\n");
    for (enum exit_code code = 0; code < EXIT_CODES; code++)
        g_string_append_printf(text, "  %2u  %s\n", code, exit_code_meaning(code));
    return g_string_free(text, FALSE);
}

static const struct command *command_named(const char *name)
{
    const struct command *command = commands;
    while (command->name != NULL && strcmp(command->name, name) != 0)
        command++;
    return command->name == NULL ? NULL : command;
}

const struct command *command_find(char *const *argv, int *words)
{
    *words = 2;
    g_autofree char *pair = argv[1] == NULL ? NULL : g_strconcat(argv[0], " ", argv[1], NULL);
    const struct command *command = pair == NULL ? NULL : command_named(pair);
    if (command != NULL) return command;
    *words = 1;
    return command_named(argv[0]);
}

static int refuse_unknown(const char *word)
{
    struct nearest nearest = {.word = word};
    for (const struct command *command = commands; command->name != NULL; command++)
        if (command->summary != NULL) nearest_consider(&nearest, command->name);
    if (nearest.known == NULL)
        return command_fail(EXIT_USAGE, "there is no command '%s'; see brood --help", word);
    return command_fail(EXIT_USAGE, "there is no command '%s'; did you mean '%s'? See brood --help",
                        word, nearest.known);
}

static int run(int argc, char **argv)
{
    int words;
    const struct command *command = command_find(argv, &words);
    if (command == NULL) return refuse_unknown(argv[0]);
    argv[words - 1] = (char *)command->name;
    return command_finish(command->run(argc - words + 1, argv + words - 1));
}

int main(int argc, char **argv)
{
    log_init();
    int exit_code = EXIT_DONE;
    g_autofree char *help = help_text();
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        puts("brood " PACKAGE_VERSION "\nlibraft " LIBRAFT_VERSION);
        return EXIT_DONE;
    }
    int place = global_options_parse(argc, argv, help, &exit_code);
    if (place < 0) return exit_code;
    bool asks_help = place < argc && strcmp(argv[place], "help") == 0;
    if (place + asks_help == argc) {
        fputs(help, asks_help ? stdout : stderr);
        return asks_help ? EXIT_DONE : EXIT_USAGE;
    }
    if (!asks_help) return run(argc - place, argv + place);
    /* brood help ps: as brood ps --help */
    int words;
    command_find(argv + place + 1, &words);
    char *asked[] = {argv[place + 1], words == 2 ? argv[place + 2] : (char *)"--help",
                     words == 2 ? (char *)"--help" : NULL, NULL};
    return run(words + 1, asked);
}
