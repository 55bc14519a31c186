#include "raft_fsm/child/lifecycle.h"
#include "lib/model/advice.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/overlap.h"
#include "raft_fsm/child/prefetch.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workloads_internal.h"

#define REASON_REMOVED "it is being removed"

/* A single workload is stopped with its child, and ends with it. `old` or `next` may be NULL. */
static void update_workload(struct state *state, const struct child_record *old,
                            const struct child_record *next)
{
    bool was_single = old != NULL && child_is_single(old);
    bool is_single = next != NULL && child_is_single(next);
    if (was_single == is_single && (!is_single || old->desired == next->desired)) return;
    const struct workload *workload = state_workload(state, (next ?: old)->name);
    if (workload == NULL || workload->wanted->count != COUNT_SINGLE) return;
    if (is_single) {
        if (workload->stopped == (next->desired == BROOD__DESIRED__DESIRED_STOPPED)) return;
        struct workload *copy = workload_copy(workload);
        copy->stopped = !workload->stopped;
        state_store_workload(state, copy, NULL);
    } else if (!workload_has_replicas(state, workload->name)) {
        bool becomes_replica = next != NULL && !next->removing;
        /* Its retain_ms has passed. Unlike a job, a rollback would create and run it again. */
        bool has_expired = old->rare->ended_at_ms != 0 && !spec_is_job(old->spec) &&
                           old->spec->rare->retain_ms >= 0 && state->rollouts->acting == 0;
        state_remove_workload(state, workload->name);
        removed_data_end_workload(state, workload);
        releases_record_departure(state, workload,
                                  !workload->deployed || becomes_replica || has_expired);
    }
}

void child_store(struct state *state, struct child_record *next, const char *type)
{
    if (restore_review(state, next) && type == NULL) type = "state";
    runs_follow_child(state, next);
    if (next->node == NULL && !child_keeps_memory(next)) next->memory_bytes = 0;
    bool stays = next->node != NULL && !child_stop_has_begun(next);
    if (stays || !child_wants_to_run(next)) string_set(&next->rare->booked_node, NULL);
    if (next->is_worker) worker_update_record(state, next);
    const struct child_record *stored = state_child(state, next->name);
    if (trial_review(state, stored, next) && type == NULL) type = "state";
    g_autoptr(child_scope) old = stored != NULL ? child_ref(stored) : NULL;
    stop_plan_record_child(state, old, next);
    serving_record_child(state, old, next);
    state_store_child(state, next, type);
    if (old != NULL) releases_record_job(state, old, next);
    update_workload(state, old, next);
}

void child_book_node(struct child_record *next, const struct node_record *node)
{
    if (node != NULL && (child_memory_demand(next) > 0 || next->spec->apart))
        string_set(&next->rare->booked_node, node->name);
}

static char *unreachable_reason(const struct state *state, const struct child_record *child,
                                const struct node_record *node)
{
    if (node->state == BROOD__NODE_STATE__NODE_SILENT)
        return g_strdup_printf(
            "its node '%s' is silent, so it is unknown whether the child is still running",
            node->name);
    if (!child_is_held(state, child)) return g_strdup_printf("its node '%s' is lost", node->name);
    g_autofree char *reason = g_strdup_printf(
        "its node '%s' is lost; the child is held there, because it may still be running",
        node->name);
    return advice_append(reason, ADVICE_CONFIRM_DEAD, node->name, NULL);
}

/* What to show instead of the reason that the agent has reported, for g_free; or NULL. */
static char *overriding_reason(const struct state *state, const struct child_record *child,
                               const struct node_record *node)
{
    if (child->prefetch != NULL) return prefetch_reason(child);
    if (child_move_waits(child) && child_is_left_to_finish(child))
        return g_strdup(MOVE_REASON_DRAIN ", but the job is allowed to finish");
    if (child_is_left_to_sleep(child))
        return g_strdup(node->draining ? MOVE_REASON_DRAIN "; waiting for it to fall asleep"
                                       : "a release is waiting for it to fall asleep");
    if (child_awaits_surge(child)) return surge_wait_reason(state, child);
    if (child->assigned->move_after != NULL)
        return g_strdup_printf(MOVE_REASON_DRAIN
                               "; waiting for '%s', which depends on it, to leave",
                               child->assigned->move_after);
    if (child_move_is_unplaced(child))
        return g_strdup(MOVE_REASON_DRAIN ", but it keeps running because no other node fits");
    if (child->state != BROOD__CHILD_STATE__RUNNING) return NULL;
    if (child->assigned->move_waits_for != NULL) return move_wait_reason(state, child);
    if (child->reason[0] != '\0') return NULL;
    return overlap_reason(child) ?: g_strdup(child->assigned->misplaced);
}

void child_settle(const struct state *state, struct child_record *next)
{
    g_assert(next->node != NULL);
    const struct node_record *node = state_node(state, next->node);
    if (node->state == BROOD__NODE_STATE__NODE_SILENT ||
        node->state == BROOD__NODE_STATE__NODE_LOST) {
        g_autofree char *reason = unreachable_reason(state, next, node);
        child_transition(next, ON_UNREACHABLE);
        shared_string_set(&next->reason, reason);
        return;
    }
    if (child_stop_has_begun(next)) {
        /* Keep the reason for the stop, unless the node's silence has overwritten it. */
        if (next->state == BROOD__CHILD_STATE__UNKNOWN)
            shared_string_set(&next->reason, "stop requested while its node was silent");
        child_transition(next, ON_STOP_BEGUN);
        if (next->unkillable) shared_string_set(&next->reason, next->reported_reason);
        return;
    }
    if (node->leaving && !node->awaits_surge) {
        g_autofree char *reason = g_strdup_printf("its node '%s' is shutting down", node->name);
        child_transition(next, ON_STOP_BEGUN);
        shared_string_set(&next->reason, next->unkillable ? next->reported_reason : reason);
        return;
    }
    child_transition(next, ON_REPORTED);
    shared_string_set(&next->reason, next->reported_reason);
    g_autofree char *override = overriding_reason(state, next, node);
    if (override != NULL) shared_string_set(&next->reason, override);
}

void child_set_idle(struct child_record *next, enum child_event event)
{
    child_transition(next, event);
    next->no_node_fits = false;
    shared_string_set(&next->reason, "");
    next->rare->not_before_ms = 0;
    next->rare->restart_at_ms = 0;
    next->rare->exhausted = 0;
    next->rare->ended_at_ms = 0;
    next->failure = BROOD__CHILD_STATUS__FAILURE__NONE;
    string_set(&next->rare->avoid_node, NULL);
    STRINGS_CLEAR(next->rare, tried_nodes);
}

void child_make_pending(struct state *state, struct child_record *next)
{
    child_set_idle(next, ON_STARTED);
    child_reset_restarts(state, next);
}

void child_remove(struct state *state, const struct child_record *child)
{
    removed_data_keep(state, state_workload_of(state, child), child);
    child_erase(state, child);
}

void child_erase(struct state *state, const struct child_record *child)
{
    if (child->removing && child->node != NULL) return;
    if (child->node == NULL) {
        update_workload(state, child, NULL);
        state_remove_child(state, child->name);
        return;
    }
    struct child_record *next = child_copy(child);
    copy_disown(state, next);
    child_post_inbox(state, next, INBOX_RETURN);
    next->removing = true;
    next->desired = BROOD__DESIRED__DESIRED_STOPPED;
    shared_string_set(&next->reason, REASON_REMOVED);
    bool keeps_state = removed_data_has_state(state, child);
    if (keeps_state) child_plan_stop(state, next, STOP_FOR(STOP), REASON_REMOVED);
    child_want_down(state, next, -1);
    if (!keeps_state) handoff_skip(state, next);
    child_store(state, next, "removing");
}

void child_give_up(const struct state *state, struct child_record *next, const char *reason)
{
    g_assert(next->node == NULL);
    child_transition(next, ON_GIVEN_UP);
    next->no_node_fits = false;
    next->rare->ended_at_ms = state->steady_ms;
    bool request_retries = next->is_worker && !next->rare->stopped_by_supervisor;
    bool stays = next->spec->restart != BROOD__RESTART_POLICY__TEMPORARY && !request_retries;
    g_autofree char *text =
        stays ? advice_append(reason, ADVICE_RESTART, next->name, NULL) : g_strdup(reason);
    shared_string_set(&next->reason, text);
    string_set(&next->rare->given_up, NULL);
}

void node_settle_children(struct state *state, const char *node, bool newly_lost)
{
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    EACH_POINTER (const struct child_record, child, children) {
        struct child_record *next = child_copy(child);
        child_settle(state, next);
        bool hands_off = state_node(state, node)->leaving &&
                         !state_node(state, node)->awaits_surge && !child->want_down &&
                         child_assigned_spec(child)->hands_off;
        if (hands_off)
            child_plan_stop(state, next, STOP_FOR(SHUTDOWN), "its node is shutting down");
        if (next->state == child->state && !newly_lost && !hands_off) child_unref(next);
        else child_store(state, next, "state");
    }
}
