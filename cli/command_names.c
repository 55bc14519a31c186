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
    {"svc", "ls"},
    {"ls ls", "ls"},
    {"deployment", "rollout"},
    {"rollout *", "rollout show"},
    {"rollout status", "rollout watch"},
    {"rollout undo", "rollback"},
    {"log", "logs"},
    {"stats", "top"},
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

/* Words for what `ps` lists. */
static const char *const process_words[] = {"children",   "key",   "keys", "workers",
                                            "all",        "pod",   "pods", "container",
                                            "containers", "alloc", NULL};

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

/* Spellings of options that mean something else in other commands. One without a meaning asks for
 * what the command does anyway. */
static const struct {
    const struct command *command;
    const char *written;
    char letter;
    const char *meant;
} option_aliases[] = {
    {&ls_command, "all", 'a', NULL},
    {&ps_command, "all", 'a', NULL},
    {&ps_command, "all-namespaces", 'A', NULL},
    {&run_command, "detach", 'd', NULL},
    {&logs_command, "lines", 0, "--tail"},
    {&events_command, "watch", 'w', "--follow"},
    {&ps_command, "watch", 'w', "--watch"},
    {&logs_command, "timestamps", 't', "--timestamps"},
    {&logs_command, "previous", 'p', "--previous"},
    {&call_command, "group", 'g', "--to-group"},
    {&send_command, "group", 'g', "--to-group"},
    {&template_command, "check", 0, "--check-command"},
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
    {"set", "export NAME >FILE; $EDITOR FILE; brood apply -f FILE"},
    {"patch", "export NAME >FILE; $EDITOR FILE; brood apply -f FILE"},
    {"shell", "exec NAME -- sh"},
    {"ssh", "exec NAME -- sh"},
    {"console", "exec NAME -- sh"},
    {"worker", "ps SERVICE"},
    {"child ls", "ps"},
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
    {"launch", "apply -f FILE"},
    {"build", "apply -f FILE"},
    {"update", "apply -f FILE"},
    {"replace", "apply -f FILE"},
    {"daemon-reload", "apply -f FILE"},
    {"compose", "import FILE"},
    {"stack", "import FILE"},
    {"destroy", "rm NAME"},
    {"prune", "rm --purge NAME"},
    {"enable", "start NAME"},
    {"wake", "start SERVICE/KEY"},
    {"unpause", "start NAME"},
    {"disable", "stop NAME"},
    {"mask", "stop NAME"},
    {"sleep", "stop SERVICE/KEY"},
    {"suspend", "stop NAME"},
    {"try-restart", "restart NAME"},
    {"reset-failed", "start NAME"},
    {"is-active", "status NAME"},
    {"is-failed", "status NAME"},
    {"is-enabled", "show NAME"},
    {"check", "status"},
    {"doctor", "status"},
    {"problem", "status"},
    {"ping", "status"},
    {"list-units", "ps"},
    {"list-unit-files", "ls"},
    {"list-timers", "job ls"},
    {"cron", "job ls"},
    {"cronjob", "job ls"},
    {"dyno", "ps"},
    {"jlist", "ps -o json"},
    {"namespace", "ls"},
    {"cat", "export NAME"},
    {"save", "export"},
    {"dump", "export"},
    {"attach", "logs -f NAME"},
    {"du", "ps SERVICE"},
    {"df", "ps SERVICE"},
    {"find", "ps --prefix SERVICE/TEXT"},
    {"search", "ps --prefix SERVICE/TEXT"},
    {"grep", "logs NAME | grep TEXT' or 'brood exec NAME -- grep -r TEXT ."},
    {"download", "cp NAME:PATH FILE"},
    {"upload", "cp FILE NAME:PATH"},
    {"scp", "cp FILE NAME:PATH"},
    {"sftp", "cp FILE NAME:PATH"},
    {"files cat", "cp NAME:PATH -"},
    {"files rm", "exec NAME -- rm PATH"},
    {"tail", "logs -f NAME"},
    {"journal", "logs NAME"},
    {"debug", "exec NAME -- sh"},
    {"monit", "top"},
    {"monitor", "events -f"},
    {"watch", "ps --watch"},
    {"metric", "top"},
    {"port", "show NAME"},
    {"url", "show NAME"},
    {"ip", "show NAME"},
    {"network", "name ls"},
    {"release", "history NAME"},
    {"volume", "node data ls"},
    {"image", "artifact ls"},
    {"region", "node ls"},
    {"taint", "node cordon NODE"},
    {"label", "node set NODE"},
    {"cluster-info", "cluster show"},
    {"system", "cluster show"},
    {"operator", "cluster show"},
    {"swarm", "init"},
    {"startup", "init"},
    {"acl", "token ls"},
    {"auth", "login"},
    {"whoami", "token show"},
    {"ui", "context show"},
    {"var", "secret set APPLICATION SECRET"},
    {"secret unset", "secret rm APPLICATION SECRET"},
    {"job run", "apply -f FILE' or 'brood job trigger NAME"},
    {"secret show", "secret ls NAME"},
    {"job status", "show NAME"},
    {"node status", "node ls"},
    {"cluster status", "status"},
    {"server members", "server ls"},
    {0},
};

/* Commands of other tools that change a setting, and the field of the manifest that does so. */
static const struct spelling manifest_fields[] = {
    {"env", "env"},
    {"config", "env"},
    {"expose", "expose"},
    {"domain", "expose"},
    {"ingress", "expose"},
    {"route", "expose"},
    {"autoscale", "count"},
    {"annotate", "meta"},
    {"pull", "image"},
    {"rename", "name"},
    {0},
};

#define AS_ARGUMENT "give the name as an argument"
#define NO_NAMESPACES "there are no namespaces, because a name is unique in the cluster"
#define SELECT "'brood ps' filters by --meta, --state, --node and --prefix"

/* What to do instead of an option of another tool, if the command does not have it. */
static const struct spelling foreign_options[] = {
    {"--json", "use -o json or -o yaml"},
    {"--yaml", "use -o json or -o yaml"},
    {"--format", "use -o json or -o yaml"},
    {"-q", "use -o name"},
    {"--quiet", "use -o name"},
    {"-a", AS_ARGUMENT},
    {"--app", AS_ARGUMENT},
    {"-u", AS_ARGUMENT},
    {"--unit", AS_ARGUMENT},
    {"--name", AS_ARGUMENT},
    {"--all", AS_ARGUMENT "; that of an application means all of its workloads"},
    {"-n", NO_NAMESPACES},
    {"--namespace", NO_NAMESPACES},
    {"-l", SELECT},
    {"--selector", SELECT},
    {"--filter", SELECT},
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
    return g_strv_contains(process_words, word) || is_kind(follow(&root_command, word));
}

static void remove_word(char **word)
{
    memmove(word, word + 1, g_strv_length(word) * sizeof *word);
}

/* Whether VERB WORD, with nothing after it, is about a workload that is called like a noun. It is,
 * unless the noun has such a command without arguments, as for "get node". */
static bool names_workload(const char *verb, const char *word)
{
    if (g_strv_contains(process_words, word)) return strcmp(verb, "ls") != 0;
    const struct command *noun = find_under(&root_command, word);
    if (noun == NULL) return false; /* a plural */
    const struct command *command = follow(noun, verb);
    return command == NULL || command->arguments.min > 0;
}

/* Turns kubectl's "delete node n1" into "node delete n1". `show` and `rm` are left alone, because
 * their argument may be a workload that is called "node". */
static void put_noun_first(char **words)
{
    if (words[0] == NULL || words[1] == NULL || !command_word_is_kind(words[1])) return;
    char *verb = words[0];
    if (meaning(common_verbs, verb) == NULL && strcmp(verb, "ls") != 0) return;
    if (*command_next_word(words + 2) == NULL) {
        if (strcmp(verb, "get") == 0 || strcmp(verb, "list") == 0) verb = (char *)"ls";
        if (names_workload(verb, words[1])) return;
    }
    words[0] = words[1];
    words[1] = verb;
}

/* A word for processes stands for `ps`, and is superfluous before a verb that only reads. Any other
 * verb gets the advice of the noun `child`, because "delete pod web" must not remove the workload.
 */
static void replace_process_word(char **words)
{
    const struct command *verb = words[1] != NULL ? follow(&root_command, words[1]) : NULL;
    if (verb == &ls_command || verb == &show_command || verb == &logs_command) remove_word(words);
    if (verb == NULL || is_kind(verb)) words[0] = (char *)"ps";
    else if (verb != &show_command && verb != &logs_command) words[0] = (char *)"child";
}

/* The verbs for workloads are those at the top level: "service logs" is "logs". */
static bool begins_with_superfluous_kind(char *const *words)
{
    if (words[1] == NULL || g_str_equal(words[0], "ls") || g_str_equal(words[0], "list") ||
        follow(&root_command, words[0]) != &ls_command)
        return false;
    const struct command *verb = follow(&root_command, words[1]);
    return verb != NULL ? !command_is_noun(verb) : meaning(equivalents, words[1]) != NULL;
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
    if (words[0] == NULL) return &root_command;
    if (g_strv_contains(process_words, words[0])) replace_process_word(words);
    else if (begins_with_superfluous_kind(words)) remove_word(words);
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
        const char *before = nearest.known;
        nearest_consider(&nearest, last_word((*row)->name));
        if (nearest.known != before) name = (*row)->name;
    }
    return name;
}

static bool is_about_workloads(const struct command *noun)
{
    return g_strv_contains((const char *const[]){"", "child", "job", "rollout", NULL}, noun->name);
}

/* The table's meaning of `word` under `noun`, or of its singular; or NULL. */
static const char *meaning_under(const struct spelling *table, const struct command *noun,
                                 const char *word)
{
    g_autofree char *written = name_under(noun, meaning(common_verbs, word) ?: word);
    const char *meant = meaning(table, written);
    if (meant != NULL || !g_str_has_suffix(written, "s")) return meant;
    written[strlen(written) - 1] = '\0';
    return meaning(table, written);
}

/* What to write after "brood" instead of `word`; or NULL. */
static const char *suggest_command(const struct command *noun, const char *word)
{
    const char *meant = meaning_under(equivalents, noun, word);
    if (meant != NULL) return meant;
    if (is_about_workloads(noun)) {
        /* Other tools have some of the top-level verbs under a noun, as in "rollout restart". */
        const struct command *top = follow(&root_command, word);
        meant = top != NULL ? top->name : meaning_under(equivalents, &root_command, word);
    }
    return meant ?: nearest_command(noun != &root_command ? noun : NULL, word);
}

char *command_advise(const struct command *noun, const char *word)
{
    /* Heroku writes "config:set" and "ps:scale". */
    g_auto(GStrv) parts = g_strsplit(word, ":", 2);
    if (parts[0] == NULL) return NULL;
    const char *field = meaning_under(manifest_fields, noun, parts[0]);
    if (field != NULL)
        return g_strdup_printf("set '%s' in the manifest, and run 'brood apply -f FILE'; 'brood "
                               "export NAME' prints the current manifest",
                               field);
    const char *meant = NULL;
    if (parts[1] != NULL) {
        const struct command *first = follow(noun, parts[0]);
        if (first != NULL && command_is_noun(first)) noun = first;
        const struct command *second = follow(noun, parts[1]);
        meant = second != NULL ? second->name : meaning_under(equivalents, noun, parts[1]);
    }
    if (meant == NULL) meant = suggest_command(noun, parts[0]);
    return meant != NULL ? g_strdup_printf("did you mean 'brood %s'?", meant) : NULL;
}

/* ---------------------------------------------------------------- options */

const char *command_advise_option(const struct command *command, char *const *words)
{
    if (command->api == API_NONE) return NULL;
    g_autofree struct cli_option *options = command_accepted_options(command);
    for (; *words != NULL && strcmp(*words, "--") != 0; words++) {
        g_autofree char *name = g_strndup(*words, strcspn(*words, "="));
        const char *advice = meaning(foreign_options, name);
        if (advice != NULL && options_find(options, name) == NULL) return advice;
    }
    return NULL;
}

struct cli_option *command_accepted_options(const struct command *command)
{
    static bool ignored;
    g_autofree struct cli_option *own = command_options(command);
    struct cli_option hidden[G_N_ELEMENTS(option_aliases) + 1] = {0}, *next = hidden;
    for (size_t i = 0; i < G_N_ELEMENTS(option_aliases); i++) {
        if (option_aliases[i].command != command) continue;
        const char *meant = option_aliases[i].meant;
        *next = (struct cli_option){option_aliases[i].written, option_aliases[i].letter,
                                    OPTION_FLAG(&ignored), NULL};
        if (meant != NULL) next->value = options_find(own, meant)->value;
        next++;
    }
    /* The global options come first, so that -o json applies to an error in another option. */
    g_autofree struct cli_option *shown = options_join(command_global_options(command), own);
    /* A command's own --server, as in `token join`, takes that name from -s. */
    for (struct cli_option *option = shown; option->name != NULL; option++)
        if (option->letter == 's' && options_find(own, "--server") != NULL)
            option->name = "servers";
    return options_join(shown, hidden);
}
