/* computing.h — tells from readings of a worker's CPU time whether it is computing
 * (docs/design/workers.md#computing). Pure. Times are on the manager's clock. */
#ifndef BROOD_AGENT_LIFE_DECIDE_COMPUTING_H
#define BROOD_AGENT_LIFE_DECIDE_COMPUTING_H

#include <stdint.h>

/* A worker computes if it runs for this share of the time in which nothing holds it up. */
#define COMPUTING_PERCENT 5
/* How long it must do so to keep its place. The leader waits for this, so it is well below
 * EVICTION_LIMIT_MS. */
#define COMPUTING_WATCH_MS 400

/* Totals over a worker's processes. They may decrease when one of these ends. */
struct cpu_time {
    uint64_t at_us; /* when they were read, on any monotonic clock */
    uint64_t ran_us;
    uint64_t waited_us; /* runnable, but waiting for a processor or throttled by its limit */
};

/* Of the period between the last two readings. */
enum cpu_verdict {
    CPU_UNKNOWN, /* it includes the start or a request */
    CPU_RESTS,
    CPU_COMPUTES,
};

/* All zero until the first reading. */
struct computing {
    bool has_reading;
    struct cpu_time reading;
    uint64_t read_ms;
    enum cpu_verdict verdict;
    uint64_t computed_ms;    /* the end of the last period in which it computed; 0: none */
    uint64_t unexplained_us; /* the time for which it has been runnable since it last rested */
};

/* Whether the worker has computed between the two readings. */
bool computing_is_shown(const struct cpu_time *first, const struct cpu_time *second);
/* Ends a period with this reading. `is_judged` is false if the period includes other use. */
void computing_record(struct computing *computing, const struct cpu_time *reading, bool is_judged,
                      uint64_t now_ms);
/* The time between two readings of a worker that waits for `idle_ms` to pass. */
uint64_t computing_period_ms(uint64_t idle_ms);
/* How long the worker must rest after the last reading before it may give way: from 0 for one that
 * has hardly run, to COMPUTING_WATCH_MS. */
uint64_t computing_watch_ms(const struct computing *computing);

#endif
