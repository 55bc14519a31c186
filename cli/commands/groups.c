/* groups: the groups and their members, and to join and leave one. */
#include "cli/command.h"
#include "cli/pages.h"
#include "cli/show.h"
#include "cli/table.h"
#include <stdio.h>
#include <string.h>

static void print_table(struct table *table)
{
    g_autofree char *text = table_format(table, terminal_has_colours(), terminal_width());
    fputs(text, stdout);
    table_free(table);
}

static void print_groups(const cJSON *groups)
{
    static const char *const headings[] = {"NAME", "MEMBERS", "RUNNING", NULL};
    struct table *table = table_new(headings);
    const cJSON *group = NULL;
    cJSON_ArrayForEach(group, groups)
    {
        table_add(table, json_text(group, "name"));
        table_add_format(table, "%.0f", json_number(group, "members"));
        table_add_format(table, "%.0f", json_number(group, "running"));
    }
    print_table(table);
}

static void print_members(const cJSON *members)
{
    static const char *const headings[] = {"NAME", "STATE", "NODE", "ADDRESS", "PORTS", NULL};
    struct table *table = table_new(headings);
    const cJSON *member = NULL;
    cJSON_ArrayForEach(member, members)
    {
        const char *state = json_text(member, "state");
        g_autofree char *ports = pairs_text(cJSON_GetObjectItemCaseSensitive(member, "ports"));
        table_add(table, json_text(member, "name"));
        table_add_coloured(table, state, state_colour(state));
        table_add(table, json_text(member, "node"));
        table_add(table, json_text(member, "address"));
        table_add(table, ports);
    }
    print_table(table);
}

/* Fetches `path`, a list under `key`, and prints it as asked. */
static int show(struct api *api, const char *path, const char *key, void (*print)(const cJSON *))
{
    int exit_code = EXIT_DONE;
    struct reply reply = {0};
    const cJSON *item = NULL;
    if (!pages_get_under(api, path, key, &reply)) {
        exit_code = reply_fail(&reply);
    } else if (global_options.output == OUTPUT_JSON) {
        printf("%s\n", reply.body);
    } else if (global_options.output == OUTPUT_NAME) {
        cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(reply.json, key))
            printf("%s\n", json_text(item, "name"));
    } else {
        print(cJSON_GetObjectItemCaseSensitive(reply.json, key));
    }
    reply_clear(&reply);
    return exit_code;
}

static int change(struct api *api, const char *method, const char *group, const char *name)
{
    int exit_code = EXIT_DONE;
    struct reply reply = {0};
    g_autofree char *group_text = encoded(group), *name_text = encoded(name);
    g_autofree char *path = g_strdup_printf("/v1/groups/%s/members/%s", group_text, name_text);
    struct question question = {.method = method, .path = path};
    if (!api_ask(api, &question, &reply)) exit_code = reply_fail(&reply);
    else printf("%s %s %s\n", name, strcmp(method, "PUT") == 0 ? "is in" : "has left", group);
    reply_clear(&reply);
    return exit_code;
}

int groups_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[OPTION...] [GROUP | join GROUP NAME | leave GROUP NAME]",
        .summary = "Lists the groups, or the members of one with their places; a child joins a "
                   "group, or leaves one\nthat it has joined. It stays a member through restarts "
                   "and moves.\n\n  brood groups web",
        .arguments_max = 3};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    const char *word = line.count > 0 ? line.arguments[0] : NULL;
    bool joins = line.count == 3 && strcmp(word, "join") == 0;
    bool leaves = line.count == 3 && strcmp(word, "leave") == 0;
    if (line.count > 1 && !joins && !leaves) {
        return command_fail(EXIT_USAGE, "groups takes a group's name, 'join GROUP NAME' or "
                                        "'leave GROUP NAME'");
    }
    struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    if (joins || leaves) {
        exit_code = change(api, joins ? "PUT" : "DELETE", line.arguments[1], line.arguments[2]);
    } else if (word != NULL) {
        g_autofree char *name = encoded(word);
        g_autofree char *path = g_strconcat("/v1/groups/", name, NULL);
        exit_code = show(api, path, "members", print_members);
    } else {
        exit_code = show(api, "/v1/groups", "items", print_groups);
    }
    api_close(api);
    return exit_code;
}
