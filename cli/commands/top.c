/* top: the resource usage of nodes and children. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"
#include "cli/resource.h"
#include <stdio.h>
#include <string.h>

static struct {
    char *node, *service, *sort;
    int64_t timeout_ms;
} options;

static const struct cli_option top_options[] = {
    {"node", 0, OPTION_TEXT(&options.node, "NAME"), "Filter by node"},
    {"service", 0, OPTION_TEXT(&options.service, "NAME"), "Filter by service"},
    {"sort", 0, OPTION_TEXT(&options.sort, "KEY"), "Sort by cpu (the default), memory or name"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for agents (default: " G_STRINGIFY(USAGE_TIMEOUT_MS) "ms)"},
    {0},
};

/* Children are sorted by these fields, largest first, and then by name. */
struct order {
    const char *name;
    const char *fields[3]; /* ends with NULL */
};

static const struct order orders[] = {
    {"cpu", {"cpu_millis", "memory_bytes"}},
    {"memory", {"memory_bytes", "cpu_millis"}},
    {"name", {NULL}},
};

static const struct column node_columns[] = {
    {"NODE", "name", cell_text},
    {"CPU", "cpu_millis", cell_cpu},
    {"CPU-CAPACITY", "cpu_capacity_millis", cell_cpu},
    {"MEMORY", "memory_bytes", cell_bytes},
    {"MEMORY-CAPACITY", "memory_capacity_bytes", cell_bytes},
    {"ERROR", "error", cell_text},
    {0},
};

static const struct column child_columns[] = {
    {"NAME", "name", cell_text},
    {"NODE", "node", cell_text},
    {"CPU", "cpu_millis", cell_cpu},
    {"LIMIT", "cpu_limit_millis", cell_cpu},
    {"MEMORY", "memory_bytes", cell_bytes},
    {"LIMIT", "memory_limit_bytes", cell_bytes},
    {"PROCESSES", "processes", cell_positive},
    {"READ", "read_bytes", cell_bytes},
    {"WRITTEN", "written_bytes", cell_bytes},
    {"THROTTLED", "throttled_ms", cell_time},
    {0},
};

static int compare_children(const void *first, const void *second, void *data)
{
    const cJSON *left = *(const cJSON *const *)first, *right = *(const cJSON *const *)second;
    const struct order *order = data;
    for (const char *const *field = order->fields; *field != NULL; field++) {
        double difference = json_number(right, *field) - json_number(left, *field);
        if (difference > 0) return 1;
        if (difference < 0) return -1;
    }
    return g_strcmp0(json_string(left, "name"), json_string(right, "name"));
}

static const struct order *find_order(const char *name)
{
    for (size_t i = 0; i < G_N_ELEMENTS(orders); i++)
        if (strcmp(orders[i].name, name) == 0) return &orders[i];
    return NULL;
}

/* A filter that matches nothing may be a mistyped name. `name` may be NULL. */
static bool is_missing(struct api *api, const char *pattern, const char *name,
                       struct api_response *response)
{
    return name != NULL && !api_read(api, pattern, name, response) && response->status == 404;
}

static int run_top(const struct invocation *call)
{
    const struct order *order = find_order(options.sort != NULL ? options.sort : "cpu");
    if (order == NULL) return command_fail(EXIT_USAGE, "--sort must be cpu, memory or name");
    struct usage_query query = {.node = options.node,
                                .service = options.service,
                                .about = call->arguments[0],
                                .timeout_ms = options.timeout_ms};
    g_auto(api_response) response = {0};
    if (!usage_get_report(call->api, &query, &response)) return api_fail(&response);
    cJSON *children = json_member(response.json, "children");
    g_auto(api_response) lookup = {0};
    if (cJSON_GetArraySize(children) == 0 &&
        (is_missing(call->api, "/v1/nodes/{}?stale", options.node, &lookup) ||
         is_missing(call->api, "/v1/services/{}?stale", options.service, &lookup)))
        return api_fail(&lookup);
    sort_items(children, compare_children, order);
    switch (global_options.output) {
    case OUTPUT_JSON: show_json(response.json); break;
    case OUTPUT_NAME:
        JSON_EACH (child, children)
            puts(name_of(child));
        break;
    case OUTPUT_TABLE:
    case OUTPUT_WIDE:
        show_table(columns_table(node_columns, json_member(response.json, "nodes")));
        putchar('\n');
        show_table(columns_table(child_columns, children));
        break;
    }
    return EXIT_DONE;
}

const struct command top_command = {
    .name = "top",
    .summary = "Show the CPU and memory usage of nodes and children",
    .usage = "[NAME] [OPTION...]",
    .description = "Shows the resource usage of each node and child, the busiest child first. A\n"
                   "CPU usage of 100% is one processor. READ, WRITTEN and THROTTLED are totals\n"
                   "since the child's last start. Agents take a sample every 5 seconds, so a new\n"
                   "child has no values at first. A node that does not respond in time is listed\n"
                   "with an error, without its children." ANY_NAME_HELP,
    .arguments = {0, 1},
    .options = {top_options},
    .run = run_top,
};
