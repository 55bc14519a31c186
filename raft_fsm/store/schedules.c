#include "raft_fsm/store/schedules.h"
#include "lib/base/compare.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

uint64_t schedule_wake_at_ms(const struct child_record *child)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    uint64_t wake_ms = record->error != NULL ? record->retry_at : record->next_due_at;
    EACH_REPEATED (const Brood__Run, run, child->rare, runs)
        if (run_is_too_late(run, wake_ms)) wake_ms = run->start_by_at + 1;
    return wake_ms;
}

bool schedule_is_overdue(const struct child_record *child)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    return record != NULL && record->unmet > SCHEDULE_UNMET_MAX && !record->paused &&
           child->desired == BROOD__DESIRED__DESIRED_RUNNING;
}

bool schedule_is_ahead(const struct child_record *child, uint64_t now_ms)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    return MAX(record->handled_until_at, record->unknown_until_at) > now_ms + SCHEDULE_AHEAD_MS;
}

bool state_schedules_may_be_ahead(const struct state *state, uint64_t now_ms)
{
    return state->latest_date_ms > now_ms + SCHEDULE_AHEAD_MS;
}

static int compare_wake(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    uint64_t left_ms = schedule_wake_at_ms(left), right_ms = schedule_wake_at_ms(right);
    return compare_unsigned(left_ms, right_ms) ?: strcmp(left->name, right->name);
}

GTree *schedules_new(void)
{
    return g_tree_new(compare_wake);
}

void schedules_count(struct state *state, const struct child_record *child, bool one_more)
{
    if (child->rare->schedule == NULL) return;
    if (one_more) g_tree_insert(state->schedules, (void *)child, NULL);
    else g_tree_remove(state->schedules, child);
}

uint64_t state_schedules_wake_at_ms(const struct state *state)
{
    GTreeNode *first = g_tree_node_first(state->schedules);
    return first != NULL ? schedule_wake_at_ms(g_tree_node_key(first)) : UINT64_MAX;
}

struct record_walk walk_scheduled(const struct state *state)
{
    return walk_tree(state->schedules, NULL, walk_next_key);
}

const char *schedule_error(const struct child_record *child)
{
    return child->rare->schedule != NULL ? child->rare->schedule->error : NULL;
}
