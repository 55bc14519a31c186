#include "raft_fsm/child/child_admission.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workload.h"
#include <string.h>

bool check_supervisor_stays(const struct supervisor_record *supervisor, const char *field,
                            struct fault *fault)
{
    if (supervisor == NULL || !supervisor->removing) return true;
    fault_set(fault, FAULT_CONFLICT, field,
              "the supervisor '%s' is being removed; waiting for its children to stop",
              supervisor->name);
    fault->retryable = true;
    return false;
}

bool check_coupled_children(const Brood__SupervisorSpec *spec, size_t count, const char *field,
                            struct fault *fault)
{
    bool is_coupled = spec->strategy != BROOD__SUPERVISOR_SPEC__STRATEGY__ONE_FOR_ONE ||
                      spec->on_limit == BROOD__SUPERVISOR_SPEC__ON_LIMIT__STOP_ALL;
    if (!is_coupled || count <= LIMIT_COUPLED_CHILDREN) return true;
    return fault_set(fault, FAULT_LIMIT, field,
                     "the supervisor '%s' would have %zu children, and the limit with one_for_all, "
                     "rest_for_one or stop_all is %d",
                     spec->name, count, LIMIT_COUPLED_CHILDREN);
}

bool check_supervisor_room(const struct state *state, const struct room_request *request,
                           struct fault *fault)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, request->supervisor);
    if (slot == NULL && request->spec == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "/supervisor", "supervisor '%s' not found",
                         request->supervisor);
    if (slot != NULL && !check_supervisor_stays(slot->record, "/supervisor", fault)) return false;
    const Brood__SupervisorSpec *spec = request->spec != NULL ? request->spec : slot->record->spec;
    size_t count =
        (slot != NULL ? name_set_count(slot->children) : 0) + request->joining - request->leaving;
    if (request->joining == 0) return true;
    if (!check_coupled_children(spec, count, request->field, fault)) return false;
    if (!spec->has_max_children || count <= spec->max_children) return true;
    return fault_set(fault, FAULT_LIMIT, request->field,
                     "the supervisor '%s' would have %zu children, and its max_children is %u",
                     request->supervisor, count, spec->max_children);
}

bool check_cluster_room(const struct state *state, size_t count, const char *field,
                        struct fault *fault)
{
    size_t total = state_child_count(state) + count;
    return count == 0 || total <= LIMIT_CHILDREN ||
           fault_set(fault, FAULT_LIMIT, field,
                     "the cluster would have %zu children, which exceeds the limit of %d", total,
                     LIMIT_CHILDREN);
}

bool check_child_room(const struct state *state, const char *name, const struct spec *spec,
                      struct fault *fault)
{
    struct room_request room = {.supervisor = spec->supervisor, .field = ""};
    if (!check_supervisor_room(state, &room, fault)) return false;
    if (state_child(state, name) != NULL) return true;
    /* The service of that name is the one that this child replaces. */
    bool replaces_service = state_change(state, name) != NULL && state_service(state, name) != NULL;
    return check_cluster_room(state, 1, "", fault) &&
           (replaces_service || check_name_free(state, name, "", fault));
}

bool check_name_free(const struct state *state, const char *name, const char *field,
                     struct fault *fault)
{
    if (state_service(state, name) != NULL)
        return fault_set(fault, FAULT_EXISTS, field, "a service named '%s' already exists", name);
    g_autofree char *stem = worker_name_service(name);
    const struct service_record *service = stem != NULL ? state_service(state, stem) : NULL;
    if (service != NULL && service->count == COUNT_ON_DEMAND)
        return fault_set(fault, FAULT_EXISTS, field,
                         "the name '%s' is reserved for a worker of the service '%s'", name, stem);
    const struct name_record *record = state_name(state, name);
    if (record == NULL) return true;
    return fault_set(fault, FAULT_EXISTS, field,
                     "the name '%s' is already registered for an external process at %s", name,
                     record->spec->address);
}

bool check_blobs_exist(const struct state *state, const Brood__ChildSpec *spec, const char *field,
                       struct fault *fault)
{
    for (size_t i = 0; i < spec->n_artifacts; i++) {
        const char *sum = spec->artifacts[i]->blob;
        if (sum == NULL || state_blob(state, sum) != NULL) continue;
        g_autofree char *own = g_strdup_printf("/artifacts/%zu/blob", i);
        return fault_set(fault, FAULT_NOT_FOUND, field != NULL ? field : own,
                         "'%s' refers to blob %.64s, which was not found: upload the file with "
                         "'brood artifact push' first",
                         spec->name, sum);
    }
    return true;
}

bool check_owner(const struct state *state, const char *name, const char *owner,
                 const char *supervisor, const char *field, struct fault *fault)
{
    struct workload workload;
    const struct change *pending = state_change(state, name);
    const struct spec *old = pending != NULL ? pending->target : NULL;
    if (old == NULL && state_workload(state, name, &workload)) old = workload.newest.spec;
    if (old == NULL) return true;
    const char *what = old->service != NULL ? "service" : "child";
    if (old->owner != NULL) {
        return g_strcmp0(old->owner, owner) == 0 ||
               fault_set(fault, FAULT_CONFLICT, field,
                         "the %s '%s' has the owner '%s': specify that owner, or set adopt to take "
                         "it over",
                         what, name, old->owner);
    }
    return strcmp(old->supervisor, supervisor) == 0 ||
           fault_set(fault, FAULT_CONFLICT, field,
                     "the %s '%s' belongs to the supervisor '%s', not to '%s': choose another "
                     "name, or set adopt to take it over",
                     what, name, old->supervisor, supervisor);
}

bool check_not_managed(const struct child_record *child, const char *field, struct fault *fault)
{
    if (child == NULL || child->removing) return true;
    if (child->spec->service != NULL)
        return fault_set(fault, FAULT_CONFLICT, field,
                         "'%s' is a replica of the service '%s', and cannot be changed or removed "
                         "on its own: change, scale or remove '%s'",
                         child->name, child->spec->service, child->spec->service);
    return !child->rare->surge ||
           fault_set(fault, FAULT_CONFLICT, field,
                     "'%s' is a surge replica (an extra replica during a "
                     "planned stop) and cannot be changed or removed on its own",
                     child->name);
}
