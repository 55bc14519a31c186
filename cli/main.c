/* brood — the one program: servers, agents, and the commands that talk to them. This file finds a
 * command's row, parses its command line and runs it. */
#include "config.h"

#include "cli/command_names.h"
#include "cli/options/config_file.h"
#include "cli/resource.h"
#include "cli/standard_streams.h"
#include "lib/base/log/log.h"
#include <stdio.h>
#include <string.h>

/* ---------------------------------------------------------------- help */

static void print_commands(FILE *out, const struct command *parent)
{
    const char *heading = "Commands";
    for (size_t i = 0; commands[i] != NULL; i++) {
        const char *word = command_word_under(commands[i], parent);
        if (parent == &root_command && commands[i]->heading != NULL) heading = commands[i]->heading;
        if (word == NULL) continue;
        if (heading != NULL) fprintf(out, "\n%s:\n", heading);
        heading = NULL;
        fprintf(out, "  %-14s %s\n", word, commands[i]->summary);
    }
}

/* Returns `exit_code`; anything but EXIT_DONE sends the text to stderr. */
static int print_overview(enum exit_code exit_code)
{
    FILE *out = exit_code == EXIT_DONE ? stdout : stderr;
    fputs("Usage: brood [OPTION...] COMMAND [ARGUMENT...]\n\n"
          "A distributed supervisor that keeps named processes running on a cluster.\n",
          out);
    print_commands(out, &root_command);
    fputs("\nOptions for all commands that contact a server:\n"
          "      --context NAME       Cluster from 'brood login' ($BROOD_CONTEXT)\n"
          "  -s, --server URL[,URL]   Servers to try in turn (default: $BROOD_ADDR,\n"
          "                           the context, or http://127.0.0.1:4700)\n"
          "      --cacert FILE        CA certificate of the cluster ($BROOD_CACERT)\n"
          "      --cert, --key FILE   Client certificate ($BROOD_CERT, $BROOD_CERT_KEY)\n"
          "      --token TOKEN        API token ($BROOD_TOKEN is safer)\n"
          "      --token-file FILE    File with the token ($BROOD_TOKEN_FILE)\n"
          "  -o, --output FORMAT      table (default), wide, json, yaml or name\n"
          "  -h, --help               Help on a command: brood COMMAND --help\n"
          "      --version            Print the version\n"
          "\nExit codes ('exec' and 'run --attach' pass on the command's exit code):\n",
          out);
    for (enum exit_code code = 0; code < EXIT_CODES; code++)
        fprintf(out, "  %2u  %s\n", code, exit_code_meaning(code));
    return exit_code;
}

static int print_noun(const struct command *noun, enum exit_code exit_code)
{
    if (noun == &root_command) return print_overview(exit_code);
    FILE *out = exit_code == EXIT_DONE ? stdout : stderr;
    fprintf(out, "Usage: brood %s COMMAND [ARGUMENT...]\n\n%s.\n", noun->name, noun->summary);
    print_commands(out, noun);
    return exit_code;
}

static int print_help(const struct command *command)
{
    if (command_is_noun(command)) return print_noun(command, EXIT_DONE);
    g_autofree struct cli_option *options = command_accepted_options(command);
    g_autofree char *text = options_help(options);
    printf("Usage: brood %s %s\n\n%s\n", command->name, command->usage, command->description);
    print_commands(stdout, command);
    printf("\n%s", text);
    return EXIT_DONE;
}

static int fail_unknown(const struct command *noun, const char *word)
{
    g_autofree char *advice = command_advise(noun, word);
    const char *gap = noun == &root_command ? "" : " ";
    if (advice != NULL)
        return command_fail(EXIT_USAGE, "unknown command '%s%s%s'; %s", noun->name, gap, word,
                            advice);
    command_fail(EXIT_USAGE, "unknown command '%s%s%s'; see brood %s%s--help", noun->name, gap,
                 word, noun->name, gap);
    print_commands(stderr, noun);
    return EXIT_USAGE;
}

/* What other tools call the snapshots of a volume are versions here. */
static int fail_unknown_verb(const struct command *noun, char **word)
{
    const char *argument = *command_next_word(word + 1);
    if (!g_str_equal(noun->name, "cluster snapshot") || argument == NULL ||
        !resource_is_worker(argument))
        return fail_unknown(noun, *word);
    return command_fail(EXIT_USAGE,
                        "a snapshot is a backup of the whole cluster; for the versions of a key, "
                        "use 'brood files ls %s'",
                        argument);
}

static bool has_word(char *const *words, const char *word)
{
    return g_strv_contains((const char *const *)words, word);
}

static int fail_option(const struct command *command, char *const *words, const GError *error)
{
    const char *advice = command_advise_option(command, words);
    if (advice != NULL)
        return command_fail(EXIT_USAGE, "%s; %s; usage: brood %s %s", error->message, advice,
                            command->name, command->usage);
    return command_fail(EXIT_USAGE, "%s; usage: brood %s %s; see brood %s --help", error->message,
                        command->name, command->usage, command->name);
}

/* ---------------------------------------------------------------- running it */

static bool has_verbs(const struct command *command)
{
    for (size_t i = 0; commands[i] != NULL; i++)
        if (command_word_under(commands[i], command) != NULL) return true;
    return false;
}

static int check_arguments(const struct invocation *call)
{
    const struct command *command = call->command;
    if (global_options.markdown && !command->has_markdown)
        return command_fail(EXIT_USAGE, "brood %s does not support -o markdown", command->name);
    if (call->count > 0 && command->arguments.max == 0 && has_verbs(command))
        return fail_unknown(command, call->arguments[0]);
    if (call->count > command->arguments.max) {
        return command_fail(EXIT_USAGE, "unexpected argument '%s'; usage: brood %s %s",
                            call->arguments[command->arguments.max], command->name, command->usage);
    }
    if (call->count < command->arguments.min || (call->rest != NULL && !command->has_rest))
        return command_fail_usage(call);
    return EXIT_DONE;
}

static int check_and_run(struct invocation *call)
{
    int exit_code = check_arguments(call);
    if (exit_code != EXIT_DONE) return exit_code;
    if (call->command->api == API_OPEN) {
        call->api = api_open(&exit_code);
        if (call->api == NULL) return exit_code;
    }
    exit_code = call->command->run(call);
    if (exit_code == EXIT_NOT_FOUND) resource_advise_if_unknown();
    api_close(call->api);
    return exit_code;
}

/* The index of the word at which a command's own words end: "--", or else `argc`. If the number of
 * its arguments is fixed, the first word after them begins the rest too, as in "exec web ls -l". */
static int find_rest(const struct command *command, int argc, char **argv)
{
    g_autofree struct cli_option *options = command_accepted_options(command);
    bool is_fixed = command->arguments.min > 0 && command->arguments.min == command->arguments.max;
    int count = 0;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--") == 0) return i;
        if (!command->has_rest || !is_fixed) continue;
        if (argv[i][0] == '-') i += options_need_value(options, argv[i]);
        else if (++count > command->arguments.max) return i;
    }
    return argc;
}

/* Like argv[0], the first of `words` is not an argument. */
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
    int end = find_rest(call->command, argc, argv);
    if (end < argc) call->rest = (char **)words + end + g_str_equal(words[end], "--");
    argv[end] = NULL;
    argc = end;
    g_autofree struct cli_option *options = command_accepted_options(call->command);
    switch (options_parse(options, &argc, argv, &error)) {
    case OPTIONS_HELP: return print_help(call->command);
    case OPTIONS_MALFORMED: return fail_option(call->command, words, error);
    case OPTIONS_INVALID: return command_fail(EXIT_USAGE, "%s", error->message);
    case OPTIONS_PARSED: break;
    }
    call->count = argc - 1;
    return check_and_run(call);
}

static int run_command_line(int argc, char **argv)
{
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
    /* A copy, because argv itself must keep the command's name. */
    g_autofree char **line = g_memdup2(argv + first - 1, (size_t)(argc - first + 2) * sizeof *argv);
    char **words = line + 1;
    const struct command *found = command_find(words);
    struct invocation call = {.command = found};
    if (command_is_noun(found)) {
        const char *word = *command_next_word(words);
        wants_help = wants_help || has_word(words, "--help") || has_word(words, "-h");
        call.command = command_default(found, words);
        if (call.command == NULL && word != NULL)
            return command_finish(fail_unknown_verb(found, command_next_word(words)));
        if (call.command == NULL && !wants_help) return print_noun(found, EXIT_USAGE);
    }
    if (wants_help) return print_help(found);
    return command_finish(parse_and_run(&call, line));
}

int main(int argc, char **argv)
{
    standard_streams_reserve();
    standard_streams_protect();
    log_init();
    int exit_code = run_command_line(argc, argv);
    /* Otherwise `brood export >backup.yaml` would succeed on a full disk. */
    fflush(stdout);
    if (exit_code == EXIT_DONE && ferror(stdout))
        return command_fail(EXIT_FAILED, "cannot write to standard output");
    return exit_code;
}
