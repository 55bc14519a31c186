#include "agent/decide/usage/usage_metrics.h"
#include <inttypes.h>

struct metric {
    const char *name; /* that of a counter ends in _total */
    const char *help;
    unsigned value;    /* its index among the values of a row */
    uint64_t per_unit; /* the value is divided by this: at most a million; 0: it is not divided */
};

/* A child's limits follow its sampled values. */
enum { CPU_LIMIT_MILLIS = USAGE_VALUES, MEMORY_LIMIT_BYTES, ROW_VALUES };

struct row {
    char *labels; /* with their braces; "" for the node */
    uint64_t values[ROW_VALUES];
};

static const struct metric node_metrics[] = {
    {"brood_node_cpu_seconds_total", "CPU time used on the machine since it was started.",
     USAGE_CPU_US, 1000000},
    {"brood_node_cpu_capacity_cores", "Number of processors in the machine.", USAGE_PROCESSORS, 0},
    {"brood_node_memory_used_bytes", "Memory of the machine that is not available to new programs.",
     USAGE_MEMORY_BYTES, 0},
    {"brood_node_memory_capacity_bytes", "Total memory of the machine.",
     USAGE_MEMORY_CAPACITY_BYTES, 0},
    {0},
};

static const struct metric child_metrics[] = {
    {"brood_child_cpu_seconds_total", "CPU time used by the child since its last start.",
     USAGE_CPU_US, 1000000},
    {"brood_child_cpu_throttled_seconds_total",
     "Time for which the child was throttled by its CPU limit since its last start.",
     USAGE_THROTTLED_US, 1000000},
    {"brood_child_cpu_limit_cores", "The CPU limit in the spec of the child.", CPU_LIMIT_MILLIS,
     1000},
    {"brood_child_memory_used_bytes", "Memory used by the child, without the file cache.",
     USAGE_MEMORY_BYTES, 0},
    {"brood_child_memory_limit_bytes", "The memory limit in the spec of the child.",
     MEMORY_LIMIT_BYTES, 0},
    {"brood_child_processes", "Number of processes of the child.", USAGE_PROCESSES, 0},
    {"brood_child_read_bytes_total", "Bytes read from storage by the child since its last start.",
     USAGE_READ_BYTES, 0},
    {"brood_child_written_bytes_total",
     "Bytes written to storage by the child since its last start.", USAGE_WRITTEN_BYTES, 0},
    {0},
};

/* `sample` and `limits` may be NULL. Takes ownership of `labels`. */
static struct row make_row(char *labels, const struct usage_sample *sample,
                           const Brood__Limits *limits)
{
    struct row row = {.labels = labels};
    for (size_t i = 0; i < ROW_VALUES; i++)
        row.values[i] = sample != NULL && i < USAGE_VALUES ? sample->values[i] : USAGE_UNKNOWN;
    if (limits != NULL && limits->has_cpu_millis) row.values[CPU_LIMIT_MILLIS] = limits->cpu_millis;
    if (limits != NULL && limits->has_memory_bytes)
        row.values[MEMORY_LIMIT_BYTES] = limits->memory_bytes;
    return row;
}

static void append_metric(GString *out, const struct metric *metric, const struct row *rows,
                          size_t count)
{
    g_string_append_printf(out, "# HELP %s %s\n# TYPE %s %s\n", metric->name, metric->help,
                           metric->name,
                           g_str_has_suffix(metric->name, "_total") ? "counter" : "gauge");
    for (size_t i = 0; i < count; i++) {
        uint64_t value = rows[i].values[metric->value], unit = metric->per_unit;
        if (value == USAGE_UNKNOWN) continue;
        g_string_append_printf(out, "%s%s %" PRIu64, metric->name, rows[i].labels,
                               value / MAX(unit, 1));
        if (unit != 0) g_string_append_printf(out, ".%06" PRIu64, value % unit * (1000000 / unit));
        g_string_append_c(out, '\n');
    }
}

char *usage_metrics_format(const struct usage_table *table, const GArray *children, uint64_t now_ms)
{
    GString *out = g_string_new(NULL);
    struct row node = make_row((char *)"", usage_table_latest(table, NULL, now_ms), NULL);
    for (const struct metric *metric = node_metrics; metric->name != NULL; metric++)
        append_metric(out, metric, &node, 1);

    g_autofree struct row *rows = g_new(struct row, children->len);
    for (guint i = 0; i < children->len; i++) {
        const struct usage_child *child = &g_array_index(children, struct usage_child, i);
        const Brood__ChildSpec *spec = child->spec;
        /* Valid names contain nothing that a label would have to escape. */
        char *labels =
            g_strdup_printf("{name=\"%s\",service=\"%s\",supervisor=\"%s\"}", child->subject.name,
                            spec->service != NULL ? spec->service : "", spec->supervisor);
        rows[i] =
            make_row(labels, usage_table_latest(table, &child->subject, now_ms), spec->limits);
    }
    for (const struct metric *metric = child_metrics; metric->name != NULL; metric++)
        append_metric(out, metric, rows, children->len);
    for (guint i = 0; i < children->len; i++)
        g_free(rows[i].labels);
    return g_string_free(out, FALSE);
}
