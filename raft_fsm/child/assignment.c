#include "raft_fsm/child/assignment.h"
#include "lib/base/message.h"
#include "lib/model/outcome.h"
#include "lib/model/restart_policy.h"
#include "lib/model/spec/daemon_client.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/overlap.h"
#include "raft_fsm/child/prefetch.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/sibling_restart.h"
#include "raft_fsm/child/start_elsewhere.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/versions.h"
#include <string.h>

/* After this time without reaching its restart_limit again, a child counts as settled. */
#define EXHAUSTED_FORGET_MS 600000

bool child_was_displaced(const struct state *state, const struct child_record *child)
{
    return child->rare->exhausted > 0 &&
           child->rare->not_before_ms + EXHAUSTED_FORGET_MS >= state->steady_ms;
}

/* The effects of an unassignment other than the child's new record. */
struct consequence {
    enum restart_limit limit;
    bool restart;     /* of its siblings, by its supervisor's strategy */
    uint64_t wait_ms; /* the delay before that restart */
    char *reason;     /* why all of them stop; NULL: they do not */
};

/* The child used up its local restart budget, or has none because it restarts with its siblings. */
static void unassign_to_restart(struct state *state, struct child_record *next,
                                uint32_t failed_exits, struct consequence *consequence)
{
    shared_string_set(&next->reason, next->reported_reason);
    consequence->limit = child_count_restarts(state, next, failed_exits);
    if (consequence->limit != RESTARTS_KEPT) {
        consequence->reason = g_strdup(next->rare->given_up);
        child_give_up(state, next, consequence->reason);
        return;
    }
    g_autofree char *out_of_retries = child_out_of_retries(next);
    if (out_of_retries != NULL) {
        child_give_up(state, next, out_of_retries);
        return;
    }
    uint32_t streak = next->rare->streak;
    if (next->ordered) {
        message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
        child_transition(next, ON_UNASSIGNED);
        consequence->restart = true;
        consequence->wait_ms = child_restart_delay_ms(next, streak, 0);
        if (restart_is_looping(spec, streak))
            string_set(&next->rare->avoid_node, next->previous_node);
        return;
    }
    string_set(&next->rare->avoid_node, next->previous_node);
    if (!child_was_displaced(state, next)) next->rare->exhausted = 0;
    next->rare->exhausted += 1;
    child_transition(next, ON_CRASHED);
    uint64_t delay_ms = child_restart_delay_ms(next, streak, next->rare->exhausted);
    child_set_restart_time(state, next, state->steady_ms + delay_ms);
}

static void unassign_lost(struct state *state, struct child_record *next, const char *reason,
                          struct consequence *consequence)
{
    if (next->spec->restart == BROOD__RESTART_POLICY__TEMPORARY) {
        child_give_up(state, next, reason);
        return;
    }
    child_transition(next, ON_NODE_LOST);
    shared_string_set(&next->reason, reason);
    consequence->restart = next->ordered;
}

/* The agent ended the assignment: the child completed, failed, spent its budget or was fenced. */
static void unassign_by_status(struct state *state, struct child_record *next,
                               const Brood__ChildStatus *status, uint32_t failed_exits,
                               struct consequence *consequence)
{
    const char *reason = next->reported_reason;
    if (status->failure == BROOD__CHILD_STATUS__FAILURE__FENCED) {
        unassign_lost(state, next, "stopped because its node's lease expired", consequence);
        return;
    }
    if (status->limit_reached && status->failure == BROOD__CHILD_STATUS__FAILURE__INTERRUPTED) {
        child_transition(next, ON_UNASSIGNED);
        shared_string_set(&next->reason, reason);
        consequence->restart = next->ordered;
        return;
    }
    if (status->limit_reached) {
        unassign_to_restart(state, next, failed_exits, consequence);
        return;
    }
    if (status->state == BROOD__CHILD_STATE__COMPLETED) {
        child_transition(next, ON_SUCCEEDED);
        next->rare->ended_at_ms = state->steady_ms;
        next->rare->exhausted = 0;
        shared_string_set(&next->reason, reason);
        return;
    }
    if (status->state == BROOD__CHILD_STATE__FAILED) {
        if (child_tries_elsewhere(state, next, status)) {
            child_transition(next, ON_UNASSIGNED);
            shared_string_set(&next->reason, reason);
            return;
        }
        if (child_may_start_later(next)) {
            STRINGS_CLEAR(next->rare, tried_nodes);
            if (failed_exits == 0) next->rare->streak += 1; /* a failed start counts too */
            unassign_to_restart(state, next, MAX(failed_exits, 1), consequence);
            return;
        }
        g_autofree char *text = child_tried_reason(next, reason);
        child_give_up(state, next, text);
        return;
    }
    if (next->spec->restart == BROOD__RESTART_POLICY__TEMPORARY && next->incarnation > 0) {
        child_give_up(state, next, "its agent was stopped");
        return;
    }
    child_transition(next, ON_UNASSIGNED); /* for example, its agent shut down */
    shared_string_set(&next->reason, "");
}

/* After a restart, move, update or drain, the child is placed again at once. If a move or a drain
 * interrupted its back-off, it waits for the rest of that first. */
static void unassign_to_place(const struct state *state, const struct child_record *old,
                              struct child_record *next)
{
    bool waits = old->reported_state == BROOD__CHILD_STATE__BACKOFF && next->rare->streak > 0 &&
                 old->rare->restart_steady_ms > state->steady_ms;
    if (old->assigned_generation != old->generation && child_was_displaced(state, old))
        shared_string_set(&next->previous_node, NULL);
    child_transition(next, waits ? ON_CRASHED : ON_UNASSIGNED);
    next->rare->exhausted = 0;
    STRINGS_CLEAR(next->rare, tried_nodes);
    if (!waits) {
        next->failure = BROOD__CHILD_STATUS__FAILURE__NONE;
        shared_string_set(&next->reason, next->rare->suspended ? REASON_SUSPENDED : "");
        if (old->assigned_generation == old->generation)
            worker_delay_retry(state, next, state->steady_ms);
        return;
    }
    next->failure = old->failure;
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    uint64_t latest_ms = state->steady_ms + restart_longest_delay_ms(spec);
    child_set_restart_time(state, next, MIN(old->rare->restart_steady_ms, latest_ms));
    shared_string_set(&next->reason, old->reported_reason);
}

/* The child has stopped during a restart of its siblings. */
static void unassign_with_siblings(struct state *state, struct child_record *next,
                                   const Brood__ChildStatus *status, bool was_wanted)
{
    bool by_itself = was_wanted && status != NULL && !status->limit_reached &&
                     !child_may_start_later(next) &&
                     (status->state == BROOD__CHILD_STATE__COMPLETED ||
                      status->state == BROOD__CHILD_STATE__FAILED);
    struct consequence none = {0};
    if (by_itself) { /* and its policy does not restart it */
        unassign_by_status(state, next, status, 0, &none);
    } else if (next->spec->restart == BROOD__RESTART_POLICY__TEMPORARY) {
        child_give_up(state, next, "it was stopped with its siblings");
    } else {
        const struct supervisor_record *supervisor =
            state_supervisor(state, next->spec->application);
        g_autofree char *reason =
            g_strdup_printf("waiting for its turn to start: %s", supervisor->restart_reason);
        child_transition(next, ON_UNASSIGNED);
        next->failure = BROOD__CHILD_STATUS__FAILURE__NONE;
        shared_string_set(&next->reason, reason);
    }
}

static const char *hook_error(const Brood__ChildStatus *status)
{
    return status != NULL && status->runner != NULL ? status->runner->hook_error : NULL;
}

static void record_stop_failure(struct state *state, const struct child_record *child,
                                const char *reason)
{
    state_record_child(state, child, "stop_failed", reason);
    const struct step *step = state_step(state, child->name);
    if (!step_has_stopped(step, child)) return;
    if (step->change->rollout->head->stop_failure != NULL) return;
    Brood__Rollout *head = rollout_edit(state, step->change->rollout)->head;
    head->stop_failure = g_strdup_printf(STOP_FAILURE_FORMAT, child->name, reason);
}

/* A reload, a failed hook of a stop, and processes that a stop had to end get events, because
 * the child's reason is soon overwritten or removed. Returns whether the child was killed. */
static bool record_outcomes(struct state *state, const struct child_record *child,
                            const Brood__ChildStatus *status)
{
    if (status == NULL) return false;
    bool has_result = status->reloaded_index > child->assigned->reloaded_index ||
                      (status->reload_error != NULL &&
                       g_strcmp0(status->reload_error, child->assigned->reload_error) != 0);
    if (has_result) {
        const char *error = status->reload_error;
        state_record_child(state, child, error != NULL ? "reload_failed" : "reloaded",
                           error != NULL ? error : "");
    }
    if (status->last_exit == NULL ||
        (child->has_exit && child->exit_at_ms == status->last_exit->at))
        return false;
    if (hook_error(status) != NULL)
        state_record_child(state, child, "hook_failed", hook_error(status));
    if (status->leftovers != NULL) {
        g_autofree char *text =
            g_strconcat("subprocesses outlived the main process and were sent the stop signal: ",
                        status->leftovers, NULL);
        state_record_child(state, child, "leftovers_stopped", text);
    }
    if (child_is_temporary_key(child) && child->removing) return false; /* it had little time */
    if (status->stop_failure != NULL) record_stop_failure(state, child, status->stop_failure);
    if (status->stop_error == NULL) return false;
    state->kills += 1;
    state_record_child(state, child, "killed", status->stop_error);
    const struct step *step = state_step(state, child->name);
    if (step_has_stopped(step, child) && step->change->rollout->head->killed == NULL)
        rollout_edit(state, step->change->rollout)->head->killed = g_strdup(child->name);
    return true;
}

static void record_kill(const struct state *state, const struct child_record *child,
                        struct child_record *next, const Brood__ChildStatus *status)
{
    next->rare->killed_index = state->index;
    string_set(&next->rare->killed_reason, status->stop_error);
    if (child_assigned_spec(child)->may_run_twice)
        child_record_incident(state, next, status->stop_error);
}

/* No command reports the failure of such a stop. */
static bool is_unattended(const struct state *state, const struct child_record *child)
{
    return child_falls_asleep(child) || state_node(state, child->node)->leaving ||
           (child->want_down && child_stop(child)->cause == STOP_FOR(PLACEMENT));
}

/* What went wrong in the stop that `status` concludes, borrowed; or NULL. Accepts NULL. */
static const char *find_stop_failure(const Brood__ChildStatus *status)
{
    if (status == NULL) return NULL;
    if (status->stop_error != NULL) return status->stop_error;
    return hook_error(status) != NULL ? hook_error(status) : status->stop_failure;
}

static void record_stop_incident(const struct state *state, struct child_record *next,
                                 const char *failure)
{
    if (failure == NULL || next->rare->state_lost_index == state->index) return;
    g_autofree char *text = g_strconcat("a stop failed: ", failure, NULL);
    child_record_incident(state, next, text);
}

static void unassign_stopped(const struct child_record *child, struct child_record *next,
                             const Brood__ChildStatus *status)
{
    const char *error = status != NULL ? status->stop_error : NULL;
    const char *warning = find_stop_failure(status);
    if (warning == NULL && child_assigned_spec(child)->may_run_twice) warning = DAEMON_CLIENT_DOUBT;
    g_autofree char *reason =
        g_strconcat(REASON_STOPPED, warning != NULL ? ", but " : NULL, warning, NULL);
    child_transition(next, ON_STOP_ENDED);
    next->failure = error != NULL ? BROOD__CHILD_STATUS__FAILURE__STOP_TIMEOUT
                                  : BROOD__CHILD_STATUS__FAILURE__NONE;
    shared_string_set(&next->reason, reason);
    string_set(&next->rare->given_up, NULL);
    next->rare->stopped_by_supervisor = false;
}

/* The dates in a status come from the node, and are only shown. Durations are counted from
 * the arrival of the report. */
static void copy_status(const struct state *state, struct child_record *next,
                        const Brood__ChildStatus *status)
{
    if (status->has_started_at && status->started_at != next->started_at_ms)
        next->started_steady_ms = state->steady_ms;
    if (!status->has_restart_at) next->rare->restart_steady_ms = 0;
    else if (status->restart_at != next->rare->restart_at_ms)
        next->rare->restart_steady_ms = state->steady_ms + status->restart_in_ms;
    child_copy_status(next, status);
}

/* A copy of the record without its assignment. The caller sets its state. */
static struct child_record *without_node(struct state *state, const struct child_record *child,
                                         enum unassign_reason why, const Brood__ChildStatus *status,
                                         uint32_t *failed_exits, bool *was_wanted)
{
    struct child_record *next = child_copy(child);
    *failed_exits = 0;
    if (status != NULL) {
        *failed_exits = child_record_failed_exits(next, child, status);
        copy_status(state, next, status);
        run_record_status(next, status);
    }
    handoff_apply_end(state, next, status);
    data_apply_end(next, status);
    copy_end_assignment(state, next, status);
    if (why == UNASSIGN_NODE_LOST) overlap_begin(state, next, child->node);
    *was_wanted = !next->want_down && (next->prefetch == NULL || child_is_left_to_finish(next));
    child_clear_assignment(next);
    state_writes_end_epoch(state, next);
    next->rare->restart_at_ms = 0; /* from now on, the servers decide when it restarts */
    return next;
}

/* Its data location is kept, so that must be up to date. */
static void unassign_removed(struct state *state, const struct child_record *child,
                             const Brood__ChildStatus *status)
{
    if (child->rare->data != NULL || child_owes_handoff(child) ||
        child->assigned->saves_release != 0) {
        struct child_record *next = child_copy(child);
        handoff_apply_end(state, next, status);
        data_apply_end(next, status);
        if (child->assigned->saves_release != 0) copy_end_assignment(state, next, status);
        child_store(state, next, NULL);
        child = next;
    }
    if (child->rare->trial == NULL) removed_data_end_trial(state, child);
    releases_record_job(state, child, NULL);
    state_remove_child(state, child->name);
}

/* A job that was being stopped for a drain. It may have completed before its node learned that. */
static void unassign_drained(struct state *state, const struct child_record *child,
                             struct child_record *next, const Brood__ChildStatus *status)
{
    if (status != NULL && status->state == BROOD__CHILD_STATE__COMPLETED) {
        if (child->assigned_generation != child->generation) unassign_to_place(state, child, next);
        else unassign_by_status(state, next, status, 0, &(struct consequence){0});
        return;
    }
    next->failure = BROOD__CHILD_STATUS__FAILURE__INTERRUPTED;
    child_give_up(state, next, "its node was drained");
    g_autofree char *text =
        g_strdup_printf("the job '%s' was stopped before it had finished", child->name);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "job_interrupted", child->node,
                    BROOD__NODE_STATE__NODE_DRAINING, -1, text);
}

void child_unassign(struct state *state, const struct child_record *child, enum unassign_reason why,
                    const Brood__ChildStatus *status)
{
    g_assert(child->node != NULL && (why == UNASSIGN_ENDED) == (status != NULL));
    struct consequence consequence = {.limit = RESTARTS_KEPT};
    uint32_t failed_exits;
    bool was_killed = record_outcomes(state, child, status);
    if (child->removing) {
        unassign_removed(state, child, status);
        return;
    }
    bool was_wanted;
    struct child_record *next = without_node(state, child, why, status, &failed_exits, &was_wanted);
    if (was_killed) record_kill(state, child, next, status);
    if (is_unattended(state, child)) record_stop_incident(state, next, find_stop_failure(status));
    if (next->desired == BROOD__DESIRED__DESIRED_STOPPED) {
        unassign_stopped(child, next, status);
    } else if (next->rare->given_up != NULL) {
        g_autofree char *reason = g_strdup(next->rare->given_up);
        child_give_up(state, next, reason);
    } else if (child_falls_asleep(child)) {
        worker_fall_asleep(next);
    } else if (next->is_worker && was_wanted && status != NULL &&
               status->state == BROOD__CHILD_STATE__COMPLETED) {
        worker_apply_exit(state, child, next, status);
    } else if (next->rare->turn == TURN(WAITS)) {
        unassign_with_siblings(state, next, status, was_wanted);
    } else if (run_is_interrupted(next)) {
        unassign_drained(state, child, next, status);
    } else if (!was_wanted || why == UNASSIGN_NOT_FOUND) {
        unassign_to_place(state, child, next);
    } else if (why == UNASSIGN_ENDED) {
        unassign_by_status(state, next, status, failed_exits, &consequence);
    } else {
        g_autofree char *reason =
            g_strdup_printf(why == UNASSIGN_NODE_LOST ? "its node '%s' was lost"
                                                      : "its node '%s' has restarted or is gone",
                            child->node);
        next->failure = BROOD__CHILD_STATUS__FAILURE__LOST;
        unassign_lost(state, next, reason, &consequence);
    }
    penalties_record(state, child, next, status);
    run_end_attempt(state, child, next, status);
    child_store(state, next, "unassigned");
    if (consequence.limit == RESTARTS_STOP_ALL) {
        supervisor_stop_all(state, next->spec->application, consequence.reason);
    } else if (consequence.restart) {
        sibling_restart_begin(state, next,
                              consequence.wait_ms > 0 ? state->steady_ms + consequence.wait_ms : 0);
    }
    g_free(consequence.reason);
}

void node_unassign_children(struct state *state, const char *node, enum unassign_reason why,
                            bool held_too)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_CHILD (child, walk_assigned(state, node, 0))
        g_ptr_array_add(names, g_strdup(child->name));
    for (guint i = 0; i < names->len; i++) {
        /* Look it up again: unassigning one child can begin a restart that changes its siblings. */
        const struct child_record *child = state_child(state, g_ptr_array_index(names, i));
        bool still = child != NULL && g_strcmp0(child->node, node) == 0;
        if (still && (held_too || !child_is_held(state, child)))
            child_unassign(state, child, why, NULL);
    }
}

/* ------------------------------------------------------------------ reports */

static bool same_ports(const struct child_record *child, const Brood__ChildStatus *status)
{
    if (child->port_count != status->n_ports) return false;
    for (size_t i = 0; i < status->n_ports; i++) {
        if (child->ports[i].number != status->ports[i]->value ||
            strcmp(child->ports[i].label, status->ports[i]->key) != 0) {
            return false;
        }
    }
    return true;
}

static bool is_unchanged(const struct child_record *child, const Brood__ChildStatus *status)
{
    return child->reported_state == status->state && child->incarnation == status->incarnation &&
           child->pid == status->pid && child->ready == status->ready &&
           child->unkillable == status->unkillable &&
           child->assigned->checked_index == status->checked_index &&
           child->rare->restart_at_ms == status->restart_at && child->failure == status->failure &&
           child->assigned->reloaded_index == status->reloaded_index &&
           child->assigned->reloading == status->reloading &&
           g_strcmp0(child->reported_reason, status->reason != NULL ? status->reason : "") == 0 &&
           (status->last_exit == NULL || child->exit_at_ms == status->last_exit->at) &&
           g_strcmp0(child->assigned->status_text, status->status_text) == 0 &&
           g_strcmp0(child->assigned->last_failure, status->last_failure) == 0 &&
           g_strcmp0(child->assigned->user, status->user) == 0 && same_ports(child, status);
}

bool child_apply_status(struct state *state, const char *node, const Brood__ChildStatus *status)
{
    const struct child_record *child =
        status->name != NULL ? state_child(state, status->name) : NULL;
    if (child == NULL || child->node == NULL || strcmp(child->node, node) != 0 ||
        child->epoch != status->epoch) {
        bool over = state_apply_stray_status(state, node, status);
        return overlap_apply_response(state, node, status) || over; /* the assignment has ended */
    }
    bool has_result = handoff_apply_status(state, child, status);
    if (has_result) child = state_child(state, status->name);
    /* Accept the end even from an agent that has forgotten the incarnation: it reports the end only
     * once. */
    if (status->ended) {
        child_unassign(state, child, UNASSIGN_ENDED, status);
        return true;
    }
    if (status->incarnation < child->incarnation) return has_result; /* a stale status */
    bool unchanged = is_unchanged(child, status);
    bool ends_trial = status->is_awaited && child->rare->trial != NULL;
    if (unchanged && !ends_trial && !prefetch_has_changes(child, status) &&
        g_strcmp0(child->assigned->replaced_file, status->replaced_file) == 0 &&
        g_strcmp0(child->assigned->exceeded_limit, status->exceeded_limit) == 0 &&
        !data_has_changes(child, status) && !data_search_has_changes(child, status) &&
        !copy_has_changes(child, status))
        return has_result;
    bool was_killed = record_outcomes(state, child, status);
    struct child_record *next = child_copy(child);
    if (was_killed) record_kill(state, child, next, status);
    if (ends_trial) trial_keep(next);
    uint32_t failed_exits = child_record_failed_exits(next, child, status);
    enum restart_limit limit = RESTARTS_KEPT;
    copy_status(state, next, status);
    run_record_status(next, status);
    if (!next->want_down) limit = child_count_restarts(state, next, failed_exits);
    if (limit != RESTARTS_KEPT) child_order_stop(state, next, next->rare->given_up);
    else child_settle(state, next);
    prefetch_apply_status(state, next, status);
    data_apply_status(next, status);
    copy_apply_status(state, next, status);
    copy_review_move(state, next);
    data_search_apply_status(state, next, status);
    bool moves = next->want_down != child->want_down || next->state != child->state;
    const char *type = next->unkillable && !child->unkillable ? "unkillable" : "state";
    child_store(state, next, unchanged && !moves ? NULL : type);
    if (limit == RESTARTS_STOP_ALL)
        supervisor_stop_all(state, next->spec->application, next->rare->given_up);
    return true;
}

/* --------------------------------------------------------------- placements */

void child_begin_assignment(struct state *state, struct child_record *next, const char *node,
                            uint64_t epoch)
{
    next->restarts = child_restarts(next);
    if (next->failure != BROOD__CHILD_STATUS__FAILURE__NONE) next->restarts += 1;
    /* Crashes under an earlier spec must not make a healthy canary look unstable. */
    if (next->assigned_generation != next->generation) next->restarts = 0;
    shared_string_set(&next->node, node);
    next->no_node_fits = false;
    next->epoch = epoch;
    next->wanted_index = state->index;
    next->assigned_generation = next->generation;
    next->memory_bytes = child_memory_demand(next);
    next->held = next->spec->partition == BROOD__PARTITION_POLICY__HOLD;
    child_record_secrets(state, next);
    next->incarnation = 0;
    next->rare->failed_exits = 0;
    next->reported_state = BROOD__CHILD_STATE__STARTING;
    shared_string_set(&next->reported_reason, "");
    next->failure = BROOD__CHILD_STATUS__FAILURE__NONE;
    next->rare->restart_at_ms = 0;
    data_search_follow_move(next);
    string_set(&next->rare->move_to, NULL);
    string_set(&next->rare->avoid_node, NULL);
    child_end_overlap(next, node); /* its agent kills the older process first */
    child_transition(next, ON_PLACED);
    child_settle(state, next);
    data_record_left_behind(state, next);
    copy_begin_assignment(state, next);
    data_follow_assignment(state, next);
}

bool child_awaits_assignment(const struct child_record *child)
{
    return child->node == NULL && !child->removing && !child->rare->suspended &&
           child_wants_to_run(child) && child->rare->turn != TURN(WAITS);
}

static bool may_assign(const struct state *state, const struct child_record *child,
                       const char *name, uint64_t session)
{
    const struct node_record *node = state_node(state, name);
    if (node == NULL || node->session != session) return false;
    g_auto(fit_scope) fit = fit_open(state, child, child);
    return fit_allows(&fit, node) && state_may_place(state, child, NULL, 0);
}

bool child_try_assign(struct state *state, const struct child_record *child, const char *node,
                      uint64_t session)
{
    if (!may_assign(state, child, node, session)) return false;
    struct child_record *next = child_copy(child);
    file_adoption_match_state(state, next);
    trial_review(state, NULL, next);
    adoption_end(state, next);
    child_begin_assignment(state, next, node, state->index);
    if (child_make_checkpoint(state, next, child->epoch)) trial_begin(state, next);
    child_store(state, next, "assigned");
    return true;
}
