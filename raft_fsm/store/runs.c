#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/data_locations.h"

bool run_is_open(const Brood__Run *run)
{
    return run->state == RUN(PENDING) || run->state == RUN(RUNNING);
}

bool run_is_omission(const Brood__Run *run)
{
    return run->state == RUN(SKIPPED) || run->state == RUN(MISSED);
}

bool run_is_too_late(const Brood__Run *run, uint64_t at_ms)
{
    return run->state == RUN(PENDING) && run->has_start_by_at && run->start_by_at < at_ms;
}

Brood__Run *child_open_run(const struct child_record *child, unsigned position)
{
    for (size_t i = 0; i < child->rare->n_runs; i++) {
        if (!run_is_open(child->rare->runs[i])) continue;
        if (position == 0) return child->rare->runs[i];
        position -= 1;
    }
    return NULL;
}

const Brood__Run *child_current_run(const struct child_record *child)
{
    return child_open_run(child, 0);
}

const Brood__Run *child_queued_run(const struct child_record *child)
{
    return child_open_run(child, 1);
}

const Brood__Run *child_run(const struct child_record *child, uint64_t number)
{
    for (size_t i = 0; i < child->rare->n_runs; i++)
        if (child->rare->runs[i]->number == number) return child->rare->runs[i];
    return NULL;
}

const Brood__Run *child_newest_run(const struct child_record *child)
{
    for (size_t i = child->rare->n_runs; i > 0; i--)
        if (!run_is_omission(child->rare->runs[i - 1])) return child->rare->runs[i - 1];
    return NULL;
}

bool spec_is_job(const struct spec *spec)
{
    return spec->restart == BROOD__RESTART_POLICY__TEMPORARY;
}

bool child_is_left_to_finish(const struct child_record *child)
{
    return child->node != NULL && !child->want_down && spec_is_job(child_assigned_spec(child)) &&
           !child_awaits_data(child);
}

const char *runs_check_invariants(const struct child_record *child)
{
    const Brood__ChildRare *rare = child->rare;
    if (child_open_run(child, 2) != NULL) return "a child has more than one queued run";
    if (rare->failed_run != 0 && child_run(child, rare->failed_run) == NULL)
        return "a child refers to a failed run that does not exist";
    for (size_t i = 0; i < rare->n_runs; i++) {
        const Brood__Run *run = rare->runs[i];
        if (run->number <= (i > 0 ? rare->runs[i - 1]->number : 0))
            return "the runs of a child are out of order";
        if (run->state == RUN(RUNNING) && (child->node == NULL || run->epoch != child->epoch))
            return "a run is marked as running, but its child has no node or is in another epoch";
    }
    return NULL;
}
