/* usage_table.h — the latest resource usage of a node and its children, and a short history of it.
 * Pure. Times ending in _ms are CLOCK_BOOTTIME. */
#ifndef BROOD_AGENT_USAGE_DECIDE_USAGE_TABLE_H
#define BROOD_AGENT_USAGE_DECIDE_USAGE_TABLE_H

#include "lib/model/limits.h"
#include "lib/model/schema/api.pb-c.h"
#include <glib.h>

#define USAGE_PERIOD_MS 5000
#define USAGE_HISTORY_POINTS 60
/* An older sample is not reported as current: reading the next one is stuck in the kernel. */
#define USAGE_AGE_MAX_MS (6 * USAGE_PERIOD_MS)
#define USAGE_UNKNOWN UINT64_MAX

enum usage_value {
    USAGE_CPU_US,
    USAGE_MEMORY_BYTES,
    /* Of a child only. */
    USAGE_PROCESSES,
    USAGE_READ_BYTES,
    USAGE_WRITTEN_BYTES,
    USAGE_THROTTLED_US,
    /* Of the node only. */
    USAGE_PROCESSORS,
    USAGE_MEMORY_CAPACITY_BYTES,
    USAGE_VALUES
};

/* A child, and its current start. All zero for the node. */
struct usage_subject {
    char name[LIMIT_CHILD_NAME_SIZE + 1];
    uint64_t epoch;
    uint32_t incarnation;
    int32_t pid; /* 0: it has no process */
    bool is_worker;
};
bool usage_subject_is_same_start(const struct usage_subject *first,
                                 const struct usage_subject *second);

struct usage_sample {
    struct usage_subject subject;
    uint64_t taken_ms;
    bool from_cgroup;
    uint64_t values[USAGE_VALUES]; /* each may be USAGE_UNKNOWN */
};
/* A sample in which every value is unknown. */
struct usage_sample usage_sample_unknown(const struct usage_subject *subject, uint64_t now_ms);

/* A child that the node supervises now. */
struct usage_child {
    struct usage_subject subject;
    const Brood__ChildSpec *spec;
};

struct usage_table;
struct usage_table *usage_table_new(void);
void usage_table_free(struct usage_table *table);

/* Adds one round of samples, taken at `at` (milliseconds since 1970). `children` has a struct
 * usage_sample for every child; the history of any other is dropped. */
void usage_table_add(struct usage_table *table, uint64_t at, const struct usage_sample *node,
                     const GArray *children);

/* The latest sample of this start of a child, or of the node if `subject` is NULL. Borrowed until
 * the next round. NULL if there is none, or it is too old. */
const struct usage_sample *usage_table_latest(const struct usage_table *table,
                                              const struct usage_subject *subject, uint64_t now_ms);

/* What the workers of this worker's service have added to a cumulative value on this node,
 * including those that have left. It begins at zero whenever the node had none. USAGE_UNKNOWN if no
 * sample had that value. */
uint64_t usage_table_workers_total(const struct usage_table *table,
                                   const struct usage_subject *worker, enum usage_value value);

/* The usage of the node and of `children` (struct usage_child), for message_free. */
Brood__Usage *usage_table_report(const struct usage_table *table, const char *node,
                                 const GArray *children, bool with_history, uint64_t now_ms);

#endif
