/* ps: the children, problems first; show: one of them. */
#include "base/clock.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/pages.h"
#include <stdio.h>
#include <string.h>

#define WATCH_QUERY_MS 30000
#define WATCH_PAGES_MS 2000 /* with more than one page a change in a later one wakes nobody */
#define WATCH_PAUSE_MS 100
#define SHOWN_EVENTS 15

static gboolean option_watch;
static char *option_supervisor, *option_group, *option_node, *option_state, *option_prefix;
static char **option_meta;

static const GOptionEntry list_options[] = {
    {"watch", 'w', 0, G_OPTION_ARG_NONE, &option_watch, "Print the list again whenever it changes",
     NULL},
    {"supervisor", 0, 0, G_OPTION_ARG_FILENAME, &option_supervisor, "Filter by supervisor", "NAME"},
    {"group", 'g', 0, G_OPTION_ARG_FILENAME, &option_group, "Filter by group", "NAME"},
    {"node", 'n', 0, G_OPTION_ARG_FILENAME, &option_node, "Filter by node", "NAME"},
    {"state", 0, 0, G_OPTION_ARG_FILENAME, &option_state, "Filter by state", "STATE"},
    {"prefix", 0, 0, G_OPTION_ARG_FILENAME, &option_prefix, "Filter by name prefix", "TEXT"},
    {"meta", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &option_meta,
     "Filter by a metadata entry (repeatable)", "KEY[=VALUE]"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

static char *list_path(void)
{
    const struct {
        const char *name, *value;
    } filters[] = {{"supervisor", option_supervisor},
                   {"group", option_group},
                   {"node", option_node},
                   {"state", option_state},
                   {"prefix", option_prefix}};
    GString *path = g_string_new("/v1/children");
    for (size_t i = 0; i < G_N_ELEMENTS(filters); i++) {
        if (filters[i].value == NULL) continue;
        g_autofree char *value = encoded(filters[i].value);
        g_string_append_printf(path, "%c%s=%s", strchr(path->str, '?') == NULL ? '?' : '&',
                               filters[i].name, value);
    }
    return g_string_free(path, FALSE);
}

static void add_positive(struct table *table, const cJSON *json, const char *field)
{
    double number = json_number(json, field);
    if (number > 0) table_add_format(table, "%.0f", number);
    else table_add(table, NULL);
}

static void add_wide(struct table *table, const cJSON *child)
{
    const cJSON *spec = json_member(child, "spec");
    g_autofree char *ports = pairs_text(json_member(child, "ports"));
    g_autofree char *groups = words_text(json_member(spec, "groups"));
    g_autofree char *meta = pairs_text(json_member(spec, "meta"));
    g_autofree char *command = words_text(json_member(spec, "command"));
    add_positive(table, child, "epoch");
    add_positive(table, child, "incarnation");
    add_positive(table, child, "generation");
    table_add(table, json_text(child, "address"));
    table_add(table, ports);
    table_add(table, json_text(spec, "supervisor"));
    table_add(table, groups);
    table_add(table, meta);
    table_add(table, command);
}

static char *children_table(const cJSON *items, bool wide)
{
    static const char *const narrow_headings[] = {"NAME",     "STATE", "NODE",   "PID",
                                                  "RESTARTS", "SINCE", "REASON", NULL};
    static const char *const wide_headings[] = {
        "NAME",   "STATE",       "NODE",       "PID",     "RESTARTS", "SINCE",
        "EPOCH",  "INCARNATION", "GENERATION", "ADDRESS", "PORTS",    "SUPERVISOR",
        "GROUPS", "META",        "COMMAND",    "REASON",  NULL};
    struct table *table = table_new(wide ? wide_headings : narrow_headings);
    g_autoptr(GPtrArray) children = problems_first(items);
    int64_t now_ms = (int64_t)clock_wall_ms();
    for (guint i = 0; i < children->len; i++) {
        const cJSON *child = g_ptr_array_index(children, i);
        const char *state = json_text(child, "state");
        g_autofree char *since = running_text(child, now_ms);
        table_add(table, name_of(child));
        table_add_coloured(table, state, state_colour(state));
        table_add(table, json_text(child, "node"));
        add_positive(table, child, "pid");
        table_add_format(table, "%.0f", json_number(child, "restarts"));
        table_add(table, since);
        if (wide) add_wide(table, child);
        table_add(table, json_text(child, "reason"));
    }
    char *text = table_format(table, terminal_has_colours(), wide ? 0 : terminal_width());
    table_free(table);
    return text;
}

static bool has_wanted_meta(const cJSON *child)
{
    for (char **wanted = option_meta; *wanted != NULL; wanted++) {
        g_auto(GStrv) pair = g_strsplit(*wanted, "=", 2);
        const char *value = json_text(json_member(child, "meta"), pair[0]);
        if (value == NULL || (pair[1] != NULL && strcmp(value, pair[1]) != 0)) return false;
    }
    return true;
}

/* The servers keep `meta` packed and have no index of it, so this filter is the client's. */
static void filter_by_meta(struct reply *reply)
{
    cJSON *items = json_member(reply->json, "items");
    for (cJSON *child = cJSON_GetArrayItem(items, 0), *next = NULL; child != NULL; child = next) {
        next = child->next;
        if (!has_wanted_meta(child)) cJSON_Delete(cJSON_DetachItemViaPointer(items, child));
    }
    g_free(reply->body);
    reply->body = cJSON_PrintUnformatted(reply->json);
}

static void print_children(struct reply *reply)
{
    if (option_meta != NULL) filter_by_meta(reply);
    const cJSON *items = pages_items(reply), *item = NULL;
    switch (global_options.output) {
    case OUTPUT_JSON: printf("%s\n", reply->body); break;
    case OUTPUT_NAME: cJSON_ArrayForEach(item, items) printf("%s\n", name_of(item)); break;
    case OUTPUT_TABLE:
    case OUTPUT_WIDE: {
        g_autofree char *text = children_table(items, global_options.output == OUTPUT_WIDE);
        if (option_watch && terminal_has_colours()) fputs("\033[H\033[2J\033[3J", stdout);
        fputs(text, stdout);
        if (option_watch && !terminal_has_colours()) putchar('\n');
        break;
    }
    }
    fflush(stdout);
}

static int watch_children(struct api *api, const char *path)
{
    uint64_t index = 0;
    for (;;) {
        reply_autoclear struct reply reply = {0};
        if (!pages_get(api, path, index, WATCH_QUERY_MS, &reply)) return reply_fail(&reply);
        bool news = reply.index != index;
        index = MAX(reply.index, 1);
        bool many = cJSON_GetArraySize(pages_items(&reply)) > 1000;
        if (news) print_children(&reply);
        if (ferror(stdout)) return EXIT_FAILED;
        if (many) index = 0;
        g_usleep((many ? WATCH_PAGES_MS : WATCH_PAUSE_MS) * 1000);
    }
}

int list_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "[OPTION...]",
                                .summary = "Lists the children, problems first.",
                                .options = list_options};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = list_path();
    if (option_watch) return watch_children(api, path);
    reply_autoclear struct reply reply = {0};
    if (!pages_get(api, path, 0, 0, &reply)) return reply_fail(&reply);
    print_children(&reply);
    return EXIT_DONE;
}

/* The newest ones, newest last. */
static void show_events(const struct reply *reply)
{
    const cJSON *items = pages_items(reply), *event = NULL;
    int skip = cJSON_GetArraySize(items) - SHOWN_EVENTS;
    if (cJSON_GetArraySize(items) > 0) puts("events");
    cJSON_ArrayForEach(event, items)
    {
        if (skip-- > 0) continue;
        g_autofree char *text = event_line(event);
        printf("  %s\n", text);
    }
}

int show_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "NAME",
                                .summary = "Shows a child's status, spec and recent events.",
                                .arguments_min = 1,
                                .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = api_path("/v1/children/", line.arguments[0], "");
    g_autofree char *events_path = g_strconcat(path, "/events", NULL);
    reply_autoclear struct reply reply = {0}, events = {0};
    if (!api_get(api, path, &reply)) {
        exit_code = reply_fail(&reply);
    } else if (global_options.output == OUTPUT_JSON) {
        printf("%s\n", reply.body);
    } else if (global_options.output == OUTPUT_NAME) {
        printf("%s\n", name_of(reply.json));
    } else {
        show_child(reply.json);
        if (api_get(api, events_path, &events)) show_events(&events);
    }
    return exit_code;
}
