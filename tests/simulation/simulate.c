/* simulate — runs brood in one process with simulated time, and injects faults.
 *
 *     simulate --seed N [--trace]         runs one world and prints its digest
 *     simulate --seeds N [--from M] [--jobs J] [--first]
 *                                         many worlds, in J processes; --first: up to a failure
 *     simulate [--trace] SCENARIO.txt...  hand-written scenarios: see scenario.h
 *     simulate --shrink N                 the fewest faults with which seed N still fails */
#include "lib/base/files/folder.h"
#include "raft_fsm/store/defect.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/run.h"
#include "tests/simulation/scenario.h"
#include <glib/gstdio.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static char *scratch;

/* Processor time of this process, so that other load does not count. */
static double processor_seconds(void)
{
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_PROCESS_CPUTIME_ID, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void on_log(const char *domain, GLogLevelFlags level, const char *text, void *data)
{
    (void)data;
    if (g_strcmp0(domain, DEFECT_LOG_DOMAIN) == 0) world_fail("%s", text);
    if (level & (G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL)) fprintf(stderr, "%s\n", text);
    trace("%s", text);
    if (strcmp(text, "this server is now the leader") == 0) coverage_count(COVERED_ELECTION);
}

/* ---- one */

static int run_one(uint64_t seed, bool shown)
{
    struct run_options options = {.seed = seed, .shown = shown, .scratch = scratch};
    double begun = processor_seconds();
    struct run_result result = run_seed(&options);
    double took = processor_seconds() - begun;
    if (result.failure != NULL) {
        printf("seed %" PRIu64 " FAILED: %s\n", seed, result.failure);
        if (!shown) printf("%s", result.tail);
    }
    printf("seed %" PRIu64 " digest %016" PRIx64 " events %" PRIu64
           " faults %u simulated %.0f s in %.2f s\n",
           seed, result.digest, result.events, result.faults, (double)result.simulated / 1e6, took);
    int status = result.failure != NULL;
    run_result_clear(&result);
    return status;
}

/* ---- many */

struct report {
    uint64_t coverage[COVERED_COUNT];
    uint64_t failed, events, faults;
    moment simulated;
    double took;
    uint64_t seed; /* the current one; past the end when all have run */
};

/* Shared by all jobs: one has found a failure, so the others stop. */
static bool *found;
static bool first_only;

static void run_range(struct report *report, uint64_t end, unsigned step)
{
    double begun = processor_seconds();
    trace_turn_off();
    for (; report->seed < end; report->seed += step) {
        if (first_only && *found) {
            report->seed = end;
            break;
        }
        uint64_t seed = report->seed;
        struct run_options options = {.seed = seed, .scratch = scratch};
        struct run_result result = run_seed(&options);
        report->simulated += result.simulated;
        report->events += result.events;
        report->faults += result.faults;
        if (result.failure != NULL) {
            report->failed++;
            *found = true;
            printf("seed %" PRIu64 " FAILED: %s\n", seed, result.failure);
            fflush(stdout);
        }
        run_result_clear(&result);
    }
    report->took += processor_seconds() - begun;
    for (unsigned i = 0; i < COVERED_COUNT; i++)
        report->coverage[i] += coverage[i];
}

static void add_report(struct report *sum, const struct report *part)
{
    for (unsigned i = 0; i < COVERED_COUNT; i++)
        sum->coverage[i] += part->coverage[i];
    sum->failed += part->failed;
    sum->events += part->events;
    sum->faults += part->faults;
    sum->simulated += part->simulated;
    sum->took += part->took;
}

/* Runs the jobs in forked processes that share their reports with this one. A crash counts as a
 * failure of its seed, and a new process continues with the next. */
static void run_jobs(struct report *reports, unsigned jobs, uint64_t end)
{
    g_autofree pid_t *pids = g_new0(pid_t, jobs);
    unsigned running = jobs;
    fflush(stdout);
    for (unsigned i = 0; i < jobs; i++)
        if ((pids[i] = fork()) == 0) run_range(&reports[i], end, jobs), _exit(0);
    while (running > 0) {
        int status;
        pid_t pid = wait(&status);
        for (unsigned i = 0; i < jobs; i++) {
            struct report *report = &reports[i];
            if (pids[i] != pid) continue;
            running--;
            if (report->seed >= end) break;
            printf("seed %" PRIu64 " FAILED: the process has died (status %d)\n", report->seed,
                   status);
            fflush(stdout);
            report->failed++;
            *found = true;
            report->seed += jobs;
            running++;
            if ((pids[i] = fork()) == 0) run_range(report, end, jobs), _exit(0);
        }
    }
}

static int run_many(uint64_t from, uint64_t count, unsigned jobs)
{
    struct report sum = {.failed = 0};
    size_t size = (jobs + 1) * sizeof(struct report);
    struct report *reports =
        mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (reports == MAP_FAILED) abort();
    found = (bool *)&reports[jobs];
    for (unsigned i = 0; i < jobs; i++)
        reports[i].seed = from + i;
    run_jobs(reports, jobs, from + count);
    for (unsigned i = 0; i < jobs; i++)
        add_report(&sum, &reports[i]);
    munmap(reports, size);
    coverage_print(stdout, sum.coverage);
    double hours = (double)sum.simulated / 3600e6;
    printf("%" PRIu64 " seeds, %" PRIu64 " failed; %.1f simulated hours, %" PRIu64
           " faults, %" PRIu64 " events; %.0f simulated hours per minute and core\n",
           count, sum.failed, hours, sum.faults, sum.events, hours / (sum.took / 60));
    return sum.failed > 0;
}

/* ---- fewer faults */

/* Forks, because a failing seed may crash. */
static bool still_fails(uint64_t seed, const bool *skipped)
{
    int status = 0;
    fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        struct run_options options = {.seed = seed, .scratch = scratch, .skipped = skipped};
        _exit(run_seed(&options).failure != NULL);
    }
    waitpid(child, &status, 0);
    return !WIFEXITED(status) || WEXITSTATUS(status) != 0;
}

static int shrink(uint64_t seed)
{
    struct run_options options = {.seed = seed, .scratch = scratch};
    g_autoptr(GPtrArray) texts = run_faults(&options);
    g_autofree bool *skipped = g_new0(bool, texts->len + 1);
    if (!still_fails(seed, skipped)) {
        printf("seed %" PRIu64 " does not fail\n", seed);
        return 1;
    }
    for (guint size = MAX(texts->len / 2, 1); size > 0; size /= 2) {
        for (guint from = 0; from < texts->len; from += size) {
            g_autofree bool *former = g_memdup2(skipped, (texts->len + 1) * sizeof *skipped);
            for (guint i = from; i < MIN(from + size, texts->len); i++)
                skipped[i] = true;
            if (!still_fails(seed, skipped)) memcpy(skipped, former, texts->len * sizeof *skipped);
        }
    }
    printf("seed %" PRIu64 " fails with these of its %u faults:\n", seed, texts->len);
    for (guint i = 0; i < texts->len; i++)
        if (!skipped[i]) printf("  %s\n", (const char *)texts->pdata[i]);
    options.skipped = skipped;
    options.shown = true;
    struct run_result result = run_seed(&options);
    printf("%s\n", result.failure != NULL ? result.failure : "it crashes");
    run_result_clear(&result);
    return 0;
}

/* ---- */

/* An agent expects its warden's socket at this descriptor; here it is never used. */
static void open_socket(void)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) abort();
    if (pair[0] != 3) dup2(pair[0], 3);
}

static int usage(void)
{
    fprintf(stderr, "usage: simulate --seed N [--trace] | --seeds N [--from M] [--jobs J] "
                    "[--first] | --shrink N "
                    "| [--trace] SCENARIO.txt...\n");
    return 2;
}

static int run_arguments(int argc, char **argv)
{
    uint64_t seed = 0, seeds = 0, from = 1, failing = 0;
    unsigned jobs = 1, scenarios = 0, wrong = 0;
    bool shown = false;
    for (int i = 1; i < argc; i++) {
        const char *value = i + 1 < argc ? argv[i + 1] : "";
        uint64_t number = g_ascii_strtoull(value, NULL, 10);
        if (strcmp(argv[i], "--trace") == 0) {
            shown = true;
        } else if (strcmp(argv[i], "--first") == 0) {
            first_only = true;
        } else if (argv[i][0] != '-') {
            scenarios++;
            wrong += !scenario_run(argv[i], scratch, shown);
        } else if (value[0] == '\0') {
            return usage();
        } else if (strcmp(argv[i], "--seed") == 0) {
            seed = number, i++;
        } else if (strcmp(argv[i], "--seeds") == 0) {
            seeds = number, i++;
        } else if (strcmp(argv[i], "--from") == 0) {
            from = number, i++;
        } else if (strcmp(argv[i], "--jobs") == 0) {
            jobs = (unsigned)MAX(number, 1), i++;
        } else if (strcmp(argv[i], "--shrink") == 0) {
            failing = number, i++;
        } else {
            return usage();
        }
    }
    if (scenarios > 0) {
        printf("%u scenarios, %u went otherwise\n", scenarios, wrong);
        return wrong > 0;
    }
    if (failing > 0) return shrink(failing);
    if (seeds > 0) return run_many(from, seeds, jobs);
    return seed > 0 ? run_one(seed, shown) : usage();
}

int main(int argc, char **argv)
{
    open_socket();
    g_log_set_default_handler(on_log, NULL);
    scratch = g_dir_make_tmp("brood-simulation-XXXXXX", NULL);
    int status = run_arguments(argc, argv);
    folder_remove(scratch, NULL);
    g_free(scratch);
    return status;
}
