/* brood — the one program: servers, agents, and the commands that talk to them. */
#include "config.h"

#include "cli/command.h"
#include "model/nearest.h"
#include <stdio.h>
#include <string.h>

const struct command commands[] = {
    {"run", run_command, "Make a child from a command, and wait until it runs"},
    {"apply", apply_command, "Make and change children as manifests say"},
    {"export", export_command, "Print manifests of what there is"},
    {"status", status_command, "Say whether all is well, or what is wrong"},
    {"ps", list_command, "List the children, problems first"},
    {"show", show_command, "Show all that is known of a child"},
    {"logs", logs_command, "Print what a child wrote"},
    {"start", start_command, "Start children that were stopped"},
    {"stop", stop_command, "Stop children"},
    {"restart", restart_command, "Stop children, then start them"},
    {"move", move_command, "Stop a child, then start it on another node"},
    {"rm", remove_command, "Stop and remove children"},
    {"signal", signal_command, "Send a signal to a child"},
    {"call", call_command, "Call a child, or all of a group, and print the replies"},
    {"send", send_command, "Send a message to a child, or to all of a group"},
    {"whereis", whereis_command, "Say where a name runs"},
    {"register", register_command, "Give a name to something that brood does not run"},
    {"unregister", unregister_command, "Give such a name up"},
    {"rebalance", rebalance_command, "Even the nodes out"},
    {"supervisors", supervisors_command, "List the supervisors"},
    {"groups", groups_command, "List the groups or one's members; join and leave"},
    {"nodes", nodes_command, "List the nodes"},
    {"nodes rm", nodes_remove_command, "Forget a node that is gone for good"},
    {"drain", drain_command, "Move a node's children away"},
    {"undrain", undrain_command, "Let a drained node take children again"},
    {"events", events_command, "Print what happened in the cluster"},
    {"cluster", cluster_command, "Show the servers; add, remove or replace one"},
    {"snapshot", snapshot_command, "Keep the cluster's state in a file"},
    {"snapshot save", snapshot_save_command, "Save it from a running cluster"},
    {"snapshot inspect", snapshot_inspect_command, "Say what such a file holds"},
    {"snapshot restore", snapshot_restore_command,
     "Make a server of such a file, on an empty disk"},
    {"api", api_command, "Send any request to the REST API"},
    {"dev", dev_command, "Run a whole cluster on this machine"},
    {"server", server_command, "Run a server of the control plane"},
    {"server check", server_check_command, "Say what a stopped server's directory holds"},
    {"server recover", server_recover_command, "Go on with one server when most are lost for good"},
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
        g_string_append_printf(text, "  %-16s %s\n", command->name, command->summary);
    }
    g_string_append(
        text, "\nOptions of all commands that ask a server:\n"
              "  -s, --server URL[,URL]   Servers to ask (BROOD_ADDR; http://127.0.0.1:4700)\n"
              "  -o, --output FORMAT      table, wide, json or name\n"
              "  -h, --help               Help on a command: brood COMMAND --help\n"
              "      --version            Print the version\n");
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
    return command->run(argc - words + 1, argv + words - 1);
}

int main(int argc, char **argv)
{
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
