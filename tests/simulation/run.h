/* run.h — runs one simulated world from start to finish. */
#ifndef BROOD_SIMULATION_RUN_H
#define BROOD_SIMULATION_RUN_H

#include "tests/simulation/faults.h"

/* From this seed on, all servers are also lost and recovered from older copies. Below it no
 * acknowledged write may ever be lost. */
#define FIRST_SEED_WITH_RECOVERIES 1000000

struct run_options {
    uint64_t seed;
    bool shown;          /* the trace is printed */
    const bool *skipped; /* the faults to skip; NULL skips none */
    const char *scratch;
};
struct run_result {
    char *failure; /* NULL if the run passed; free with g_free */
    char *tail;    /* with a failure: the end of the trace */
    uint64_t digest, events;
    moment simulated;
    guint faults; /* that were drawn */
};
struct run_result run_seed(const struct run_options *options);
void run_result_clear(struct run_result *result);
/* ---- for scenarios, which set up their own world */
struct run_setting {
    unsigned servers, nodes;
    int64_t lease_ms;
};
void run_begin_world(uint64_t seed, const char *scratch, bool shown);
/* Starts all servers and nodes. */
void run_open(const struct run_setting *setting);
void run_until(moment until);
void run_end(void);

/* Descriptions of the faults that a seed generates. Free with g_ptr_array_unref. */
GPtrArray *run_faults(const struct run_options *options);

#endif
