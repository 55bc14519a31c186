#include "raft_fsm/rollout/removal.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/canary.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"

static bool is_completed_job_of_rollout(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    return child != NULL && child->state == BROOD__CHILD_STATE__COMPLETED &&
           !child->spec->scheduled && state_change(state, name) != NULL &&
           state_service(state, name) == NULL;
}

bool removal_only_tidies(const struct state *state, const GPtrArray *names)
{
    EACH_POINTER (const char, name, names)
        if (!is_completed_job_of_rollout(state, name)) return false;
    return true;
}

/* Undoing the removal must not run a one-off job again, or resume a paused schedule. */
static bool returns_stopped(const struct state *state, const struct workload *workload)
{
    const struct spec *spec = workload->wanted->spec;
    const struct child_record *child = state_single_child(state, workload->name);
    const Brood__ScheduleRecord *schedule = child != NULL ? child->rare->schedule : NULL;
    return workload->stopped || (schedule != NULL ? schedule->paused : spec_is_job(spec));
}

bool check_removal_capacity(const struct state *state, const char *name, struct fault *fault)
{
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL || !workload->deployed) return true;
    if (is_completed_job_of_rollout(state, name)) return true;
    if (state->rollouts->removed_count < LIMIT_KEPT_ROLLOUTS) return true;
    fault_set(fault, FAULT_LIMIT, "",
              "the cluster has reached the limit of %d removals that can be undone",
              LIMIT_KEPT_ROLLOUTS);
    return fault_advise(fault, ADVICE_PURGE, NULL, NULL);
}

/* Begins a rollout for the deployed workloads, and returns its number; 0 if there are none. */
static uint64_t record_removal(struct state *state, const GPtrArray *names)
{
    if (removal_only_tidies(state, names)) return 0;
    struct rollout *draft = NULL;
    EACH_POINTER (const char, name, names) {
        const struct workload *workload = state_workload(state, name);
        if (!workload->deployed) continue;
        if (draft == NULL) draft = rollout_draft(state, ROLLOUT_KIND(REMOVE), NULL);
        struct change *change = rollout_add_workload(draft, workload);
        change->was_stopped = returns_stopped(state, workload);
        /* Undoing the removal must not spread a revision that its release has held back. */
        revision_set(&change->from, canary_accepted(state, workload));
    }
    if (draft == NULL) return 0;
    rollout_describe(draft, "remove");
    return rollout_begin(state, draft);
}

uint64_t workloads_remove(struct state *state, const GPtrArray *names)
{
    uint64_t number = record_removal(state, names);
    state->rollouts->acting = number;
    EACH_POINTER (const char, name, names)
        if (state_workload(state, name) != NULL) workload_delete(state, name, DATA_KEPT);
    state->rollouts->acting = 0;
    return number;
}

void workload_purge(struct state *state, const char *name)
{
    for (const struct change *change; (change = state_change(state, name)) != NULL;) {
        g_autofree char *reason = g_strdup_printf("'%s' was purged", name);
        rollout_end(state, rollout_edit(state, change->rollout), ROLLOUT(ABORTED), reason);
    }
    const struct workload *workload = state_workload(state, name);
    bool exists = workload != NULL;
    g_autoptr(spec_scope) spec = exists ? spec_ref(workload->wanted->spec) : NULL;
    if (exists) workload_delete(state, name, DATA_ERASED);
    removed_data_purge(state, name, exists ? spec->application : NULL);
    files_record_purge(state);
    rollouts_erase_workload(state, name, spec);
    if (spec != NULL) secrets_drop_spec(state, name, spec);
}
