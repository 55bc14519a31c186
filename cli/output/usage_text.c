#include "cli/output/usage_text.h"
#include "lib/model/human.h"
#include <inttypes.h>
#include <stdio.h>

Brood__Usage *usage_get_report(struct api *api, const struct usage_query *query,
                               struct api_response *response)
{
    int64_t timeout_ms = query->timeout_ms != 0 ? query->timeout_ms : USAGE_TIMEOUT_MS;
    g_autofree char *timeout = g_strdup_printf("%" PRId64, timeout_ms);
    const struct api_filter filters[] = {{"node", query->node},       {"name", query->name},
                                         {"service", query->service}, {"about", query->about},
                                         {"timeout_ms", timeout},     {0}};
    g_autofree char *path = api_list_path("/v1/usage", filters);
    struct api_request request = {.method = "GET", .path = path, .wait_ms = (uint64_t)timeout_ms};
    api_send(api, &request, response);
    return api_decode(response, &brood__usage__descriptor);
}

static void warn_of_nodes(const Brood__Usage *report, GHashTable *hosts)
{
    EACH_REPEATED (const Brood__NodeUsage, node, report, nodes) {
        if (node->error == NULL || !g_hash_table_contains(hosts, node->name)) continue;
        g_autofree char *error = text_for_terminal(node->error);
        fprintf(stderr, "warning: cannot get the resource usage of node %s: %s\n", node->name,
                error);
    }
}

static void load_report(struct usage_lookup *lookup)
{
    lookup->by_name = g_hash_table_new(g_str_hash, g_str_equal);
    lookup->hosts = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_auto(api_response) response = {0};
    lookup->report = usage_get_report(lookup->api, &lookup->query, &response);
    if (lookup->report == NULL) {
        fprintf(stderr, "warning: cannot get the resource usage: %s\n", response.error);
        return;
    }
    EACH_REPEATED (Brood__ChildUsage, usage, lookup->report, children)
        if (usage->has_at) g_hash_table_insert(lookup->by_name, usage->name, usage);
}

const Brood__ChildUsage *usage_lookup_find(struct usage_lookup *lookup, const Brood__Child *child)
{
    if (child->node == NULL || child->pid <= 0) return NULL;
    if (lookup->by_name == NULL) load_report(lookup);
    g_hash_table_add(lookup->hosts, g_strdup(child->node));
    return g_hash_table_lookup(lookup->by_name, child->name);
}

void usage_lookup_finish(struct usage_lookup *lookup)
{
    if (lookup->by_name == NULL) return;
    if (lookup->report != NULL) warn_of_nodes(lookup->report, lookup->hosts);
    g_clear_pointer(&lookup->by_name, g_hash_table_unref);
    g_clear_pointer(&lookup->hosts, g_hash_table_unref);
    g_clear_pointer(&lookup->report, message_free);
}

/* These format integers, because printf's decimal point depends on the locale. */

char *usage_cpu_text(bool is_known, uint64_t millis)
{
    if (!is_known) return g_strdup("-");
    return g_strdup_printf("%" PRIu64 ".%" PRIu64 "%%", millis / 10, millis % 10);
}

char *usage_bytes_text(bool is_known, uint64_t bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    if (!is_known) return g_strdup("-");
    double value = (double)bytes;
    size_t unit = 0;
    for (; value >= 1024 && unit + 1 < G_N_ELEMENTS(units); unit++)
        value /= 1024;
    uint64_t tenths = (uint64_t)(value * 10 + 0.5);
    if (unit == 0 || tenths >= 1000)
        return g_strdup_printf("%" PRIu64 "%s", (tenths + 5) / 10, units[unit]);
    return g_strdup_printf("%" PRIu64 ".%" PRIu64 "%s", tenths / 10, tenths % 10, units[unit]);
}

char *usage_time_text(bool is_known, uint64_t ms)
{
    if (!is_known) return g_strdup("-");
    int64_t value = (int64_t)ms;
    if (value >= 60000) return human_format_duration(value);
    return g_strdup_printf("%" PRId64 ".%" PRId64 "s", value / 1000, value % 1000 / 100);
}

void cell_cpu(struct table *table, bool is_known, uint64_t millis)
{
    g_autofree char *text = usage_cpu_text(is_known, millis);
    table_add(table, text);
}

void cell_bytes(struct table *table, bool is_known, uint64_t bytes)
{
    g_autofree char *text = usage_bytes_text(is_known, bytes);
    table_add(table, text);
}

void cell_time(struct table *table, bool is_known, uint64_t ms)
{
    g_autofree char *text = usage_time_text(is_known, ms);
    table_add(table, text);
}
