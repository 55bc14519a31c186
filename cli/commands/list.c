/* ps: the children, problems first; show: whatever a name means. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/commands/workers.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include <stdio.h>
#include <string.h>

#define WATCH_QUERY_MS 30000
#define WATCH_PAGES_MS 2000 /* poll: a blocking query misses changes after the first page */
#define WATCH_PAUSE_MS 100
#define SHOWN_EVENTS 15

static struct {
    bool watch;
    char *service, *supervisor, *group, *node, *state, *prefix;
    char **meta;
    char *key;
    const char *about; /* the argument; may be NULL */
} options;

static const struct cli_option ps_options[] = {
    {"watch", 0, OPTION_FLAG(&options.watch), "Print the list again whenever it changes"},
    {"service", 0, OPTION_TEXT(&options.service, "NAME"), "Filter by service"},
    {"supervisor", 0, OPTION_TEXT(&options.supervisor, "NAME"), "Filter by supervisor"},
    {"group", 'g', OPTION_TEXT(&options.group, "NAME"), "Filter by group"},
    {"node", 0, OPTION_TEXT(&options.node, "NAME"), "Filter by node"},
    {"state", 0, OPTION_TEXT(&options.state, "STATE"), "Filter by state"},
    {"prefix", 0, OPTION_TEXT(&options.prefix, "TEXT"), "Filter by name prefix"},
    {"meta", 0, OPTION_TEXTS(&options.meta, "KEY[=VALUE]"),
     "Filter by a metadata entry (repeatable)"},
    {0},
};

static char *list_path(void)
{
    const struct api_filter filters[] = {
        {"service", options.service}, {"supervisor", options.supervisor},
        {"group", options.group},     {"node", options.node},
        {"state", options.state},     {"prefix", options.prefix},
        {"about", options.about},     {0}};
    return api_list_path("/v1/children", filters);
}

static void cell_since(struct table *table, const cJSON *child)
{
    g_autofree char *text = running_text(child, api_server_time_ms());
    table_add(table, text);
}

static void cell_child_state(struct table *table, const cJSON *child)
{
    if (json_true(json_member(child, "schedule"), "paused"))
        table_add_format(table, "%s,paused", json_string_or_empty(child, "state"));
    else cell_state(table, json_member(child, "state"));
}

static const struct column child_columns[] = {
    {"NAME", "spec.name", cell_text},      {"STATE", NULL, cell_child_state},
    {"NODE", "node", cell_text},           {"PID", "pid", cell_positive},
    {"RESTARTS", "restarts", cell_number}, {"SINCE", NULL, cell_since},
    {"REASON", "reason", cell_text},       {0},
};

static bool is_job(const cJSON *child)
{
    return json_is(json_member(child, "spec"), "restart", "temporary");
}

const struct command jobs_command = {
    .name = "job ls",
    .summary = "List the jobs",
    .usage = "[OPTION...]",
    .description = "Lists the children that run to completion, once or on a schedule.",
    .run = run_listing,
    .data = &(const struct listing){"/v1/children", child_columns, .problems_first = true,
                                    .filter = is_job},
};

static const struct column wide_columns[] = {
    {"NAME", "spec.name", cell_text},
    {"STATE", NULL, cell_child_state},
    {"NODE", "node", cell_text},
    {"PID", "pid", cell_positive},
    {"RESTARTS", "restarts", cell_number},
    {"SINCE", NULL, cell_since},
    {"CPU", "usage.cpu_millis", cell_cpu},
    {"MEMORY", "usage.memory_bytes", cell_bytes},
    {"EPOCH", "epoch", cell_positive},
    {"INCARNATION", "incarnation", cell_positive},
    {"REVISION", "revision", cell_positive},
    {"KEY", "key", cell_text},
    {"ADDRESS", "address", cell_text},
    {"PORTS", "ports", cell_pairs},
    {"SUPERVISOR", "spec.supervisor", cell_text},
    {"GROUPS", "spec.groups", cell_words},
    {"META", "spec.meta", cell_pairs},
    {"COMMAND", "spec.command", cell_words},
    {"REASON", "reason", cell_text},
    {0},
};

static const struct column replica_columns[] = {
    {"REPLICA", "name", cell_text},        {"STATE", "state", cell_state},
    {"REVISION", "revision", cell_number}, {"NODE", "node", cell_text},
    {"RESTARTS", "restarts", cell_number}, {"SINCE", NULL, cell_since},
    {"CPU", "usage.cpu_millis", cell_cpu}, {"MEMORY", "usage.memory_bytes", cell_bytes},
    {"REASON", "reason", cell_text},       {0},
};

static char *children_table(cJSON *items, bool wide)
{
    sort_problems_first(items);
    struct table *table = columns_table(wide ? wide_columns : child_columns, items);
    char *text = table_format(table, terminal_has_colours(), wide ? 0 : terminal_width());
    table_free(table);
    return text;
}

/* The servers keep `meta` packed and have no index of it, so this filter is the client's. */
static bool has_wanted_meta(const cJSON *child)
{
    for (char **wanted = options.meta; *wanted != NULL; wanted++) {
        g_auto(GStrv) pair = g_strsplit(*wanted, "=", 2);
        const char *value = json_string(json_member(child, "meta"), pair[0]);
        if (value == NULL || (pair[1] != NULL && strcmp(value, pair[1]) != 0)) return false;
    }
    return true;
}

/* Warns of each service of these children that is left on mixed revisions. The warning goes to
 * stderr, so that the table remains a table. */
static void warn_of_mixed(struct api *api, const cJSON *children)
{
    g_autoptr(GHashTable) listed = g_hash_table_new(g_str_hash, g_str_equal);
    JSON_EACH (item, children)
        if (replica_service(item) != NULL) g_hash_table_add(listed, (char *)replica_service(item));
    g_auto(api_response) services = {0};
    if (g_hash_table_size(listed) == 0 || !pages_get(api, "/v1/services", 0, 0, &services)) return;
    fflush(stdout);
    JSON_EACH (item, pages_items(&services)) {
        if (!json_true(item, "mixed") || !g_hash_table_contains(listed, name_of(item))) continue;
        g_autofree char *detail = service_mixed_detail(item), *advice = service_mixed_advice(item);
        fprintf(stderr, "warning: service %s has %s; %s\n", name_of(item), detail, advice);
    }
}

/* Replaces the workers of each on-demand service with one row, unless the list is filtered. */
static void fold_workers(struct api *api, cJSON *items)
{
    g_autofree char *path = list_path();
    g_auto(api_response) services = {0};
    if (strchr(path, '=') != NULL || options.meta != NULL ||
        !pages_get(api, "/v1/services", 0, 0, &services))
        return;
    for (cJSON *child = cJSON_GetArrayItem(items, 0), *next = NULL; child != NULL; child = next) {
        next = child->next;
        if (json_string(child, "key") != NULL)
            cJSON_Delete(cJSON_DetachItemViaPointer(items, child));
    }
    JSON_EACH (service, pages_items(&services)) {
        if (!json_true(service, "on_demand")) continue;
        g_autofree char *summary =
            g_strdup_printf("on demand: %.0f awake, %.0f asleep", json_number(service, "replicas"),
                            json_number(service, "sleeping"));
        cJSON *row = cJSON_Duplicate(service, true);
        cJSON_AddStringToObject(row, "reason", summary);
        cJSON_AddItemToArray(items, row);
    }
}

static void print_children(struct api *api, struct api_response *response)
{
    if (options.meta != NULL) pages_filter(response, has_wanted_meta);
    cJSON *items = json_member(response->json, "items");
    switch (global_options.output) {
    case OUTPUT_JSON: show_json_text(response->body); break;
    case OUTPUT_NAME:
        JSON_EACH (item, items)
            printf("%s\n", name_of(item));
        break;
    case OUTPUT_TABLE:
    case OUTPUT_WIDE: {
        struct usage_query query = {
            .node = options.node, .service = options.service, .about = options.about};
        if (global_options.output == OUTPUT_WIDE) usage_add_to_children(api, &query, items);
        fold_workers(api, items);
        g_autofree char *text = children_table(items, global_options.output == OUTPUT_WIDE);
        if (options.watch && terminal_has_colours()) fputs("\033[H\033[2J\033[3J", stdout);
        fputs(text, stdout);
        warn_of_mixed(api, items);
        if (options.watch && !terminal_has_colours()) putchar('\n');
        break;
    }
    }
    fflush(stdout);
}

static int watch_children(struct api *api, const char *path)
{
    uint64_t index = 0;
    g_autofree char *shown = NULL;
    for (;;) {
        g_auto(api_response) response = {0};
        if (!pages_get(api, path, index, WATCH_QUERY_MS, &response)) return api_fail(&response);
        bool changed = g_strcmp0(response.body, shown) != 0;
        g_free(shown);
        shown = g_strdup(response.body);
        index = MAX(response.index, 1);
        bool many = cJSON_GetArraySize(pages_items(&response)) > 1000;
        if (changed) print_children(api, &response);
        if (ferror(stdout)) return EXIT_FAILED;
        if (many) index = 0;
        g_usleep((many ? WATCH_PAGES_MS : WATCH_PAUSE_MS) * 1000);
    }
}

static int run_ps(const struct invocation *call)
{
    options.about = call->arguments[0];
    g_autofree char *path = list_path();
    if (options.watch) return watch_children(call->api, path);
    g_auto(api_response) response = {0};
    if (!pages_get(call->api, path, 0, 0, &response)) return api_fail(&response);
    print_children(call->api, &response);
    return EXIT_DONE;
}

const struct command ps_command = {
    .name = "ps",
    .summary = "List the children, problems first",
    .usage = "[NAME] [OPTION...]",
    .description = "Lists the children, problems first. An on-demand service has one line;\n"
                   "specify its name to list the workers that are awake." ANY_NAME_HELP,
    .arguments = {0, 1},
    .options = {ps_options},
    .run = run_ps,
};

/* Prints the most recent events, oldest first. */
static void show_events(const struct api_response *response)
{
    const cJSON *items = pages_items(response);
    int skip = cJSON_GetArraySize(items) - SHOWN_EVENTS;
    if (cJSON_GetArraySize(items) > 0) puts("events");
    JSON_EACH (event, items) {
        if (skip-- > 0) continue;
        g_autofree char *text = event_line(event);
        printf("  %s\n", text);
    }
}

static int print_service(struct api *api, const struct resource *resource)
{
    if (json_true(resource->service, "on_demand")) {
        show_service(resource->service);
        return EXIT_DONE;
    }
    g_autofree char *path = resource_replicas_path(resource);
    g_auto(api_response) replicas = {0};
    if (!pages_get(api, path, 0, 0, &replicas)) return api_fail(&replicas);
    cJSON *items = json_member(replicas.json, "items");
    usage_add_to_children(api, &(struct usage_query){.service = resource->name}, items);
    show_service(resource->service);
    putchar('\n');
    sort_problems_first(items);
    show_table(columns_table(replica_columns, items));
    return EXIT_DONE;
}

/* Prints the row that a node or supervisor has in its list, and then its children. */
static int show_with_children(const struct invocation *call, const struct listing *listing,
                              const char *name)
{
    g_autofree char *pattern = g_strconcat(listing->path, "/{}", NULL);
    g_auto(api_response) response = {0};
    if (!api_read(call->api, pattern, name, &response)) return api_fail(&response);
    if (!output_is_for_people()) return show_outcome(name, response.body, "");
    g_autoptr(cJSON) one = cJSON_CreateArrayReference(response.json);
    show_table(columns_table(listing->columns, one));
    putchar('\n');
    return run_ps(call);
}

static const struct cli_option show_options[] = {
    {"worker", 0, OPTION_TEXT(&options.key, "KEY"),
     "Show this key of an on-demand service, without waking it"},
    {0},
};

static int run_show(const struct invocation *call)
{
    if (options.key != NULL) return workers_show(call->api, call->arguments[0], options.key);
    g_autoptr(cJSON) meaning = NULL;
    int exit_code = resource_identify(call->api, call->arguments[0], false, &meaning);
    if (exit_code != EXIT_DONE) return exit_code;
    if (json_is(meaning, "kind", "rollout")) return deployments_command.run(call);
    if (json_is(meaning, "kind", "node"))
        return show_with_children(call, nodes_command.data, name_of(meaning));
    if (json_is(meaning, "kind", "supervisor"))
        return show_with_children(call, supervisors_command.data, name_of(meaning));
    resource_autoclear struct resource resource = {.name = name_of(meaning)};
    g_auto(api_response) response = {0}, events = {0};
    exit_code = resource_get(call->api, &resource, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    if (global_options.output == OUTPUT_JSON) {
        show_json_text(response.body);
    } else if (global_options.output == OUTPUT_NAME) {
        printf("%s\n", name_of(response.json));
    } else if (resource.service != NULL) {
        exit_code = print_service(call->api, &resource);
    } else {
        g_autofree char *path = resource_path(&resource, "/events");
        g_autoptr(cJSON) children = cJSON_CreateArray();
        cJSON_AddItemToArray(children, g_steal_pointer(&response.json));
        usage_add_to_children(call->api, &(struct usage_query){.name = resource.name}, children);
        show_child(children->child);
        if (api_get(call->api, path, &events)) show_events(&events);
    }
    return exit_code;
}

const struct command show_command = {
    .name = "show",
    .summary = "Show a service, child, rollout, supervisor or node",
    .usage = "NAME [OPTION...]",
    .description = "Shows a child's status, resource usage, spec and recent events. For any other\n"
                   "name, shows its status and its children." ANY_NAME_HELP,
    .arguments = {1, 1},
    .options = {show_options},
    .run = run_show,
};
