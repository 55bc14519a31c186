/* trial.c — limits how far a revision spreads before it is known to work. The limits count what a
 * deployment has ever touched (struct exposure), because steps come and go with nodes and counts.
 */
#include "raft_fsm/rollout/trial.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/worker_trial.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/step_index.h"

/* One loss may be a coincidence. */
#define LOSSES_TO_HALT 2

/* ----------------------------------------------------------------- canaries */

bool needs_canaries(const struct change *change)
{
    const Brood__Deployment *head = change->deployment->head;
    return change->update->canary > 0 && !head->promoted && !head->rolling_back &&
           head->kind == DEPLOYMENT_KIND(APPLY);
}

bool trial_needs_promotion(const struct change *change)
{
    return needs_canaries(change) && change->trial.withholds;
}

GHashTable *trial_leading_changes(const struct state *state, const struct deployment *deployment)
{
    GHashTable *leading = g_hash_table_new(NULL, NULL);
    g_autoptr(GPtrArray) queue = g_ptr_array_new();
    EACH_POINTER (struct change, change, deployment_trials(deployment))
        if (trial_needs_promotion(change)) g_ptr_array_add(queue, change);
    for (guint i = 0; i < queue->len; i++) {
        struct change *change = queue->pdata[i];
        bool is_new = g_hash_table_add(leading, change);
        if (!is_new || change->target == NULL) continue;
        /* A child cannot be placed until the one in its `same_node_as` exists. */
        const char *follows = change->target->follows;
        const struct step *host = follows != NULL ? state_step(state, follows) : NULL;
        if (host != NULL && host->action == STEP_ACTION(CREATE) &&
            host->change->deployment == deployment)
            g_ptr_array_add(queue, host->change);
        if (change->rule == NULL) continue;
        EACH_REPEATED (const Brood__EntryRule__After, after, change->rule, after) {
            const struct change *needed = state_change(state, after->name);
            if (needed != NULL && needed->deployment == deployment)
                g_ptr_array_add(queue, (void *)needed);
        }
    }
    return leading;
}

bool trial_postpones(const struct state *state, const struct change *change)
{
    g_autoptr(GHashTable) leading = trial_leading_changes(state, change->deployment);
    return g_hash_table_size(leading) > 0 && !g_hash_table_contains(leading, change);
}

static size_t canary_count(const struct change *change)
{
    return change->trial.canaries != NULL ? (size_t)g_tree_nnodes(change->trial.canaries) : 0;
}

size_t trial_canaries_left(const struct change *change)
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
    if (child == NULL || change->before == NULL || step->state != STEP(WAITING) ||
        trial_is_canary(change, step->name) || spec_is_same_release(child->spec, change->before))
        return RANK_CAN_RUN;
    return child_is_up(child) ? RANK_UNPROVEN : RANK_UNPROVEN_DOWN;
}

enum canary_rank trial_best_rank(const struct state *state, const struct change *change)
{
    enum canary_rank best = RANK_CANNOT_RUN;
    for (size_t i = 0; trial_canaries_left(change) > 0 && i < change->step_count; i++) {
        if (step_target(change_step(change, i)) == NULL) continue;
        enum canary_rank rank = rank_of(state, change_step(change, i));
        best = MAX(best, rank);
    }
    return best;
}

bool trial_withholds(const struct state *state, const struct step *step, enum canary_rank best)
{
    const struct change *change = step->change;
    if (!trial_needs_promotion(change) || trial_is_canary(change, step->name)) return false;
    return trial_canaries_left(change) == 0 || rank_of(state, step) < best;
}

void trial_note_begin(struct step *step)
{
    struct change *change = step->change;
    if (step_target(step) == NULL) return;
    change->trial.has_begun |= step_is_testing(step, change->target);
    if (change->trial.is_limited && needs_canaries(change))
        trial_add_canary(&change->trial, step->name);
}

static bool is_exempt(const struct state *state, const struct step *step)
{
    return step->excused || state_sleeper(state, step->name) != NULL;
}

static bool exceeds_canaries(const struct state *state, const struct change *change)
{
    size_t others = state_key_totals(state, change->name).asleep;
    for (size_t i = 0; i < change->step_count && others <= trial_canaries_left(change); i++) {
        const struct step *step = change_step(change, i);
        const struct child_record *child = state_child(state, step->name);
        if (is_exempt(state, step)) continue;
        if (step->action != STEP_ACTION(DELETE)) others += !trial_is_canary(change, step->name);
        else if (step->state == STEP(WAITING) && child != NULL && child->node != NULL) return true;
    }
    return others > trial_canaries_left(change);
}

static void review_canaries(const struct state *state, struct change *change)
{
    struct exposure *trial = &change->trial;
    /* A new or stopped service has nothing that canaries could protect. */
    if (trial->uses_sleeper || change_has_step(change, STEPS_DISRUPTING)) trial->is_limited = true;
    if (!trial->is_limited) return;
    EACH_STEP_OF_CHANGE (step, change, STEPS_INHERITED) {
        if (is_exempt(state, step)) continue;
        trial_add_canary(trial, step->name);
        step_index_update(state, step);
    }
    if (!trial->withholds) trial->withholds = exceeds_canaries(state, change);
}

/* ------------------------------------------------------------------ halting */

static void halt(struct state *state, struct deployment *deployment, Brood__Deployment__Halt cause,
                 const char *reason)
{
    MESSAGE_SET(deployment->head, halt, cause);
    deployment_enter(state, deployment, DEPLOYMENT(PAUSED), reason);
}

/* Whether every child that could have proved the target is gone, without having passed. */
static bool has_lost_its_subjects(const struct change *change)
{
    if (!change->trial.has_begun || change->trial.has_passed || change->count == 0) return false;
    if (change->count == COUNT_ON_DEMAND) return false; /* another key is tried instead */
    bool only_canaries = trial_needs_promotion(change) && trial_canaries_left(change) == 0;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = change_step(change, i);
        if (step_target(step) != NULL && (!only_canaries || trial_is_canary(change, step->name)))
            return false;
    }
    return true;
}

bool trial_review(struct state *state, struct deployment *deployment)
{
    if (deployment_is_rollback(deployment)) return true;
    EACH_POINTER (struct change, change, deployment_trials(deployment)) {
        if (needs_canaries(change)) review_canaries(state, change);
        if (!has_lost_its_subjects(change)) continue;
        g_autofree char *reason =
            g_strdup_printf("the replicas of '%s' that had the new revision were removed before "
                            "any of them passed; "
                            "roll it back, or resume it when their nodes are back",
                            change->name);
        halt(state, deployment, HALT(NOTHING_PASSED), reason);
        return false;
    }
    return true;
}

static void note_lost_node(struct state *state, struct deployment *deployment, const char *node)
{
    Brood__Deployment *head = deployment->head;
    if (head->n_lost_nodes == LIMIT_FAILING) g_free(head->lost_nodes[--head->n_lost_nodes]);
    MESSAGE_APPEND(head, lost_nodes, g_strdup(node));
    deployment->changed = true;
    if (head->n_lost_nodes < LOSSES_TO_HALT) return;
    g_autofree char *reason = g_strdup_printf(
        "node '%s' and then node '%s' went down while running a new revision; roll it back, or "
        "resume it if the revision is not the cause",
        head->lost_nodes[0], node);
    halt(state, deployment, HALT(NODES_LOST), reason);
}

void deployments_note_node_loss(struct state *state, const char *node)
{
    if (g_tree_nnodes(state->deployments->active) == 0) return;
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    g_autoptr(GHashTable) noted = g_hash_table_new(NULL, NULL);
    EACH_POINTER (const struct child_record, child, children) {
        const struct step *step = state_step(state, child->name);
        if (step == NULL || child->assigned_generation != child->generation ||
            !step_is_testing(step, child->spec))
            continue;
        struct deployment *deployment = deployment_edit(state, step->change->deployment);
        if (g_hash_table_add(noted, deployment)) note_lost_node(state, deployment, node);
    }
}

/* ----------------------------------------------------- beyond one deployment */

bool trial_is_open(const struct state *state, const char *name)
{
    const struct change *change = state_change(state, name);
    return change != NULL && !deployment_is_rollback(change->deployment) &&
           (trial_needs_promotion(change) || has_lost_its_subjects(change));
}

static bool is_held_back(const struct state *state, const struct change *change,
                         const struct spec *newest)
{
    if (change == NULL || change->before == NULL || spec_is_job(change->before) ||
        g_strcmp0(change->before->service, newest->service) != 0)
        return false;
    const struct supervisor_record *supervisor =
        state_supervisor(state, change->before->supervisor);
    if (supervisor == NULL || supervisor->removing) return false;
    const Brood__Deployment *head = change->deployment->head;
    bool tries_sleeper = change->trial.uses_sleeper && !change->trial.has_passed;
    return head->kind == DEPLOYMENT_KIND(APPLY) && !head->rolling_back &&
           (head->state == DEPLOYMENT(PAUSED) || tries_sleeper || trial_needs_promotion(change) ||
            trial_postpones(state, change));
}

struct spec *trial_accepted_spec(const struct state *state, const struct workload *workload,
                                 uint64_t *revision)
{
    const struct change *change = state_change(state, workload->name);
    if (!is_held_back(state, change, workload->newest.spec)) {
        if (revision != NULL) *revision = workload->newest.number;
        return spec_ref(workload->newest.spec);
    }
    if (revision != NULL) *revision = change->revision_before;
    struct spec_return request = {change->name, change->target, change->before,
                                  change->revision_before, .failed = 0};
    return workload_return_spec(state, &request);
}

void trial_inherit(const struct state *state, struct deployment *draft)
{
    EACH_IN (struct change, change, draft->changes, draft->change_count) {
        const struct change *older = state_change(state, change->name);
        if (older == NULL || change->unchanged || deployment_is_rollback(older->deployment) ||
            deployment_is_rollback(draft) || !spec_is_same_release(older->target, change->target))
            continue;
        const Brood__Deployment *head = older->deployment->head;
        if (!head->promoted) change->trial = trial_copy(&older->trial);
        change->trial.sleepers_tried = 0;
        if (head->n_lost_nodes > draft->head->n_lost_nodes)
            STRINGS_SET(draft->head, lost_nodes, head->lost_nodes, head->n_lost_nodes);
    }
}

const struct child_record *trial_find_proven_replica(const struct state *state,
                                                     const struct service_record *service)
{
    if (service->lineage.ran_well) return NULL;
    struct generation newest = service_generation(service);
    g_autoptr(GArray) list = history_list(&newest);
    const struct generation *good = history_last_good(list, NULL);
    if (good == NULL) return NULL;
    g_autoptr(GPtrArray) replicas = workload_children(state, service->name);
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (spec_equal(replica->spec, good->spec)) return replica;
    }
    return NULL;
}
