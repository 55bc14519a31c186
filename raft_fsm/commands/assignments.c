/* assignments.c — the leader's placements, and the agents' reports. */
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/data_marks.h"
#include "raft_fsm/child/assignment.h"
#include "raft_fsm/child/inbox_writes.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/overlap.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/awaited_keys.h"
#include "raft_fsm/rollout/inbox_delivery.h"
#include "raft_fsm/rollout/release_downloads.h"
#include "raft_fsm/store/data_locations.h"
#include <string.h>

/* The states that an agent may report for a live assignment. The servers decide the others. */
static bool is_state_of_live(Brood__ChildState state)
{
    return state == BROOD__CHILD_STATE__STARTING || state == BROOD__CHILD_STATE__RUNNING ||
           state == BROOD__CHILD_STATE__STOPPING || state == BROOD__CHILD_STATE__BACKOFF;
}

bool check_report(const struct state *state, const Brood__Report *command,
                  struct apply_result *result)
{
    const struct node_record *node = state_node(state, command->node);
    if (node == NULL || node->session != command->report->session) {
        return fault_set(&result->fault, FAULT_CONFLICT, "/session",
                         "this session of node '%s' has ended: register again", command->node);
    }
    if (node_is_gone(node)) {
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "node '%s' is lost or has left: register again", command->node);
    }
    EACH_REPEATED (const Brood__ChildStatus, status, command->report, children) {
        if (!data_marks_are_valid(status->marks, status->n_marks))
            return fault_set(&result->fault, FAULT_INVALID, "/children",
                             "the report has invalid data directory marks for '%s'", status->name);
        if (!status->ended && !is_state_of_live(status->state)) {
            return fault_set(&result->fault, FAULT_INVALID, "/children",
                             "invalid report: '%s' has the state '%s', but its epoch has not ended",
                             status->name,
                             json_enum_name(&brood__child_state__descriptor, (int)status->state));
        }
    }
    EACH_REPEATED (const Brood__StateRequest, request, command->report, states) {
        if (request->change != NULL && !stored_state_check(request->change, &result->fault))
            return false;
        if (!inbox_request_check(request, &result->fault)) return false;
        if (!awaited_calls_check(request->awaited, &result->fault)) return false;
    }
    return true;
}

/* The node gets no new children. Its own keep serving until node_stops_serving. */
static void node_begins_to_leave(struct state *state, const char *name)
{
    struct node_record *next = node_copy(state_node(state, name));
    next->leaving = true;
    next->awaits_surge = true;
    state_store_node(state, next, "state");
}

/* Its children leave discovery before the agent signals them. They do so together, because a child
 * that waits for its surge replica may depend on any of the others. */
static void node_stops_serving(struct state *state, const char *name)
{
    struct node_record *next = node_copy(state_node(state, name));
    next->awaits_surge = false;
    state_store_node(state, next, NULL);
    node_settle_children(state, name, false);
}

static void node_leaves(struct state *state, const char *name)
{
    struct node_record *next = node_copy(state_node(state, name));
    next->state = BROOD__NODE_STATE__NODE_LEFT; /* an operator's drain remains in effect */
    next->leaving = false;
    node_set_reason(next, "its agent was stopped");
    state_store_node(state, next, "state");
    rebalance_on_leave(state);
    overlaps_end(state, name, NULL, 0);
    state_end_strays(state, name);
    node_unassign_children(state, name, UNASSIGN_NODE_GONE, true);
}

void apply_report(struct state *state, const Brood__Report *command, struct apply_result *result)
{
    if (!check_report(state, command, result)) return;
    struct node_slot *slot = state_node_slot(state, command->node);
    if (command->report->has_sequence) {
        /* An out-of-order report: the agent has repeated its content in a later one. */
        if (command->report->sequence <= slot->report_sequence) return;
        slot->report_sequence = command->report->sequence;
    }
    if (command->report->shutting_down && !state_node(state, command->node)->leaving) {
        node_begins_to_leave(state, command->node);
        result->changed = true;
    }
    if (state_node(state, command->node)->awaits_surge) {
        if (command->report->can_await_surge && !command->report->leaving)
            result->awaits_surge = surge_prepare_shutdown(state, command->node);
        if (!result->awaits_surge) node_stops_serving(state, command->node);
        result->changed = true;
    }
    /* Before the statuses, which may end the epochs of these writes. */
    if (command->report->n_states > 0)
        result->states = g_ptr_array_new_with_free_func(message_free);
    EACH_REPEATED (const Brood__StateRequest, request, command->report, states) {
        g_ptr_array_add(result->states, state_request_apply(state, command, request));
        letters_deliver(state); /* they count for the limits of the next request */
        awaited_keys_follow(state, command->node, request);
        result->changed |=
            request->change != NULL || request->has_served || request->awaited != NULL;
    }
    EACH_REPEATED (const Brood__ChildStatus, status, command->report, children)
        result->changed |= child_apply_status(state, command->node, status);
    EACH_REPEATED (const Brood__DownloadResult, download, command->report, downloads)
        result->changed |= downloads_apply_result(state, command->node, download);
    if (command->report->leaving) {
        node_leaves(state, command->node);
        result->changed = true;
    }
}

/* Otherwise two children whose placements have been swapped would each wait for the other.
 * A bound child has no other node to wait for. */
static void drop_forbidden_memory(const struct state *state, struct child_record *next)
{
    const char *name = child_reserved_node(next);
    const struct node_record *node = name != NULL ? state_node(state, name) : NULL;
    if (node == NULL || !next->spec->constrained || child_binding(next) != NULL) return;
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    const char *target_node = state_target_node(state, next->spec->rare->follows);
    if (node_unmet_constraint(node, spec) != NULL ||
        (target_node != NULL && strcmp(target_node, name) != 0))
        next->memory_bytes = 0;
}

void apply_assign(struct state *state, const Brood__Assign *command, struct apply_result *result)
{
    EACH_REPEATED (const Brood__Assign__Item, item, command, items) {
        const struct child_record *child = state_child(state, item->name);
        if (child == NULL || !child_awaits_assignment(child) ||
            child->generation != item->generation || child->modify_index != item->decided_at) {
            continue; /* decided on stale state; the leader decides again */
        }
        if (runs_expire(state, child)) {
            result->changed = true;
        } else if (item->node != NULL) {
            result->changed |= child_try_assign(state, child, item->node, item->session);
        } else if (g_strcmp0(child->reason, item->reason) != 0 ||
                   child->state != BROOD__CHILD_STATE__PENDING) {
            struct child_record *next = child_copy(child);
            child_transition(next, ON_UNPLACEABLE);
            shared_string_set(&next->reason, item->reason != NULL ? item->reason : "");
            next->no_node_fits = item->no_node_fits;
            string_set(&next->rare->booked_node, NULL);
            drop_forbidden_memory(state, next);
            child_store(state, next, "state");
            result->changed = true;
        }
    }
}
