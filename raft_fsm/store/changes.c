#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

void place_touch(struct state *state, const char *node, enum place_change change)
{
    if (node == NULL) return;
    gpointer before = g_tree_lookup(state->touched_places, node);
    g_tree_insert(state->touched_places, g_strdup(node),
                  GINT_TO_POINTER(MAX(GPOINTER_TO_INT(before), (int)change)));
}

void per_node_touch(struct state *state, const char *node)
{
    EACH_WORKLOAD (service, workload_set_walk(state->workloads->per_node, NULL))
        service_set_converged(service, false);
    if (name_set_count(state->workloads->per_node) > 0)
        g_tree_insert(state->workloads->touched_nodes, g_strdup(node), NULL);
}

/* Marks the nodes on which this change can make a child misplaced, or no longer misplaced. */
static void touch_places(struct state *state, const struct child_record *old,
                         const struct child_record *next)
{
    const char *was = old != NULL ? old->node : NULL;
    if (next == NULL) {
        /* The count still includes the child that is being removed. */
        if (was != NULL && state->apart > old->spec->apart)
            place_touch(state, was, PLACE_NEIGHBOURS);
    } else if (g_strcmp0(was, next->node) != 0) {
        if (state->apart == 0) return;
        place_touch(state, was, PLACE_NEIGHBOURS);
        place_touch(state, next->node, PLACE_NEIGHBOURS);
    } else if (old != NULL && old->spec != next->spec) {
        if (old->spec->constrained || next->spec->constrained)
            place_touch(state, next->node, PLACE_CONSTRAINTS);
        else if (state->apart > 0) place_touch(state, next->node, PLACE_NEIGHBOURS);
    }
}

/* The replicas of per-node services leave a draining node after the other children. One that is
 * unbound no longer waits for its node. */
static void record_departure(struct state *state, const struct child_record *old,
                             const struct child_record *next)
{
    if (old != NULL && old->node != NULL && (next == NULL || next->node == NULL) &&
        state_node(state, old->node)->draining)
        per_node_touch(state, old->node);
    if (old != NULL && next != NULL && next->rare->pinned_node != NULL &&
        old->spec->bound != next->spec->bound)
        per_node_touch(state, next->rare->pinned_node);
}

/* Could this be what a blocked rollout waits for? */
static bool may_unblock(const struct child_record *old, const struct child_record *next)
{
    if (old == NULL) return false;
    if (next == NULL || old->rare->ended_at_ms != next->rare->ended_at_ms) return true;
    bool may_leave_group = !spec_equal(old->spec, next->spec) || old->rare->n_joined > 0;
    bool may_be_stranded =
        old->no_node_fits != next->no_node_fits || next->state == BROOD__CHILD_STATE__UNKNOWN;
    return !child_is_up(old) && (!child_is_unavailable(next) || may_leave_group || may_be_stranded);
}

void rollouts_touch_blocked(struct state *state)
{
    GTree *blocked = state->rollouts->blocked;
    GTreeNode *at = g_tree_node_first(blocked);
    while (at != NULL)
        at = g_tree_upper_bound(blocked, rollout_edit(state, g_tree_node_key(at)));
}

void capacity_touch(struct state *state)
{
    rollouts_touch_blocked(state);
    waiting_moves_touch(state->waiting_moves, UNPLACED_MOVES);
}

/* Could another child now fit where it did not? */
static bool may_make_room(const struct child_record *old, const struct child_record *next)
{
    if (memory_reservation_shrinks(old, next) || claims_have_changed(old, next)) return true;
    if (old == NULL || old->node == NULL) return false;
    return next == NULL || next->node == NULL || !spec_equal(old->spec, next->spec) ||
           old->rare->n_joined > next->rare->n_joined;
}

/* Is the child created, given another spec or deleted? A job that has ended may be removed. */
static bool is_write(const struct child_record *old, const struct child_record *next)
{
    if (old == NULL) return true;
    bool has_ended = old->rare->ended_at_ms != 0 && !child_is_unavailable(old);
    if (next == NULL) return !old->removing && !has_ended;
    return old->generation != next->generation || old->removing != next->removing;
}

/* `failed_exits` leaves out the processes of an older generation, and those lost with their node;
 * only `streak` has the starts that failed. */
uint32_t child_new_failures(const struct child_record *old, const struct child_record *next)
{
    if (old->want_down || old->epoch != next->epoch) return 0;
    return next->rare->failed_exits > old->rare->failed_exits
               ? next->rare->failed_exits - old->rare->failed_exits
               : next->rare->streak > old->rare->streak;
}

/* A user who stops a child that is still being evaluated does not want the rollout to continue. */
static bool cuts_trial_short(const struct step *step, const struct child_record *old,
                             const struct child_record *next)
{
    return old->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           next->desired == BROOD__DESIRED__DESIRED_STOPPED && step->state != STEP(DONE) &&
           !rollout_is_rollback(step->change->rollout);
}

static void record_foreign_write(const struct state *state, struct rollout *rollout,
                                 const char *name)
{
    if (state->rollouts->acting == rollout->head->create_index) return;
    g_free(rollout->head->reason);
    rollout->head->reason = g_strdup_printf("'%s' was changed by another request", name);
    string_set(&rollout->head->superseded_by, "request");
}

void rollouts_record_write(struct state *state, const char *service)
{
    for (enum layer layer = 0; layer < LAYERS; layer++) {
        const struct change *change = state_change_in(state, layer, service);
        if (change != NULL)
            record_foreign_write(state, change_edit(state, change)->rollout, service);
    }
}

bool stop_aborts_rollout(const struct state *state, const char *workload)
{
    const struct change *change = state_change(state, workload);
    return change != NULL && change->from == NULL && !change_is_job(change) &&
           change->rollout->head->state != ROLLOUT(PAUSED);
}

void rollouts_record_stop(struct state *state, const char *workload)
{
    if (stop_aborts_rollout(state, workload)) rollouts_record_write(state, workload);
}

static void step_record_child(struct state *state, enum layer layer, const struct child_record *old,
                              const struct child_record *next)
{
    const char *name = next != NULL ? next->name : old->name;
    const struct step *found = state_step_in(state, layer, name);
    if (found == NULL) return;
    struct step *step = step_edit(state, found);
    struct rollout *rollout = step->change->rollout;
    step_touch(step);
    rollout->changed = true;
    /* Workers come and go on demand, also during a rollout. */
    bool is_worker = (next != NULL ? next : old)->is_worker;
    const struct change *beside = state_change_in(state, !layer, step->change->name);
    bool is_expected =
        beside != NULL && beside->rollout->head->create_index == state->rollouts->acting;
    if (is_write(old, next) && !is_worker && !is_expected)
        record_foreign_write(state, rollout, name);
    bool is_subject = (strcmp(name, step->name) != 0) == (step->surge == SURGE_STARTING);
    if (old == NULL || next == NULL || !is_subject || step->state == STEP(WAITING)) return;
    /* The new process gets the whole deadline, however long the old one took to stop. */
    if (old->want_down && next->node == NULL && old->epoch < step->since_index)
        rollout->progress_index = state->index;
    if (old->assigned->stop_after != NULL && next->assigned->stop_after == NULL)
        rollout->progress_index = state->index;
    step->failures += child_new_failures(old, next);
    /* A crash may be bad luck, and is quick to repeat. A start that has missed ready.timeout has
     * already taken as long as the spec allows. */
    if (step->change->fails_at_timeout && child_new_failures(old, next) > 0 &&
        next->failure == BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT)
        step->failures = step->change->update->max_failures;
    /* No second attempt follows. If it was overdue before, this step may be what repairs it. */
    if (child_start_is_overdue(next) && !child_start_is_overdue(old))
        step->failures = step->change->update->max_failures;
    if (cuts_trial_short(step, old, next) && !(is_worker && (next->removing || next->node == NULL)))
        step->failures = step->change->update->max_failures;
    if (step->state == STEP(WATCHING) &&
        (!child_is_up(next) || child_fencing_token(old) != child_fencing_token(next)))
        step_set_state(step, STEP(STARTING));
}

void watch_touch(struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    if (child != NULL && child->is_worker)
        g_tree_insert(state->touched_watches, g_strdup(step->name), NULL);
}

bool worker_is_watched(const struct state *state, const struct child_record *child)
{
    if (!child->is_worker || child->node == NULL) return false;
    const struct step *step = state_step(state, child->name);
    return step != NULL && (step->state == STEP(STARTING) || step->state == STEP(WATCHING));
}

void surge_touch(struct state *state, const char *name)
{
    g_tree_insert(state->touched_surges, g_strdup(name), NULL);
}

static void surges_record_child(struct state *state, const struct child_record *child)
{
    if (child->is_worker) return;
    if (child->rare->surge) {
        g_autofree char *original = surge_original_name(child->name);
        surge_touch(state, original);
        return;
    }
    g_autofree char *surge = surge_name(child->name);
    if (child_restart_waits(child) || child_move_surges(child) || state_child(state, surge) != NULL)
        surge_touch(state, child->name);
}

void changes_record_child(struct state *state, const struct child_record *old,
                          const struct child_record *next)
{
    g_assert(old != NULL || next != NULL);
    touch_places(state, old, next);
    record_departure(state, old, next);
    sidecars_record_child(state, old, next);
    surges_record_child(state, next != NULL ? next : old);
    dependents_record_child(state->dependents, old, next);
    waiting_moves_record_child(state->waiting_moves, old, next);
    if (may_make_room(old, next)) capacity_touch(state);
    if (g_tree_nnodes(state->rollouts->active) == 0) return;
    if (may_unblock(old, next)) rollouts_touch_blocked(state);
    step_record_child(state, LAYER_RELEASE, old, next);
    step_record_child(state, LAYER_OPERATION, old, next);
}

bool changes_are_pending(const struct state *state)
{
    return g_tree_nnodes(state->rollouts->touched) > 0 ||
           g_tree_nnodes(state->workloads->touched_nodes) > 0 ||
           g_tree_nnodes(state->touched_sidecars) > 0 || g_tree_nnodes(state->restarting) > 0 ||
           g_tree_nnodes(state->touched_surges) > 0 || g_tree_nnodes(state->touched_watches) > 0 ||
           waiting_moves_are_touched(state->waiting_moves) || inboxes_are_pending(state->inboxes);
}

void changes_discard(struct state *state)
{
    GTree *touched = state->rollouts->touched;
    EACH_TREE_KEY (struct rollout, rollout, touched) {
        for (size_t i = 0; i < rollout->step_count; i++)
            rollout->steps[i].touched = false;
        if (rollout->changed) rollout_announce(state, rollout, "progress");
    }
    g_tree_remove_all(touched);
    g_tree_remove_all(state->workloads->touched_nodes);
    g_tree_remove_all(state->touched_sidecars);
    g_tree_remove_all(state->touched_places);
    g_tree_remove_all(state->touched_surges);
    g_tree_remove_all(state->touched_watches);
    g_tree_remove_all(state->restarting);
    inboxes_discard_marks(state->inboxes);
    g_ptr_array_set_size(state->workloads->retired, 0);
    g_ptr_array_unref(waiting_moves_take_touched(state->waiting_moves));
}
