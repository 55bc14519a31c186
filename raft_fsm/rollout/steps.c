/* steps.c — derives the steps of a change by comparing the children that it requires with those
 * that exist. An amendment derives them again, and so accounts for any progress. */
#include "lib/base/message.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/worker_trial.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

struct derivation {
    const struct state *state;
    struct change *change;
    GHashTable *taken;
    bool watches;
    bool is_proven;       /* the target is the newest generation, and has run well */
    GHashTable *per_node; /* the names of the wanted children, if the service is per node */

    /* Only if the change has had steps. */
    GHashTable
        *former; /* name → its step; those that are still here at the end have no successor */

    /* The last result of disrupts: replicas share their specs. */
    const struct spec *compared;
    bool disrupts;
};

bool spec_change_disrupts(const struct spec *from, const struct spec *to)
{
    return !spec_equal(from, to) && spec_test_change(from, to, spec_changes_life);
}

static bool disrupts(struct derivation *derivation, const struct spec *from)
{
    if (from != derivation->compared)
        derivation->disrupts =
            from != NULL && spec_change_disrupts(from, revision_spec(derivation->change->to));
    derivation->compared = from;
    return derivation->disrupts;
}

bool change_restarts_child(const struct state *state, const struct change *change,
                           const struct child_record *child)
{
    if (rollout_layer(change->rollout) != LAYER_RELEASE) return false;
    if (spec_is_job(child_assigned_spec(child)) || spec_is_job(child->spec)) return false;
    enum secrets_match match =
        child_match_secrets(state, child, change->rollout->head->create_index);
    return rollout_is_rollback(change->rollout) ? match == SECRETS_OTHER : match != SECRETS_CURRENT;
}

bool change_repeats_job(const struct state *state, const struct change *change,
                        const struct child_record *child)
{
    return change->repeats_job && child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           child_ran_without_secrets(state, child, change->rollout->head->create_index);
}

/* Reapplying a broken release must not succeed. But an unchanged child that once worked does not
 * fail a rollout. */
static bool needs_watching(const struct derivation *derivation, const struct child_record *child)
{
    const struct rollout *rollout = derivation->change->rollout;
    if (change_repeats_job(derivation->state, derivation->change, child)) return true;
    if (child->spec->scheduled || change_expects_idle(derivation->change, child)) return false;
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING)
        return change_has_stopped_job(derivation->change, child);
    if (child->state == BROOD__CHILD_STATE__COMPLETED)
        return !derivation->is_proven && child_has_quit(derivation->state, child);
    bool is_on_trial = !derivation->is_proven && rollout->head->kind == ROLLOUT_KIND(APPLY);
    return is_on_trial || (derivation->watches && !child_is_up(child));
}

static bool restarts_for_secrets(const struct derivation *derivation,
                                 const struct child_record *child)
{
    if (child->prefetch != NULL || child_is_in_doubt(child)) return false;
    return change_restarts_child(derivation->state, derivation->change, child);
}

/* Sets `action`, `disrupts` and `trusted` for a child that should exist. False: it needs no step.
 */
static bool choose_action(struct derivation *derivation, const struct child_record *child,
                          struct step *step)
{
    const struct change *change = derivation->change;
    const struct rollout *rollout = change->rollout;
    if (child == NULL) {
        step->action = STEP_ACTION(CREATE);
        const Brood__Stray *stray = state_stray(derivation->state, step->name);
        step->disrupts = stray != NULL && stray->fate == FATE(KEEP) &&
                         stray->live->spec_digest != spec_digest(revision_spec(change->to));
        return !change_starts_no_run(change);
    }
    bool lacks_secrets = restarts_for_secrets(derivation, child);
    bool has_target = spec_equal(child->spec, revision_spec(change->to));
    bool keeps_other_spec = change->only_secrets && (!has_target || child_is_in_doubt(child));
    if (keeps_other_spec || (has_target && lacks_secrets)) {
        step->action = STEP_ACTION(RESTART);
        step->disrupts = true;
        return change_restarts_child(derivation->state, change, child);
    }
    if (rollout->head->kind == ROLLOUT_KIND(RELOAD)) {
        step->action = STEP_ACTION(RELOAD);
        step->disrupts = true;
        return child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
               child->state != BROOD__CHILD_STATE__COMPLETED;
    }
    if (rollout->head->kind == ROLLOUT_KIND(RESTART)) {
        step->action = STEP_ACTION(RESTART);
        step->disrupts = true;
        return child->desired == BROOD__DESIRED__DESIRED_RUNNING;
    }
    if (rollout_is_rollback(rollout) && child->state == BROOD__CHILD_STATE__COMPLETED &&
        !child->spec->scheduled && !change->to->spec->scheduled &&
        change->to->spec->restart != BROOD__RESTART_POLICY__PERMANENT &&
        !child_has_quit(derivation->state, child))
        return false;
    if (child_is_in_doubt(child) && rollout_confirms_specs(derivation->state, rollout)) {
        step->action = STEP_ACTION(UPDATE);
        step->disrupts =
            child->node != NULL && !child_lost_spec_is(child, revision_spec(change->to));
        return true;
    }
    if (!has_target && rollout->head->kind != ROLLOUT_KIND(SCALE)) {
        step->action = STEP_ACTION(UPDATE);
        step->disrupts =
            lacks_secrets || child->prefetch != NULL || disrupts(derivation, child->spec);
        step->trusted = !step->disrupts && child_ran_well(derivation->state, child);
        return true;
    }
    /* It keeps the turn that it had in a superseded rollout, or in a rollback that is repeated. */
    step->action = STEP_ACTION(NONE);
    step->disrupts = disrupts(derivation, revision_spec(change->from)) || change->tries_secrets ||
                     (rollout_is_rollback(rollout) && !rollout->head->automatic);
    /* One that is only up between two crashes must pass before another one is stopped. */
    if (rollout_is_rollback(rollout) && !rollout->head->automatic)
        step->failures = child_is_suspect(derivation->state, child);
    return child->prefetch != NULL || step->failures > 0 || needs_watching(derivation, child);
}

static const struct step *take_former(struct derivation *derivation, const char *name)
{
    const struct step *former = NULL;
    if (derivation->former != NULL)
        g_hash_table_steal_extended(derivation->former, name, NULL, (void **)&former);
    return former;
}

static void append(struct derivation *derivation, const struct step *step)
{
    if (g_hash_table_contains(derivation->taken, step->name)) return;
    struct step *added = change_add_step(derivation->change, step);
    added->touched = true;
    g_hash_table_add(derivation->taken, added->name);
}

/* While a child is being replaced, its surge replica may be all that serves. */
static void append_new(struct derivation *derivation, struct step *step, const struct step *former)
{
    step->state = STEP(WAITING);
    step->since_index = derivation->state->index;
    /* A worker that an unfinished release has broken still counts for the next one. */
    const struct step *older = former != NULL ? former : state_step(derivation->state, step->name);
    bool returns = rollout_is_rollback(derivation->change->rollout);
    step->counts = older != NULL && older->counts && !returns;
    /* A rollback first replaces the children that have crashed. */
    if (older != NULL && (former != NULL || returns)) step->failures += older->failures;
    if (former != NULL && former->surge == SURGE_SERVING && step->action != STEP_ACTION(DELETE)) {
        g_autofree char *name = surge_name(former->name);
        if (child_is_up(state_child(derivation->state, name))) step->surge = SURGE_SERVING;
    }
    append(derivation, step);
}

/* Whether the name belongs to another object, now or once another rollout reaches it. */
static bool is_foreign(const struct derivation *derivation, const char *name,
                       const struct child_record *child)
{
    const struct change *change = derivation->change;
    if (child != NULL && child->rare->surge) return true;
    if (child != NULL && child->spec->service != NULL)
        return g_strcmp0(child->spec->service, change->to->spec->service) != 0;
    if (change->adopts || change->to->spec->service == NULL) return false;
    const struct step *step = child == NULL ? state_step(derivation->state, name) : NULL;
    return child != NULL || (step != NULL && strcmp(step->change->name, change->name) != 0);
}

/* `child` is NULL if it has yet to be created. */
static bool suits_wanted_child(const struct step *step, const struct child_record *child)
{
    if (step->action == STEP_ACTION(DELETE)) return false;
    if (step->state != STEP(WAITING)) return child != NULL;
    return (child == NULL) == (step->action == STEP_ACTION(CREATE));
}

/* An operation creates and removes only the replicas on which both sides of a release agree. */
static bool is_left_to_release(const struct derivation *derivation, const char *name)
{
    const struct change *release =
        state_change_in(derivation->state, LAYER_RELEASE, derivation->change->name);
    if (release == NULL || rollout_layer(derivation->change->rollout) == LAYER_RELEASE)
        return false;
    int64_t index = replica_index(release->name, name);
    int32_t from = revision_count(release->from), to = revision_count(release->to);
    return index < 0 || from < 0 || to < 0 || (index < from) != (index < to);
}

static void derive_wanted(struct derivation *derivation, const char *name,
                          const struct child_record *child)
{
    if (child != NULL && child->removing) child = NULL;
    if (is_left_to_release(derivation, name) ? child == NULL : is_foreign(derivation, name, child))
        return;
    const struct step *former = take_former(derivation, name);
    struct step step = {.name = (char *)name};
    if (former != NULL && suits_wanted_child(former, child)) append(derivation, former);
    else if (key_name_is_temporary(name)) return; /* it belongs to another rollout */
    else if (choose_action(derivation, child, &step)) append_new(derivation, &step, former);
}

static bool visit_wanted(const char *name, const struct child_record *child, void *data)
{
    struct derivation *derivation = data;
    derive_wanted(derivation, name, child);
    if (derivation->per_node != NULL && child != NULL)
        g_hash_table_add(derivation->per_node, child->name);
    return true;
}

static void derive_unwanted(struct derivation *derivation, const struct child_record *child)
{
    const struct step *former = take_former(derivation, child->name);
    if (former != NULL && former->action == STEP_ACTION(DELETE)) append(derivation, former);
    else
        append_new(derivation, &(struct step){.name = child->name, .action = STEP_ACTION(DELETE)},
                   former);
}

static bool is_wanted(const struct change *change, GHashTable *per_node,
                      const struct child_record *child)
{
    if (change->to == NULL || g_strcmp0(change->to->spec->service, child->spec->service) != 0)
        return false;
    if (change->to->spec->service == NULL || child->is_worker) return true;
    if (per_node != NULL) return g_hash_table_contains(per_node, child->name);
    int64_t index = replica_index(change->name, child->name);
    return index >= 0 && index < revision_count(change->to);
}

/* A worker that a release has never reached shows that the rollback's target still works. */
static bool has_sound_worker(const struct state *state, const struct change *change)
{
    EACH_CHILD (worker, walk_replicas(state, change->name, NULL))
        if (spec_equal(child_assigned_spec(worker), change->to->spec) &&
            worker_is_sound(worker, state->steady_ms))
            return true;
    return false;
}

static void derive_canary_state(struct derivation *derivation)
{
    struct change *change = derivation->change;
    if (revision_count(change->to) != COUNT_ON_DEMAND) return;
    if (rollout_is_rollback(change->rollout) && derivation->former == NULL &&
        has_sound_worker(derivation->state, change))
        worker_trial_count_pass(change);
    g_autofree char *name = worker_trial_choose(derivation->state, change);
    if (name == NULL) return;
    struct step step = {.name = name, .action = STEP_ACTION(UPDATE), .wakes = true};
    step.disrupts = !key_name_is_temporary(name); /* so new services are tried side by side */
    append_new(derivation, &step, NULL);
}

static bool is_proven(const struct state *state, const struct change *change)
{
    const struct workload *workload = state_workload(state, change->name);
    return change->to != NULL && workload != NULL &&
           spec_equal(workload->wanted->spec, revision_spec(change->to)) &&
           workload_ran_well(state, workload);
}

static void derive(struct derivation *derivation)
{
    const struct state *state = derivation->state;
    struct change *change = derivation->change;
    derivation->is_proven = is_proven(state, change);
    g_autoptr(GHashTable) per_node = revision_count(change->to) == COUNT_PER_NODE
                                         ? g_hash_table_new(g_str_hash, g_str_equal)
                                         : NULL;
    derivation->per_node = per_node;
    if (change->to != NULL)
        children_each_wanted(state, change->name, change->to->spec, change->to->count, visit_wanted,
                             derivation);
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    for (guint i = children->len; i-- > 0;) {
        const struct child_record *child = children->pdata[i];
        if (is_wanted(change, per_node, child) || child_is_temporary_key(child)) continue;
        if (is_left_to_release(derivation, child->name))
            derive_wanted(derivation, child->name, child);
        else derive_unwanted(derivation, child);
    }
    derive_canary_state(derivation);
}

void change_derive_steps(const struct state *state, struct change *change, bool watches,
                         GHashTable *taken)
{
    derive(&(struct derivation){state, change, taken, watches, .former = NULL});
}

/* -------------------------------------------------------------- deriving again */

/* Appends the new steps of the derivation's change, which has had `count` steps. */
typedef void rederivation(struct derivation *derivation, const struct step *steps, size_t count);

static void keep_steps(struct derivation *derivation, const struct step *steps, size_t count)
{
    for (size_t i = 0; i < count; i++)
        append(derivation, &steps[i]);
}

static void replace_steps(struct derivation *derivation, const struct step *steps, size_t count)
{
    g_autoptr(GHashTable) former = g_hash_table_new(g_str_hash, g_str_equal);
    derivation->former = former;
    derivation->watches = true;
    for (size_t i = 0; i < count; i++)
        g_hash_table_insert(former, steps[i].name, (void *)&steps[i]);
    derive(derivation);
    for (size_t i = 0; i < count; i++)
        if ((steps[i].action == STEP_ACTION(DELETE) || steps[i].has_failed) &&
            g_hash_table_contains(former, steps[i].name))
            append(derivation, &steps[i]);
}

/* Applies `rederive` to some changes of one rollout, which are in its order. The others keep their
 * steps. Also removes the surge replicas that no step has taken over. */
static void derive_again(struct state *state, struct change *const *chosen, size_t chosen_count,
                         rederivation *rederive)
{
    struct rollout *rollout = chosen[0]->rollout;
    rollout_detach(state, rollout);
    g_autoptr(GHashTable) taken = g_hash_table_new(g_str_hash, g_str_equal);
    g_autofree struct step *steps = g_steal_pointer(&rollout->steps);
    size_t step_count = rollout->step_count, done = 0;
    rollout->step_count = 0;
    EACH_IN (struct change, change, rollout->changes, rollout->change_count) {
        struct derivation derivation = {state, change, taken, .former = NULL};
        size_t count = change->step_count;
        const struct step *former = count > 0 ? &steps[change->first_step] : NULL;
        change->step_count = 0;
        bool is_chosen = done < chosen_count && chosen[done] == change;
        done += is_chosen;
        if (is_chosen) rederive(&derivation, former, count);
        else keep_steps(&derivation, former, count);
    }
    rollout_attach(state, rollout);
    rollout_edit(state, rollout)->changed = true;
    EACH_IN (const struct step, step, steps, step_count) {
        if (step->surge == SURGE_NONE) continue;
        g_autofree char *name = surge_name(step->name);
        if (state_step(state, name) == NULL && state_child(state, name) != NULL)
            child_remove(state, state_child(state, name));
    }
}

/* The failure for which a step was skipped may be gone. If not, it is skipped again. */
static void reopen_skipped_steps(struct state *state, struct rollout *rollout)
{
    for (size_t i = 0; !rollout_is_rollback(rollout) && i < rollout->step_count; i++)
        if (rollout->steps[i].state == STEP(SKIPPED) && !rollout->steps[i].excused)
            step_enter(state, &rollout->steps[i], STEP(WAITING));
}

void change_amend(struct state *state, struct change *change)
{
    derive_again(state, &change, 1, replace_steps);
    reopen_skipped_steps(state, change->rollout);
}

void step_follow_child(struct state *state, struct step *step)
{
    struct change *change = step->change;
    const struct child_record *child = state_child(state, step->name);
    bool exists = child != NULL && !child->removing;
    if (step_target(step) == NULL || step_is_of_worker(step)) return;
    if (step->action == STEP_ACTION(CREATE)) {
        if (!exists || child->create_index != state->index) return;
        choose_action(&(struct derivation){state, change, .is_proven = is_proven(state, change)},
                      child, step);
        step_index_update(state, step);
    } else if (!exists && rollout_layer(change->rollout) == LAYER_OPERATION &&
               !change_is_job(change)) {
        step_skip(state, step);
    }
}

static void add_restarts(struct derivation *derivation, const struct step *ended, size_t count)
{
    const struct change *change = derivation->change;
    g_autoptr(GPtrArray) children = workload_children(derivation->state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        struct step step = {.name = child->name, .action = STEP_ACTION(RESTART), .disrupts = true};
        if (change_restarts_child(derivation->state, change, child))
            append_new(derivation, &step, NULL);
    }
    keep_steps(derivation, ended, count);
}

static bool has_late_child(const struct state *state, const struct change *change)
{
    if (change->unchanged || change->to == NULL) return false;
    if (change->to->spec->rare->secrets == NULL && !change->only_secrets) return false;
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (!change_restarts_child(state, change, child)) continue;
        /* A restart that had no effect, such as that of an excused worker, must not loop. */
        const struct step *step = state_step_in(state, LAYER_RELEASE, child->name);
        bool was_tried = step != NULL && step->action == STEP_ACTION(RESTART) &&
                         step->since_index == state->index &&
                         (step->state == STEP(DONE) || step->excused);
        if (!was_tried) return true;
    }
    return false;
}

bool rollout_add_late_steps(struct state *state, struct rollout *rollout)
{
    g_autoptr(GPtrArray) changes = g_ptr_array_new();
    EACH_IN (struct change, change, rollout->changes, rollout->change_count)
        if (has_late_child(state, change)) g_ptr_array_add(changes, change);
    if (changes->len == 0) return false;
    derive_again(state, (struct change **)changes->pdata, changes->len, add_restarts);
    rollout->progress_index = state->index;
    rollout_defer_if_large(rollout);
    return true;
}

/* --------------------------------------------------------- following a node */

/* Replicas are rolled out in the order of their names, and deletions come last. */
static size_t insertion_offset(const struct change *change, const char *name)
{
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = change_step(change, i);
        if (step->action == STEP_ACTION(DELETE) || strcmp(step->name, name) > 0) return i;
    }
    return change->step_count;
}

/* Appends what it takes to give the replica `name` the right step, if anything. Returns false if
 * one insertion or removal is not enough. */
static bool plan_splice(const struct state *state, struct change *change, const char *node,
                        char *name, GArray *splices)
{
    if (change->to == NULL) return false;
    const struct step *former = state_step(state, name);
    const struct child_record *child = state_child(state, name);
    if (child != NULL && child->removing) child = NULL;
    struct derivation derivation = {state, change, .watches = true,
                                    .is_proven = is_proven(state, change)};
    if (is_foreign(&derivation, name, child)) return false;
    if (former != NULL && (former->change != change || former->surge != SURGE_NONE)) return false;

    message_autofree Brood__ChildSpec *spec = spec_unpack(revision_spec(change->to));
    if (per_node_wants(state, spec, state_node(state, node))) {
        if (former != NULL) return suits_wanted_child(former, child);
        struct step_splice insertion = {
            .step = {change, name, .state = STEP(WAITING), .since_index = state->index},
            .offset = insertion_offset(change, name)};
        if (choose_action(&derivation, child, &insertion.step))
            g_array_append_val(splices, insertion);
        return true;
    }
    if (former != NULL && former->action == STEP_ACTION(DELETE)) return true;
    if (child != NULL) return false;
    if (former == NULL) return true;
    struct step_splice removal = {*former, (size_t)(former - change_step(change, 0)),
                                  .removes = true};
    g_array_append_val(splices, removal);
    return true;
}

/* Returns false, and changes nothing, unless every change can do with a splice. */
static bool splice_node(struct state *state, struct rollout *rollout, GPtrArray *changes,
                        const char *node)
{
    g_autoptr(GArray) splices = g_array_new(FALSE, FALSE, sizeof(struct step_splice));
    g_autoptr(GHashTable) names = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    EACH_POINTER (struct change, change, changes) {
        char *name = replica_name_on_node(change->name, node);
        bool is_unique = g_hash_table_add(names, name); /* long names are shortened */
        if (!is_unique) return false;
        if (!plan_splice(state, change, node, name, splices)) return false;
    }
    rollout_splice_steps(state, rollout, splices);
    rollout->changed = true;
    return true;
}

void changes_follow_node(struct state *state, GPtrArray *changes, const char *node)
{
    const struct change *first = changes->pdata[0];
    struct rollout *rollout = first->rollout;
    if (!splice_node(state, rollout, changes, node))
        derive_again(state, (struct change **)changes->pdata, changes->len, replace_steps);
    reopen_skipped_steps(state, rollout);
}
