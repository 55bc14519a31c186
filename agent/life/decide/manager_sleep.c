/* manager_sleep.c — decides when an on-demand worker should sleep (docs/design/workers.md#sleep).
 * manager_stop.c conducts that stop.
 *
 * Use is too frequent for events. A worker's deadline is therefore the earliest time at which it
 * can have been idle for long enough, and the shell is asked about its use only then. CPU time is
 * only a total, so it is also read at intervals while a worker is unused. */
#include "agent/life/decide/manager_internal.h"
#include "lib/model/spec/parameters.h"

/* The request that has woken a worker arrives within this time, however short `idle` is. */
#define FIRST_REQUEST_MS 500
#define IN_USE_RETRY_MS 250
#define OUTAGE_RETRY_MS 1000
/* A worker that was found computing is not asked to give way again for this long. */
#define WATCH_AGAIN_MS 1000

static uint64_t idle_ms(const struct child *child)
{
    return (uint64_t)spec_on_demand(child->assignment->spec)->idle_ms;
}

/* ---------------------------------------------------------------- computing */

static uint64_t background_end_ms(const struct child *child, uint64_t used_ms)
{
    return used_ms + (uint64_t)spec_on_demand(child->assignment->spec)->max_background_ms;
}

static bool may_compute(const struct child *child, uint64_t now_ms)
{
    return child->sleep.computing.has_reading &&
           now_ms < background_end_ms(child, child->sleep.used_ms);
}

static bool query_cpu_time(const struct manager *manager, const struct child *child,
                           struct cpu_time *time)
{
    const struct manager_queries *queries = &manager->queries;
    if (queries->cpu_time == NULL || child->assignment->key == NULL) return false;
    return queries->cpu_time(child->assignment->spec, child->status, time, queries->data);
}

/* After a failure, an unused worker stays awake until a later reading succeeds. One that has never
 * been read does not, because its node may be unable to. */
static bool read_cpu_time(const struct manager *manager, struct child *child, bool is_judged)
{
    struct computing *computing = &child->sleep.computing;
    struct cpu_time time;
    if (query_cpu_time(manager, child, &time)) {
        computing_record(computing, &time, is_judged, manager->now_ms);
        return true;
    }
    computing->verdict = CPU_UNKNOWN;
    computing->read_ms = manager->now_ms;
    return false;
}

uint64_t manager_begin_watch(const struct manager *manager, struct child *child)
{
    struct computing *computing = &child->sleep.computing;
    bool had_reading = computing->has_reading, was_computing = computing->verdict == CPU_COMPUTES;
    bool is_read = read_cpu_time(manager, child, false);
    if (!may_compute(child, manager->now_ms)) return 0;
    if (was_computing) computing->verdict = CPU_COMPUTES;
    return had_reading && is_read ? computing_watch_ms(computing) : COMPUTING_WATCH_MS;
}

enum cpu_verdict manager_end_watch(const struct manager *manager, struct child *child)
{
    struct computing *computing = &child->sleep.computing;
    struct cpu_time time;
    if (!query_cpu_time(manager, child, &time)) return CPU_COMPUTES; /* for all that is known */
    bool is_early = manager->now_ms < computing->read_ms + COMPUTING_WATCH_MS;
    if (is_early && computing_is_shown(&computing->reading, &time)) return CPU_UNKNOWN;
    computing_record(computing, &time, true, manager->now_ms);
    return computing->verdict;
}

/* ---------------------------------------------------------------- use */

void manager_begin_serving(const struct manager *manager, struct child *child)
{
    child->sleep = (struct sleep_plan){.used_ms = manager->now_ms,
                                       .review_ms = manager->now_ms + FIRST_REQUEST_MS};
    read_cpu_time(manager, child, false);
}

bool manager_permits_sleep(const struct child *child)
{
    if (child->state != CHILD_RUNNING || child->conflict) return false;
    const Brood__Assignment *assignment = child->assignment;
    return assignment->key != NULL && child_wants_up(child) && !assignment->stays_awake &&
           assignment->offer_index == 0;
}

/* When `idle` will have passed, given the last use and the last silent connection. */
static uint64_t idle_end_ms(const struct child *child, uint64_t used_ms, uint64_t connected_ms)
{
    uint64_t computed_ms = child->sleep.computing.computed_ms;
    uint64_t computing_end_ms =
        MIN(computed_ms + idle_ms(child), background_end_ms(child, used_ms));
    return MAX(MAX(used_ms, connected_ms) + idle_ms(child), computing_end_ms);
}

uint64_t manager_sleep_due_ms(const struct child *child)
{
    if (!manager_permits_sleep(child) || idle_ms(child) == 0) return NO_DEADLINE;
    const struct sleep_plan *sleep = &child->sleep;
    uint64_t due_ms = idle_end_ms(child, sleep->used_ms, sleep->connected_ms);
    uint64_t reading_ms =
        MAX(sleep->used_ms, sleep->computing.read_ms) + computing_period_ms(idle_ms(child));
    if (may_compute(child, reading_ms)) due_ms = MIN(due_ms, reading_ms);
    return MAX(due_ms, MAX(sleep->review_ms, sleep->paused_until_ms));
}

static struct worker_use query_use(const struct manager *manager, const struct child *child)
{
    const struct manager_queries *queries = &manager->queries;
    return queries->use != NULL ? queries->use(child->name, queries->data) : (struct worker_use){0};
}

bool manager_is_used_after(const struct manager *manager, const struct child *child,
                           uint64_t since_ms)
{
    struct worker_use use = query_use(manager, child);
    bool was_connected = use.is_connected || use.connected_ms > since_ms;
    if (was_connected && !child->sleep.is_evicted) return true;
    return use.is_in_use || MAX(use.channel_ms, use.other_ms) > since_ms;
}

/* The servers offer sleep to a worker that a release has woken for a trial. The messages of its
 * start are not use. */
bool manager_declines_sleep(const struct manager *manager, const struct child *child)
{
    struct worker_use use = query_use(manager, child);
    if (use.is_in_use || use.is_connected) return true;
    if (use.other_ms == 0) return false;
    return idle_ms(child) == 0 || use.other_ms + idle_ms(child) > manager->now_ms;
}

bool manager_has_leader(const struct manager *manager, uint64_t now_ms)
{
    const struct lease *lease = &manager->lease;
    return lease->granted_ms != 0 && now_ms < lease->granted_ms + lease_overdue_ms(lease);
}

static bool serves(const struct manager *manager, const struct child *child)
{
    return child->status->state == BROOD__CHILD_STATE__RUNNING && child->reload == NULL &&
           manager_admits_calls(manager, child->name);
}

static bool may_sleep(const struct manager *manager, const struct child *child, uint64_t now_ms)
{
    return manager_permits_sleep(child) && !child->sleep.is_wanted &&
           manager_has_leader(manager, now_ms) && now_ms >= child->sleep.paused_until_ms &&
           serves(manager, child);
}

/* Apart from computing. */
static uint64_t last_use_ms(const struct child *child, const struct worker_use *use)
{
    return MAX(child->sleep.used_ms, MAX(use->channel_ms, use->other_ms));
}

/* ---------------------------------------------------------------- sleeping when idle */

/* Returns false if it is not known yet whether the unused worker computes. */
static bool review_computing(const struct manager *manager, struct child *child)
{
    const struct sleep_plan *sleep = &child->sleep;
    const struct computing *computing = &sleep->computing;
    uint64_t now_ms = manager->now_ms, period_ms = computing_period_ms(idle_ms(child));
    if (!computing->has_reading) read_cpu_time(manager, child, false);
    if (!may_compute(child, now_ms)) return true;
    /* A much shorter period would be decided by a single timer of the program. */
    if (now_ms >= MAX(sleep->used_ms, computing->read_ms) + period_ms / 2)
        read_cpu_time(manager, child, computing->read_ms > sleep->used_ms);
    return computing->read_ms > sleep->used_ms && computing->verdict != CPU_UNKNOWN;
}

void manager_review_sleep(struct manager *manager, struct child *child)
{
    struct sleep_plan *sleep = &child->sleep;
    uint64_t now_ms = manager->now_ms;
    if (!manager_has_leader(manager, now_ms)) {
        sleep->review_ms = now_ms + OUTAGE_RETRY_MS;
        return;
    }
    struct worker_use use = {.is_in_use = true};
    if (may_sleep(manager, child, now_ms)) use = query_use(manager, child);
    uint64_t used_ms = use.is_in_use ? now_ms : MIN(last_use_ms(child, &use), now_ms);
    if (used_ms > sleep->used_ms) sleep->has_passed_check = false;
    sleep->used_ms = used_ms;
    sleep->connected_ms = use.is_connected ? now_ms : MIN(use.connected_ms, now_ms);
    bool is_known = review_computing(manager, child);
    bool is_idle = idle_end_ms(child, sleep->used_ms, sleep->connected_ms) <= now_ms;
    sleep->is_wanted = is_idle && is_known;
    uint64_t pause_ms = 1;
    if (MAX(sleep->used_ms, sleep->connected_ms) == now_ms) pause_ms = IN_USE_RETRY_MS;
    else if (is_idle && !is_known) pause_ms = computing_period_ms(idle_ms(child)) / 2;
    sleep->review_ms = now_ms + pause_ms;
}

/* ---------------------------------------------------------------- giving way */

/* Sets `used_ms` to the last use apart from computing. */
static uint64_t unused_since_ms(const struct manager *manager, const struct child *child,
                                uint64_t now_ms, uint64_t *used_ms)
{
    if (!may_sleep(manager, child, now_ms)) return NO_DEADLINE;
    struct worker_use use = query_use(manager, child);
    *used_ms = last_use_ms(child, &use);
    if (use.is_in_use || *used_ms > now_ms) return NO_DEADLINE;
    uint64_t computed_ms = child->sleep.computing.computed_ms;
    if (computed_ms == 0 || now_ms >= background_end_ms(child, *used_ms)) return *used_ms;
    return now_ms < computed_ms + WATCH_AGAIN_MS ? NO_DEADLINE : MAX(*used_ms, computed_ms);
}

uint64_t manager_unused_since_ms(const struct manager *manager, const char *name, uint64_t now_ms)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    uint64_t used_ms;
    return child != NULL ? unused_since_ms(manager, child, now_ms, &used_ms) : NO_DEADLINE;
}

bool manager_step_sleep(struct manager *manager, const struct manager_event *event, GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    uint64_t used_ms;
    if (child == NULL || unused_since_ms(manager, child, manager->now_ms, &used_ms) == NO_DEADLINE)
        return manager_stale(error, event->name, "it cannot sleep now");
    child->sleep.used_ms = used_ms;
    child->sleep.is_wanted = child->sleep.is_evicted = true;
    return true;
}

/* ---------------------------------------------------------------- the outlook */

/* AWAKE_UNUSED if nothing but its use can keep it awake. */
static enum wakefulness find_obstacle(const struct manager *manager, const struct child *child,
                                      uint64_t now_ms)
{
    if (child == NULL || child->state != CHILD_RUNNING || child->assignment->key == NULL ||
        !serves(manager, child))
        return AWAKE_NOT_SERVING;
    if (idle_ms(child) == 0) return AWAKE_NO_IDLE;
    if (child->assignment->stays_awake) return AWAKE_RELEASE;
    if (!manager_permits_sleep(child)) return AWAKE_NOT_SERVING;
    if (!manager_has_leader(manager, now_ms)) return AWAKE_OUTAGE;
    return now_ms < child->sleep.paused_until_ms ? AWAKE_FAILED_HANDOFF : AWAKE_UNUSED;
}

/* A recent verdict is better than `is_active`, which includes checks and requests. */
static bool seems_to_compute(const struct child *child, uint64_t used_ms, bool is_active,
                             uint64_t now_ms)
{
    const struct computing *computing = &child->sleep.computing;
    uint64_t period_ms = MAX(computing_period_ms(idle_ms(child)), WATCH_AGAIN_MS);
    if (now_ms >= computing->read_ms + 2 * period_ms) return is_active;
    if (computing->verdict == CPU_RESTS && computing->read_ms > used_ms) return false;
    return computing->verdict == CPU_COMPUTES || is_active;
}

struct sleep_outlook manager_sleep_outlook(const struct manager *manager, const char *name,
                                           bool is_active, uint64_t now_ms)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    enum wakefulness obstacle = find_obstacle(manager, child, now_ms);
    if (obstacle != AWAKE_UNUSED) return (struct sleep_outlook){.reason = obstacle};
    struct worker_use use = query_use(manager, child);
    if (use.is_in_use) return (struct sleep_outlook){.reason = AWAKE_IN_USE};

    const struct sleep_plan *sleep = &child->sleep;
    uint64_t used_ms = last_use_ms(child, &use), bound_ms = background_end_ms(child, used_ms);
    if (now_ms < bound_ms && seems_to_compute(child, used_ms, is_active, now_ms))
        return (struct sleep_outlook){AWAKE_COMPUTING, bound_ms - now_ms};
    if (sleep->has_passed_check && used_ms == sleep->used_ms)
        return (struct sleep_outlook){.reason = AWAKE_BUSY_CHECK};
    if (use.is_connected) return (struct sleep_outlook){.reason = AWAKE_CONNECTED};
    uint64_t end_ms = idle_end_ms(child, used_ms, use.connected_ms);
    return (struct sleep_outlook){AWAKE_UNUSED, end_ms - MIN(end_ms, now_ms)};
}
