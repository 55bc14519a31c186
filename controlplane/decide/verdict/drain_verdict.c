/* drain_verdict.c — the verdict on a drain. Only `pending`, `blocked` and `superseded` leave
 * children on the node. */
#include "controlplane/decide/lease_planner.h"
#include "controlplane/decide/scheduler.h"
#include "controlplane/decide/verdict/evaluation.h"
#include "lib/base/message.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/stranded_keys.h"
#include "raft_fsm/store/waiting_moves.h"
#include "raft_fsm/store/worker_health.h"
#include <string.h>

static bool is_on_its_way(const struct child_record *child)
{
    if (child_move_is_unplaced(child)) return false;
    return (child->state == CHILD_STATE(STARTING) && !child_awaits_data(child)) ||
           child->state == CHILD_STATE(STOPPING);
}

/* Returns whether the child stays down until its node is uncordoned, and notes that. */
static bool record_if_bound(struct evaluation *evaluation, const struct child_record *child)
{
    const Brood__DataLocation *binding = child_binding(child);
    if (binding == NULL || binding->rebind || !child_wants_to_run(child)) return false;
    if (copy_has_failed(child->rare->copy_state))
        evaluation_note(evaluation, "%s is not moved, because its save has failed: %s", child->name,
                        child->rare->save_error);
    else
        evaluation_note(evaluation, "%s is bound to its data on %s: it is stopped instead of moved",
                        child->name, binding->node);
    return true;
}

/* ------------------------------------------------------------------ children remain */

/* Returns what the child's move waits for, for g_free, and sets whether that needs an operator. */
static char *describe_wait(const struct state *state, const struct child_record *child,
                           bool *is_stuck)
{
    const char *awaited = child->assigned->move_waits_for;
    const struct child_record *peer = awaited != NULL ? state_child(state, awaited) : NULL;
    *is_stuck = false;
    if (child->state == CHILD_STATE(UNKNOWN))
        return g_strdup_printf("waiting for node %s to reconnect", child->node);
    if (child_is_left_to_finish(child))
        return g_strdup_printf("waiting for job %s to finish", child->name);
    if (child_is_left_to_sleep(child))
        return g_strdup_printf("waiting for key %s to fall asleep", child->name);
    if (peer == child) return g_strdup_printf("waiting for %s to finish its reload", child->name);
    if (peer == NULL) {
        *is_stuck = awaited == NULL;
        struct scheduler *scheduler = scheduler_new(state);
        message_autofree Brood__Placing *placing = scheduler_explain(scheduler, child);
        scheduler_free(scheduler);
        return g_strdup_printf("%s cannot move: %s", child->name,
                               placing->reason != NULL ? placing->reason : child->reason);
    }
    /* With a budget above 1, any other replica that becomes ready also lets it move. */
    bool others_move = false;
    if (child->spec->service != NULL)
        EACH_CHILD (replica, walk_replicas(state, child->spec->service, NULL)) {
            others_move = is_on_its_way(replica);
            if (others_move) break;
        }
    bool is_held = peer->node != NULL && node_is_gone(state_node(state, peer->node));
    *is_stuck = !others_move && (child_is_unplaced(peer) || !child_wants_to_run(peer) || is_held);
    if (peer->rare->surge) *is_stuck = surge_is_stuck(state, peer);
    g_autofree char *condition = child_condition(peer);
    return g_strdup_printf("%s is waiting for %s to become ready (%s is %s)", child->name,
                           peer->name, peer->name, condition);
}

/* Whether it has come back to its files, and stays until the drain is requested again. */
static bool has_returned(const struct child_record *child)
{
    return child->rare->undone_index != 0 && !child_stop_has_begun(child) &&
           !child_move_waits(child) && child->rare->pinned_node == NULL;
}

static void evaluate_remaining(struct evaluation *evaluation, const struct node_record *node)
{
    g_autoptr(GPtrArray) children = state_assigned(evaluation->state, node->name, 0);
    g_autoptr(GHashTable) peers = g_hash_table_new(g_str_hash, g_str_equal);
    bool moves = false, waits = false, awaits_sleep = false;
    EACH_POINTER (const struct child_record, child, children) {
        /* One child stands for all that wait for the same peer, or for a node. */
        char *peer = child_move_is_unplaced(child) ? (char *)"" : child->assigned->move_waits_for;
        record_if_bound(evaluation, child);
        moves = moves || is_on_its_way(child);
        awaits_sleep = awaits_sleep || child_is_left_to_sleep(child);
        if (child->assigned->move_after != NULL) { /* the outcome is that of its dependent */
            evaluation_note(evaluation, "%s is waiting for %s, which depends on it", child->name,
                            child->assigned->move_after);
            continue;
        }
        if (child_awaits_surge(child) && child_serves(child)) {
            evaluation_note(evaluation, "%s: %s", child->name, child->reason);
            evaluate_surge_wait(evaluation, child, node->drain_until_ms != 0);
            waits = true;
            continue;
        }
        if (has_returned(child)) {
            evaluation_find(evaluation, OUTCOME(BLOCKED), OUTCOME_GRACE_MS,
                            "the drain is blocked until you repeat it: %s was not moved: %s",
                            child->name,
                            child->rare->incident ?: "its files could not be restored");
            waits = true;
        }
        if (!child_move_waits(child)) continue;
        if (peer != NULL) {
            bool is_new = g_hash_table_add(peers, peer);
            if (!is_new) continue;
        }
        bool is_stuck;
        g_autofree char *wait = describe_wait(evaluation->state, child, &is_stuck);
        evaluation_note(evaluation, "%s", wait);
        waits = true;
        if (!is_stuck || (node->drain_until_ms != 0 && !child_is_member(child)))
            evaluation_find(evaluation, OUTCOME(PENDING), 0, "%s", wait);
        else
            evaluation_find(evaluation, OUTCOME(BLOCKED), OUTCOME_GRACE_MS,
                            "the drain is blocked: %s", wait);
    }
    if (moves || !waits)
        evaluation_find(evaluation, OUTCOME(PENDING), 0, "children still on %s: %u", node->name,
                        children->len);
    evaluation->verdict->bounded |= awaits_sleep || node->drain_until_ms > evaluation->steady_ms;
}

/* ------------------------------------------------------------------ the node is empty */

static void evaluate_arrival(struct evaluation *evaluation, const struct child_record *child)
{
    const char *node = evaluation->expected->name;
    if (!child_wants_to_run(child)) return;
    if (child_awaits_data(child))
        evaluation_find(evaluation, OUTCOME(UNPLACED), OUTCOME_GRACE_MS,
                        "%s is empty, but %s cannot start: %s", node, child->name, child->reason);
    else if (is_on_its_way(child) || child_waiting_for(child) == WAITING_FOR(PLACEMENT))
        evaluation_find(evaluation, OUTCOME(PENDING), 0, "%s has not started on another node yet",
                        child->name);
}

/* A child that is already starting elsewhere is waited for only until it has its files. */
static void evaluate_evicted(const struct child_record *child, struct evaluation *evaluation)
{
    uint64_t since = evaluation->expected->since;
    if (g_strcmp0(child_former_copy_on(child), evaluation->expected->name) == 0)
        evaluate_arrival(evaluation, child);
    /* It may have tried another node, and have returned to its copy. */
    const char *last = child->node == NULL ? child_copy_on(child) : NULL;
    if (g_strcmp0(child->previous_node, evaluation->expected->name) != 0 &&
        g_strcmp0(last, evaluation->expected->name) != 0)
        return;
    evaluate_last_stop(evaluation, child);
    if (child->node != NULL) return;
    if (spec_is_job(child->spec)) {
        if (child->failure == BROOD__CHILD_STATUS__FAILURE__INTERRUPTED &&
            child->modify_index > since && !child->spec->scheduled)
            evaluation_find(evaluation, OUTCOME(JOB_INTERRUPTED), 0,
                            "the drain stopped the running job %s", child->name);
    } else if (child_waiting_for(child) == WAITING_FOR(PLACEMENT)) {
        record_if_bound(evaluation, child);
        evaluation_find(evaluation, OUTCOME(PENDING), 0, "%s has not been placed yet", child->name);
    } else if (copy_has_failed(child->rare->copy_state) && !child_wants_to_run(child)) {
        evaluation_find(evaluation, OUTCOME(UNPLACED), OUTCOME_GRACE_MS,
                        "%s is empty, but the files of %s are not saved: %s", child->previous_node,
                        child->name, child->rare->save_error);
    } else if (record_if_bound(evaluation, child) || child_is_unplaced(child)) {
        evaluation_note(evaluation, "%s is not running on any node: %s", child->name,
                        child->reason);
        evaluation_find(evaluation, OUTCOME(UNPLACED), OUTCOME_GRACE_MS,
                        "%s is empty, but %s is not running on any node", child->previous_node,
                        child->name);
    }
}

/* Evaluates the stops of the children that evaluate_evicted does not see: those that run well
 * again, and those that have also left their next node, as an idle worker does. */
static void review_stop(struct evaluation *evaluation, const struct event *event)
{
    const struct state *state = evaluation->state;
    const char *node = evaluation->expected->name;
    bool has_failed =
        g_str_equal(event->type, "handoff_failed") || g_str_equal(event->type, "killed");
    if (!has_failed || g_strcmp0(event->node, node) != 0) return;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, event->name);
    if (child != NULL && (child_is_asleep(child) || g_strcmp0(child->previous_node, node) != 0 ||
                          !child_is_unconverged(child, state_steady_ms(state))))
        evaluate_last_stop(evaluation, child);
}

/* A child with a shared directory has found a node only when it runs there, and may try several.
 * A key with saved files may have fallen asleep because they could not be restored. */
static void review_data_search(struct evaluation *evaluation, const struct event *event)
{
    const char *node = evaluation->expected->name;
    if (event->topic != BROOD__EVENT__TOPIC__CHILD || g_strcmp0(event->node, node) != 0) return;
    const struct key_record *key = state_sleeper(evaluation->state, event->name);
    if (key != NULL && key->rare != NULL && key->rare->restore_error != NULL)
        evaluation_find(evaluation, OUTCOME(UNPLACED), OUTCOME_GRACE_MS,
                        "%s is empty, but %s cannot start: %s", node, key->name,
                        key->rare->restore_error);
    const struct child_record *child = state_child(evaluation->state, event->name);
    if (child != NULL && child->spec->has_shared) evaluate_arrival(evaluation, child);
}

/* Every child has to be examined only if the events no longer cover the whole drain. */
static struct record_walk walk_evicted(const struct state *state, uint64_t since)
{
    bool has_events = events_reach_back_to(state_events(state), MAX(since, 1) - 1);
    return has_events ? walk_unconverged(state, NULL) : walk_children(state, NULL);
}

/* A job that was retried or has expired no longer shows that it was interrupted. */
static void review_events(struct evaluation *evaluation, bool is_empty)
{
    const struct expectation *expected = evaluation->expected;
    const struct events *ring = state_events(evaluation->state);
    uint64_t at = events_after(ring, MAX(expected->since, 1) - 1);
    for (; at < events_end_position(ring); at++) {
        const struct event *event = events_at(ring, at);
        if (is_empty) {
            review_stop(evaluation, event);
            review_data_search(evaluation, event);
        }
        if (event->topic != BROOD__EVENT__TOPIC__NODE || strcmp(event->name, expected->name) != 0)
            continue;
        bool interrupts = strcmp(event->type, "job_interrupted") == 0;
        if (interrupts || strcmp(event->type, "budget_overridden") == 0)
            evaluation_note(evaluation, "%s: %s", event->name, event->reason);
        if (interrupts && is_empty)
            evaluation_find(evaluation, OUTCOME(JOB_INTERRUPTED), 0,
                            "the drain stopped a running job");
    }
}

/* Whether the keys could wake if the node were available. */
static bool have_needed_node(const struct state *state, const struct stranded_keys *keys,
                             const char *name)
{
    if (keys->node != NULL) return strcmp(keys->node, name) == 0;
    if (child_binding(keys->first) != NULL) return false;
    const struct node_record *node = state_node(state, name);
    if (node == NULL) return g_strcmp0(keys->first->previous_node, name) == 0;
    message_autofree Brood__ChildSpec *spec = spec_unpack(keys->first->spec);
    return node_unmet_constraint(node, spec) == NULL;
}

void evaluate_stranded_keys(struct evaluation *evaluation, const char *event, uint64_t grace_ms)
{
    const struct state *state = evaluation->state;
    const char *node = evaluation->expected->name;
    EACH_SERVICE (service, state, NULL) {
        if (service->wanted->count != COUNT_ON_DEMAND) continue;
        g_autoptr(GPtrArray) stranded = service_stranded_keys(state, service);
        EACH_POINTER (const struct stranded_keys, keys, stranded) {
            if (!have_needed_node(state, keys, node)) continue;
            bool is_abandoned = keys->node != NULL && state_node(state, node) == NULL;
            if (is_abandoned) {
                evaluation_warn(evaluation, "%s: %s", keys->first->name, keys->text);
                continue;
            }
            evaluation_note(evaluation, "%s: %s", keys->first->name, keys->text);
            if (copy_has_failed(keys->first->rare->copy_state))
                evaluation_note(evaluation, "%s is not moved, because its save has failed: %s",
                                keys->first->name, keys->first->rare->save_error);
            evaluation_find(evaluation, OUTCOME(UNPLACED), grace_ms, "%s %s, but %s cannot wake",
                            node, event, keys->first->name);
        }
    }
}

void evaluate_drain(struct evaluation *evaluation)
{
    const char *name = evaluation->expected->name;
    const struct node_record *node = state_node(evaluation->state, name);
    if (node == NULL) {
        evaluation_find(evaluation, OUTCOME(NOT_FOUND), 0, "node '%s' not found", name);
    } else if (!node->draining && !node_is_gone(node)) {
        evaluation_find(evaluation, OUTCOME(SUPERSEDED), 0, "the drain of %s was cancelled", name);
    } else {
        bool is_empty = state_node_child_count(evaluation->state, name) == 0;
        g_autofree char *data = claims_describe_node(evaluation->state, name);
        if (data != NULL) evaluation_note(evaluation, "%s", data);
        review_events(evaluation, is_empty);
        if (is_empty)
            EACH_CHILD (child, walk_evicted(evaluation->state, evaluation->expected->since))
                evaluate_evicted(child, evaluation);
        else evaluate_remaining(evaluation, node);
        if (is_empty) evaluate_stranded_keys(evaluation, "is empty", OUTCOME_GRACE_MS);
        if (is_empty && !node_is_gone(node) && parameters_await_handover(evaluation->state, name))
            evaluation_find(evaluation, OUTCOME(PENDING), 0,
                            "%s is empty, but not every node has applied the new set of witnesses",
                            name);
    }
}
