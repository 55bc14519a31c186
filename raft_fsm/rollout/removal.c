#include "raft_fsm/rollout/removal.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/service_changes.h"
#include "raft_fsm/rollout/trial.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/runs.h"

/* While `count` is being added or removed, the name belongs to both a service and a child. */
static void remove_records(struct state *state, const char *name, uint64_t deployment)
{
    struct workload workload;
    if (state_service(state, name) != NULL) service_remove(state, name, deployment);
    if (!state_workload(state, name, &workload)) return;
    removed_states_keep_child(state, workload.child, deployment);
    child_remove(state, workload.child);
}

/* Tidying up a job that has ended must not abort the release that ran it. */
static bool is_undoable(const struct state *state, const struct workload *workload)
{
    const struct child_record *child = workload->child;
    return workload->deployed && !(child != NULL && child->state == BROOD__CHILD_STATE__COMPLETED &&
                                   state_change(state, child->name) != NULL);
}

/* Undoing the removal must not run a one-off job again, or resume a paused schedule. */
static bool returns_stopped(const struct workload *workload)
{
    const struct spec *spec = workload->newest.spec;
    const Brood__ScheduleRecord *schedule =
        workload->child != NULL ? workload->child->rare->schedule : NULL;
    return workload->stopped || (schedule != NULL ? schedule->paused : spec_is_job(spec));
}

bool check_removal_room(const struct state *state, const char *name, struct fault *fault)
{
    struct workload workload;
    return g_tree_nnodes(state->deployments->removals) < LIMIT_DEPLOYMENTS ||
           !state_workload(state, name, &workload) || !is_undoable(state, &workload) ||
           fault_set(fault, FAULT_LIMIT, "",
                     "the cluster has reached the limit of %d removals that can be undone; 'brood "
                     "rm --purge' removes a workload permanently",
                     LIMIT_DEPLOYMENTS);
}

uint64_t workload_remove(struct state *state, const char *name)
{
    struct workload workload;
    uint64_t number = 0;
    if (state_workload(state, name, &workload) && is_undoable(state, &workload)) {
        struct deployment *draft = workload_draft(state, &workload, DEPLOYMENT_KIND(REMOVE), NULL);
        draft->head->message = g_strdup_printf("remove '%s'", name);
        struct change *change = &draft->changes[0];
        change->was_stopped = returns_stopped(&workload);
        /* Undoing the removal must not spread a revision that its release has held back. */
        spec_unref(change->before);
        change->before = trial_accepted_spec(state, &workload, &change->revision_before);
        number = deployment_begin(state, draft);
    }
    state->deployments->acting = number;
    remove_records(state, name, number);
    state->deployments->acting = 0;
    return number;
}

void workload_purge(struct state *state, const char *name)
{
    const struct change *change = state_change(state, name);
    if (change != NULL) {
        g_autofree char *reason = g_strdup_printf("'%s' was purged", name);
        rollout_end(state, deployment_edit(state, change->deployment), DEPLOYMENT(ABORTED), reason);
    }
    remove_records(state, name, 0);
    deployments_erase_workload(state, name, 0, UINT64_MAX);
}

GPtrArray *workload_stored_changes(const struct state *state, const char *name)
{
    GPtrArray *changes = g_ptr_array_new();
    for (GTreeNode *at = g_tree_node_last(state->deployments->all); at != NULL;
         at = g_tree_node_previous(at)) {
        const struct change *change = deployment_find_change(g_tree_node_key(at), name);
        if (change != NULL) g_ptr_array_add(changes, (void *)change);
    }
    return changes;
}
