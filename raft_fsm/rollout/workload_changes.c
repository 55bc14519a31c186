#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

void workload_set_wanted(struct state *state, const char *name, const struct revision *revision,
                         struct workload_origin origin)
{
    assert_rule(revision->release != 0);
    const struct workload *old = state_workload(state, name);
    if (old != NULL && revision_equal(old->wanted, revision) && (old->deployed || !origin.deployed))
        return;
    const struct spec *spec = revision->spec;
    struct workload *next = old != NULL ? workload_copy(old) : workload_new(name);
    revision_set(&next->wanted, revision);
    next->deployed |= origin.deployed;
    if (old == NULL) {
        next->create_index = state->index;
        next->stopped = origin.stopped;
    }
    bool has_new_spec = old == NULL || !spec_equal(old->wanted->spec, spec);
    if (has_new_spec) {
        next->spec_index = state->index;
        if (old != NULL) serving_follow_spec(state, old, next);
        /* A spec that is written directly is assumed to be good, unless it replaces a deployed
         * daemon, whose next release may roll back to it. */
        if (!origin.by_rollout)
            next->ran_well = !next->deployed || spec->scheduled || spec_is_job(spec);
        /* No key is woken to try a template that leaves the workers' processes as they are. */
        if (old != NULL && revision->count == COUNT_ON_DEMAND && old->ran_well &&
            !spec_change_disrupts(old->wanted->spec, spec))
            next->ran_well = true;
    }
    state->specs_index = state->index;
    bool is_update = has_new_spec || !revision_has_policy_of(old->wanted, revision);
    const struct child_record *child = state_single_child(state, name);
    if (child != NULL && !has_new_spec) state_record_child(state, child, "policy", NULL);
    if (old == NULL) state_store_workload(state, next, "created");
    else state_store_workload(state, next, is_update ? "updated" : "scaled");
}

void workload_delete(struct state *state, const char *name, enum data_fate fate)
{
    const struct workload *workload = state_workload(state, name);
    g_autoptr(GPtrArray) children = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    const struct child_record *single = state_single_child(state, name);
    if (single != NULL) g_ptr_array_add(children, child_ref(single));
    if (workload->wanted->count != COUNT_SINGLE || workload_has_replicas(state, name))
        EACH_CHILD (replica, walk_service_children(state, name, NULL))
            if (!replica->removing) g_ptr_array_add(children, child_ref(replica));
    /* Removing a child ends its rollout too, unless it is a job that has completed. */
    if (single == NULL) rollouts_record_write(state, name);
    state_remove_workload(state, name);
    EACH_POINTER (const struct child_record, child, children) {
        if (fate == DATA_KEPT) removed_data_keep(state, workload, child);
        child_erase(state, child);
    }
    removed_data_end_workload(state, workload);
    releases_record_departure(state, workload, !workload->deployed);
    secrets_drop_workload(state, workload->name);
}

struct planning {
    const struct state *state;
    const struct spec *spec;
    struct replica_plan *plan;
    struct fault *fault;
};

static bool plan_replica(const char *name, const struct child_record *child, void *data)
{
    const struct planning *planning = data;
    const struct spec *spec = planning->spec;
    struct replica_plan *plan = planning->plan;
    struct fault *fault = planning->fault;
    plan->wanted += 1;
    if (child != NULL && child->removing) child = NULL;
    if (child != NULL && child_is_replica_of(child, spec->service)) {
        plan->outdated += child_is_in_doubt(child) ? !child_lost_spec_is(child, spec)
                                                   : !spec_equal(child->spec, spec);
        plan->joining += strcmp(child->spec->application, spec->application) != 0;
        plan->stopped += child->desired == BROOD__DESIRED__DESIRED_STOPPED;
        plan->kept += 1;
        return true;
    }
    if (child == NULL) {
        plan->missing += 1;
        plan->joining += 1;
        return check_name_free(planning->state, name, plan->field, fault);
    }
    if (plan->adopted == NULL)
        return fault_set(fault, FAULT_EXISTS, plan->field,
                         "the service '%s' needs the name '%s' for a replica, but a child with "
                         "that name already exists",
                         spec->service, name);
    plan->joining += strcmp(child->spec->application, spec->application) != 0;
    g_ptr_array_add(plan->adopted, (void *)child);
    return check_not_managed(child, plan->field, fault);
}

/* Checks a change that leaves no replica that should run. Only a count of 0 is meant to do that. */
static bool check_none_serves(const struct state *state, const struct spec *spec,
                              const struct replica_plan *plan, struct fault *fault)
{
    g_autoptr(GPtrArray) present = workload_children(state, spec->service);
    EACH_POINTER (const struct child_record, child, present) {
        if (!child_serves(child)) continue;
        return fault_set(fault, FAULT_CONFLICT, plan->field,
                         "this would remove '%s' and leave '%s' without a running replica: %s",
                         child->name, spec->service,
                         plan->wanted > 0 ? "the remaining replicas are stopped; start one first"
                                          : "no node meets the service's placement.require");
    }
    return true;
}

bool plan_replicas(const struct state *state, const struct spec *spec, int32_t count,
                   struct replica_plan *plan, struct fault *fault)
{
    if (!children_each_wanted(state, spec->service, spec, count, plan_replica,
                              &(struct planning){state, spec, plan, fault}))
        return false;
    return count == 0 || plan->stopped < plan->wanted ||
           check_none_serves(state, spec, plan, fault);
}
