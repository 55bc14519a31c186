/* manager_sleep.c — decides when an on-demand worker should sleep (docs/design/workers.md#sleep).
 * manager_stop.c conducts that stop.
 *
 * Use is too frequent for events. A worker's deadline is therefore the earliest time at which it
 * can have been idle for long enough, and the shell is asked about its use only then. */
#include "agent/life/decide/manager_internal.h"
#include "lib/model/spec/parameters.h"

/* The request that has woken a worker arrives within this time, however short `idle` is. */
#define FIRST_REQUEST_MS 500
#define IN_USE_RETRY_MS 250
#define OUTAGE_RETRY_MS 1000

static uint64_t idle_ms(const struct child *child)
{
    return (uint64_t)spec_on_demand(child->assignment->spec)->idle_ms;
}

void manager_begin_serving(const struct manager *manager, struct child *child)
{
    child->sleep = (struct sleep_plan){.used_ms = manager->now_ms,
                                       .review_ms = manager->now_ms + FIRST_REQUEST_MS};
}

bool manager_permits_sleep(const struct child *child)
{
    if (child->state != CHILD_RUNNING || child->conflict) return false;
    const Brood__Assignment *assignment = child->assignment;
    return assignment->key != NULL && child_wants_up(child) && !assignment->stays_awake &&
           assignment->offer_index == 0;
}

uint64_t manager_sleep_due_ms(const struct child *child)
{
    if (!manager_permits_sleep(child) || idle_ms(child) == 0) return NO_DEADLINE;
    const struct sleep_plan *sleep = &child->sleep;
    return MAX(sleep->used_ms + idle_ms(child), MAX(sleep->review_ms, sleep->paused_until_ms));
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
    return use.is_in_use || MAX(use.channel_ms, use.other_ms) > since_ms;
}

/* The servers offer sleep to a worker that a release has woken for a trial. The messages of its
 * start are not use. */
bool manager_declines_sleep(const struct manager *manager, const struct child *child)
{
    struct worker_use use = query_use(manager, child);
    if (use.is_in_use || use.other_ms == 0) return use.is_in_use;
    return idle_ms(child) == 0 || use.other_ms + idle_ms(child) > manager->now_ms;
}

bool manager_has_leader(const struct manager *manager, uint64_t now_ms)
{
    const struct lease *lease = &manager->lease;
    return lease->granted_ms != 0 && now_ms < lease->granted_ms + lease_overdue_ms(lease);
}

static uint64_t unused_since_ms(const struct manager *manager, const struct child *child,
                                uint64_t now_ms)
{
    if (!manager_permits_sleep(child) || child->sleep.is_wanted ||
        !manager_has_leader(manager, now_ms) || now_ms < child->sleep.paused_until_ms)
        return NO_DEADLINE;
    bool serves = child->status->state == BROOD__CHILD_STATE__RUNNING && child->reload == NULL &&
                  manager_admits_calls(manager, child->name);
    if (!serves) return NO_DEADLINE;
    struct worker_use use = query_use(manager, child);
    uint64_t since_ms = MAX(child->sleep.used_ms, MAX(use.channel_ms, use.other_ms));
    return use.is_in_use || since_ms > now_ms ? NO_DEADLINE : since_ms;
}

uint64_t manager_unused_since_ms(const struct manager *manager, const char *name, uint64_t now_ms)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    return child != NULL ? unused_since_ms(manager, child, now_ms) : NO_DEADLINE;
}

void manager_review_sleep(struct manager *manager, struct child *child)
{
    struct sleep_plan *sleep = &child->sleep;
    uint64_t now_ms = manager->now_ms;
    if (!manager_has_leader(manager, now_ms)) {
        sleep->review_ms = now_ms + OUTAGE_RETRY_MS;
        return;
    }
    sleep->used_ms = MIN(unused_since_ms(manager, child, now_ms), now_ms);
    sleep->review_ms = now_ms + (sleep->used_ms == now_ms ? IN_USE_RETRY_MS : 1);
    sleep->is_wanted = sleep->used_ms + idle_ms(child) <= now_ms;
}

bool manager_step_sleep(struct manager *manager, const struct manager_event *event, GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (child == NULL || unused_since_ms(manager, child, manager->now_ms) == NO_DEADLINE)
        return manager_stale(error, event->name, "it cannot sleep now");
    child->sleep.is_wanted = child->sleep.is_evicted = true;
    return true;
}
