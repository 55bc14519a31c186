/* name ls, name group: list names, groups and their members; join or leave a group. */
#include "cli/command.h"
#include "cli/output/show.h"
#include <stdio.h>

static void add_group_row(struct table *table, const void *item)
{
    const Brood__Group *group = item;
    table_add(table, group->name);
    cell_number(table, group->members);
    cell_number(table, group->running);
}

static const struct columns group_columns = {
    .type = &brood__group__descriptor,
    .headings = {"NAME", "MEMBERS", "RUNNING"},
    .add_row = add_group_row,
};

static void print_change(bool joins, const char *group, const char *name)
{
    g_autoptr(cJSON) json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, "group", group);
    cJSON_AddStringToObject(json, "name", name);
    cJSON_AddStringToObject(json, "action", joins ? "join" : "leave");
    if (global_options.output == OUTPUT_JSON) show_json(json);
    else if (global_options.output == OUTPUT_NAME) puts(name);
    else printf("%s %s %s\n", name, joins ? "is in" : "has left", group);
}

static int run_change(const struct invocation *call)
{
    bool joins = call->command == &groups_join_command;
    const char *group = call->arguments[0], *name = call->arguments[1];
    g_auto(api_response) response = {0};
    g_autofree char *group_text = url_encode(group), *name_text = url_encode(name);
    g_autofree char *path = g_strdup_printf("/v1/groups/%s/members/%s", group_text, name_text);
    struct api_request request = {.method = joins ? "PUT" : "DELETE", .path = path};
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    print_change(joins, group, name);
    return EXIT_DONE;
}

static int run_members(const struct invocation *call)
{
    g_autofree char *path = api_path("/v1/groups/", call->arguments[0], "");
    return show_list(call->api,
                     &(struct listing){.path = path, .columns = &place_columns, .key = "members"});
}

const struct command names_command = {
    .name = "name ls",
    .summary = "List the names and their addresses",
    .usage = "[OPTION...]",
    .description = "Lists the children and the registered names, with their addresses and ports.",
    .run = run_listing,
    .data = &(const struct listing){.path = "/v1/names", .columns = &place_columns},
};

const struct command groups_command = {
    .name = "name group ls",
    .summary = "List the groups",
    .usage = "[OPTION...]",
    .description = "Lists the groups and counts their members.",
    .run = run_listing,
    .data = &(const struct listing){.path = "/v1/groups", .columns = &group_columns},
};

const struct command groups_show_command = {
    .name = "name group show",
    .summary = "List the members of a group",
    .usage = "GROUP [OPTION...]",
    .description = "Lists the members of a group, and where they run.",
    .arguments = {1, 1},
    .run = run_members,
};

const struct command groups_join_command = {
    .name = "name group join",
    .summary = "Add a child to a group",
    .usage = "GROUP NAME [OPTION...]",
    .description = "Adds a child to a group. Membership survives restarts and moves.",
    .arguments = {2, 2},
    .run = run_change,
};

const struct command groups_leave_command = {
    .name = "name group leave",
    .summary = "Remove a child from a group",
    .usage = "GROUP NAME [OPTION...]",
    .description = "Undoes 'brood name group join'.",
    .arguments = {2, 2},
    .run = run_change,
};
