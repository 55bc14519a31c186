/* canary.c — limits how far a revision spreads before it is known to work. The limits count what a
 * rollout has ever touched (struct canary_state), because steps come and go with nodes and counts.
 */
#include "raft_fsm/rollout/canary.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/release_downloads.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/worker_trial.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/step_index.h"

/* One loss may be a coincidence. */
#define LOSSES_TO_HALT 2

/* ----------------------------------------------------------------- canaries */

/* Whether the change's policy has canaries, and its rollout has not been promoted yet. */
static bool needs_canaries(const struct change *change)
{
    const Brood__Rollout *head = change->rollout->head;
    /* The workloads that an apply does not list come after its promotion. */
    if (head->kind == ROLLOUT_KIND(APPLY) && change->only_secrets) return false;
    return change->update->canary > 0 && !head->promoted && rollout_deploys(change->rollout);
}

bool canary_needs_promotion(const struct change *change)
{
    return needs_canaries(change) && change->canary_state.withholds;
}

GHashTable *canary_leading_changes(const struct state *state, const struct rollout *rollout)
{
    GHashTable *leading = g_hash_table_new(NULL, NULL);
    g_autoptr(GPtrArray) queue = g_ptr_array_new();
    EACH_POINTER (struct change, change, rollout_canary_changes(rollout))
        if (canary_needs_promotion(change)) g_ptr_array_add(queue, change);
    EACH_POINTER (struct change, change, queue) {
        bool is_new = g_hash_table_add(leading, change);
        if (!is_new || change->to == NULL) continue;
        /* A child cannot be placed until the one in its `same_node_as` exists. */
        const char *follows = change->to->spec->rare->follows;
        const struct step *host = follows != NULL ? state_step(state, follows) : NULL;
        if (host != NULL && host->action == STEP_ACTION(CREATE) && host->change->rollout == rollout)
            g_ptr_array_add(queue, host->change);
        if (!change_follows_order(change)) continue;
        EACH_REPEATED (const Brood__EntryRule__After, after, change->to->rule, after) {
            const struct change *needed = state_change(state, after->name);
            if (needed != NULL && needed->rollout == rollout)
                g_ptr_array_add(queue, (void *)needed);
        }
    }
    return leading;
}

bool canary_postpones(const struct state *state, const struct change *change)
{
    g_autoptr(GHashTable) leading = canary_leading_changes(state, change->rollout);
    return g_hash_table_size(leading) > 0 && !g_hash_table_contains(leading, change);
}

bool canary_holds(const struct state *state, const struct change *change)
{
    return change->rollout->head->state == ROLLOUT(PAUSED) || needs_canaries(change) ||
           canary_postpones(state, change);
}

static size_t canary_count(const struct change *change)
{
    return change->canary_state.canaries != NULL
               ? (size_t)g_tree_nnodes(change->canary_state.canaries)
               : 0;
}

size_t canary_slots_left(const struct change *change)
{
    size_t limit = change->update->canary;
    return limit - MIN(limit, canary_count(change));
}

/* A stopped or stranded replica, or a failing worker, would prove nothing as a canary. */
static bool can_run(const struct state *state, const struct step *step)
{
    if (worker_step_awaits_sleep(state, step)) return false;
    if (step_is_of_worker(step)) return step->wakes || worker_step_counts(state, step);
    const struct child_record *child = state_child(state, step->name);
    if (child == NULL || child->removing) return true;
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING && !child->no_node_fits &&
           (child->node == NULL || !node_is_gone(state_node(state, child->node)));
}

static enum canary_rank rank_of(const struct state *state, const struct step *step)
{
    if (!can_run(state, step)) return RANK_CANNOT_RUN;
    const struct change *change = step->change;
    const struct child_record *child = state_child(state, step->name);
    if (child == NULL || change->from == NULL || step->state != STEP(WAITING) ||
        canary_includes(change, step->name) || spec_equal(child->spec, revision_spec(change->from)))
        return RANK_CAN_RUN;
    return child_is_up(child) ? RANK_UNPROVEN : RANK_UNPROVEN_DOWN;
}

enum canary_rank canary_best_rank(const struct state *state, const struct change *change)
{
    enum canary_rank best = RANK_CANNOT_RUN;
    for (size_t i = 0; canary_slots_left(change) > 0 && i < change->step_count; i++) {
        if (step_target(change_step(change, i)) == NULL) continue;
        enum canary_rank rank = rank_of(state, change_step(change, i));
        best = MAX(best, rank);
    }
    return best;
}

bool canary_withholds(const struct state *state, const struct step *step, enum canary_rank best)
{
    const struct change *change = step->change;
    if (!canary_needs_promotion(change) || canary_includes(change, step->name)) return false;
    return canary_slots_left(change) == 0 || rank_of(state, step) < best;
}

void canary_record_begin(struct step *step)
{
    struct change *change = step->change;
    if (step_target(step) == NULL) return;
    change->canary_state.has_begun |= step_is_testing(step, revision_spec(change->to));
    if (change->canary_state.is_limited && needs_canaries(change))
        canary_add(&change->canary_state, step->name);
}

void canary_follow_count(struct state *state, struct change *change)
{
    struct canary_state *canary_state = &change->canary_state;
    size_t count = canary_count(change);
    if (count == 0 || change->to->count == 0 || !needs_canaries(change)) return;
    g_autoptr(GPtrArray) surplus = g_ptr_array_new();
    EACH_TREE_KEY (char, name, canary_state->canaries)
        if (replica_index(change->name, name) >= change->to->count) g_ptr_array_add(surplus, name);
    EACH_POINTER (const char, name, surplus)
        g_tree_remove(canary_state->canaries, name);
    if (surplus->len == count) {
        g_clear_pointer(&canary_state->canaries, g_tree_unref);
        canary_state->has_begun = canary_state->has_passed = false;
    }
    if (surplus->len > 0 && change->rollout->head->awaits_promotion)
        rollout_enter(state, change->rollout, ROLLOUT(RUNNING), "");
}

static bool is_exempt(const struct state *state, const struct step *step)
{
    return step->excused || state_sleeper(state, step->name) != NULL;
}

static bool exceeds_canaries(const struct state *state, const struct change *change)
{
    size_t others = state_key_totals(state, change->name).asleep;
    for (size_t i = 0; i < change->step_count && others <= canary_slots_left(change); i++) {
        const struct step *step = change_step(change, i);
        const struct child_record *child = state_child(state, step->name);
        if (is_exempt(state, step)) continue;
        if (step->action != STEP_ACTION(DELETE)) others += !canary_includes(change, step->name);
        else if (step->state == STEP(WAITING) && child != NULL && child->node != NULL) return true;
    }
    return others > canary_slots_left(change);
}

static void review_canaries(const struct state *state, struct change *change)
{
    struct canary_state *canary_state = &change->canary_state;
    /* A new or stopped service has nothing that canaries could protect. */
    if (canary_state->uses_sleeper || change_has_step(change, STEPS_DISRUPTING))
        canary_state->is_limited = true;
    if (!canary_state->is_limited) return;
    EACH_STEP_OF_CHANGE (step, change, STEPS_INHERITED) {
        if (is_exempt(state, step)) continue;
        canary_add(canary_state, step->name);
        step_index_update(state, step);
    }
    if (!canary_state->withholds) canary_state->withholds = exceeds_canaries(state, change);
}

/* ------------------------------------------------------------------ halting */

static void halt(struct state *state, struct rollout *rollout, Brood__Rollout__Halt cause,
                 const char *reason)
{
    MESSAGE_SET(rollout->head, halt, cause);
    rollout_enter(state, rollout, ROLLOUT(PAUSED), reason);
}

/* Whether every child that could have proved the target is gone, without having passed. */
static bool has_lost_its_subjects(const struct change *change)
{
    if (!change->canary_state.has_begun || change->canary_state.has_passed ||
        revision_count(change->to) == 0)
        return false;
    if (revision_count(change->to) == COUNT_ON_DEMAND)
        return false; /* another key is tried instead */
    bool only_canaries = canary_needs_promotion(change) && canary_slots_left(change) == 0;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = change_step(change, i);
        if (step_target(step) != NULL && (!only_canaries || canary_includes(change, step->name)))
            return false;
    }
    return true;
}

bool canary_review(struct state *state, struct rollout *rollout)
{
    if (rollout_is_rollback(rollout)) return true;
    EACH_POINTER (struct change, change, rollout_canary_changes(rollout)) {
        if (needs_canaries(change)) review_canaries(state, change);
        if (!has_lost_its_subjects(change)) continue;
        g_autofree char *reason =
            g_strdup_printf("the replicas of '%s' that had the new release were removed before "
                            "any of them passed; "
                            "roll it back, or resume it when their nodes are back",
                            change->name);
        halt(state, rollout, HALT(NOTHING_PASSED), reason);
        return false;
    }
    return true;
}

static void record_lost_node(struct state *state, struct rollout *rollout, const char *node)
{
    Brood__Rollout *head = rollout->head;
    if (head->n_lost_nodes == LIMIT_FAILING) g_free(head->lost_nodes[--head->n_lost_nodes]);
    MESSAGE_APPEND(head, lost_nodes, g_strdup(node));
    rollout->changed = true;
    if (head->n_lost_nodes < LOSSES_TO_HALT) return;
    g_autofree char *reason = g_strdup_printf(
        "node '%s' and then node '%s' went down while running a new release; roll it back, or "
        "resume it if the release is not the cause",
        head->lost_nodes[0], node);
    halt(state, rollout, HALT(NODES_LOST), reason);
}

void rollouts_record_node_loss(struct state *state, const char *node)
{
    if (g_tree_nnodes(state->rollouts->active) == 0) return;
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    g_autoptr(GHashTable) noted = g_hash_table_new(NULL, NULL);
    EACH_POINTER (const struct child_record, child, children) {
        const struct step *step = state_step_in(state, LAYER_RELEASE, child->name);
        if (step == NULL || child->assigned_generation != child->generation ||
            !step_is_testing(step, child->spec))
            continue;
        struct rollout *rollout = rollout_edit(state, step->change->rollout);
        if (g_hash_table_add(noted, rollout)) record_lost_node(state, rollout, node);
    }
}

/* ----------------------------------------------------- beyond one rollout */

bool canary_is_open(const struct state *state, const char *name)
{
    const struct change *change = state_change(state, name);
    return change != NULL && !rollout_is_rollback(change->rollout) &&
           (canary_needs_promotion(change) || has_lost_its_subjects(change));
}

static bool is_held_back(const struct state *state, const struct change *change,
                         const struct spec *newest)
{
    if (change == NULL || change->from == NULL || spec_is_job(revision_spec(change->from)) ||
        g_strcmp0(change->from->spec->service, newest->service) != 0)
        return false;
    const struct supervisor_record *supervisor =
        state_supervisor(state, change->from->spec->application);
    if (supervisor == NULL || supervisor->removing) return false;
    const Brood__Rollout *head = change->rollout->head;
    bool tries_sleeper = change->canary_state.uses_sleeper && !change->canary_state.has_passed;
    return rollout_deploys(change->rollout) &&
           (head->state == ROLLOUT(PAUSED) || tries_sleeper || change_is_downloading(change) ||
            canary_needs_promotion(change) || canary_postpones(state, change));
}

const struct revision *canary_accepted(const struct state *state, const struct workload *workload)
{
    const struct change *change = state_change(state, workload->name);
    return is_held_back(state, change, workload->wanted->spec) ? change->from : workload->wanted;
}

void canary_inherit(const struct state *state, struct rollout *draft)
{
    EACH_IN (struct change, change, draft->changes, draft->change_count) {
        const struct change *older = state_change_in(state, rollout_layer(draft), change->name);
        if (older == NULL || change->unchanged || rollout_is_rollback(older->rollout) ||
            rollout_is_rollback(draft) ||
            !spec_equal(revision_spec(older->to), revision_spec(change->to)))
            continue;
        const Brood__Rollout *head = older->rollout->head;
        if (secrets_pending(state, head->create_index) != secrets_pending(state, state->index))
            continue;
        if (!head->promoted) change->canary_state = canary_state_copy(&older->canary_state);
        change->canary_state.sleepers_tried = change->canary_state.keys_failed = 0;
        if (head->n_lost_nodes > draft->head->n_lost_nodes)
            STRINGS_SET(draft->head, lost_nodes, head->lost_nodes, head->n_lost_nodes);
    }
}

const struct revision *canary_proven(const struct state *state, const struct workload *workload,
                                     const char *name)
{
    const struct change *release = state_change_in(state, LAYER_RELEASE, workload->name);
    if (release != NULL && release->only_secrets) release = NULL;
    if (release != NULL && !canary_includes(release, name)) return canary_accepted(state, workload);
    if (release != NULL || workload->ran_well) return workload->wanted;
    const struct revision *serving = workload_serving(state, workload);
    if (g_strcmp0(serving->spec->service, workload->wanted->spec->service) != 0)
        return workload->wanted;
    g_autoptr(GPtrArray) children = workload_children(state, workload->name);
    EACH_POINTER (const struct child_record, child, children)
        if (spec_equal(child->spec, serving->spec)) return serving;
    return workload->wanted;
}
