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

struct order {
    const char *name;
    int (*compare)(const Brood__ChildUsage *left, const Brood__ChildUsage *right);
};

static int by_name(const Brood__ChildUsage *left, const Brood__ChildUsage *right)
{
    return strcmp(left->name, right->name);
}

static int by_cpu(const Brood__ChildUsage *left, const Brood__ChildUsage *right)
{
    if (left->cpu_millis != right->cpu_millis) return left->cpu_millis > right->cpu_millis ? -1 : 1;
    if (left->memory_bytes != right->memory_bytes)
        return left->memory_bytes > right->memory_bytes ? -1 : 1;
    return by_name(left, right);
}

static int by_memory(const Brood__ChildUsage *left, const Brood__ChildUsage *right)
{
    if (left->memory_bytes != right->memory_bytes)
        return left->memory_bytes > right->memory_bytes ? -1 : 1;
    if (left->cpu_millis != right->cpu_millis) return left->cpu_millis > right->cpu_millis ? -1 : 1;
    return by_name(left, right);
}

static const struct order orders[] = {{"cpu", by_cpu}, {"memory", by_memory}, {"name", by_name}};

static void add_node_row(struct table *table, const void *item)
{
    const Brood__NodeUsage *node = item;
    table_add(table, node->name);
    cell_cpu(table, node->has_cpu_millis, node->cpu_millis);
    cell_cpu(table, node->has_cpu_capacity_millis, node->cpu_capacity_millis);
    cell_bytes(table, node->has_memory_bytes, node->memory_bytes);
    cell_bytes(table, node->has_memory_capacity_bytes, node->memory_capacity_bytes);
    table_add(table, node->error);
}

static const struct columns node_columns = {
    .type = &brood__node_usage__descriptor,
    .headings = {"NODE", "CPU", "CPU-CAPACITY", "MEMORY", "MEMORY-CAPACITY", "ERROR"},
    .add_row = add_node_row,
};

static void add_child_row(struct table *table, const void *item)
{
    const Brood__ChildUsage *child = item;
    table_add(table, child->name);
    table_add(table, child->node);
    cell_cpu(table, child->has_cpu_millis, child->cpu_millis);
    cell_cpu(table, child->has_cpu_limit_millis, child->cpu_limit_millis);
    cell_bytes(table, child->has_memory_bytes, child->memory_bytes);
    cell_bytes(table, child->has_memory_limit_bytes, child->memory_limit_bytes);
    cell_positive(table, child->processes);
    cell_bytes(table, child->has_read_bytes, child->read_bytes);
    cell_bytes(table, child->has_written_bytes, child->written_bytes);
    cell_time(table, child->has_throttled_ms, child->throttled_ms);
}

static const struct columns child_columns = {
    .type = &brood__child_usage__descriptor,
    .headings = {"NAME", "NODE", "CPU", "LIMIT", "MEMORY", "LIMIT", "PROCESSES", "READ", "WRITTEN",
                 "THROTTLED"},
    .add_row = add_child_row,
};

/* A child's usage, and the JSON that it was decoded from. */
struct sorted_child {
    Brood__ChildUsage *usage;
    cJSON *json;
};

static int compare_children(const void *first, const void *second, void *data)
{
    const struct sorted_child *left = first, *right = second;
    const struct order *order = data;
    return order->compare(left->usage, right->usage);
}

/* Sorts the report, and also the body that -o json prints. */
static void sort_children(Brood__Usage *report, cJSON *body, const struct order *order)
{
    cJSON *array = json_member(body, "children");
    g_autoptr(GArray) children = g_array_new(FALSE, FALSE, sizeof(struct sorted_child));
    EACH_REPEATED (Brood__ChildUsage, usage, report, children) {
        struct sorted_child child = {usage, cJSON_DetachItemFromArray(array, 0)};
        g_array_append_val(children, child);
    }
    g_array_sort_with_data(children, compare_children, (void *)order);
    for (guint i = 0; i < children->len; i++) {
        const struct sorted_child *child = &g_array_index(children, struct sorted_child, i);
        report->children[i] = child->usage;
        cJSON_AddItemToArray(array, child->json);
    }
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
    if (name == NULL) return false;
    api_read(api, pattern, name, response);
    return response->status == 404;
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
    message_autofree Brood__Usage *report = usage_get_report(call->api, &query, &response);
    if (report == NULL) return api_fail(&response);
    if (report->n_children == 0) {
        g_auto(api_response) lookup = {0};
        if (is_missing(call->api, "/v1/nodes/{}?stale", options.node, &lookup))
            return api_fail(&lookup);
        if (is_missing(call->api, "/v1/services/{}?stale", options.service, &lookup))
            return api_fail(&lookup);
    }
    sort_children(report, response.json, order);
    switch (global_options.output) {
    case OUTPUT_JSON: show_json(response.json); break;
    case OUTPUT_NAME:
        EACH_REPEATED (const Brood__ChildUsage, child, report, children)
            puts(child->name);
        break;
    case OUTPUT_TABLE:
    case OUTPUT_WIDE:
        show_rows(&node_columns, report->nodes, report->n_nodes);
        putchar('\n');
        show_rows(&child_columns, report->children, report->n_children);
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
