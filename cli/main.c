/* brood — the one program: servers, agents, and the commands that talk to them. This file finds a
 * command's row, parses its command line and runs it. */
#include "config.h"

#include "cli/command.h"
#include "cli/options/config_file.h"
#include "lib/base/log/log.h"
#include "lib/model/nearest.h"
#include <stdio.h>
#include <string.h>

const struct command *const commands[] = {
#define COMMAND(row) &row,
#include "cli/command_list.h"
#undef COMMAND
    NULL,
};

/* ---------------------------------------------------------------- finding the command */

static bool find_by_name(const char *name, struct invocation *call)
{
    for (size_t i = 0; commands[i] != NULL; i++) {
        bool is_alias = g_strcmp0(commands[i]->alias, name) == 0;
        if (!is_alias && strcmp(commands[i]->name, name) != 0) continue;
        call->command = commands[i];
        call->name = is_alias ? commands[i]->alias : commands[i]->name;
        return true;
    }
    return false;
}

int command_find(char *const *argv, struct invocation *call)
{
    g_autofree char *pair = argv[1] == NULL ? NULL : g_strconcat(argv[0], " ", argv[1], NULL);
    if (pair != NULL && find_by_name(pair, call)) return 2;
    return find_by_name(argv[0], call) ? 1 : 0;
}

static int fail_unknown(const char *word)
{
    struct nearest nearest = {.word = word};
    for (size_t i = 0; commands[i] != NULL; i++)
        if (commands[i]->summary != NULL) nearest_consider(&nearest, commands[i]->name);
    if (nearest.known == NULL)
        return command_fail(EXIT_USAGE, "unknown command '%s'; see brood --help", word);
    return command_fail(EXIT_USAGE, "unknown command '%s'; did you mean '%s'? See brood --help",
                        word, nearest.known);
}

/* ---------------------------------------------------------------- help */

/* Returns `exit_code`; anything but EXIT_DONE sends the text to stderr. */
static int print_overview(enum exit_code exit_code)
{
    FILE *out = exit_code == EXIT_DONE ? stdout : stderr;
    fputs("Usage: brood [OPTION...] COMMAND [ARGUMENT...]\n\n"
          "A distributed supervisor that keeps named processes running on a cluster.\n\n",
          out);
    for (size_t i = 0; commands[i] != NULL; i++)
        if (commands[i]->summary != NULL)
            fprintf(out, "  %-20s %s\n", commands[i]->name, commands[i]->summary);
    fputs("\nOptions for all commands that contact a server:\n"
          "      --context NAME       Cluster from 'brood login' ($BROOD_CONTEXT)\n"
          "  -s, --server URL[,URL]   Servers to try in turn (default: $BROOD_ADDR,\n"
          "                           the context, or http://127.0.0.1:4700)\n"
          "      --cacert FILE        CA certificate of the cluster ($BROOD_CACERT)\n"
          "      --cert, --key FILE   Client certificate ($BROOD_CERT, $BROOD_CERT_KEY)\n"
          "      --token TOKEN        API token ($BROOD_TOKEN is safer)\n"
          "      --token-file FILE    File with the token ($BROOD_TOKEN_FILE)\n"
          "  -o, --output FORMAT      table (default), wide, json or name\n"
          "  -h, --help               Help on a command: brood COMMAND --help\n"
          "      --version            Print the version\n"
          "\nExit codes ('run --attach' exits with the exit code of the job):\n",
          out);
    for (enum exit_code code = 0; code < EXIT_CODES; code++)
        fprintf(out, "  %2u  %s\n", code, exit_code_meaning(code));
    return exit_code;
}

/* The global options come first, so that -o json applies to an error in another option. */
static struct cli_option *all_options(const struct command *command)
{
    g_autofree struct cli_option *own = command_options(command);
    struct cli_option *all = options_join(command_global_options(command), own);
    /* A command's own --server, as in `token join`, takes that name from -s. */
    for (struct cli_option *option = all; option->name != NULL; option++)
        if (option->value.target == &global_options.server && g_str_equal(option->name, "server") &&
            options_find(own, "--server") != NULL)
            option->name = "servers";
    return all;
}

static int print_help(const struct invocation *call)
{
    g_autofree struct cli_option *options = all_options(call->command);
    g_autofree char *text = options_help(options);
    printf("Usage: brood %s %s\n\n%s\n\n%s", call->name, call->command->usage,
           call->command->description, text);
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- running it */

static int check_arguments(const struct invocation *call)
{
    const struct command *command = call->command;
    if (global_options.markdown && !command->has_markdown)
        return command_fail(EXIT_USAGE, "brood %s does not support -o markdown", call->name);
    if (call->count > command->arguments.max) {
        return command_fail(EXIT_USAGE, "unexpected argument '%s'; usage: brood %s %s",
                            call->arguments[command->arguments.max], call->name, command->usage);
    }
    if (call->count < command->arguments.min || (call->rest != NULL && !command->has_rest))
        return command_fail_usage(call);
    return EXIT_DONE;
}

static int check_and_run(struct invocation *call)
{
    int exit_code = check_arguments(call);
    if (exit_code != EXIT_DONE) return exit_code;
    if (call->command->api == API_OPEN && (call->api = api_open(&exit_code)) == NULL)
        return exit_code;
    exit_code = call->command->run(call);
    api_close(call->api);
    return exit_code;
}

/* `words` begins with the last word of the command's name. */
static int parse_and_run(struct invocation *call, char *const *words)
{
    g_autoptr(GError) error = NULL;
    g_auto(GStrv) merged = NULL;
    if (call->command->has_config_file) {
        words = merged = config_file_expand(words, &error);
        if (merged == NULL) return command_fail(EXIT_USAGE, "%s", error->message);
    }
    int argc = (int)g_strv_length((char **)words);
    g_autofree char **argv = g_memdup2(words, ((size_t)argc + 1) * sizeof *words);
    call->arguments = argv + 1;
    call->count = argc - 1;
    if (call->command->is_unparsed) return call->command->run(call);
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--") != 0) continue;
        call->rest = argv + i + 1;
        argv[i] = NULL;
        argc = i;
    }
    g_autofree struct cli_option *options = all_options(call->command);
    switch (options_parse(options, &argc, argv, &error)) {
    case OPTIONS_HELP: return print_help(call);
    case OPTIONS_MALFORMED:
        return command_fail(EXIT_USAGE, "%s; see brood %s --help", error->message, call->name);
    case OPTIONS_INVALID: return command_fail(EXIT_USAGE, "%s", error->message);
    case OPTIONS_PARSED: break;
    }
    call->count = argc - 1;
    return check_and_run(call);
}

int main(int argc, char **argv)
{
    log_init();
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        puts("brood " PACKAGE_VERSION "\nlibraft " LIBRAFT_VERSION);
        return EXIT_DONE;
    }
    g_autoptr(GError) error = NULL;
    int first = global_options_end(argc, argv);
    switch (global_options_parse(first, argv, &error)) {
    case OPTIONS_HELP: return print_overview(EXIT_DONE);
    case OPTIONS_MALFORMED: return command_fail(EXIT_USAGE, "%s; see brood --help", error->message);
    case OPTIONS_INVALID: return command_fail(EXIT_USAGE, "%s", error->message);
    case OPTIONS_PARSED: break;
    }
    bool wants_help = g_strcmp0(argv[first], "help") == 0;
    if (wants_help) first++;
    if (first == argc) return print_overview(wants_help ? EXIT_DONE : EXIT_USAGE);
    struct invocation call = {0};
    int words = command_find(argv + first, &call);
    if (words == 0) return fail_unknown(argv[first]);
    if (wants_help) return print_help(&call);
    return command_finish(parse_and_run(&call, argv + first + words - 1));
}
