/* world.h — one simulated world in one process: its time, randomness, machines and processes.
 *
 * True time is counted in microseconds since the world began. It jumps from one event to the next,
 * without waiting. Every machine has its own clocks, which run at their own rate. The seed alone
 * determines what happens. */
#ifndef BROOD_SIMULATION_WORLD_H
#define BROOD_SIMULATION_WORLD_H

#include <glib.h>
#include <stddef.h>
#include <stdint.h>

typedef uint64_t moment; /* microseconds of true time */
#define MOMENT_NEVER UINT64_MAX
#define SECOND UINT64_C(1000000)
#define MILLISECOND UINT64_C(1000)

/* ---- randomness: the streams are independent, so that removing one fault changes the rest of a
 * run as little as possible */
enum random_stream {
    RANDOM_FAULTS,
    RANDOM_WORKLOAD,
    RANDOM_NETWORK,
    RANDOM_DISK,
    RANDOM_SERVERS,
    RANDOM_CALLS,
    RANDOM_FILES,
    RANDOM_LETTERS,
    RANDOM_STREAMS
};
/* Below `limit`, which is not 0. */
uint64_t random_below(enum random_stream stream, uint64_t limit);
/* From `low` to `high`, both included. */
uint64_t random_between(enum random_stream stream, uint64_t low, uint64_t high);
bool random_happens(enum random_stream stream, unsigned per_mille);
/* A number that depends only on the seed and these arguments, not on the order of events. */
uint64_t random_of(const char *words);

/* ---- machines and processes */
struct machine {
    char name[24];
    int64_t rate_ppm;  /* how fast its clocks drift */
    moment since;      /* when the next two were read */
    uint64_t boot_us;  /* CLOCK_BOOTTIME then */
    uint64_t slept_us; /* time spent suspended, which CLOCK_MONOTONIC excludes */
    int64_t wall_us;   /* time of day = CLOCK_BOOTTIME + this */
    bool suspended;
    bool off;
};
void machine_begin(struct machine *machine, const char *name, uint64_t boot_us);
uint64_t machine_boot_us(const struct machine *machine);
uint64_t machine_monotonic_us(const struct machine *machine);
/* The moment when its CLOCK_BOOTTIME (CLOCK_MONOTONIC) reaches that value, or now if it already
 * has. */
moment machine_when_boot(const struct machine *machine, uint64_t boot_us);
moment machine_when_monotonic(const struct machine *machine, uint64_t monotonic_us);
void machine_set_rate(struct machine *machine, int64_t rate_ppm);

struct process {
    const char *name;
    struct machine *machine;
    unsigned life; /* grows at each start and end; events for an earlier life are dropped */
    bool alive;
    bool stopped;      /* SIGSTOP: its events wait */
    moment runs_since; /* its start, or the end of its last pause */
    GQueue deferred;   /* struct event * */
};
void process_begin(struct process *process, struct machine *machine, const char *name);
void process_end(struct process *process);
void process_stop(struct process *process);
void process_continue(struct process *process);
bool process_runs(const struct process *process);
/* Whether it has run without a pause from then until now. */
bool process_has_run_since(const struct process *process, moment since);
/* Fires the events that were held back, if the process can run again. */
void process_wake(struct process *process);

/* ---- events */
/* Calls `fire(data)` at that moment as `owner` (may be NULL), or when a stopped owner continues.
 * If the owner has died since, calls `discard(data)` (may be NULL) instead. Events of the same
 * moment keep their order. */
void world_at(moment at, struct process *owner, void (*fire)(void *data),
              void (*discard)(void *data), void *data);
void world_in(moment delay, struct process *owner, void (*fire)(void *data),
              void (*discard)(void *data), void *data);

/* The same for a timer: when a stopped process continues, its pending I/O is handled first. */
void world_timer_at(moment at, struct process *owner, void (*fire)(void *data),
                    void (*discard)(void *data), void *data);

void world_open(uint64_t seed);
void world_close(void);
moment world_now(void);
uint64_t world_seed(void);
/* Whether the random workloads of this world declare state directories. */
bool world_has_state_paths(void);
/* Whether their on-demand service has an artifact, as it does if the seed ends in 600 to 899. No
 * node can install one with this text. */
bool world_has_artifacts(void);
#define DAMAGED_ARTIFACT "damaged"
/* The process whose event is being handled, or NULL. */
struct process *world_current(void);
/* Runs code as that process, which then sees its machine's clocks. */
void world_as(struct process *process, void (*work)(void *data), void *data);
/* Fires the next event if it is due before `until`. Otherwise advances to `until` and returns
 * false. */
bool world_step(moment until);
uint64_t world_events(void); /* that have fired */

/* ---- the trace: a digest of all its lines shows whether two runs differ */
void trace_open(bool shown);
/* Disables tracing for the rest of this process, when lines, digest and tail are not needed. */
void trace_turn_off(void);
bool trace_is_shown(void);
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
uint64_t trace_digest(void);
/* The last lines, for a failure's report; for g_free. */
char *trace_tail(void);

/* ---- violations */
void world_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* NULL if there was no violation. */
const char *world_failure(void);

#endif
