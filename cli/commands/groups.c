/* groups: the groups and their members, and to join and leave one. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/pages.h"
#include <stdio.h>
#include <string.h>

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
    show_table(table);
}

static void print_members(const cJSON *members)
{
    static const char *const headings[] = {"NAME", "STATE", "NODE", "ADDRESS", "PORTS", NULL};
    struct table *table = table_new(headings);
    const cJSON *member = NULL;
    cJSON_ArrayForEach(member, members)
    {
        const char *state = json_text(member, "state");
        g_autofree char *ports = pairs_text(json_member(member, "ports"));
        table_add(table, json_text(member, "name"));
        table_add_coloured(table, state, state_colour(state));
        table_add(table, json_text(member, "node"));
        table_add(table, json_text(member, "address"));
        table_add(table, ports);
    }
    show_table(table);
}

static int change(const char *method, const char *group, const char *name)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    reply_autoclear struct reply reply = {0};
    g_autofree char *group_text = encoded(group), *name_text = encoded(name);
    g_autofree char *path = g_strdup_printf("/v1/groups/%s/members/%s", group_text, name_text);
    struct question question = {.method = method, .path = path};
    if (!api_ask(api, &question, &reply)) exit_code = reply_fail(&reply);
    else printf("%s %s %s\n", name, strcmp(method, "PUT") == 0 ? "is in" : "has left", group);
    return exit_code;
}

int groups_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[OPTION...] [GROUP | join GROUP NAME | leave GROUP NAME]",
        .summary =
            "Lists the groups, or the members of GROUP and where they run. 'join' adds a child\n"
            "to a group, and 'leave' undoes a join. Membership survives restarts and moves.\n\n"
            "  brood groups web",
        .arguments_max = 3};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    const char *word = line.count > 0 ? line.arguments[0] : NULL;
    bool joins = line.count == 3 && strcmp(word, "join") == 0;
    bool leaves = line.count == 3 && strcmp(word, "leave") == 0;
    if (line.count > 1 && !joins && !leaves) {
        return command_fail(EXIT_USAGE, "groups takes a group's name, 'join GROUP NAME' or "
                                        "'leave GROUP NAME'");
    }
    if (joins || leaves)
        return change(joins ? "PUT" : "DELETE", line.arguments[1], line.arguments[2]);
    if (word == NULL) return show_list("/v1/groups", "items", print_groups);
    g_autofree char *path = api_path("/v1/groups/", word, "");
    return show_list(path, "members", print_members);
}
