#include "tests/simulation/scheduled_jobs.h"
#include "lib/base/utc.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"
#include <string.h>

#define LATE_MS 2000

static const struct {
    const char *name, *schedule;
    uint64_t period_ms;
} jobs[] = {
    {SCHEDULED_PREFIX "skip", "\"every_ms\":2000", 2000},
    {SCHEDULED_PREFIX "queue",
     "\"every_ms\":3000,\"overlap\":\"queue\",\"missed_deadline_ms\":4000", 3000},
    {SCHEDULED_PREFIX "replace", "\"every_ms\":3000,\"overlap\":\"replace\"", 3000},
    /* Longer than most recoveries, so that its newest due time may have run in the lost history. */
    {SCHEDULED_PREFIX "rare", "\"every_ms\":20000", 20000},
    {SCHEDULED_PREFIX "minute", "\"cron\":\"* * * * *\",\"missed\":\"skip\"", 60000},
};

struct execution {
    uint64_t epoch;
    unsigned recoveries; /* before it */
};

static struct {
    moment until;
    GHashTable *due_times;  /* "NAME EPOCH" → BROOD_DUE_AT */
    GHashTable *executions; /* "NAME DUE_AT" → struct execution */
    unsigned recoveries;
    uint64_t era_index;
    char recovered_at[UTC_SIZE]; /* by the clock of the last recovery */
    struct {
        uint64_t create_index;
        uint64_t periods_before; /* from 1970 to its creation */
        uint64_t handled_until_at;
    } counts[G_N_ELEMENTS(jobs)];
} scheduled;

void scheduled_jobs_open(void)
{
    memset(&scheduled, 0, sizeof scheduled);
    scheduled.due_times = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    scheduled.executions = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

void scheduled_jobs_close(void)
{
    g_hash_table_unref(scheduled.due_times);
    g_hash_table_unref(scheduled.executions);
}

/* ---- operators */

static void send_request(void *data)
{
    static const Brood__ChildRequest__Kind kinds[] = {
        BROOD__CHILD_REQUEST__KIND__TRIGGER, BROOD__CHILD_REQUEST__KIND__PAUSE,
        BROOD__CHILD_REQUEST__KIND__RESUME,  BROOD__CHILD_REQUEST__KIND__RESUME,
        BROOD__CHILD_REQUEST__KIND__STOP,    BROOD__CHILD_REQUEST__KIND__START,
        BROOD__CHILD_REQUEST__KIND__START};
    (void)data;
    if (world_now() >= scheduled.until) return;
    const char *name = jobs[random_below(RANDOM_WORKLOAD, G_N_ELEMENTS(jobs))].name;
    Brood__ChildRequest__Kind kind = kinds[random_below(RANDOM_WORKLOAD, G_N_ELEMENTS(kinds))];
    workload_submit(workload_child(name, kind, NULL), NULL, NULL);
    world_in(random_below(RANDOM_WORKLOAD, 10 * SECOND), NULL, send_request, NULL, NULL);
}

void scheduled_jobs_begin(moment until)
{
    scheduled.until = until;
    for (size_t i = 0; i < G_N_ELEMENTS(jobs); i++) {
        g_autofree char *spec =
            g_strdup_printf("{\"command\":[\"/bin/work\"],\"shutdown_ms\":300,\"schedule\":{%s}}",
                            jobs[i].schedule);
        workload_submit(workload_put(jobs[i].name, spec, false), NULL, NULL);
    }
    world_in(5 * SECOND, NULL, send_request, NULL, NULL);
}

/* ---- at most once, by what the processes see */

void scheduled_jobs_launched(char *const *variables)
{
    char **environment = (char **)variables;
    const char *due_at = g_environ_getenv(environment, "BROOD_DUE_AT");
    if (due_at == NULL) return;
    const char *name = g_environ_getenv(environment, "BROOD_NAME");
    const char *epoch = g_environ_getenv(environment, "BROOD_EPOCH");
    g_hash_table_insert(scheduled.due_times, g_strconcat(name, " ", epoch, NULL), g_strdup(due_at));
}

/* The lost leader's clock was ahead of the recovery's, which docs/guides/schedules.md excludes. */
static bool is_excused(const struct execution *first, const char *due_at)
{
    bool was_lost = first->recoveries < scheduled.recoveries || first->epoch < scheduled.era_index;
    return was_lost && strcmp(due_at, scheduled.recovered_at) > 0;
}

void scheduled_jobs_executed(const struct task *task)
{
    g_autofree char *start = g_strdup_printf("%s %" G_GUINT64_FORMAT, task->name, task->epoch);
    const char *due_at = g_hash_table_lookup(scheduled.due_times, start);
    if (due_at == NULL) return;
    char *key = g_strconcat(task->name, " ", due_at, NULL);
    const struct execution *first = g_hash_table_lookup(scheduled.executions, key);
    if (first != NULL && !is_excused(first, due_at))
        world_fail("%s is executed twice: in the epochs %" G_GUINT64_FORMAT
                   " and %" G_GUINT64_FORMAT,
                   key, first->epoch, task->epoch);
    struct execution execution = {task->epoch, scheduled.recoveries};
    g_hash_table_insert(scheduled.executions, key, g_memdup2(&execution, sizeof execution));
    coverage_count(COVERED_DUE_TIME_RAN);
}

/* ---- each one is accounted for */

/* After a resume has set a schedule back, only the runs that are still listed are not repeated. */
static gboolean is_forgotten(void *key, void *execution, void *data)
{
    const struct child_record *child = data;
    g_autofree char *prefix = g_strconcat(child->name, " ", NULL);
    char due_at[UTC_SIZE];
    (void)execution;
    if (!g_str_has_prefix(key, prefix)) return false;
    const char *executed_for = (const char *)key + strlen(prefix);
    for (size_t i = 0; i < child->rare->n_runs; i++) {
        utc_format(child->rare->runs[i]->due_at, due_at);
        if (child->rare->runs[i]->due_count == 0 && strcmp(executed_for, due_at) == 0) return false;
    }
    utc_format(child->rare->schedule->handled_until_at, due_at);
    return strcmp(executed_for, due_at) > 0;
}

static void check_counts(const struct state *state, size_t i, bool is_resume)
{
    const struct child_record *child = state_child(state, jobs[i].name);
    if (child == NULL) return;
    const Brood__ScheduleRecord *record = child->rare->schedule;
    uint64_t counted = record->started + record->skipped + record->missed;
    EACH_REPEATED (const Brood__Run, run, child->rare, runs)
        counted += run_is_open(run) && run->has_due_at && !run->has_epoch;
    uint64_t periods = record->handled_until_at / jobs[i].period_ms;
    bool is_set_back = record->handled_until_at < scheduled.counts[i].handled_until_at;
    scheduled.counts[i].handled_until_at = record->handled_until_at;
    if (is_set_back && is_resume)
        g_hash_table_foreach_remove(scheduled.executions, is_forgotten, (void *)child);
    if (is_set_back || scheduled.counts[i].create_index != child->create_index) {
        scheduled.counts[i].create_index = child->create_index;
        scheduled.counts[i].periods_before = periods - counted;
    }
    if (counted != periods - scheduled.counts[i].periods_before)
        world_fail("%s has had %" G_GUINT64_FORMAT " due times, and counts %" G_GUINT64_FORMAT,
                   child->name, periods - scheduled.counts[i].periods_before, counted);
}

static void check_deadline(const struct state *state, const char *name, uint64_t at_ms)
{
    const struct child_record *child = state_child(state, name);
    const Brood__Run *run = child != NULL ? child_current_run(child) : NULL;
    if (run != NULL && run->has_start_by_at && run->epoch == state_index(state) &&
        at_ms > run->start_by_at)
        world_fail("%s is placed after its start deadline", name);
}

void scheduled_jobs_applied(const struct state *state, const Brood__Command *command)
{
    if (command->kind_case == BROOD__COMMAND__KIND_BEGIN_ERA) {
        scheduled.recoveries += 1;
        scheduled.era_index = state_era(state).index;
        utc_format(command->at_ms, scheduled.recovered_at);
        memset(scheduled.counts, 0, sizeof scheduled.counts);
    } else if (command->kind_case == BROOD__COMMAND__KIND_ASSIGN) {
        EACH_REPEATED (const Brood__Assign__Item, item, command->assign, items)
            check_deadline(state, item->name, command->at_ms);
    } else if (command->kind_case == BROOD__COMMAND__KIND_ADVANCE_SCHEDULES) {
        for (size_t i = 0; i < command->advance_schedules->n_items; i++)
            if (command->advance_schedules->items[i]->older_count > 0)
                coverage_count(COVERED_DUE_TIME_MISSED);
    }
    bool is_resume = command->kind_case == BROOD__COMMAND__KIND_CHILD_REQUEST &&
                     command->child_request->kind == BROOD__CHILD_REQUEST__KIND__RESUME;
    for (size_t i = 0; scheduled.until != 0 && i < G_N_ELEMENTS(jobs); i++)
        check_counts(state, i, is_resume);
}

char *scheduled_jobs_unsettled(void)
{
    const struct server *leader = servers_leader();
    int64_t now_us = (int64_t)machine_boot_us(&leader->machine) + leader->machine.wall_us;
    bool is_late =
        state_schedules_wake_at_ms(server_state(leader)) < (uint64_t)now_us / 1000 - LATE_MS;
    return is_late ? g_strdup("the leader has not handled a due time") : NULL;
}
