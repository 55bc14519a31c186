#include "raft_fsm/rollout/service_changes.h"
#include "lib/base/message.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/services_internal.h"
#include <string.h>

/* References to those that are not being removed, surge replicas included. */
static GPtrArray *replicas_of(const struct state *state, const char *name)
{
    GPtrArray *replicas = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    EACH_CHILD (replica, walk_service_children(state, name, NULL))
        if (!replica->removing) g_ptr_array_add(replicas, child_ref(replica));
    return replicas;
}

bool service_has_replicas(const struct state *state, const char *name)
{
    EACH_CHILD (replica, walk_replicas(state, name, NULL))
        if (!replica->removing) return true;
    return false;
}

bool workload_has_policy(const struct workload *workload, const Brood__UpdatePolicy *update,
                         bool start_first)
{
    if (workload->start_first != start_first) return false;
    if (workload->update == NULL || update == NULL) return workload->update == update;
    /* By value, so that a default that is written out equals one that is left out. */
    const Brood__UpdatePolicy *own = workload->update;
    return own->max_parallel == update->max_parallel && own->stable_ms == update->stable_ms &&
           own->deadline_ms == update->deadline_ms && own->on_failure == update->on_failure &&
           own->max_failures == update->max_failures && !own->start_first == !update->start_first &&
           own->canary == update->canary;
}

static void begin_revision(const struct state *state, struct service_record *next,
                           const struct service_settings *settings)
{
    /* No key is woken to try a template that leaves the workers' processes as they are. */
    bool ran_well = next->lineage.ran_well && settings->count == COUNT_ON_DEMAND &&
                    !spec_change_disrupts(next->spec, settings->spec);
    next->lineage = (struct lineage){
        .at_ms = state->stamp_ms, .rollout = settings->rollout, .ran_well = ran_well};
    next->revision = workload_revision_for(state, next->name, settings->spec);
    spec_unref(next->spec);
    next->spec = spec_ref(settings->spec);
    next->name = next->spec->service;
}

/* A rollback returns to a template that some replicas have never left. */
static void renumber_replicas(struct state *state, const struct service_record *service)
{
    g_autoptr(GPtrArray) replicas = replicas_of(state, service->name);
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (!spec_equal(replica->spec, service->spec)) continue;
        struct child_record *next = child_copy(replica);
        child_set_revision(next, service->revision);
        child_store(state, next, NULL);
    }
}

void service_put(struct state *state, const struct service_settings *settings)
{
    const struct service_record *old = state_service(state, settings->spec->service);
    bool revises = old == NULL || !spec_equal(old->spec, settings->spec);
    struct workload workload = old != NULL ? service_workload(old) : (struct workload){0};
    bool keeps_policy = old != NULL && old->keep_count == settings->keep_count &&
                        workload_has_policy(&workload, settings->update, settings->start_first);
    if (!revises && keeps_policy && old->count == settings->count) return;
    struct service_record *next =
        old != NULL ? service_copy(old) : service_record_new(spec_ref(settings->spec));
    if (old == NULL) {
        next->create_index = state->index;
        next->stopped = settings->stopped;
    }
    if (revises) begin_revision(state, next, settings);
    message_free(next->update);
    next->update = settings->update != NULL ? message_copy(&settings->update->base) : NULL;
    next->start_first = settings->start_first;
    next->keep_count = settings->keep_count;
    next->count = settings->count;
    state->specs_index = state->index;
    const char *type = "scaled";
    if (old == NULL) type = "created";
    else if (revises || !keeps_policy) type = "updated";
    state_store_service(state, next, type);
    if (revises) renumber_replicas(state, next);
}

void child_put_policy(struct state *state, const char *name, const Brood__UpdatePolicy *update,
                      bool start_first)
{
    const struct child_record *child = state_child(state, name);
    if (child == NULL || child->removing || child->spec->service != NULL) return;
    struct workload old = child_workload(child);
    if (old.deployed && workload_has_policy(&old, update, start_first)) return;
    struct child_record *next = child_copy(child);
    child_set_policy(next, update, start_first);
    state->specs_index = state->index;
    child_store(state, next, "policy");
}

void service_remove(struct state *state, const char *name, uint64_t rollout)
{
    g_autoptr(GPtrArray) replicas = replicas_of(state, name);
    state_remove_service(state, name);
    EACH_POINTER (const struct child_record, replica, replicas) {
        removed_states_keep_child(state, replica, rollout);
        child_remove(state, replica);
    }
    removed_states_keep_keys(state, name, rollout);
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
        plan->joining += strcmp(child->spec->supervisor, spec->supervisor) != 0;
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
    plan->joining += strcmp(child->spec->supervisor, spec->supervisor) != 0;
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
    if (!replicas_each_wanted(state, spec, count, plan_replica,
                              &(struct planning){state, spec, plan, fault}))
        return false;
    return count == 0 || plan->stopped < plan->wanted ||
           check_none_serves(state, spec, plan, fault);
}
