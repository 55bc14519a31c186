#include "cli/command_names.h"
#include "lib/model/nearest.h"
#include <string.h>

const struct command root_command = {.name = ""};

const struct command *const commands[] = {
#define COMMAND(row) &row,
#define ENTRY(...) &(const struct command){__VA_ARGS__},
#include "cli/command_list.h"
    NULL,
};

/* ---------------------------------------------------------------- other spellings */

struct spelling {
    const char *written, *meant;
};

/* The hidden aliases. All words but the last are already in their regular form, and "*" is one
 * argument. A plural, such as `nodes`, needs no row. */
static const struct spelling aliases[] = {
    {"service", "ls"},
    {"application", "ls"},
    {"app", "ls"},
    {"ls ls", "ls"},
    {"deployment", "rollout"},
    {"rollout *", "rollout show"},
    {"rollout status", "rollout watch"},
    {"rollout undo", "rollback"},
    {"children", "ps"},
    {"secret *", "secret ls"},
    {"blob", "artifact"},
    {"name group *", "name group show"},
    {"node data *", "node data ls"},
    {"node undrain", "node uncordon"},
    {"token revoke", "token rm"},
    {"logout", "context rm"},
    /* Verbs without their noun. */
    {"push", "artifact push"},
    {"move", "child move"},
    {"send", "child send"},
    {"signal", "child signal"},
    {"restore", "files restore"},
    {"api", "cluster api"},
    {"maintenance", "cluster maintenance"},
    {"notify", "cluster notify"},
    {"rebalance", "cluster rebalance"},
    {"snapshot", "cluster snapshot"},
    {"tls", "cluster tls"},
    {"dismiss", "job dismiss"},
    {"next", "job next"},
    {"pause", "job pause"},
    {"resume", "job resume"},
    {"runs", "job runs"},
    {"trigger", "job trigger"},
    {"dns", "name dns"},
    {"group", "name group"},
    {"register", "name register"},
    {"template", "name template"},
    {"cordon", "node cordon"},
    {"data", "node data"},
    {"data rm", "node data rm"},
    {"drain", "node drain"},
    {"uncordon", "node uncordon"},
    {"rollout history", "history"},
    {"releases", "history"},
    {"promote", "rollout promote"},
    {0},
};

/* These hold under every noun. */
static const struct spelling common_verbs[] = {
    {"list", "ls"},
    {"get", "show"},
    {"describe", "show"},
    {"inspect", "show"},
    {"delete", "rm"},
    {"remove", "rm"},
    {0},
};

/* Spellings of options that mean something else in other commands. */
static const struct {
    const struct command *command;
    const char *written;
    char letter;
    const char *meant;
} option_aliases[] = {
    {&ps_command, "watch", 'w', "--watch"},
    {&ps_command, "node", 'n', "--node"},
    {&top_command, "node", 'n', "--node"},
    {&logs_command, "timestamps", 't', "--timestamps"},
    {&logs_command, "previous", 'p', "--previous"},
    {&call_command, "group", 'g', "--to-group"},
    {&send_command, "group", 'g', "--to-group"},
    {&template_command, "check", 0, "--check-command"},
    {&files_restore_command, "to", 0, "--at"},
    {&notify_command, "state", 0, "--state-name"},
};

/* Commands of other tools that work differently here. They are suggested, never run. */
static const struct spelling equivalents[] = {
    {"deploy", "apply -f FILE"},
    {"up", "apply -f FILE"},
    {"create", "apply -f FILE"},
    {"down", "rm -f FILE"},
    {"validate", "apply --check -f FILE"},
    {"plan", "diff -f FILE"},
    {"edit", "export NAME >FILE; $EDITOR FILE; brood apply -f FILE"},
    {"config", "export NAME >FILE; $EDITOR FILE; brood apply -f FILE"},
    {"shell", "exec NAME -- sh"},
    {"ssh", "exec NAME -- sh"},
    {"console", "exec NAME -- sh"},
    {"worker", "ps SERVICE"},
    {"key", "ps SERVICE"},
    {"supervisor", "show APPLICATION"},
    {"open", "show SERVICE"},
    {"port-forward", "proxy"},
    {"dashboard", "context show"},
    {"wait", "rollout watch NAME"},
    {"secret create", "secret set APPLICATION SECRET"},
    {"secret add", "secret set APPLICATION SECRET"},
    {"secret put", "secret set APPLICATION SECRET"},
    {"revert", "rollback"},
    {"undo", "rollback"},
    {"alerts", "status"},
    {"health", "status"},
    {"info", "show"},
    {"kill", "child signal"},
    {"members", "server ls"},
    {"servers", "server ls"},
    {"server rm", "machine rm NAME"},
    {"backup", "cluster snapshot save"},
    {"version", "--version"},
    {0},
};

static const char *meaning(const struct spelling *table, const char *written)
{
    while (table->written != NULL && strcmp(table->written, written) != 0)
        table++;
    return table->meant;
}

/* ---------------------------------------------------------------- the tree */

bool command_is_noun(const struct command *command)
{
    return command->run == NULL && command->same_as == NULL;
}

static const char *last_word(const char *name)
{
    const char *space = strrchr(name, ' ');
    return space != NULL ? space + 1 : name;
}

static char *name_under(const struct command *parent, const char *word)
{
    return g_strconcat(parent->name, parent == &root_command ? "" : " ", word, NULL);
}

const char *command_word_under(const struct command *command, const struct command *parent)
{
    if (command->summary == NULL) return NULL;
    g_autofree char *name = name_under(parent, last_word(command->name));
    return strcmp(name, command->name) == 0 ? last_word(command->name) : NULL;
}

/* Whether the command, which may be NULL, stands for a kind of object. */
static bool is_kind(const struct command *command)
{
    return command != NULL && (command_is_noun(command) || command == &ls_command);
}

/* By its name or an alias; NULL if there is none. */
static const struct command *find_under(const struct command *parent, const char *word)
{
    g_autofree char *name = name_under(parent, word);
    const char *meant = meaning(aliases, name);
    for (const struct command *const *row = commands; *row != NULL; row++)
        if (g_strcmp0((*row)->name, meant != NULL ? meant : name) == 0)
            return (*row)->same_as != NULL ? (*row)->same_as : *row;
    return NULL;
}

/* The same, but also accepts the common verbs and the plural of a kind of object. */
static const struct command *follow(const struct command *parent, const char *word)
{
    const struct command *found = find_under(parent, word);
    const char *verb = meaning(common_verbs, word);
    if (found == NULL && verb != NULL) found = find_under(parent, verb);
    if (found != NULL || !g_str_has_suffix(word, "s")) return found;
    g_autofree char *singular = g_strndup(word, strlen(word) - 1);
    found = find_under(parent, singular);
    return is_kind(found) ? found : NULL;
}

bool command_word_is_kind(const char *word)
{
    return is_kind(follow(&root_command, word));
}

static void remove_word(char **word)
{
    memmove(word, word + 1, g_strv_length(word) * sizeof *word);
}

/* Turns kubectl's "delete node n1" into "node delete n1". `show` and `rm` are left alone, because
 * their argument may be a workload that is called "node". */
static void put_noun_first(char **words)
{
    if (words[0] == NULL || words[1] == NULL || !command_word_is_kind(words[1])) return;
    char *verb = words[0];
    if (meaning(common_verbs, verb) == NULL && strcmp(verb, "ls") != 0) return;
    words[0] = words[1];
    words[1] =
        strcmp(verb, "get") == 0 && *command_next_word(words + 2) == NULL ? (char *)"ls" : verb;
}

/* The command is not known yet, but an option takes a value either in all commands or in none. */
static bool takes_value(const char *word)
{
    for (size_t i = 0; commands[i] != NULL; i++) {
        g_autofree struct cli_option *options = command_options(commands[i]);
        if (options_need_value(options, word)) return true;
    }
    return options_need_value(global_option_table, word);
}

char **command_next_word(char **words)
{
    while (*words != NULL && **words == '-' && strcmp(*words, "--") != 0)
        words += words[1] != NULL && takes_value(*words) ? 2 : 1;
    return words;
}

const struct command *command_find(char **words)
{
    put_noun_first(words);
    /* The verbs for services are those at the top level: "service logs" is "logs". */
    if (words[0] != NULL && words[1] != NULL && words[1][0] != '-' &&
        (g_str_equal(words[0], "service") || g_str_equal(words[0], "services")))
        remove_word(words);
    for (const struct command *command = &root_command;;) {
        char **word = command_is_noun(command) ? command_next_word(words) : words;
        const struct command *next = *word != NULL ? follow(command, *word) : NULL;
        if (next == NULL) return command;
        remove_word(word);
        command = next;
    }
}

const struct command *command_default(const struct command *noun, char **words)
{
    if (noun == &root_command) return NULL;
    char **word = command_next_word(words);
    if (*word != NULL) return *command_next_word(word + 1) == NULL ? find_under(noun, "*") : NULL;
    const struct command *command = find_under(noun, "ls");
    if (command == NULL) command = find_under(noun, "show");
    return command != NULL && command->arguments.min == 0 ? command : NULL;
}

/* Considers the verbs of `noun`, or those of all nouns if it is NULL. */
static const char *nearest_command(const struct command *noun, const char *word)
{
    struct nearest nearest = {.word = word};
    const char *name = NULL;
    for (const struct command *const *row = commands; *row != NULL; row++) {
        if ((*row)->summary == NULL || (noun != NULL && command_word_under(*row, noun) == NULL))
            continue;
        nearest_consider(&nearest, last_word((*row)->name));
        if (nearest.known == last_word((*row)->name)) name = (*row)->name;
    }
    return name;
}

static bool is_about_workloads(const struct command *noun)
{
    return g_strv_contains((const char *const[]){"", "child", "job", "rollout", NULL}, noun->name);
}

const char *command_suggest(const struct command *noun, const char *word)
{
    /* Other tools have some of the top-level verbs under a noun, as in "rollout restart". */
    const struct command *top = find_under(&root_command, word);
    if (top != NULL && !command_is_noun(top) && is_about_workloads(noun)) return top->name;
    g_autofree char *written = name_under(is_about_workloads(noun) ? &root_command : noun, word);
    const char *equivalent = meaning(equivalents, written);
    if (equivalent == NULL && g_str_has_suffix(written, "s")) {
        g_autofree char *singular = g_strndup(written, strlen(written) - 1);
        equivalent = meaning(equivalents, singular);
    }
    if (equivalent != NULL) return equivalent;
    return nearest_command(noun != &root_command ? noun : NULL, word);
}

/* ---------------------------------------------------------------- options */

struct cli_option *command_accepted_options(const struct command *command)
{
    g_autofree struct cli_option *own = command_options(command);
    struct cli_option hidden[G_N_ELEMENTS(option_aliases) + 1] = {0}, *next = hidden;
    for (size_t i = 0; i < G_N_ELEMENTS(option_aliases); i++)
        if (option_aliases[i].command == command)
            *next++ = (struct cli_option){option_aliases[i].written, option_aliases[i].letter,
                                          options_find(own, option_aliases[i].meant)->value, NULL};
    /* The global options come first, so that -o json applies to an error in another option. */
    g_autofree struct cli_option *shown = options_join(command_global_options(command), own);
    /* A command's own --server, as in `token join`, takes that name from -s. */
    for (struct cli_option *option = shown; option->name != NULL; option++)
        if (option->letter == 's' && options_find(own, "--server") != NULL)
            option->name = "servers";
    return options_join(shown, hidden);
}
