#include "agent/usage/decide/usage_metrics.h"
#include "agent/launch/decide/environment.h"
#include "lib/base/each.h"
#include "lib/base/metric_label.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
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

static const struct metric worker_metrics[] = {
    {"brood_workers_cpu_seconds_total", "CPU time used by the service's workers on this node.",
     USAGE_CPU_US, 1000000},
    {"brood_workers_cpu_throttled_seconds_total",
     "Time for which the service's workers on this node were throttled by their CPU limits.",
     USAGE_THROTTLED_US, 1000000},
    {"brood_workers_memory_used_bytes",
     "Memory used by the service's workers on this node, without the file cache.",
     USAGE_MEMORY_BYTES, 0},
    {"brood_workers_processes", "Number of processes of the service's workers on this node.",
     USAGE_PROCESSES, 0},
    {"brood_workers_read_bytes_total",
     "Bytes read from storage by the service's workers on this node.", USAGE_READ_BYTES, 0},
    {"brood_workers_written_bytes_total",
     "Bytes written to storage by the service's workers on this node.", USAGE_WRITTEN_BYTES, 0},
    {0},
};

/* `sample` and `spec` may be NULL. Takes ownership of `labels`. */
static struct row make_row(char *labels, const struct usage_sample *sample,
                           const Brood__ChildSpec *spec)
{
    struct row row = {.labels = labels};
    for (size_t i = 0; i < ROW_VALUES; i++)
        row.values[i] = sample != NULL && i < USAGE_VALUES ? sample->values[i] : USAGE_UNKNOWN;
    if (spec == NULL) return row;
    Brood__Limits limits = spec_limits(spec);
    if (limits.cpu_millis > 0) row.values[CPU_LIMIT_MILLIS] = limits.cpu_millis;
    if (limits.memory_bytes > 0) row.values[MEMORY_LIMIT_BYTES] = limits.memory_bytes;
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

static void row_clear(void *data)
{
    struct row *row = data;
    g_free(row->labels);
}

static GArray *rows_new(void)
{
    GArray *rows = g_array_new(FALSE, FALSE, sizeof(struct row));
    g_array_set_clear_func(rows, row_clear);
    return rows;
}

static void append_metrics(GString *out, const struct metric *metrics, const GArray *rows)
{
    for (const struct metric *metric = metrics; metric->name != NULL; metric++)
        append_metric(out, metric, (const struct row *)rows->data, rows->len);
}

static struct row row_of_child(const struct usage_child *child, const struct usage_sample *sample)
{
    const Brood__ChildSpec *spec = child->spec;
    g_autofree char *name = metric_label_escape(child->subject.name);
    g_autofree char *application = environment_application(spec);
    char *labels = g_strdup_printf("{name=\"%s\",service=\"%s\",application=\"%s\"}", name,
                                   spec->service != NULL ? spec->service : "", application);
    return make_row(labels, sample, spec);
}

/* With the cumulative values of the worker's service. The others are unknown. */
static struct row row_of_service(const struct usage_table *table, const struct usage_child *worker)
{
    char *labels = g_strdup_printf("{service=\"%s\",application=\"%s\"}", worker->spec->service,
                                   spec_application(worker->spec));
    struct row row = make_row(labels, NULL, NULL);
    for (enum usage_value value = 0; value < USAGE_VALUES; value++)
        row.values[value] = usage_table_workers_total(table, &worker->subject, value);
    return row;
}

static void add_if_known(uint64_t *sum, uint64_t value)
{
    if (value == USAGE_UNKNOWN) return;
    *sum = *sum == USAGE_UNKNOWN ? value : *sum + value;
}

/* One row for each service that has workers among `children`. */
static GArray *sum_workers(const struct usage_table *table, const GArray *children, uint64_t now_ms)
{
    GArray *rows = rows_new();
    g_autoptr(GHashTable) indexes = g_hash_table_new(g_str_hash, g_str_equal); /* by service */
    EACH_ELEMENT (const struct usage_child, child, children) {
        if (!child->subject.is_worker) continue;
        if (!g_hash_table_contains(indexes, child->spec->service)) {
            struct row first = row_of_service(table, child);
            g_hash_table_insert(indexes, child->spec->service, GUINT_TO_POINTER(rows->len));
            g_array_append_val(rows, first);
        }
        const struct usage_sample *sample = usage_table_latest(table, &child->subject, now_ms);
        if (sample == NULL) continue;
        guint index = GPOINTER_TO_UINT(g_hash_table_lookup(indexes, child->spec->service));
        struct row *row = &g_array_index(rows, struct row, index);
        add_if_known(&row->values[USAGE_MEMORY_BYTES], sample->values[USAGE_MEMORY_BYTES]);
        add_if_known(&row->values[USAGE_PROCESSES], sample->values[USAGE_PROCESSES]);
    }
    return rows;
}

char *usage_metrics_format(const struct usage_table *table, const GArray *children,
                           bool each_worker, uint64_t now_ms)
{
    GString *out = g_string_new(NULL);
    struct row node = make_row((char *)"", usage_table_latest(table, NULL, now_ms), NULL);
    for (const struct metric *metric = node_metrics; metric->name != NULL; metric++)
        append_metric(out, metric, &node, 1);

    g_autoptr(GArray) services = sum_workers(table, children, now_ms);
    append_metrics(out, worker_metrics, services);

    g_autoptr(GArray) rows = rows_new();
    EACH_ELEMENT (const struct usage_child, child, children) {
        if (child->subject.is_worker && !each_worker) continue;
        struct row row = row_of_child(child, usage_table_latest(table, &child->subject, now_ms));
        g_array_append_val(rows, row);
    }
    append_metrics(out, child_metrics, rows);
    return g_string_free(out, FALSE);
}
