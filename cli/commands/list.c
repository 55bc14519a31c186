/* ps: the children, problems first; show: whatever a name means. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/commands/workers.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "lib/model/json/yaml.h"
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

static char *list_path(bool with_specs)
{
    const struct api_filter filters[] = {{"service", options.service},
                                         {"supervisor", options.supervisor},
                                         {"group", options.group},
                                         {"node", options.node},
                                         {"state", options.state},
                                         {"prefix", options.prefix},
                                         {"about", options.about},
                                         {"specs", with_specs ? "true" : NULL},
                                         {0}};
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
                                    .filter = is_job, .has_specs = true},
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

/* One pass over the list. It keeps only the cells of the table, so that its memory does not depend
 * on the size of the children's JSON. */
struct pass {
    const struct column *columns;
    struct table *table;  /* NULL: the output is not a table */
    GString *text;        /* any other output that is not printed yet */
    GChecksum *checksum;  /* of the pages, with --watch */
    GHashTable *services; /* the names of those whose replicas are listed */
    struct usage_lookup usage;
    bool folds_workers; /* an on-demand service has one row in place of its workers */
    size_t pages, children;
};

static void pass_init(struct pass *pass, struct api *api)
{
    g_autofree char *path = list_path(false);
    *pass = (struct pass){.columns =
                              global_options.output == OUTPUT_WIDE ? wide_columns : child_columns,
                          .text = g_string_new(NULL),
                          .checksum = g_checksum_new(G_CHECKSUM_SHA256),
                          .services = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
                          .usage = {.api = api,
                                    .query = {.node = options.node,
                                              .service = options.service,
                                              .about = options.about}},
                          .folds_workers = strchr(path, '=') == NULL && options.meta == NULL};
    if (output_is_for_people()) pass->table = columns_table(pass->columns, NULL);
}

static void pass_clear(struct pass *pass)
{
    table_free(pass->table);
    g_string_free(pass->text, TRUE);
    g_checksum_free(pass->checksum);
    g_hash_table_unref(pass->services);
    usage_lookup_finish(&pass->usage);
}

static void add_row(struct pass *pass, const cJSON *item)
{
    columns_add_row(pass->table, pass->columns, item);
    table_rank_row(pass->table, state_rank(json_string(item, "state")));
}

/* Appends an item of the document {"items":[…],"next_cursor":null}, as JSON or YAML. */
static void append_item(struct pass *pass, cJSON *child)
{
    if (global_options.yaml) {
        g_autoptr(cJSON) list = cJSON_CreateObject();
        cJSON_AddItemReferenceToArray(cJSON_AddArrayToObject(list, "items"), child);
        g_autofree char *yaml = yaml_write(list);
        size_t repeated = pass->children == 0 ? 0 : strlen("---\nitems:\n");
        g_string_append(pass->text, yaml + repeated);
        return;
    }
    g_autofree char *json = cJSON_PrintUnformatted(child);
    g_string_append(pass->text, pass->children == 0 ? "{\"items\":[" : ",");
    g_string_append(pass->text, json);
}

static void add_child(struct pass *pass, cJSON *child)
{
    if (global_options.output == OUTPUT_JSON) {
        append_item(pass, child);
    } else if (global_options.output == OUTPUT_NAME) {
        g_string_append_printf(pass->text, "%s\n", name_of(child));
    } else if (!pass->folds_workers || json_string(child, "key") == NULL) {
        if (global_options.output == OUTPUT_WIDE) usage_lookup_add(&pass->usage, child);
        if (replica_service(child) != NULL)
            g_hash_table_add(pass->services, g_strdup(replica_service(child)));
        add_row(pass, child);
    }
    pass->children++;
}

static void add_page(cJSON *page, void *data)
{
    struct pass *pass = data;
    pass->pages++;
    if (options.watch) {
        g_autofree char *json = cJSON_PrintUnformatted(page);
        if (json != NULL) g_checksum_update(pass->checksum, (const guchar *)json, -1);
    }
    JSON_EACH (child, json_member(page, "items"))
        if (options.meta == NULL || has_wanted_meta(child)) add_child(pass, child);
    if (options.watch) return; /* it prints only a list that has changed */
    fputs(pass->text->str, stdout);
    g_string_truncate(pass->text, 0);
}

/* Warns of each listed service that is left on mixed revisions. The warning goes to stderr, so that
 * the table remains a table. */
static void warn_of_mixed(const struct pass *pass, const cJSON *services)
{
    fflush(stdout);
    JSON_EACH (item, services) {
        if (!json_true(item, "mixed") || !g_hash_table_contains(pass->services, name_of(item)))
            continue;
        g_autofree char *detail = service_mixed_detail(item), *advice = service_mixed_advice(item);
        fprintf(stderr, "warning: service %s has %s; %s\n", name_of(item), detail, advice);
    }
}

static void add_on_demand_rows(struct pass *pass, const cJSON *services)
{
    JSON_EACH (service, services) {
        if (!json_true(service, "on_demand")) continue;
        g_autofree char *summary =
            g_strdup_printf("on demand: %.0f awake, %.0f asleep", json_number(service, "replicas"),
                            json_number(service, "sleeping"));
        cJSON_AddStringToObject(service, "reason", summary);
        add_row(pass, service);
        g_hash_table_add(pass->services, g_strdup(name_of(service)));
    }
}

static bool is_mixed_or_on_demand(const cJSON *service)
{
    return json_true(service, "mixed") || json_true(service, "on_demand");
}

static int print_table(struct api *api, struct pass *pass)
{
    bool wide = global_options.output == OUTPUT_WIDE;
    g_auto(api_response) services = {0};
    if (pass->folds_workers || g_hash_table_size(pass->services) > 0) {
        const char *path = wide ? "/v1/services?specs" : "/v1/services";
        if (!pages_get_under(api, path, "items", is_mixed_or_on_demand, &services))
            return api_fail(&services);
    }
    if (pass->folds_workers) add_on_demand_rows(pass, pages_items(&services));
    usage_lookup_finish(&pass->usage);
    table_sort(pass->table);
    g_autofree char *text =
        table_format(pass->table, terminal_has_colours(), wide ? 0 : terminal_width());
    if (options.watch && terminal_has_colours()) fputs("\033[H\033[2J\033[3J", stdout);
    fputs(text, stdout);
    warn_of_mixed(pass, pages_items(&services));
    if (options.watch && !terminal_has_colours()) putchar('\n');
    return EXIT_DONE;
}

static int print_rest(struct api *api, struct pass *pass)
{
    if (pass->table != NULL) return print_table(api, pass);
    fputs(pass->text->str, stdout);
    if (global_options.output != OUTPUT_JSON) return EXIT_DONE;
    if (pass->children == 0) show_json_text("{\"items\":[],\"next_cursor\":null}");
    else puts(global_options.yaml ? "next_cursor: null" : "],\"next_cursor\":null}");
    return EXIT_DONE;
}

static int run_ps(const struct invocation *call)
{
    options.about = call->arguments[0];
    g_autofree char *path =
        list_path(global_options.output == OUTPUT_JSON || global_options.output == OUTPUT_WIDE);
    g_autofree char *shown = NULL;
    uint64_t index = 0;
    for (;;) {
        __attribute__((cleanup(pass_clear))) struct pass pass;
        pass_init(&pass, call->api);
        g_auto(api_response) response = {0};
        if (!pages_each(call->api, path, index, WATCH_QUERY_MS, add_page, &pass, &response))
            return api_fail(&response);
        const char *checksum = g_checksum_get_string(pass.checksum);
        int exit_code = EXIT_DONE;
        if (g_strcmp0(checksum, shown) != 0) exit_code = print_rest(call->api, &pass);
        fflush(stdout);
        if (!options.watch || exit_code != EXIT_DONE) return exit_code;
        if (ferror(stdout)) return EXIT_FAILED;
        g_free(shown);
        shown = g_strdup(checksum);
        index = pass.pages > 1 ? 0 : MAX(response.index, 1);
        g_usleep((pass.pages > 1 ? WATCH_PAGES_MS : WATCH_PAUSE_MS) * 1000);
    }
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
    if (!pages_get(api, path, &replicas)) return api_fail(&replicas);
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
