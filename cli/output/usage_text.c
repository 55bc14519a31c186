#include "cli/output/usage_text.h"
#include "cli/output/show.h"
#include "lib/model/human.h"
#include <inttypes.h>
#include <stdio.h>

bool usage_get_report(struct api *api, const struct usage_query *query,
                      struct api_response *response)
{
    int64_t timeout_ms = query->timeout_ms != 0 ? query->timeout_ms : USAGE_TIMEOUT_MS;
    g_autofree char *timeout = g_strdup_printf("%" PRId64, timeout_ms);
    const struct api_filter filters[] = {{"node", query->node},       {"name", query->name},
                                         {"service", query->service}, {"about", query->about},
                                         {"timeout_ms", timeout},     {0}};
    g_autofree char *path = api_list_path("/v1/usage", filters);
    struct api_request request = {.method = "GET", .path = path, .wait_ms = (uint64_t)timeout_ms};
    return api_send(api, &request, response);
}

static void warn_of_nodes(const cJSON *nodes, GHashTable *hosts)
{
    JSON_EACH (node, nodes) {
        if (json_string(node, "error") == NULL || !g_hash_table_contains(hosts, name_of(node)))
            continue;
        g_autofree char *error = text_for_terminal(json_string(node, "error"));
        fprintf(stderr, "warning: cannot get the resource usage of node %s: %s\n", name_of(node),
                error);
    }
}

static void load_report(struct usage_lookup *lookup)
{
    lookup->by_name = g_hash_table_new(g_str_hash, g_str_equal);
    lookup->hosts = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    if (!usage_get_report(lookup->api, &lookup->query, &lookup->report)) {
        fprintf(stderr, "warning: cannot get the resource usage: %s\n", lookup->report.error);
        return;
    }
    JSON_EACH (item, json_member(lookup->report.json, "children")) {
        if (json_string(item, "at") != NULL)
            g_hash_table_insert(lookup->by_name, (char *)json_string_or_empty(item, "name"), item);
    }
}

void usage_lookup_add(struct usage_lookup *lookup, cJSON *child)
{
    if (json_string(child, "node") == NULL || json_number(child, "pid") <= 0) return;
    if (lookup->by_name == NULL) load_report(lookup);
    g_hash_table_add(lookup->hosts, g_strdup(json_string(child, "node")));
    const cJSON *usage = g_hash_table_lookup(lookup->by_name, json_string_or_empty(child, "name"));
    if (usage != NULL) json_put(child, "usage", cJSON_Duplicate(usage, true));
}

void usage_lookup_finish(struct usage_lookup *lookup)
{
    if (lookup->by_name == NULL) return;
    warn_of_nodes(json_member(lookup->report.json, "nodes"), lookup->hosts);
    g_clear_pointer(&lookup->by_name, g_hash_table_unref);
    g_clear_pointer(&lookup->hosts, g_hash_table_unref);
    api_response_clear(&lookup->report);
}

void usage_add_to_children(struct api *api, const struct usage_query *query, cJSON *children)
{
    struct usage_lookup lookup = {.api = api, .query = *query};
    JSON_EACH (child, children)
        usage_lookup_add(&lookup, child);
    usage_lookup_finish(&lookup);
}

/* These format integers, because printf's decimal point depends on the locale. */

char *usage_cpu_text(const cJSON *millis)
{
    if (!cJSON_IsNumber(millis)) return g_strdup("-");
    uint64_t value = (uint64_t)millis->valuedouble;
    return g_strdup_printf("%" PRIu64 ".%" PRIu64 "%%", value / 10, value % 10);
}

char *usage_bytes_text(const cJSON *bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    if (!cJSON_IsNumber(bytes)) return g_strdup("-");
    double value = bytes->valuedouble;
    size_t unit = 0;
    for (; value >= 1024 && unit + 1 < G_N_ELEMENTS(units); unit++)
        value /= 1024;
    uint64_t tenths = (uint64_t)(value * 10 + 0.5);
    if (unit == 0 || tenths >= 1000)
        return g_strdup_printf("%" PRIu64 "%s", (tenths + 5) / 10, units[unit]);
    return g_strdup_printf("%" PRIu64 ".%" PRIu64 "%s", tenths / 10, tenths % 10, units[unit]);
}

char *usage_time_text(const cJSON *ms)
{
    if (!cJSON_IsNumber(ms)) return g_strdup("-");
    int64_t value = (int64_t)ms->valuedouble;
    if (value >= 60000) return human_format_duration(value);
    return g_strdup_printf("%" PRId64 ".%" PRId64 "s", value / 1000, value % 1000 / 100);
}

void cell_cpu(struct table *table, const cJSON *value)
{
    g_autofree char *text = usage_cpu_text(value);
    table_add(table, text);
}

void cell_bytes(struct table *table, const cJSON *value)
{
    g_autofree char *text = usage_bytes_text(value);
    table_add(table, text);
}

void cell_time(struct table *table, const cJSON *value)
{
    g_autofree char *text = usage_time_text(value);
    table_add(table, text);
}
