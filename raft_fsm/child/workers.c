#include "raft_fsm/child/workers.h"
#include "lib/base/message.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workload.h"

Brood__OnDemand worker_limits(const struct service_record *service)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->spec);
    Brood__OnDemand limits = BROOD__ON_DEMAND__INIT;
    if (spec->on_demand != NULL) limits = *spec->on_demand;
    limits.key_pattern = NULL; /* it is freed with the spec */
    return limits;
}

bool worker_check_name(const struct state *state, const char *name, const char *key,
                       struct fault *fault)
{
    const struct child_record *child = state_child(state, name);
    bool is_free = child != NULL
                       ? g_strcmp0(child_key(child), key) == 0
                       : state_name(state, name) == NULL && state_service(state, name) == NULL &&
                             state_change(state, name) == NULL;
    return is_free ||
           fault_set(fault, FAULT_EXISTS, "/key",
                     "the worker for this key needs the name '%s', which is in use", name);
}

bool worker_stop_idle(struct state *state, const char *node, const Brood__ChildStatus *status)
{
    const struct child_record *child =
        status->idle && status->name != NULL ? state_child(state, status->name) : NULL;
    if (child == NULL || !child->is_worker || !child_serves(child) ||
        child->epoch != status->epoch || g_strcmp0(child->node, node) != 0)
        return false;
    /* A rollout must see it run for stable_ms without interruption. */
    const struct step *step = state_step(state, child->name);
    if (step != NULL && (step->state == STEP(STARTING) || step->state == STEP(WATCHING)))
        return false;
    struct child_record *next = child_copy(child);
    next->rare->falls_asleep = true;
    child_plan_stop(state, next, STOP_FOR(IDLE), "it is idle");
    child_store(state, next, "idle");
    return true;
}

void worker_fall_asleep(struct state *state, struct child_record *next)
{
    /* A release that found every worker asleep has no other way to become known as good. */
    if (next->assigned_generation == next->generation && next->rare->ends == 0 &&
        next->failure == BROOD__CHILD_STATUS__FAILURE__NONE &&
        next->rare->state_lost_index < next->epoch &&
        state_change(state, next->spec->service) == NULL)
        workload_record_good_run(state, next->spec->service, next->spec);
    next->desired = BROOD__DESIRED__DESIRED_STOPPED;
    child_set_idle(next, ON_STOP_ENDED);
    child_reset_restarts(state, next);
    shared_string_set(&next->reason, "asleep until it is requested");
}

void worker_set_spec(struct state *state, struct child_record *next, const struct spec *spec,
                     uint64_t revision)
{
    child_set_revision(next, revision);
    if (spec_equal(next->spec, spec)) return;
    spec_unref(next->spec);
    next->spec = spec_ref(spec);
    next->has_run = false;
    data_follow_spec(state, next);
}

void worker_update_record(struct state *state, struct child_record *next)
{
    if (!child_is_asleep(next)) return;
    /* Only an agent needs these. Without them, the record usually shares the default `rare`. */
    next->rare->ends = 0;
    STRINGS_CLEAR(next->rare, kept_folders);

    /* It may sleep for ever, and must not keep an old revision's secrets and blobs alive. */
    const struct service_record *service = state_service_of(state, next);
    if (service == NULL) return;
    const struct supervisor_record *supervisor = state_supervisor(state, service->spec->supervisor);
    if (supervisor != NULL && !supervisor->removing)
        worker_set_spec(state, next, service->spec, service->revision);
}
