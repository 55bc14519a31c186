/* complete.c — `brood complete [WORD…]`, for shells: what the last word, which may be
 * empty, could become after those before it. A line for each, with a tab before its description;
 * nothing where a file's name may be meant. */
#include "cli/command.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SERVER_LIMIT_S 3 /* a user at a prompt will not wait longer */

static char *const *words; /* after the command, without the last one */
static int word_count;
static const char *last;
static char what[32]; /* of which kind the last word is, as the usage says: "NAME" */

static void offer(const char *text, const char *description)
{
    if (g_str_has_prefix(text, last))
        printf("%s\t%s\n", text, description == NULL ? "" : description);
}

static void offer_options(const GOptionEntry *options)
{
    for (; options != NULL && options->long_name != NULL; options++) {
        if ((options->flags & G_OPTION_FLAG_HIDDEN) != 0) continue;
        g_autofree char *name = g_strconcat("--", options->long_name, NULL);
        offer(name, options->description);
    }
}

static bool is_option(const GOptionEntry *option, const char *word)
{
    const char short_name[] = {'-', option->short_name, '\0'};
    return (g_str_has_prefix(word, "--") && strcmp(word + 2, option->long_name) == 0) ||
           (option->short_name != 0 && strcmp(word, short_name) == 0);
}

static bool takes_value(const GOptionEntry *options, const char *word)
{
    for (; options != NULL && options->long_name != NULL; options++)
        if (is_option(options, word)) return options->arg != G_OPTION_ARG_NONE;
    return false;
}

/* The argument at `place` of a usage such as "NAME [NODE] [OPTION...]"; the last may be repeated.
 */
static void find_argument(const char *usage, int place)
{
    g_auto(GStrv) arguments = g_strsplit(usage, " ", -1);
    for (char **argument = arguments; *argument != NULL; argument++) {
        const char *name = *argument + strspn(*argument, "[");
        size_t size = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");
        if (size == 0 || g_str_has_prefix(name, "OPTION")) continue;
        if (place-- > 0 && !g_str_has_prefix(name + size, "...")) continue;
        g_strlcpy(what, name, MIN(size + 1, sizeof what));
        return;
    }
}

static void complete(const char *name, const struct command_line *line)
{
    (void)name;
    const GOptionEntry *common = line->plain ? NULL : global_entries;
    int place = 0;
    bool value = false;
    for (int i = 0; i < word_count; i++) {
        if (!value && words[i][0] != '-') place++;
        value = !value && (takes_value(line->options, words[i]) || takes_value(common, words[i]));
    }
    if (value) return;
    if (last[0] == '-') {
        offer_options(line->options);
        offer_options(common);
        offer("--help", "Show this help");
    } else {
        find_argument(line->usage, place);
    }
}

static void offer_commands(const char *first)
{
    size_t size = first == NULL ? 0 : strlen(first);
    for (const struct command *command = commands; command->name != NULL; command++) {
        const char *name = command->name, *space = strchr(name, ' ');
        if (command->summary == NULL || (space != NULL) != (first != NULL)) continue;
        if (first == NULL) offer(name, command->summary);
        else if (strncmp(name, first, size) == 0 && name[size] == ' ')
            offer(space + 1, command->summary);
    }
}

/* The names that the cluster has. */
static int offer_names(void)
{
    g_autofree char *prefix = g_strconcat("--prefix=", last, NULL);
    char *children[] = {(char *)"ps", (char *)"--output=name", prefix, NULL};
    alarm(SERVER_LIMIT_S);
    if (strcmp(what, "NAME") == 0) return list_command(3, children);
    char *others[] = {(char *)"list", (char *)"--output=name", NULL};
    if (strcmp(what, "NODE") == 0) return nodes_command(2, others);
    if (strcmp(what, "DEPLOYMENT") == 0) return deployments_command(2, others);
    if (strcmp(what, "GROUP") == 0) return groups_command(2, others);
    return EXIT_DONE;
}

int complete_command(int argc, char **argv)
{
    static char nothing[] = "";
    char *none[] = {nothing, nothing, NULL};
    if (argc < 2) {
        argc = 2;
        argv = none;
    }
    last = argv[argc - 1];
    int first = global_options_end(argc, argv), command_words, ignored;
    if (first >= argc - 1) {
        if (last[0] == '-') offer_options(global_entries);
        else offer_commands(NULL);
        return EXIT_DONE;
    }
    global_options_parse(first, argv, "", &ignored); /* the names are those of --server */
    argv[argc - 1] = NULL;                           /* not yet a part of the command's name */
    const struct command *command = command_find(argv + first, &command_words);
    if (command == NULL) return EXIT_DONE;
    if (first + 1 == argc - 1) offer_commands(command->name);
    words = argv + first + command_words;
    word_count = argc - 1 - first - command_words;
    char *asks[] = {(char *)command->name, (char *)"--help", NULL};
    command_help = complete;
    command->run(2, asks);
    return offer_names();
}
