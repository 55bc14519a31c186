#include "agent/usage/decide/usage_table.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/isolation.h"

#define POINT_UNKNOWN UINT32_MAX

/* Sets an optional field to `value` / `divisor`, unless the value is unknown. */
#define SET_IF_KNOWN(message, field, value, divisor)                                               \
    do {                                                                                           \
        if ((value) != USAGE_UNKNOWN)                                                              \
            MESSAGE_SET(message, field, (typeof((message)->field))((value) / (divisor)));          \
    } while (0)

/* Small, because every child has USAGE_HISTORY_POINTS of them. */
struct point {
    uint32_t cpu_millis, memory_kib;
};

/* Of the workers of one service. */
struct totals {
    char *service;
    unsigned series; /* how many refer to it */
    uint64_t values[USAGE_VALUES];
};

struct series {
    struct totals *totals;          /* NULL unless it is a worker's */
    uint64_t counted[USAGE_VALUES]; /* the part of this start that `totals` includes */
    struct usage_sample latest;
    uint64_t first_round, last_round;
    struct point points[USAGE_HISTORY_POINTS]; /* indexed by the round, modulo their number */
};

struct usage_table {
    uint64_t rounds;
    uint64_t at[USAGE_HISTORY_POINTS]; /* indexed as the points are */
    struct series node;
    GHashTable *children; /* name, borrowed from the value → struct series */
    GHashTable *services; /* name, borrowed from the value → struct totals */
};

bool usage_subject_is_same_start(const struct usage_subject *first,
                                 const struct usage_subject *second)
{
    return first->epoch == second->epoch && first->incarnation == second->incarnation &&
           first->pid == second->pid;
}

struct usage_sample usage_sample_unknown(const struct usage_subject *subject, uint64_t now_ms)
{
    struct usage_sample sample = {.subject = *subject, .taken_ms = now_ms};
    for (size_t i = 0; i < USAGE_VALUES; i++)
        sample.values[i] = USAGE_UNKNOWN;
    return sample;
}

static void totals_free(void *data)
{
    struct totals *totals = data;
    g_free(totals->service);
    g_free(totals);
}

struct usage_table *usage_table_new(void)
{
    struct usage_table *table = g_new0(struct usage_table, 1);
    table->children = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, g_free);
    table->services = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, totals_free);
    return table;
}

void usage_table_free(struct usage_table *table)
{
    g_hash_table_unref(table->children);
    g_hash_table_unref(table->services);
    g_free(table);
}

/* ---------------------------------------------------------------- adding samples */

static uint32_t cpu_millis_between(const struct usage_sample *before,
                                   const struct usage_sample *after)
{
    uint64_t from_us = before->values[USAGE_CPU_US], to_us = after->values[USAGE_CPU_US];
    if (!usage_subject_is_same_start(&before->subject, &after->subject) || to_us == USAGE_UNKNOWN ||
        from_us > to_us || before->taken_ms >= after->taken_ms)
        return POINT_UNKNOWN;
    uint64_t elapsed_ms = after->taken_ms - before->taken_ms;
    return (uint32_t)MIN((to_us - from_us + elapsed_ms / 2) / elapsed_ms, POINT_UNKNOWN);
}

static void add_sample(struct series *series, uint64_t round, const struct usage_sample *sample)
{
    bool is_first = round == series->first_round;
    series->points[round % USAGE_HISTORY_POINTS] = (struct point){
        .cpu_millis = is_first ? POINT_UNKNOWN : cpu_millis_between(&series->latest, sample),
        .memory_kib = (uint32_t)MIN(sample->values[USAGE_MEMORY_BYTES] / 1024, POINT_UNKNOWN),
    };
    series->latest = *sample;
    series->last_round = round;
}

static struct totals *join_totals(struct usage_table *table, const char *worker)
{
    g_autofree char *service = key_name_service(worker);
    struct totals *totals = g_hash_table_lookup(table->services, service);
    if (totals == NULL) {
        totals = g_new0(struct totals, 1);
        totals->service = g_steal_pointer(&service);
        for (size_t i = 0; i < USAGE_VALUES; i++)
            totals->values[i] = USAGE_UNKNOWN;
        g_hash_table_insert(table->services, totals->service, totals);
    }
    totals->series += 1;
    return totals;
}

/* Adds what the worker has used since it was last counted. */
static void add_to_totals(struct series *series, const struct usage_sample *sample)
{
    static const enum usage_value cumulative[] = {USAGE_CPU_US, USAGE_READ_BYTES,
                                                  USAGE_WRITTEN_BYTES, USAGE_THROTTLED_US};
    bool is_same_start = usage_subject_is_same_start(&series->latest.subject, &sample->subject);
    EACH_IN (const enum usage_value, kind, cumulative, G_N_ELEMENTS(cumulative)) {
        uint64_t *counted = &series->counted[*kind], *total = &series->totals->values[*kind];
        uint64_t value = sample->values[*kind];
        if (!is_same_start) *counted = 0;
        if (value == USAGE_UNKNOWN || value < *counted) continue;
        if (*total == USAGE_UNKNOWN) *total = 0;
        *total += value - *counted;
        *counted = value;
    }
}

/* For g_hash_table_foreach_remove: releases a series that the latest round has not continued. */
static gboolean release_if_ended(void *name, void *value, void *data)
{
    struct usage_table *table = data;
    const struct series *series = value;
    (void)name;
    if (series->last_round == table->rounds - 1) return false;
    if (series->totals == NULL) return true;
    series->totals->series -= 1;
    if (series->totals->series == 0) g_hash_table_remove(table->services, series->totals->service);
    return true;
}

void usage_table_add(struct usage_table *table, uint64_t at, const struct usage_sample *node,
                     const GArray *children)
{
    uint64_t round = table->rounds++;
    table->at[round % USAGE_HISTORY_POINTS] = at;
    add_sample(&table->node, round, node);
    EACH_ELEMENT (const struct usage_sample, sample, children) {
        struct series *series = g_hash_table_lookup(table->children, sample->subject.name);
        if (series == NULL) {
            series = g_new0(struct series, 1);
            series->latest = *sample;
            series->first_round = round;
            g_hash_table_insert(table->children, series->latest.subject.name, series);
        }
        if (sample->subject.is_worker && series->totals == NULL)
            series->totals = join_totals(table, sample->subject.name);
        if (series->totals != NULL) add_to_totals(series, sample);
        add_sample(series, round, sample);
    }
    g_hash_table_foreach_remove(table->children, release_if_ended, table);
}

/* ---------------------------------------------------------------- reporting */

static const struct series *find_series(const struct usage_table *table,
                                        const struct usage_subject *subject)
{
    if (table->rounds == 0) return NULL;
    return subject == NULL ? &table->node : g_hash_table_lookup(table->children, subject->name);
}

const struct usage_sample *usage_table_latest(const struct usage_table *table,
                                              const struct usage_subject *subject, uint64_t now_ms)
{
    const struct series *series = find_series(table, subject);
    if (series == NULL || now_ms > series->latest.taken_ms + USAGE_AGE_MAX_MS) return NULL;
    if (subject == NULL) return &series->latest;
    bool is_current =
        subject->pid != 0 && usage_subject_is_same_start(subject, &series->latest.subject);
    return is_current ? &series->latest : NULL;
}

uint64_t usage_table_workers_total(const struct usage_table *table,
                                   const struct usage_subject *worker, enum usage_value value)
{
    g_autofree char *service = key_name_service(worker->name);
    const struct totals *totals = g_hash_table_lookup(table->services, service);
    return totals != NULL ? totals->values[value] : USAGE_UNKNOWN;
}

static Brood__UsagePoint point_of_round(const struct usage_table *table,
                                        const struct series *series, uint64_t round)
{
    struct point stored = series->points[round % USAGE_HISTORY_POINTS];
    Brood__UsagePoint point = BROOD__USAGE_POINT__INIT;
    point.at = table->at[round % USAGE_HISTORY_POINTS];
    if (stored.cpu_millis != POINT_UNKNOWN) MESSAGE_SET(&point, cpu_millis, stored.cpu_millis);
    if (stored.memory_kib != POINT_UNKNOWN)
        MESSAGE_SET(&point, memory_bytes, (uint64_t)stored.memory_kib * 1024);
    return point;
}

static Brood__UsagePoint **report_history(const struct usage_table *table,
                                          const struct series *series, size_t *count)
{
    if (series == NULL) return NULL;
    *count = (size_t)MIN(table->rounds - series->first_round, USAGE_HISTORY_POINTS);
    Brood__UsagePoint **points = g_new(Brood__UsagePoint *, *count);
    for (size_t i = 0; i < *count; i++) {
        Brood__UsagePoint point = point_of_round(table, series, table->rounds - *count + i);
        points[i] = g_memdup2(&point, sizeof point);
    }
    return points;
}

static Brood__NodeUsage *report_node(const struct usage_table *table, const char *name,
                                     uint64_t now_ms)
{
    Brood__NodeUsage *usage = message_new(&brood__node_usage__descriptor);
    const struct usage_sample *sample = usage_table_latest(table, NULL, now_ms);
    usage->name = g_strdup(name);
    if (sample == NULL) return usage;
    Brood__UsagePoint point = point_of_round(table, &table->node, table->rounds - 1);
    MESSAGE_SET(usage, at, point.at);
    if (point.has_cpu_millis) MESSAGE_SET(usage, cpu_millis, point.cpu_millis);
    if (sample->values[USAGE_PROCESSORS] != USAGE_UNKNOWN)
        MESSAGE_SET(usage, cpu_capacity_millis, (uint32_t)sample->values[USAGE_PROCESSORS] * 1000);
    SET_IF_KNOWN(usage, memory_bytes, sample->values[USAGE_MEMORY_BYTES], 1);
    SET_IF_KNOWN(usage, memory_capacity_bytes, sample->values[USAGE_MEMORY_CAPACITY_BYTES], 1);
    return usage;
}

static Brood__ChildUsage *report_child(const struct usage_table *table, const char *node,
                                       const struct usage_child *child, uint64_t now_ms)
{
    Brood__ChildUsage *usage = message_new(&brood__child_usage__descriptor);
    const struct usage_sample *sample = usage_table_latest(table, &child->subject, now_ms);
    const Brood__Limits *limits = child->spec->limits;
    usage->name = g_strdup(child->subject.name);
    usage->node = g_strdup(node);
    if (limits != NULL && limits->has_cpu_millis)
        MESSAGE_SET(usage, cpu_limit_millis, limits->cpu_millis);
    uint64_t memory_bytes = spec_limits(child->spec).memory_bytes;
    if (memory_bytes > 0) MESSAGE_SET(usage, memory_limit_bytes, memory_bytes);
    if (sample == NULL) return usage;
    Brood__UsagePoint point =
        point_of_round(table, find_series(table, &child->subject), table->rounds - 1);
    MESSAGE_SET(usage, source,
                sample->from_cgroup ? BROOD__CHILD_USAGE__SOURCE__CGROUP
                                    : BROOD__CHILD_USAGE__SOURCE__PROC);
    MESSAGE_SET(usage, at, point.at);
    if (point.has_cpu_millis) MESSAGE_SET(usage, cpu_millis, point.cpu_millis);
    SET_IF_KNOWN(usage, memory_bytes, sample->values[USAGE_MEMORY_BYTES], 1);
    SET_IF_KNOWN(usage, processes, sample->values[USAGE_PROCESSES], 1);
    SET_IF_KNOWN(usage, cpu_ms, sample->values[USAGE_CPU_US], 1000);
    SET_IF_KNOWN(usage, read_bytes, sample->values[USAGE_READ_BYTES], 1);
    SET_IF_KNOWN(usage, written_bytes, sample->values[USAGE_WRITTEN_BYTES], 1);
    SET_IF_KNOWN(usage, throttled_ms, sample->values[USAGE_THROTTLED_US], 1000);
    return usage;
}

Brood__Usage *usage_table_report(const struct usage_table *table, const char *node,
                                 const GArray *children, bool with_history, uint64_t now_ms)
{
    Brood__Usage *report = message_new(&brood__usage__descriptor);
    Brood__NodeUsage *own = report_node(table, node, now_ms);
    if (with_history)
        own->history = report_history(table, find_series(table, NULL), &own->n_history);
    MESSAGE_APPEND(report, nodes, own);
    EACH_ELEMENT (const struct usage_child, child, children) {
        Brood__ChildUsage *usage = report_child(table, node, child, now_ms);
        MESSAGE_APPEND(report, children, usage);
        if (with_history)
            usage->history =
                report_history(table, find_series(table, &child->subject), &usage->n_history);
    }
    return report;
}
