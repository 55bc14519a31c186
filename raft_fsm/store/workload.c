#include "raft_fsm/store/workload.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/services_internal.h"
#include "raft_fsm/store/worker_health.h"

#define LONG_RUN_MS 600000

static bool is_own_workload(const struct child_record *child)
{
    return child != NULL && child->spec->service == NULL && !child->rare->surge && !child->removing;
}

struct workload service_workload(const struct service_record *service)
{
    return (struct workload){.service = service,
                             .name = service->name,
                             .newest = service_generation(service),
                             .update = service->update,
                             .count = service->count,
                             .start_first = service->start_first,
                             .stopped = service->stopped,
                             .deployed = true,
                             .create_index = service->create_index,
                             .modify_index = service->modify_index};
}

struct workload child_workload(const struct child_record *child)
{
    return (struct workload){.child = child,
                             .name = child->name,
                             .newest = {child->generation, child->spec, child->lineage},
                             .update = child->rare->update,
                             .count = 1,
                             .start_first = child->rare->start_first,
                             .stopped = child->desired == BROOD__DESIRED__DESIRED_STOPPED,
                             .deployed = child->deployed,
                             .create_index = child->create_index,
                             .modify_index = child->modify_index};
}

bool state_workload(const struct state *state, const char *name, struct workload *workload)
{
    const struct service_record *service = state_service(state, name);
    const struct child_record *child = state_child(state, name);
    *workload = service != NULL          ? service_workload(service)
                : is_own_workload(child) ? child_workload(child)
                                         : (struct workload){0};
    return workload->name != NULL;
}

struct generation workload_latest(const struct state *state, const char *name)
{
    struct workload workload;
    if (!state_workload(state, name, &workload)) return (struct generation){0};
    const struct child_record *child = workload.service != NULL ? state_child(state, name) : NULL;
    if (is_own_workload(child) &&
        MAX(child->generation, child_pending_revision(child)) > workload.newest.number)
        workload = child_workload(child);
    return generation_latest(&workload.newest);
}

bool state_no_workload(const struct state *state, const char *name, struct fault *fault)
{
    const struct child_record *child = state_child(state, name);
    if (child == NULL || child->removing || child->spec->service == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "", "service or child '%s' not found", name);
    return fault_set(fault, FAULT_NOT_FOUND, "", "'%s' is a replica; specify its service '%s'",
                     name, child->spec->service);
}

GPtrArray *workload_children(const struct state *state, const char *name)
{
    GPtrArray *children = g_ptr_array_new();
    const struct child_record *child = state_child(state, name);
    if (is_own_workload(child)) g_ptr_array_add(children, (void *)child);
    if (state_service(state, name) == NULL) return children;
    EACH_CHILD (replica, walk_replicas(state, name, NULL))
        if (!replica->rare->surge && !replica->removing) g_ptr_array_add(children, (void *)replica);
    return children;
}

bool workload_check_keeps_data(const struct state *state, const char *name, bool is_service,
                               int32_t count, const char *field, struct fault *fault)
{
    struct workload old;
    if (!state_workload(state, name, &old)) return true;
    g_assert(old.newest.spec != NULL);
    if ((is_service && count == COUNT_ON_DEMAND) != (old.count == COUNT_ON_DEMAND))
        return fault_set(fault, FAULT_CONFLICT, field,
                         "'count' cannot be changed to or from 'on_demand'; run 'brood rm %s' "
                         "first, which deletes any stored states",
                         name);
    if (!old.newest.spec->bound) return true;
    if (is_service == (old.service != NULL) &&
        (!is_service || (count == COUNT_PER_NODE) == (old.service->count == COUNT_PER_NODE)))
        return true;
    g_autoptr(GPtrArray) children = workload_children(state, name);
    const char *node = children->len == 1 ? child_bound_node(children->pdata[0]) : NULL;
    return fault_set(fault, FAULT_CONFLICT, field,
                     "'%s' is bound to its data, and this change of 'count' would leave the data "
                     "behind; to keep using the data, run 'brood rm %s' (state directories are not "
                     "deleted), then apply the manifest with placement.require 'node == %s'",
                     name, name, node != NULL ? node : "NODE");
}

/* ------------------------------------------------------------- running well */

static bool has_run_long(const struct state *state, const struct child_record *child)
{
    return child_is_up(child) && !child->spec->scheduled &&
           MAX(child->started_steady_ms, child->lineage.steady_ms) + LONG_RUN_MS < state->steady_ms;
}

/* Whether the spec of a scheduled job has run well, judging by its runs; `presumed` if they are
 * inconclusive. */
static bool judge_by_runs(const struct child_record *job, bool presumed)
{
    /* Unless the kept runs say otherwise, a success after the change was one of this spec. */
    bool has_succeeded = job->rare->succeeded_steady_ms > job->lineage.steady_ms,
         has_failed = false;
    EACH_REPEATED (const Brood__Run, run, job->rare, runs) {
        bool is_own = run->revision == job->generation;
        if (run->state == RUN(SUCCEEDED) && is_own) return true;
        if (run->state == RUN(SUCCEEDED)) has_succeeded = false;
        if (run->state == RUN(FAILED) && is_own) has_failed = true;
    }
    return presumed && (has_succeeded || !has_failed);
}

/* The first revision of an on-demand service has no key on which its release could try it, and
 * workers may never run for long. So one working key suffices, unless the release did not succeed.
 */
static bool can_be_proven_by_a_key(const struct state *state, const struct service_record *service)
{
    if (service == NULL || service->count != COUNT_ON_DEMAND ||
        state_change(state, service->name) != NULL)
        return false;
    const struct deployment *release = state_deployment(state, service->lineage.deployment);
    return release == NULL || release->head->state == DEPLOYMENT(SUCCEEDED);
}

bool workload_ran_well(const struct state *state, const struct workload *workload)
{
    if (workload->newest.lineage.ran_well) return true;
    const char *name = workload->name;
    if (state_change(state, name) != NULL) return false;
    if (workload->child != NULL) return has_run_long(state, workload->child);
    if (can_be_proven_by_a_key(state, workload->service) &&
        service_has_working_key(state, name, workload->newest.number))
        return true;
    g_autoptr(GPtrArray) replicas = workload_children(state, name);
    bool any = false;
    for (guint i = 0; i < replicas->len; i++) {
        if (replica_is_outdated(workload->service, replicas->pdata[i])) return false;
        any = any || has_run_long(state, replicas->pdata[i]);
    }
    return any;
}

bool child_ran_well(const struct state *state, const struct child_record *child)
{
    const struct service_record *service = state_service_of(state, child);
    if (service == NULL) return child->lineage.ran_well;
    return service->lineage.ran_well && spec_equal(child->spec, service->spec);
}

/* This does not change the object, so modify_index is kept. */
void workload_record_good_run(struct state *state, const char *name, const struct spec *spec)
{
    const struct service_record *service = state_service(state, name);
    const struct child_record *child = state_child(state, name);
    if (service != NULL && !service->lineage.ran_well && spec_equal(service->spec, spec)) {
        struct service_record *next = service_copy(service);
        next->lineage.ran_well = true;
        state_load_service(state, next);
    } else if (is_own_workload(child) && !child->lineage.ran_well &&
               spec_equal(child->spec, spec) && (!spec->scheduled || judge_by_runs(child, true))) {
        struct child_record *next = child_copy(child);
        next->lineage.ran_well = true;
        state_load_child(state, next);
    }
}

void workloads_note_child(struct state *state, const struct child_record *old,
                          struct child_record *next)
{
    if (next->spec->scheduled) next->lineage.ran_well = judge_by_runs(next, next->lineage.ran_well);
    bool falls_asleep = old != NULL && old->node != NULL && child_is_asleep(next);
    if (falls_asleep && next->rare->worker_failure == NULL &&
        next->rare->worked_revision == child_revision(next) &&
        can_be_proven_by_a_key(state, state_service_of(state, next)))
        workload_record_good_run(state, next->spec->service, next->spec);
    if (old == NULL || old->lineage.ran_well || !has_run_long(state, old)) return;
    const char *name = old->spec->service != NULL ? old->spec->service : old->name;
    struct workload workload;
    if (!state_workload(state, name, &workload) || !workload_ran_well(state, &workload)) return;
    if (old->spec->service != NULL) workload_record_good_run(state, name, old->spec);
    else if (workload.child != NULL && next->generation == old->generation)
        next->lineage.ran_well = true;
}

/* ------------------------------------------------------------------ secrets */

bool spec_is_same_release(const struct spec *a, const struct spec *b)
{
    if (a == NULL || b == NULL) return a == b;
    if (spec_equal(a, b)) return true;
    if (!a->has_secrets && !b->has_secrets) return false;
    message_autofree Brood__ChildSpec *left = spec_unpack(a), *right = spec_unpack(b);
    Brood__ChildSpec bare_left = *left, bare_right = *right;
    bare_left.n_secrets = bare_right.n_secrets = 0;
    return message_equal(&bare_left.base, &bare_right.base);
}

struct spec *spec_follow_secrets(const struct spec *spec, const struct spec *from,
                                 const struct spec *to)
{
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    message_autofree Brood__ChildSpec *before = spec_unpack(from), *after = spec_unpack(to);
    secrets_follow(message, before, after);
    return spec_new(message);
}

/* Do the generations after `number` differ from `spec` in nothing but secrets? */
static bool only_secrets_followed(const GArray *list, const struct spec *spec, uint64_t number)
{
    EACH_ELEMENT (const struct generation, generation, list) {
        if (generation->number > number && !spec_is_same_release(generation->spec, spec))
            return false;
    }
    return true;
}

struct spec *workload_return_spec(const struct state *state, const struct spec_return *request)
{
    struct workload workload;
    struct spec *result = spec_ref(request->spec);
    if (!state_workload(state, request->name, &workload)) return result;
    g_autoptr(GArray) list = history_list(&workload.newest);
    if (spec_is_same_release(request->undone, result) && !spec_equal(request->undone, result) &&
        only_secrets_followed(list, result, request->number))
        return result;
    for (guint i = list->len - 1; i > 0; i--) {
        const struct generation *from = &g_array_index(list, struct generation, i), *to = from - 1;
        if (to->number <= request->number || !spec_is_same_release(from->spec, to->spec) ||
            (request->failed != 0 && to->lineage.deployment == request->failed))
            continue;
        struct spec *next = spec_follow_secrets(result, from->spec, to->spec);
        spec_unref(result);
        result = next;
    }
    return result;
}
