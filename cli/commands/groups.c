/* groups: lists groups and their members; joins or leaves a group. */
#include "cli/command.h"
#include "cli/output/show.h"
#include <stdio.h>
#include <string.h>

static const struct column group_columns[] = {
    {"NAME", "name", cell_text},
    {"MEMBERS", "members", cell_number},
    {"RUNNING", "running", cell_number},
    {0},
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

static int change(struct api *api, bool joins, const char *group, const char *name)
{
    g_auto(api_response) response = {0};
    g_autofree char *group_text = url_encode(group), *name_text = url_encode(name);
    g_autofree char *path = g_strdup_printf("/v1/groups/%s/members/%s", group_text, name_text);
    struct api_request request = {.method = joins ? "PUT" : "DELETE", .path = path};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    print_change(joins, group, name);
    return EXIT_DONE;
}

static int run_groups(const struct invocation *call)
{
    const char *word = call->count > 0 ? call->arguments[0] : NULL;
    bool joins = call->count == 3 && strcmp(word, "join") == 0;
    bool leaves = call->count == 3 && strcmp(word, "leave") == 0;
    if (call->count > 1 && !joins && !leaves) {
        return command_fail(
            EXIT_USAGE,
            "invalid arguments: expected a group name, 'join GROUP NAME' or 'leave GROUP NAME'");
    }
    if (joins || leaves) return change(call->api, joins, call->arguments[1], call->arguments[2]);
    if (word == NULL)
        return show_list(call->api,
                         &(struct listing){.path = "/v1/groups", .columns = group_columns});
    g_autofree char *path = api_path("/v1/groups/", word, "");
    return show_list(call->api,
                     &(struct listing){.path = path, .columns = place_columns, .key = "members"});
}

const struct command groups_command = {
    .name = "groups",
    .summary = "List, join or leave groups",
    .usage = "[OPTION...] [GROUP | join GROUP NAME | leave GROUP NAME]",
    .description = "Lists the groups, or the members of GROUP and where they run. 'join' adds a\n"
                   "child to a group, and 'leave' undoes a join. Membership survives restarts\n"
                   "and moves.\n\n"
                   "  brood groups web",
    .arguments = {0, 3},
    .run = run_groups,
};
