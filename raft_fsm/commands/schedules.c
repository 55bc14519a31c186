/* schedules.c — the leader's report that due times have passed. */
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/commands/handlers.h"

/* Whether the item's due times ascend, beginning after those that have been handled. */
static bool is_in_order(const Brood__ScheduleRecord *record,
                        const Brood__AdvanceSchedules__Item *item)
{
    uint64_t last_ms = record->handled_until_at;
    if (item->older_count > 0) {
        if (item->older_first_at <= last_ms || item->older_last_at < item->older_first_at)
            return false;
        last_ms = item->older_last_at;
    }
    if (item->due_at != 0 && item->due_at <= last_ms) return false;
    return item->next_due_at == 0 || item->next_due_at > MAX(last_ms, item->due_at);
}

void apply_advance_schedules(struct state *state, const Brood__AdvanceSchedules *command,
                             struct apply_result *result)
{
    EACH_REPEATED (const Brood__AdvanceSchedules__Item, item, command, items) {
        const struct child_record *child = state_child(state, item->name);
        if (child == NULL || child->rare->schedule == NULL) continue;
        /* An earlier leader has handled these due times, or the schedule has changed. */
        if (child->rare->schedule->version != item->version ||
            !is_in_order(child->rare->schedule, item))
            continue;
        if (runs_expire(state, child)) child = state_child(state, item->name);
        schedule_advance(state, child, item);
        result->changed = true;
    }
}
