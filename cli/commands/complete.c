/* complete: for shells. Prints what the last word, which may be empty, could become after those
 * before it: one line for each candidate, with a tab before its description. Prints nothing where a
 * file name may be meant. */
#include "cli/command_names.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "lib/model/manifest/replica.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SERVER_LIMIT_S 3 /* a user at a prompt will not wait longer */
#define KEYS_OFFERED_MAX "200"

static void offer(const char *prefix, const char *text, const char *description)
{
    if (g_str_has_prefix(text, prefix)) printf("%s\t%s\n", text, description);
}

static void offer_options(const char *prefix, const struct cli_option *option)
{
    for (; option->name != NULL; option++) {
        g_autofree char *name = g_strconcat("--", option->name, NULL);
        if (option->help != NULL) offer(prefix, name, option->help);
    }
}

static void offer_commands(const char *prefix, const struct command *parent)
{
    for (size_t i = 0; commands[i] != NULL; i++) {
        const char *word = command_word_under(commands[i], parent);
        if (word != NULL) offer(prefix, word, commands[i]->summary);
    }
}

/* The kind of the argument at `position` of a usage such as "NAME... [NODE] [OPTION...]", for
 * g_free; NULL if there is none. */
static char *argument_kind(const char *usage, int position)
{
    g_auto(GStrv) arguments = g_strsplit(usage, " ", -1);
    for (char **argument = arguments; *argument != NULL; argument++) {
        const char *name = *argument + strspn(*argument, "[");
        size_t size = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");
        if (size == 0 || g_str_has_prefix(name, "OPTION")) continue;
        if (position <= 0 || g_str_has_prefix(name + size, "...")) return g_strndup(name, size);
        position--;
    }
    return NULL;
}

/* The lists that complete each kind of argument. */
static const struct name_list {
    const char *kind, *path;
    const ProtobufCMessageDescriptor *type;
} name_lists[] = {
    {"NAME", "/v1/services", &brood__service__descriptor},
    {"NAME", "/v1/children?keyless&prefix=", &brood__child__descriptor},
    {"SERVICE", "/v1/services", &brood__service__descriptor},
    {"NODE", "/v1/nodes", &brood__node__descriptor},
    {"MACHINE", "/v1/machines", &brood__cluster_machine__descriptor},
    {"ROLLOUT", "/v1/rollouts", &brood__rollout__descriptor},
    {"APPLICATION", "/v1/applications", &brood__application__descriptor},
    {"GROUP", "/v1/groups", &brood__group__descriptor},
};

static void print_name(void *item, cJSON *json, void *data)
{
    (void)json;
    (void)data;
    puts(name_of(item));
    message_free(item);
}

static int offer_list(struct api *api, const struct name_list *list, const char *prefix)
{
    bool takes_prefix = g_str_has_suffix(list->path, "=");
    g_autofree char *path = api_path(list->path, takes_prefix ? prefix : "", "");
    const struct pages_query query = {.path = path, .type = list->type};
    g_auto(api_response) response = {0};
    if (pages_each(api, &query, print_name, NULL, &response) == 0) return api_fail(&response);
    return EXIT_DONE;
}

/* Only the first page, because a service can have a million keys. They are sorted by name. */
static int offer_keys(struct api *api, const char *prefix)
{
    g_autofree char *service = key_name_service(prefix);
    const struct api_filter filters[] = {
        {"service", service}, {"prefix", prefix}, {"limit", KEYS_OFFERED_MAX}, {0}};
    g_autofree char *path = api_list_path("/v1/children", filters);
    g_auto(api_response) response = {0};
    api_get(api, path, &response);
    g_autoptr(GPtrArray) workers = page_decode(&response, &brood__child__descriptor);
    if (workers == NULL) return api_fail(&response);
    EACH_POINTER (const Brood__Child, worker, workers)
        puts(worker->name);
    return EXIT_DONE;
}

static int offer_names(const char *prefix, const char *kind)
{
    g_auto(GStrv) contexts = g_strcmp0(kind, "CONTEXT") == 0 ? context_names(NULL) : NULL;
    for (size_t i = 0; contexts != NULL && contexts[i] != NULL; i++)
        offer(prefix, contexts[i], "");
    global_options.output = OUTPUT_NAME;
    alarm(SERVER_LIMIT_S);
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = NULL;
    EACH_IN (const struct name_list, list, name_lists, G_N_ELEMENTS(name_lists)) {
        if (g_strcmp0(kind, list->kind) != 0) continue;
        if (api == NULL) api = api_open(&exit_code);
        if (api == NULL) return exit_code;
        if (strcmp(kind, "NAME") == 0 && resource_is_worker(prefix)) return offer_keys(api, prefix);
        exit_code = offer_list(api, list, prefix);
    }
    return exit_code;
}

/* An option such as --node takes the kind of name that it is called after. */
static int offer_values(const char *prefix, const struct cli_option *option)
{
    static const char *const formats[] = {"table", "wide", "json", "yaml", "name"};
    for (size_t i = 0; option->letter == 'o' && i < G_N_ELEMENTS(formats); i++)
        offer(prefix, formats[i], "");
    g_autofree char *kind = g_ascii_strup(option->name, -1);
    return strcmp(kind, "NAME") == 0 ? EXIT_DONE : offer_names(prefix, kind);
}

/* `words` are those before `prefix`, without the command's name. */
static int offer_for_command(const char *prefix, const struct command *command, char *const *words)
{
    g_autofree struct cli_option *options = command_accepted_options(command);
    int position = 0;
    const struct cli_option *open = NULL; /* the option whose value comes next */
    for (; *words != NULL; words++) {
        if (open == NULL && **words != '-') position++;
        open = open == NULL && options_need_value(options, *words) ? options_find(options, *words)
                                                                   : NULL;
    }
    if (open != NULL) return offer_values(prefix, open);
    if (position == 0) offer_commands(prefix, command);
    if (prefix[0] == '-') {
        offer_options(prefix, options);
        offer(prefix, "--help", "Show this help");
        return EXIT_DONE;
    }
    if (command_is_noun(command)) return EXIT_DONE;
    g_autofree char *kind = argument_kind(command->usage, position);
    return offer_names(prefix, kind);
}

static int run_complete(const struct invocation *call)
{
    /* The words before the last one, as the argv of a command line. */
    int argc = MAX(call->count, 1);
    g_autofree char **argv = g_new0(char *, (size_t)argc + 1);
    argv[0] = (char *)"brood";
    memcpy(argv + 1, call->arguments, (size_t)(argc - 1) * sizeof *argv);
    const char *prefix = call->count > 0 ? call->arguments[call->count - 1] : "";
    global_options_parse(global_options_end(argc, argv), argv, NULL); /* for --server */
    return offer_for_command(prefix, command_find(argv + 1), argv + 1);
}

const struct command complete_command = {
    .name = "complete",
    .usage = "[WORD...]",
    .description = "Prints the completions of the last word of a command line.",
    .api = API_NONE,
    .is_unparsed = true,
    .run = run_complete,
};
