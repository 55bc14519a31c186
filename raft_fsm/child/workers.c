#include "raft_fsm/child/workers.h"
#include "lib/base/message.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/sleep_wait.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/child/worker_queue.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/state_internal.h"

Brood__OnDemand worker_limits(const struct service_record *service)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->spec);
    Brood__OnDemand limits = BROOD__ON_DEMAND__INIT;
    if (spec->on_demand != NULL) limits = *spec->on_demand;
    limits.key_pattern = NULL; /* it is freed with the spec */
    return limits;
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

/* Why the worker has failed or waits for a restart, borrowed; NULL in any other state. */
static const char *present_failure(const struct child_record *worker)
{
    if (worker->state != BROOD__CHILD_STATE__FAILED && worker->state != BROOD__CHILD_STATE__BACKOFF)
        return NULL;
    return worker->reported_reason[0] != '\0' ? worker->reported_reason : worker->reason;
}

static void set_asleep(struct child_record *next, enum child_event event)
{
    next->desired = BROOD__DESIRED__DESIRED_STOPPED;
    child_set_idle(next, event);
    shared_string_set(&next->reason, REASON_ASLEEP);
}

void worker_fall_asleep(struct child_record *next)
{
    set_asleep(next, ON_STOP_ENDED);
}

void worker_put_to_sleep(struct state *state, const struct child_record *worker,
                         const char *failure)
{
    g_assert(worker->is_worker && worker->node == NULL);
    struct child_record *next = child_copy(worker);
    set_asleep(next, ON_PUT_TO_SLEEP);
    string_set(&next->rare->worker_failure, failure);
    child_store(state, next, "stop");
}

static void set_spec(struct state *state, struct child_record *next, const struct spec *spec,
                     uint64_t revision)
{
    child_set_revision(next, revision);
    if (spec_equal(next->spec, spec)) return;
    spec_unref(next->spec);
    next->spec = spec_ref(spec);
    next->has_run = false;
    data_follow_spec(state, next);
}

void worker_start(struct state *state, const char *name, const struct spec *spec, uint64_t revision)
{
    const struct child_record *worker = sleeper_load(state, name);
    g_assert(worker != NULL && worker->is_worker && !worker->removing);
    struct child_record *next = child_copy(worker);
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    next->rare->falls_asleep = false;
    if (child_is_asleep(worker)) {
        set_spec(state, next, spec, revision);
        child_make_pending(state, next);
        worker_delay_retry(state, next, worker->since_ms);
    }
    worker_record_request(state, next);
    bool only_renews = next->state == worker->state && next->desired == worker->desired &&
                       !worker->rare->falls_asleep &&
                       next->rare->not_before_ms == worker->rare->not_before_ms;
    child_store(state, next, only_renews ? NULL : "start");
}

bool worker_parameters_differ(const struct state *state, const char *name, struct parameters given)
{
    if (given.count == 0) return false;
    g_autoptr(child_scope) worker = state_child_or_sleeper(state, name);
    if (worker == NULL || !worker->is_worker || worker->removing) return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(state_service_of(state, worker)->spec);
    return parameters_differ(spec, PARAMETERS_OF(worker->rare), given);
}

void worker_change_parameters(struct state *state, const char *name, const Brood__ChildSpec *spec,
                              struct parameters given)
{
    const struct child_record *worker = state_child(state, name);
    g_assert(worker != NULL && worker->desired == BROOD__DESIRED__DESIRED_RUNNING);
    struct child_record *next = child_copy(worker);
    PARAMETERS_MERGE(next->rare, spec, given);
    next->rare->parameters_index = state->index;
    /* The failures of one build say nothing about the next. */
    string_set(&next->rare->worker_failure, NULL);
    next->rare->worker_retries = 0;
    next->rare->exits_at_once = next->has_run = false;
    child_reset_restarts(state, next);
    if (worker->node != NULL)
        child_plan_stop(state, next, STOP_FOR(RELEASE), "its parameters were changed");
    else child_make_pending(state, next);
    child_store(state, next, "updated");
}

void worker_update_record(struct state *state, struct child_record *next)
{
    if (child_is_asleep(next)) next->since_ms = state->steady_ms; /* becomes the key's used_ms */
    const struct child_record *old = state_child(state, next->name);
    worker_queue_track(state, old, next);
    worker_track(state, old, next);
    sleep_wait_track(state, old, next);
    bool is_stopped = old != NULL && old->desired == BROOD__DESIRED__DESIRED_RUNNING &&
                      next->desired == BROOD__DESIRED__DESIRED_STOPPED;
    /* An assignment that ends here has ended well, whatever was reported before. */
    if (is_stopped && g_strcmp0(old->node, next->node) == 0 && next->rare->worker_failure == NULL)
        string_set(&next->rare->worker_failure, present_failure(old));
}
