#include "raft_fsm/store/workload.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/services_internal.h"

static bool is_own_workload(const struct child_record *child)
{
    return child != NULL && child->spec->service == NULL && !child->rare->surge && !child->removing;
}

struct workload service_workload(const struct service_record *service)
{
    return (struct workload){.service = service,
                             .name = service->name,
                             .newest = {service->revision, service->spec, service->lineage},
                             .update = service->update,
                             .count = service->count,
                             .start_first = service->start_first,
                             .keep_count = service->keep_count,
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
    if (service != NULL) *workload = service_workload(service);
    else if (is_own_workload(child)) *workload = child_workload(child);
    else *workload = (struct workload){0};
    return workload->name != NULL;
}

uint64_t workload_revision_for(const struct state *state, const char *name, const struct spec *spec)
{
    const struct service_record *service = state_service(state, name);
    if (service != NULL && spec_equal(service->spec, spec)) return service->revision;
    uint64_t last = service != NULL ? service->revision : 0;
    const struct child_record *child = state_child(state, name);
    if (!is_own_workload(child)) return last + 1;
    return spec_equal(child->spec, spec) ? child->generation : MAX(last, child->generation) + 1;
}

bool state_no_workload(const struct state *state, const char *name, struct fault *fault)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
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
    if ((is_service && count == COUNT_ON_DEMAND) != (old.count == COUNT_ON_DEMAND)) {
        fault_set(fault, FAULT_CONFLICT, field, "'count' cannot be changed to or from 'on_demand'");
        return fault_advise(fault, ADVICE_REMOVE_WITH_STATES, name, NULL);
    }
    if (!old.newest.spec->bound && !old.newest.spec->saved) return true;
    if (is_service == (old.service != NULL) &&
        (!is_service || (count == COUNT_PER_NODE) == (old.service->count == COUNT_PER_NODE)))
        return true;
    if (old.newest.spec->saved)
        return fault_set(fault, FAULT_CONFLICT, field,
                         "this change of 'count' would rename '%s' and leave its saved files "
                         "behind; give the new workload another name, and copy the files",
                         name);
    g_autoptr(GPtrArray) children = workload_children(state, name);
    const char *node = children->len == 1 ? child_bound_node(children->pdata[0]) : NULL;
    fault_set(fault, FAULT_CONFLICT, field,
              "'%s' is bound to its data, and this change of 'count' would leave the data behind",
              name);
    return fault_advise(fault, ADVICE_RECREATE_ON_NODE, name, node != NULL ? node : "NODE");
}
