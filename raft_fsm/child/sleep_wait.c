#include "raft_fsm/child/sleep_wait.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/state_internal.h"

static bool serves_or_falls_asleep(const struct state *state, const struct child_record *worker)
{
    if (worker->node == NULL || node_is_gone(state_node(state, worker->node))) return false;
    if (child_falls_asleep(worker)) return true;
    return !worker->want_down && worker->reported_state == BROOD__CHILD_STATE__RUNNING;
}

bool sleep_wait_can_begin(const struct state *state, const struct child_record *child)
{
    return child->is_worker && child->assigned->sleep_by_ms == 0 && !child->rare->woken_for_trial &&
           serves_or_falls_asleep(state, child) && !worker_is_failing(child, state->steady_ms);
}

void sleep_wait_begin(struct state *state, const struct child_record *worker, uint64_t until_ms)
{
    struct child_record *next = child_copy(worker);
    next->assigned->sleep_by_ms = until_ms;
    child_settle(state, next);
    child_store(state, next, "state");
}

void sleep_wait_track(struct state *state, const struct child_record *old,
                      struct child_record *next)
{
    if (old == NULL || !child_is_left_to_sleep(old)) return;
    if (child_is_left_to_sleep(next)) {
        if (serves_or_falls_asleep(state, next) && child_new_failures(old, next) == 0) return;
        next->assigned->sleep_overdue = true;
        child_settle(state, next);
    }
    /* Whatever the rollout does next has its whole deadline. */
    const struct step *step = state_step(state, old->name);
    if (step != NULL) rollout_edit(state, step->change->rollout)->progress_index = state->index;
}

void sleep_wait_expire(struct state *state, const struct child_record *worker)
{
    struct child_record *next = child_copy(worker);
    bool is_awaited =
        state_node(state, worker->node)->draining || state_step(state, worker->name) != NULL;
    if (is_awaited) next->assigned->sleep_overdue = true;
    else sleep_wait_cancel(next);
    child_settle(state, next);
    child_store(state, next, "state");
}

void sleep_wait_cancel(struct child_record *next)
{
    next->assigned->sleep_by_ms = 0;
    next->assigned->sleep_overdue = false;
}
