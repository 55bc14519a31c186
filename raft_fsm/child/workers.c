#include "raft_fsm/child/workers.h"
#include "lib/base/message.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/sleep_wait.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/child/worker_queue.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/state_internal.h"

Brood__OnDemand on_demand_limits(const struct workload *service)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    Brood__OnDemand limits = *spec_on_demand(spec);
    limits.key_pattern = NULL; /* these are freed with the spec */
    limits.busy = NULL;
    return limits;
}

void worker_keep_awake(struct state *state, struct child_record *next)
{
    if (!child_falls_asleep(next)) return;
    if (next->want_down) {
        child_stop_enter(state, next, child_stop(next)->phase, STOP_FOR(RESTART));
        return;
    }
    child_stop_enter(state, next, STOP_PHASE(NONE), STOP_FOR(IDLE));
    next->wanted_index = state->index;
    child_settle(state, next);
    drain_resume(state, next);
}

void workers_follow_watches(struct state *state)
{
    GTree *touched = state->touched_watches;
    while (g_tree_nnodes(touched) > 0) {
        g_autofree char *name = g_strdup(g_tree_node_key(g_tree_node_first(touched)));
        g_tree_remove(touched, name);
        const struct child_record *worker = state_child(state, name);
        if (worker != NULL && worker->assigned->stays_awake != worker_is_watched(state, worker))
            child_store(state, child_copy(worker), NULL);
    }
}

/* Why the worker has failed or waits for a restart, borrowed; NULL in any other state. */
static const char *present_failure(const struct child_record *worker)
{
    if (worker->rare->awaits_place) return NULL; /* it has not been tried */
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

void key_delete(struct state *state, const struct child_record *worker)
{
    g_assert(worker->is_worker);
    if (!worker->removing && !child_is_temporary_key(worker))
        key_table_keep_receipts(state_key_table(state, worker->spec->service), worker->name,
                                worker->stored, state->steady_ms);
    child_erase(state, worker);
}

static void set_spec(struct state *state, struct child_record *next,
                     const struct revision *revision)
{
    const struct spec *spec = revision->spec;
    next->release = revision->release;
    if (spec_equal(next->spec, spec)) return;
    spec_unref(next->spec);
    next->spec = spec_ref(spec);
    next->has_run = false;
    data_follow_spec(state, next);
}

void worker_start(struct state *state, const char *name, const struct revision *revision)
{
    const struct child_record *worker = sleeper_load(state, name);
    g_assert(worker != NULL && worker->is_worker && !worker->removing);
    struct child_record *next = child_copy(worker);
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    worker_keep_awake(state, next);
    if (child_is_asleep(worker)) {
        set_spec(state, next, revision);
        child_make_pending(state, next);
        worker_delay_retry(state, next, worker->since_ms);
    }
    worker_record_request(state, next);
    bool only_renews = next->state == worker->state && next->desired == worker->desired &&
                       !child_falls_asleep(worker) &&
                       next->rare->not_before_ms == worker->rare->not_before_ms;
    child_store(state, next, only_renews ? NULL : "start");
}

bool key_parameters_differ(const struct state *state, const char *name, struct parameters given)
{
    if (given.count == 0) return false;
    g_autoptr(child_scope) worker = state_child_or_sleeper(state, name);
    if (worker == NULL || !worker->is_worker || worker->removing) return false;
    message_autofree Brood__ChildSpec *spec =
        spec_unpack(state_service_of(state, worker)->wanted->spec);
    return parameters_differ(spec, PARAMETERS_OF(worker->rare), given);
}

void key_change_parameters(struct state *state, const char *name, const Brood__ChildSpec *spec,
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
    next->has_run = false;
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
    /* A rebind repairs what has kept a sleeper from starting. */
    if (child_is_asleep(next) && next->rare->data != NULL && next->rare->data->rebind &&
        old != NULL && child_is_asleep(old))
        string_set(&next->rare->worker_failure, NULL);
    bool is_watched = worker_is_watched(state, next);
    if (next->assigned->stays_awake != is_watched && !next->want_down && next->node != NULL)
        next->wanted_index = state->index;
    next->assigned->stays_awake = is_watched;
    worker_track(state, old, next);
    sleep_wait_track(state, old, next);
    bool is_stopped = old != NULL && old->desired == BROOD__DESIRED__DESIRED_RUNNING &&
                      next->desired == BROOD__DESIRED__DESIRED_STOPPED;
    /* An assignment that ends here has ended well, whatever was reported before. */
    if (is_stopped && g_strcmp0(old->node, next->node) == 0 && next->rare->worker_failure == NULL)
        string_set(&next->rare->worker_failure, present_failure(old));
}
