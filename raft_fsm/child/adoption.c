#include "raft_fsm/child/adoption.h"
#include "lib/base/message.h"
#include "lib/model/spec/parameters.h"
#include "raft_fsm/child/assignment.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

#define POLICY(name) BROOD__PARTITION_POLICY__##name

Brood__ChildRecovery *adoption_edit_recovery(struct child_record *next)
{
    if (next->rare->recovery == NULL)
        next->rare->recovery = message_new(&brood__child_recovery__descriptor);
    return next->rare->recovery;
}

void adoption_begin_era(struct state *state)
{
    g_autoptr(GPtrArray) children = children_collect(walk_children(state, NULL));
    for (guint i = 0; i < children->len; i++) {
        struct child_record *next = child_copy(children->pdata[i]);
        Brood__ChildRecovery *recovery = adoption_edit_recovery(next);
        recovery->unconfirmed = true;
        recovery->found = false;
        recovery->was_stopped = next->desired == BROOD__DESIRED__DESIRED_STOPPED;
        child_store(state, next, NULL);
    }
}

/* Whether the report is the newest that is known of the child, which may be NULL. A child that has
 * been found or placed in this era cannot be taken over, unless it was allowed to run twice. */
static bool is_newest(const struct state *state, const struct child_record *child,
                      const Brood__LiveChild *live)
{
    if (child == NULL || !live->has_spec_digest || live->epoch < MAX(child->epoch, 1) ||
        live->epoch >= state->index)
        return false;
    const Brood__ChildRecovery *recovery = child->rare->recovery;
    if (recovery == NULL) return child->epoch == 0;
    if (recovery->seen == NULL) return !recovery->found;
    return live->epoch >= recovery->seen->epoch &&
           (!recovery->found || recovery->seen->partition == POLICY(OVERLAP));
}

static void compare_spec(struct child_record *next, const Brood__LiveChild *live)
{
    Brood__ChildRecovery *recovery = adoption_edit_recovery(next);
    message_free(recovery->seen);
    recovery->seen = message_copy(&live->base);
    recovery->differs = live->spec_digest != spec_digest(child_assigned_spec(next));
    recovery->unconfirmed = recovery->differs;
}

/* Whether the process may outlive its lease although the stored spec does not allow an overlap. A
 * process that is stopping reports the policy of its successor, so its own is unknown. */
static bool must_hold(const struct child_record *child, const Brood__LiveChild *live)
{
    return live->stopping || live->partition == POLICY(HOLD) ||
           (live->partition != POLICY(FENCE) && live->partition != child->spec->partition);
}

void adoption_end_assignment(struct state *state, const struct child_record *child,
                             const char *node)
{
    if (g_strcmp0(child->node, node) != 0 &&
        !state_node_is_awaited(state, state_node(state, child->node))) {
        Brood__LiveChild older = BROOD__LIVE_CHILD__INIT;
        older.name = child->name;
        older.epoch = child->epoch;
        state_put_stray(state, child->node, &older, FATE(STOP));
    }
    child_unassign(state, child, UNASSIGN_NOT_FOUND, NULL);
}

/* Ends the child's assignment, and returns a copy of its record with the reported one. */
static struct child_record *reassign(struct state *state, const char *node,
                                     const Brood__LiveChild *live)
{
    const struct child_record *child = state_child(state, live->name);
    if (child->node != NULL) adoption_end_assignment(state, child, node);
    struct child_record *next = child_copy(state_child(state, live->name));
    Brood__ChildRecovery *recovery = adoption_edit_recovery(next);
    recovery->adopted = true;
    if ((recovery->was_stopped || next->is_worker) && live->epoch > next->epoch && !live->stopping)
        next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    bool stops = live->stopping || next->desired == BROOD__DESIRED__DESIRED_STOPPED;
    child_make_pending(state, next);
    next->rare->turn = TURN(NONE);
    if (next->spec->scheduled && !stops && child_current_run(next) == NULL)
        run_begin(state, next, 0);
    child_begin_assignment(state, next, node, live->epoch);
    next->memory_bytes = live->memory_bytes;
    /* The key was created after the copy was made. Its files are stamped with that index. */
    if (next->is_worker && state_index_is_lost(state, live->key_index)) {
        next->create_index = live->key_index;
        if (live->has_key_number) next->rare->key_number = live->key_number;
    }
    copy_adopt_assignment(state, next, live);
    /* A process that was started after the copy was made has the key's newest parameters. */
    if (next->is_worker && state_index_is_lost(state, live->epoch)) {
        message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
        if (parameters_check_new(spec, PARAMETERS_OF(live), &(struct fault){0}))
            PARAMETERS_SET(next->rare, PARAMETERS_OF(live));
    }
    if (stops) child_order_stop(state, next, REASON_STOPPED);
    return next;
}

bool adoption_claim(struct state *state, const char *node, const Brood__LiveChild *live)
{
    const struct child_record *child = state_child(state, live->name);
    if (!is_newest(state, child, live) ||
        (child->rare->pinned_node != NULL && strcmp(child->rare->pinned_node, node) != 0))
        return false;
    bool is_known = child->node != NULL && child->epoch == live->epoch;
    if (is_known ? strcmp(child->node, node) != 0 : child->removing) return false;
    /* A new job must not take the result of another program for its own. */
    if (child->rare->recovery == NULL && spec_is_job(child->spec) &&
        live->spec_digest != spec_digest(child->spec))
        return false;
    struct child_record *next = is_known ? child_copy(child) : reassign(state, node, live);
    compare_spec(next, live);
    if (next->rare->recovery->differs) child_set_prefetch(next, NULL);
    next->rare->recovery->found = true;
    next->rare->failed_exits =
        MAX(next->rare->failed_exits, live->failed_exits); /* they have been counted before */
    next->held = next->held || must_hold(next, live);
    child_store(state, next, is_known ? NULL : "adopted");
    return true;
}

void adoption_record_idle(struct state *state, const Brood__LiveChild *idle)
{
    const struct child_record *child = state_child(state, idle->name);
    if (!is_newest(state, child, idle) || child_is_found(child)) return;
    struct child_record *next = child_copy(child);
    compare_spec(next, idle);
    if (spec_is_job(child->spec) && !child->spec->scheduled && child_is_in_doubt(child))
        next->rare->recovery->unconfirmed = true; /* it has run */
    child_store(state, next, NULL);
}

bool adoption_doubts_spec(const struct state *state, const char *name, const struct spec *spec,
                          const struct child_record *except)
{
    const struct workload *service = state_service(state, name);
    bool is_recovered = service != NULL && service->spec_index < state->era.index;
    if (service != NULL && !is_recovered && spec_equal(service->wanted->spec, spec)) return false;
    g_autoptr(GPtrArray) peers = workload_children(state, name);
    EACH_POINTER (const struct child_record, peer, peers) {
        if (peer == except || !spec_equal(peer->spec, spec)) continue;
        if (child_risks_downgrade(peer)) return true;
        is_recovered = false;
    }
    return is_recovered && spec->bound;
}

void adoption_confirm_service(struct state *state, const char *name)
{
    const struct workload *service = state_service(state, name);
    if (state->era.number == 1 || service == NULL) return;
    if (service->wanted->spec->bound && service->spec_index < state->era.index) {
        struct workload *next = workload_copy(service);
        next->spec_index = state->index;
        revision_set(&next->last_good, NULL);
        state_store_workload(state, next, "updated");
    }
    sleepers_confirm(state, name); /* the other replicas have steps */
}

void adoption_admit(struct state *state, const char *name)
{
    if (state->era.number == 1) return;
    const struct child_record *child = state_child(state, name);
    if (child->spec->bound &&
        adoption_doubts_spec(state, child_workload_name(child), child->spec, child)) {
        struct child_record *next = child_copy(child);
        adoption_edit_recovery(next)->unconfirmed = true;
        child_store(state, next, NULL);
    }
    g_autoptr(GPtrArray) strays = state_strays(state, name, NULL);
    EACH_POINTER (const Brood__Stray, stray, strays) {
        const struct node_record *node = state_node(state, stray->node);
        if (stray->fate == FATE(KEEP) && !node_is_gone(node) &&
            !state_node_is_awaited(state, node) && adoption_claim(state, node->name, stray->live))
            g_tree_remove(state->strays, stray);
    }
}

bool adoption_confirm(struct state *state, const struct child_record *child)
{
    if (child == NULL || !child_is_in_doubt(child)) return false;
    struct child_record *next = child_copy(child);
    Brood__ChildRecovery *recovery = next->rare->recovery;
    recovery->unconfirmed = false;
    if (child_lost_spec_is(next, next->spec)) {
        recovery->differs = false;
        if (next->node != NULL) {
            next->wanted_index = state->index;
            next->assigned_generation = next->generation;
            next->held = must_hold(next, recovery->seen);
            data_record_left_behind(state, next);
            data_follow_assignment(state, next);
        }
    } else if (child_runs_lost_spec(next) && !child_is_left_to_finish(next)) {
        child_plan_stop(state, next, STOP_FOR(RELEASE), REASON_UPDATED);
    }
    child_store(state, next, "state");
    return true;
}

void adoption_end(const struct state *state, struct child_record *next)
{
    /* The starts of another spec do not show that this one can start. */
    if (next->rare->recovery != NULL && next->rare->recovery->differs) next->has_run = false;
    g_clear_pointer(&next->rare->recovery, message_free);
    if (!state_knows_all_nodes(state)) adoption_edit_recovery(next)->found = true;
}
