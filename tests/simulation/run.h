/* run.h — one world from its beginning to its end. */
#ifndef BROOD_SIMULATION_RUN_H
#define BROOD_SIMULATION_RUN_H

#include "tests/simulation/faults.h"

/* From this seed on, all servers are also lost and recovered from older copies. Below it no
 * acknowledged write may ever be lost. */
#define FIRST_SEED_WITH_RECOVERIES 1000000

struct run_options {
    uint64_t seed;
    bool shown;          /* the trace is printed */
    const bool *skipped; /* these of its faults do not happen; NULL: all do */
    const char *scratch;
};
struct run_result {
    char *failure; /* NULL: nothing was found; for g_free */
    char *tail;    /* with a failure: the end of the trace */
    uint64_t digest, events;
    moment simulated;
    guint faults; /* that were drawn */
};
struct run_result run_seed(const struct run_options *options);
void run_result_clear(struct run_result *result);
/* ---- for scenarios: a world of one's own */
struct run_setting {
    unsigned servers, nodes;
    int64_t lease_ms;
};
void run_begin_world(uint64_t seed, const char *scratch, bool shown);
/* Everything starts. */
void run_open(const struct run_setting *setting);
void run_until(moment until);
void run_end(void);

/* The faults that a seed draws, as texts; for g_ptr_array_unref. */
GPtrArray *run_faults(const struct run_options *options);

#endif
