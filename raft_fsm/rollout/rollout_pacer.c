#include "raft_fsm/rollout/rollout_pacer.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/suspension.h"
#include "raft_fsm/rollout/worker_trial.h"
#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/step_index.h"

/* A plan stops searching for other nodes after it has examined so many in vain. Otherwise a large
 * release that fits nowhere would compare every entry with every node. */
#define REFUSING_NODES_MAX (2 * (size_t)LIMIT_NODES)

/* Why a step does or does not begin. */
enum reason {
    /* The step is blocked: it waits for something that the rollout may not bring about. */
    BLOCKED_UNTIL_READY,
    BLOCKED_UNTIL_COMPLETED,
    BLOCKED_UNTIL_RUN_ENDS,
    BLOCKED_UNTIL_GONE,
    BLOCKED_UNTIL_HEARD,
    BLOCKED_UNTIL_FITS,
    BLOCKED_UNTIL_ASLEEP,
    /* The step waits for the progress of its own rollout. */
    WAITS_FOR_SLOT,         /* max_parallel is reached */
    WAITS_FOR_SLEEPER,      /* the target is being tried on a sleeping key */
    WAITS_FOR_PREDECESSOR,  /* an entry in `after` is still being rolled out */
    WAITS_FOR_PROMOTION,    /* it is not a canary */
    WAITS_FOR_REPLACEMENTS, /* a deletion follows the other steps */
    PREREQUISITE_FAILED,
    MAY_BEGIN,
};

/* The result of evaluating a step. An evaluation only fills caches; `account` applies its result.
 */
struct decision {
    enum reason reason;
    char awaited[LIMIT_CHILD_NAME_SIZE + 1]; /* the child or node that blocks it */
    uint32_t held_queues; /* the change's later steps in these queues must wait too */
    bool fits_nowhere;    /* all nodes were searched for its target, in vain */

    /* Only for MAY_BEGIN. */
    bool takes_slot;
    bool shares_slot; /* with the change's other replicas that are down */
    bool uses_budget;
    const struct node_record *destination;
};

#define PUT_QUEUES (STEPS_DOWN_PUT | STEPS_UP_PUT | STEPS_UP_STOP)
#define PRUNE_QUEUES (STEPS_DOWN_PRUNE | STEPS_UP_PRUNE)

/* What is known about one change. It is created when the plan first needs it. */
struct tally {
    /* From before the plan's first action on the change. Stranded steps are left out. */
    bool is_replacing;          /* a creation or update is open */
    bool has_failed;            /* a replica that will remain has failed */
    bool has_had_slot;          /* one of its steps took a slot in an earlier plan */
    bool tries_sleeper;         /* a sleeper's step is open, or worker_trial_is_in_doubt */
    enum canary_rank best_rank; /* see canary_best_rank */

    bool is_in_batch;  /* it holds a slot, so its further keys need only batch_room */
    size_t batch_room; /* see worker_batch_room */

    bool shares_slot;      /* its first slot has gone to a replica that is down */
    bool cannot_move;      /* a search of all nodes has found no capacity for the target */
    bool is_ordered;       /* `order` has been worked out */
    struct decision order; /* by its `after` */

    /* The last result of needs_new_process, with a reference: replicas share their specs. */
    struct spec *compared;
    bool needs_new_process;
};

/* A download takes time, in which a peer may have gone down, so the stop is decided again. Of the
 * waiting steps, those whose children are down go first: replacing them costs nothing, and the
 * others wait for them. The same applies to children that are only up between two crashes. */
static const uint32_t phases[] = {STEPS_FETCHED, STEPS_DOWN, STEPS_UP};

struct pacer {
    const struct state *state;
    const struct rollout *rollout;
    struct budget budget;
    GHashTable *tallies;   /* struct change → struct tally */
    GHashTable *stranded;  /* the steps that have begun, and whose child cannot run anywhere */
    GHashTable *leading;   /* see canary_leading_changes */
    size_t used_slots;     /* steps that count for max_parallel */
    size_t refusing_nodes; /* examined by searches that found no capacity */
    bool has_open_puts;    /* other than stranded ones */
    bool moving;           /* some step is in progress, other than a stranded one */
    bool failed;           /* some step has failed */
    bool needs_promotion;  /* see canary_needs_promotion */
    struct pacer_conclusion conclusion;

    /* The steps that have yet to be evaluated. */
    size_t phase;
    const struct change *change; /* of the last step in this phase, or NULL */
    struct step_search in_change, after_change;
};

static struct decision decided(enum reason reason)
{
    return (struct decision){.reason = reason};
}

static struct decision all_wait(enum reason reason, uint32_t queues)
{
    return (struct decision){.reason = reason, .held_queues = queues};
}

static struct decision blocked(enum reason reason, const char *awaited)
{
    struct decision decision = {.reason = reason};
    g_strlcpy(decision.awaited, awaited, sizeof decision.awaited);
    return decision;
}

static const struct step *own_step(const struct pacer *pacer, const char *name)
{
    const struct step *step = state_step_in(pacer->state, rollout_layer(pacer->rollout), name);
    return step != NULL && step->change->rollout == pacer->rollout ? step : NULL;
}

/* ----------------------------------------------------------------- counting */

/* A stranded step gives up its slot. */
static void add_stranded(struct pacer *pacer, struct step *step)
{
    bool is_new = g_hash_table_add(pacer->stranded, step);
    if (!is_new || !step_uses_slot(step)) return;
    assert_rule(pacer->used_slots > 0);
    pacer->used_slots -= 1;
}

/* A replica that had no node may take the place of one that is being replaced. So only the number
 * of stranded replicas matters, not their identity. */
static void find_stranded(struct pacer *pacer)
{
    EACH_STEP (step, pacer->rollout, STEPS_STRANDED)
        add_stranded(pacer, step);
    EACH_CHANGE_WITH_STEP (change, pacer->rollout, STEPS_WAS_STRANDED) {
        struct step_search allowance = steps_of_change(change, STEPS_WAS_STRANDED);
        EACH_STEP_OF_CHANGE (step, change, STEPS_UNPLACED) {
            if (steps_next(pacer->rollout, &allowance) == NULL) break;
            add_stranded(pacer, step);
        }
    }
}

static bool is_stranded(const struct pacer *pacer, const struct step *step)
{
    return g_hash_table_contains(pacer->stranded, step);
}

/* Whether the search finds a step that is not stranded. */
static bool finds_step(const struct pacer *pacer, struct step_search search)
{
    EACH_FOUND_STEP (step, pacer->rollout, search)
        if (!is_stranded(pacer, step)) return true;
    return false;
}

static void tally_free(void *data)
{
    struct tally *tally = data;
    spec_unref(tally->compared);
    g_free(tally);
}

static struct tally *tally_of(const struct pacer *pacer, const struct change *change)
{
    struct tally *tally = g_hash_table_lookup(pacer->tallies, change);
    if (tally != NULL) return tally;
    tally = g_new0(struct tally, 1);
    tally->is_replacing = finds_step(pacer, steps_of_change(change, STEPS_REPLACING));
    tally->has_had_slot = finds_step(pacer, steps_of_change(change, STEPS_HAD_SLOT));
    EACH_STEP_OF_CHANGE (step, change, STEPS_FAILED) {
        tally->has_failed = step->action != STEP_ACTION(DELETE);
        if (tally->has_failed) break;
    }
    EACH_STEP_OF_CHANGE (step, change, STEPS_WAKING)
        if (step_is_open(step) && !is_stranded(pacer, step)) tally->tries_sleeper = true;
    if (worker_trial_is_in_doubt(change)) tally->tries_sleeper = true;
    if (canary_needs_promotion(change)) tally->best_rank = canary_best_rank(pacer->state, change);
    if (change_has_batches(change)) {
        tally->is_in_batch = finds_step(pacer, steps_of_change(change, STEPS_IN_BATCH));
        tally->batch_room = worker_batch_room(pacer->state, change);
    }
    tally->order = decided(MAY_BEGIN);
    g_hash_table_insert(pacer->tallies, (void *)change, tally);
    return tally;
}

/* -------------------------------------------------------------------- after */

static enum reason check_earlier_change(const struct pacer *pacer, const struct change *change)
{
    if (change_has_step(change, STEPS_ABANDONED)) return PREREQUISITE_FAILED;
    EACH_STEP_OF_CHANGE (step, change, STEPS_OPEN_PUT)
        if (!step->excused && !is_stranded(pacer, step)) return WAITS_FOR_PREDECESSOR;
    return canary_needs_promotion(change) ? WAITS_FOR_PREDECESSOR : MAY_BEGIN;
}

/* A completed job may have been removed. */
static struct decision check_completed(const struct state *state, const char *name)
{
    g_autoptr(GPtrArray) children = workload_children(state, name);
    EACH_POINTER (const struct child_record, child, children)
        if (child->state != BROOD__CHILD_STATE__COMPLETED)
            return blocked(BLOCKED_UNTIL_COMPLETED, child->name);
    return decided(MAY_BEGIN);
}

static bool is_lasting(const struct child_record *child)
{
    return child != NULL && !child->rare->surge && !child->removing;
}

static bool counts_as_ready(const struct child_record *child)
{
    return child->state == BROOD__CHILD_STATE__COMPLETED || child_is_up(child) || child->is_worker;
}

static bool is_awaited(const struct pacer *pacer, const struct child_record *child)
{
    return is_lasting(child) && !counts_as_ready(child) &&
           child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           !child_is_stranded(pacer->state, child) &&
           !is_stranded(pacer, own_step(pacer, child->name));
}

/* Stopped and stranded replicas hold nothing up, provided that another one is ready. */
static struct decision check_ready(const struct pacer *pacer, const char *name)
{
    const struct state *state = pacer->state;
    const struct child_record *single = state_single_child(state, name);
    if (is_awaited(pacer, single)) return blocked(BLOCKED_UNTIL_READY, name);
    EACH_CHILD (replica, walk_peers_not_up(state, PEERS_OF_SERVICE, name))
        if (is_awaited(pacer, replica)) return blocked(BLOCKED_UNTIL_READY, replica->name);
    if (single != NULL && counts_as_ready(single)) return decided(MAY_BEGIN);
    if (state_service(state, name) == NULL) return blocked(BLOCKED_UNTIL_READY, name);
    bool is_empty = single == NULL; /* a service may have a count of 0 */
    EACH_CHILD (replica, walk_replicas(state, name, NULL)) {
        if (!is_lasting(replica)) continue;
        if (counts_as_ready(replica)) return decided(MAY_BEGIN);
        is_empty = false;
    }
    return is_empty ? decided(MAY_BEGIN) : blocked(BLOCKED_UNTIL_READY, name);
}

static struct decision check_predecessor(const struct pacer *pacer,
                                         const Brood__EntryRule__After *after)
{
    const struct change *change = state_change(pacer->state, after->name);
    if (change != NULL && change->rollout == pacer->rollout) {
        enum reason reason = check_earlier_change(pacer, change);
        if (reason != MAY_BEGIN) return decided(reason);
    }
    if (after->completed) return check_completed(pacer->state, after->name);
    return check_ready(pacer, after->name);
}

static bool is_postponed(const struct pacer *pacer, const struct change *change)
{
    return pacer->needs_promotion && !g_hash_table_contains(pacer->leading, change);
}

/* A restart or reload lists dependencies first, so ignoring the later changes breaks any cycle. */
static struct decision check_dependencies(const struct pacer *pacer, const struct change *change)
{
    if (!rollout_keeps_specs(pacer->rollout)) return decided(MAY_BEGIN);
    for (char **name = change->to->spec->rare->stop_before; name != NULL && *name != NULL; name++) {
        const struct change *other = state_change_in(pacer->state, LAYER_OPERATION, *name);
        if (other == NULL || other->rollout != pacer->rollout || other >= change) continue;
        if (check_earlier_change(pacer, other) != MAY_BEGIN)
            return all_wait(WAITS_FOR_PREDECESSOR, PUT_QUEUES);
    }
    return decided(MAY_BEGIN);
}

/* A workload that only shares a secret gets its new value once the manifest's entries, whose
 * changes come first, have passed with it. */
static struct decision check_entries(const struct pacer *pacer)
{
    EACH_CHANGE_WITH_STEP (entry, pacer->rollout, STEPS_OPEN_PUT | STEPS_ABANDONED) {
        if (entry->only_secrets) break;
        enum reason reason = check_earlier_change(pacer, entry);
        if (reason == PREREQUISITE_FAILED) return decided(reason);
        if (reason != MAY_BEGIN) return all_wait(reason, PUT_QUEUES);
    }
    return decided(MAY_BEGIN);
}

static struct decision check_order(const struct pacer *pacer, const struct change *change)
{
    if (is_postponed(pacer, change)) return all_wait(WAITS_FOR_PROMOTION, PUT_QUEUES);
    if (change->only_secrets && pacer->rollout->head->kind == ROLLOUT_KIND(APPLY))
        return check_entries(pacer);
    if (!change_follows_order(change)) return check_dependencies(pacer, change);
    struct tally *tally = tally_of(pacer, change);
    struct decision *order = &tally->order;
    if (tally->is_ordered) return *order;
    tally->is_ordered = true;
    for (size_t i = 0; i < change->to->rule->n_after && order->reason == MAY_BEGIN; i++)
        *order = check_predecessor(pacer, change->to->rule->after[i]);
    if (order->reason != MAY_BEGIN && order->reason != PREREQUISITE_FAILED)
        order->held_queues = PUT_QUEUES;
    return *order;
}

/* Whether the step waits for other changes: for its `after`, or for their promotion. */
static bool is_held(const struct pacer *pacer, const struct step *step)
{
    return step->state == STEP(WAITING) && check_order(pacer, step->change).reason != MAY_BEGIN;
}

/* ----------------------------------------------------------- surge replicas */

/* What the surge replica runs. A restart keeps the child's spec, even if outdated. Borrowed. */
static struct spec *step_surge_spec(const struct step *step, const struct child_record *child)
{
    return step->action == STEP_ACTION(RESTART) ? child->spec : revision_spec(step->change->to);
}

static bool needs_new_process(struct tally *tally, const struct step *step,
                              const struct child_record *child)
{
    if (step->action == STEP_ACTION(RESTART)) return true;
    if (step->action == STEP_ACTION(RELOAD)) return false;
    const struct spec *assigned = child_assigned_spec(child);
    if (assigned == tally->compared) return tally->needs_new_process;
    spec_unref(tally->compared);
    tally->compared = spec_ref(assigned);
    tally->needs_new_process =
        spec_test_change(assigned, step->change->to->spec, spec_needs_restart);
    return tally->needs_new_process;
}

bool step_needs_surge(const struct state *state, const struct step *step,
                      const struct child_record *child)
{
    const struct change *change = step->change;
    if (step->action == STEP_ACTION(RELOAD)) return false;
    if (!change_starts_first(change)) return false;
    if (step->surge != SURGE_NONE) return false;
    if (step_target(step) == NULL || !child_serves(child)) return false;
    if (step->action == STEP_ACTION(NONE) && child->prefetch == NULL) return false;
    if (!surge_is_possible(child, step_surge_spec(step, child))) return false;
    if (step->action == STEP_ACTION(RESTART)) return true;
    message_autofree Brood__ChildSpec *now =
        child_unpack_spec(child, child_assigned_spec(child), NULL);
    message_autofree Brood__ChildSpec *target =
        child_unpack_spec(child, revision_spec(change->to), NULL);
    if (spec_needs_restart(now, target)) return true;
    /* New placement rules may exclude the child's node. */
    Brood__PlanStep plan = BROOD__PLAN_STEP__INIT;
    plan_update(state, child, now, target, &plan);
    g_free(plan.reason);
    return plan.moves && surge_fits_move(state, child, revision_spec(change->to));
}

static struct decision check_surge(const struct state *state, const struct step *step,
                                   const struct child_record *child)
{
    g_autofree char *name = surge_name(step->name);
    const struct child_record *other = state_child(state, name);
    if (step->surge == SURGE_SERVING && !child_is_up(other))
        return blocked(BLOCKED_UNTIL_READY, name);
    /* The step replaces the surge replica of a move, which may be failing without this release. */
    bool is_taken = surge_name_is_taken(state, child) || (other != NULL && other->removing);
    if (is_taken && step_needs_surge(state, step, child)) return blocked(BLOCKED_UNTIL_GONE, name);
    return decided(MAY_BEGIN);
}

/* --------------------------------------------------------------- placement */

/* A child that serves is stopped only if its replacement has a node. */
static struct decision check_free_capacity(const struct pacer *pacer, const struct step *step,
                                           const struct child_record *child)
{
    const struct state *state = pacer->state;
    g_autoptr(child_scope) next =
        child_copy_with_spec(child, spec_ref(step_surge_spec(step, child)));
    g_auto(fit_scope) fit = fit_open(state, child, next);
    const struct node_record *node = state_node(state, child->node);
    if (fit_allows(&fit, node)) return (struct decision){MAY_BEGIN, .destination = node};
    struct tally *tally = tally_of(pacer, step->change);
    /* Without a new process, plan_update decides whether the child moves. */
    if (!needs_new_process(tally, step, child)) return decided(MAY_BEGIN);
    bool stays =
        child->rare->pinned_node != NULL ||
        (next->spec->bound && (child_binding(child) == NULL || !child_binding(child)->rebind));
    struct decision decision = blocked(BLOCKED_UNTIL_FITS, child->node);
    if (!stays && !tally->cannot_move && pacer->refusing_nodes < REFUSING_NODES_MAX) {
        node = fit_find(&fit, NULL, NULL);
        if (node != NULL) return (struct decision){MAY_BEGIN, .destination = node};
        decision.fits_nowhere = true;
    }
    return decision;
}

/* Why the node of the step's child refuses its replacement. For g_free. */
static char *describe_refusal(const struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    g_autoptr(child_scope) next =
        child_copy_with_spec(child, spec_ref(step_surge_spec(step, child)));
    g_auto(fit_scope) fit = fit_open(state, child, next);
    struct node_load load = state_node_load(state, state_node(state, child->node));
    return fit_describe(&fit, &load);
}

/* ------------------------------------------------------------- availability */

/* The rollout does not wait for a child that is to be deleted, or whose failure `on_failure:
 * continue` has accepted. When no other step is in progress, it does not wait for a child that
 * `after` blocks either, because the two would wait for each other. A rollback may stop the last
 * serving replica, because that replica runs the release that is being removed. */
static enum absence evaluate_absence(const struct child_record *peer, void *data)
{
    const struct pacer *pacer = data;
    const struct step *its = own_step(pacer, peer->name);
    if (its != NULL) {
        if (its->action == STEP_ACTION(DELETE) && its->state != STEP(SKIPPED))
            return ABSENCE_IGNORED;
        if (!pacer->moving && is_held(pacer, its)) return ABSENCE_IGNORED;
        if (its->state == STEP(FAILED)) {
            if (its->action != STEP_ACTION(NONE)) return ABSENCE_EXCUSED;
            return rollout_deploys(pacer->rollout) && its->disrupts ? ABSENCE_EXCUSED
                                                                    : ABSENCE_COUNTS;
        }
    }
    bool returns = rollout_is_rollback(pacer->rollout);
    if (is_stranded(pacer, its) || child_is_stranded(pacer->state, peer))
        return returns ? ABSENCE_EXCUSED : ABSENCE_STRANDED;
    /* A new spec clears no_node_fits, but the peer is not known to fit until it has a node. */
    bool is_retried = its != NULL && its->action != STEP_ACTION(CREATE) &&
                      its->state == STEP(STARTING) && peer->state == BROOD__CHILD_STATE__PENDING;
    return (peer->no_node_fits || is_retried) && !returns ? ABSENCE_UNPLACED : ABSENCE_COUNTS;
}

/* Members that are cut off from the servers may still form a quorum. If they all had a new spec,
 * they would restart together when their nodes return. */
static bool are_too_many_unknown(const struct state *state, const char *service, uint32_t limit)
{
    uint32_t unknown = 0;
    EACH_CHILD (replica, walk_peers_not_up(state, PEERS_OF_SERVICE, service)) {
        if (replica->state == BROOD__CHILD_STATE__UNKNOWN) unknown += 1;
        if (unknown > limit) return true;
    }
    return false;
}

static struct decision check_budget(struct pacer *pacer, const struct step *step,
                                    const struct child_record *child)
{
    uint32_t limit = step->change->update->max_parallel;
    /* Children that are replaced all at once may be exchanging their places, so they need no
     * capacity either. */
    if (limit == 0) return decided(MAY_BEGIN);
    if (child->state == BROOD__CHILD_STATE__UNKNOWN) {
        if (!node_is_gone(state_node(pacer->state, child->node)))
            return blocked(BLOCKED_UNTIL_HEARD, child->node); /* it may be serving */
        if (child_is_member(child) &&
            are_too_many_unknown(pacer->state, child->spec->service, limit))
            return blocked(BLOCKED_UNTIL_READY, child->node);
    }
    struct decision decision = decided(MAY_BEGIN);
    const char *awaited = budget_peek(&pacer->budget, child, limit);
    if (awaited != NULL) {
        decision = blocked(BLOCKED_UNTIL_READY, awaited);
        if (budget_is_spent(&pacer->budget, step->change->name, limit))
            decision.held_queues = STEPS_UP_STOP;
        return decision;
    }
    if (step_target(step) != NULL && child_serves(child))
        decision = check_free_capacity(pacer, step, child);
    decision.uses_budget = true;
    return decision;
}

static struct decision evaluate_stop(struct pacer *pacer, const struct step *step,
                                     const struct child_record *child)
{
    if (child_serves(child)) {
        struct decision surge = check_surge(pacer->state, step, child);
        if (surge.reason != MAY_BEGIN) return surge;
    }
    return check_budget(pacer, step, child);
}

/* -------------------------------------------------------- evaluating a step */

/* Pruned objects are deleted last, once their replacements work. */
static struct decision evaluate_prune(const struct pacer *pacer)
{
    if (pacer->failed) return decided(PREREQUISITE_FAILED);
    if (pacer->has_open_puts) return all_wait(WAITS_FOR_REPLACEMENTS, PRUNE_QUEUES);
    if (pacer->needs_promotion) return all_wait(WAITS_FOR_PROMOTION, PRUNE_QUEUES);
    return decided(MAY_BEGIN);
}

/* A surplus replica waits only for its own service. */
static struct decision evaluate_surplus(struct pacer *pacer, const struct step *step,
                                        const struct child_record *child)
{
    const struct tally *tally = tally_of(pacer, step->change);
    if (child == NULL) return decided(MAY_BEGIN);
    if (is_postponed(pacer, step->change)) return all_wait(WAITS_FOR_PROMOTION, STEPS_UP_SURPLUS);
    if (!child_serves(child) && child->state != BROOD__CHILD_STATE__UNKNOWN)
        return decided(MAY_BEGIN);
    if (tally->has_failed) return decided(PREREQUISITE_FAILED);
    if (canary_needs_promotion(step->change))
        return all_wait(WAITS_FOR_PROMOTION, STEPS_UP_SURPLUS);
    if (tally->is_replacing) return all_wait(WAITS_FOR_REPLACEMENTS, STEPS_UP_SURPLUS);
    return check_budget(pacer, step, child);
}

/* A job gets its new program only when its present run has ended. Once stored, that program would
 * run even if the rollout had failed in the meantime. */
static bool waits_for_run(const struct step *step, const struct child_record *child)
{
    if (step->action != STEP_ACTION(UPDATE) || !change_is_job(step->change) || child == NULL ||
        !child_is_left_to_finish(child))
        return false;
    return spec_test_change(child_assigned_spec(child), step->change->to->spec, spec_is_new_work);
}

/* Does a waiting step count for max_parallel, because it has a surge replica? */
static bool keeps_slot(const struct pacer *pacer, const struct step *step)
{
    return step->state == STEP(WAITING) && step->surge != SURGE_NONE && !is_held(pacer, step) &&
           (!canary_needs_promotion(step->change) || canary_includes(step->change, step->name));
}

/* Replicas that are down from the beginning share one slot, because they may need each other to
 * become ready. One that goes down later waits for its own: the release may be the cause. */
static bool is_down_already(const struct pacer *pacer, const struct step *step,
                            const struct child_record *child)
{
    if (tally_of(pacer, step->change)->has_had_slot || child == NULL || child->is_worker)
        return false;
    if (!child_is_unavailable(child) || child_is_stranded(pacer->state, child)) return false;
    /* Those that are only back from a suspension must not all get an untried spec. */
    return step->action != STEP_ACTION(UPDATE) || child_is_member(child) ||
           !dependency_has_step(pacer->state, step, STEPS_HAD_SLOT);
}

static bool joins_shared_slot(const struct pacer *pacer, const struct step *step,
                              const struct child_record *child)
{
    return is_down_already(pacer, step, child) && tally_of(pacer, step->change)->shares_slot;
}

static bool needs_slot(const struct pacer *pacer, const struct step *step)
{
    return step_uses_slot(step) && !keeps_slot(pacer, step);
}

/* next_in_phase and slot_limit_of in step_index.c must not omit a step that this exempts. */
static bool lacks_slot(const struct pacer *pacer, const struct step *step,
                       const struct child_record *child)
{
    if (!needs_slot(pacer, step) || joins_shared_slot(pacer, step, child)) return false;
    if (rollout_is_rollback(pacer->rollout) && !child_is_up(child)) return false;
    const struct tally *tally = tally_of(pacer, step->change);
    if (tally->is_in_batch) return tally->batch_room == 0;
    return pacer->used_slots >= step->change->update->max_parallel;
}

static struct decision check_canaries(const struct pacer *pacer, const struct step *step,
                                      const struct child_record *child)
{
    const struct tally *tally = tally_of(pacer, step->change);
    if (joins_shared_slot(pacer, step, child) && child_is_member(child)) return decided(MAY_BEGIN);
    if (!canary_withholds(pacer->state, step, tally->best_rank)) return decided(MAY_BEGIN);
    /* A later step may become a canary, join a shared slot, or be blocked by its run. */
    bool may_share_slot = step->change->update->max_parallel > 0 && !tally->has_had_slot;
    if (canary_slots_left(step->change) > 0 || may_share_slot || change_is_job(step->change))
        return decided(WAITS_FOR_PROMOTION);
    return all_wait(WAITS_FOR_PROMOTION, PUT_QUEUES);
}

static bool stops_child(const struct state *state, const struct step *step,
                        const struct child_record *child)
{
    if (!step->disrupts || child == NULL) return false;
    if (step->action == STEP_ACTION(RELOAD)) return true; /* it may not survive */
    if (step->action == STEP_ACTION(RESTART) || child_runs_lost_spec(child)) return true;
    /* Even with the recovered spec, it may need new secrets, or turn out to run another one. */
    if (child_is_in_doubt(child)) return true;
    /* One that has started since the step was derived still has the former secrets. */
    if (child->node != NULL && change_restarts_child(state, step->change, child)) return true;
    return !spec_equal(child_assigned_spec(child), revision_spec(step->change->to));
}

static struct decision evaluate_put(struct pacer *pacer, const struct step *step,
                                    const struct child_record *child)
{
    if (lacks_slot(pacer, step, child)) return decided(WAITS_FOR_SLOT);
    if (tally_of(pacer, step->change)->tries_sleeper && !step->wakes)
        return all_wait(WAITS_FOR_SLEEPER, PUT_QUEUES);
    struct decision decision = check_order(pacer, step->change);
    if (decision.reason != MAY_BEGIN) return decision;
    if (waits_for_run(step, child)) return blocked(BLOCKED_UNTIL_RUN_ENDS, step->name);
    decision = check_canaries(pacer, step, child);
    if (decision.reason != MAY_BEGIN) return decision;
    if (worker_step_awaits_sleep(pacer->state, step))
        return blocked(BLOCKED_UNTIL_ASLEEP, step->name);
    if (stops_child(pacer->state, step, child)) decision = evaluate_stop(pacer, step, child);
    else if (step_needs_surge(pacer->state, step, child))
        decision = check_surge(pacer->state, step, child);
    decision.takes_slot = needs_slot(pacer, step);
    decision.shares_slot = decision.takes_slot && is_down_already(pacer, step, child);
    return decision;
}

static struct decision evaluate(struct pacer *pacer, const struct step *step)
{
    const struct child_record *child = state_child(pacer->state, step->name);
    if (step->state == STEP(STARTING)) return evaluate_stop(pacer, step, child);
    assert_rule(step->state == STEP(WAITING));
    if (step->change->to == NULL) return evaluate_prune(pacer);
    if (step->action == STEP_ACTION(DELETE)) return evaluate_surplus(pacer, step, child);
    return evaluate_put(pacer, step, child);
}

/* ----------------------------------------------------------------- the plan */

/* For g_free. NULL if the step is not blocked. */
static char *describe_block(const struct state *state, const struct step *step,
                            const struct decision *decision)
{
    g_autofree char *refusal = NULL;
    const char *condition;
    switch (decision->reason) {
    case BLOCKED_UNTIL_READY: condition = "is ready"; break;
    case BLOCKED_UNTIL_COMPLETED: condition = "has completed"; break;
    case BLOCKED_UNTIL_GONE: condition = "is gone"; break;
    case BLOCKED_UNTIL_HEARD: condition = "is reachable again or is declared lost"; break;
    case BLOCKED_UNTIL_FITS:
        condition = "or another node can run its replacement: ";
        refusal = describe_refusal(state, step);
        break;
    case BLOCKED_UNTIL_RUN_ENDS:
        return g_strdup_printf("'%s' is waiting for its current run to finish", step->name);
    case BLOCKED_UNTIL_ASLEEP:
        return g_strdup_printf("waiting for '%s' to fall asleep", step->name);
    default: return NULL;
    }
    return g_strdup_printf("'%s' is waiting until '%s' %s%s", step->name, decision->awaited,
                           condition, refusal != NULL ? refusal : "");
}

static void record_first_block(struct pacer *pacer, const struct step *step,
                               const struct decision *decision)
{
    struct pacer_conclusion *conclusion = &pacer->conclusion;
    if (conclusion->reason != NULL) return;
    conclusion->reason = describe_block(pacer->state, step, decision);
    if (conclusion->reason == NULL) return;
    uint8_t code = (uint8_t)decision->reason;
    uint64_t hash = hash_bytes(hash_string(HASH_INIT, step->name), &code, 1);
    conclusion->blocked_by = hash_string(hash, decision->awaited) | 1;
    if (decision->reason == BLOCKED_UNTIL_FITS) conclusion->unplaced = step->name;
}

/* Records what a decision means for the rest of the plan. */
static void account(struct pacer *pacer, const struct step *step, const struct decision *decision)
{
    if (decision->fits_nowhere) {
        tally_of(pacer, step->change)->cannot_move = true;
        pacer->refusing_nodes += state_node_count(pacer->state);
    }
    if (decision->reason != MAY_BEGIN) {
        record_first_block(pacer, step, decision);
        pacer->in_change.classes &= ~decision->held_queues;
        /* All pruned workloads wait for the same thing. */
        pacer->after_change.classes &= ~(decision->held_queues & PRUNE_QUEUES);
        return;
    }
    if (decision->uses_budget)
        budget_take(&pacer->budget, state_child(pacer->state, step->name),
                    step->change->update->max_parallel);
    if (decision->takes_slot) pacer->used_slots += 1;
    struct tally *tally = tally_of(pacer, step->change);
    if (decision->shares_slot) tally->shares_slot = true;
    if (decision->takes_slot && change_has_batches(step->change)) {
        tally->is_in_batch = true;
        if (tally->batch_room > 0) tally->batch_room -= 1; /* a rollback may exceed it */
    }
    if (step->state == STEP(WAITING)) pacer->moving = true;
}

static void begin_phase(struct pacer *pacer, size_t phase)
{
    pacer->phase = phase;
    pacer->change = NULL;
    pacer->after_change = steps_of_rollout(pacer->rollout, phases[phase]);
}

/* Goes on to the next change that has a step with a free slot, or is in the middle of a batch. */
static bool enter_next_change(struct pacer *pacer, size_t used_slots)
{
    struct step_search search = pacer->after_change;
    search.used_slots = used_slots;
    const struct step *step = steps_next(pacer->rollout, &search);
    const struct change *batch =
        change_next_with_step(pacer->rollout, pacer->change, STEPS_IN_BATCH);
    if (batch != NULL && (step == NULL || batch <= step->change)) step = change_step(batch, 0);
    if (step == NULL) return false;
    pacer->change = step->change;
    pacer->in_change = steps_of_change(step->change, search.classes);
    pacer->in_change.first = (size_t)(step - pacer->rollout->steps);
    pacer->after_change.first = pacer->in_change.end;
    return true;
}

static const struct step *next_in_change(struct pacer *pacer, size_t used_slots)
{
    const struct tally *tally = tally_of(pacer, pacer->change);
    bool has_own_slots = tally->shares_slot || (tally->is_in_batch && tally->batch_room > 0);
    pacer->in_change.used_slots = has_own_slots ? 0 : used_slots;
    return steps_next(pacer->rollout, &pacer->in_change);
}

/* Leaves out the steps that are known to wait. Returns NULL at the end of the phase. */
static const struct step *next_in_phase(struct pacer *pacer)
{
    size_t used_slots = phases[pacer->phase] == STEPS_FETCHED ? 0 : pacer->used_slots;
    const struct step *step = pacer->change != NULL ? next_in_change(pacer, used_slots) : NULL;
    while (step == NULL && enter_next_change(pacer, used_slots))
        step = next_in_change(pacer, used_slots);
    return step;
}

static const struct step *next_candidate(struct pacer *pacer)
{
    const struct step *step = next_in_phase(pacer);
    while (step == NULL && pacer->phase + 1 < G_N_ELEMENTS(phases)) {
        begin_phase(pacer, pacer->phase + 1);
        step = next_in_phase(pacer);
    }
    return step;
}

struct pacer *pacer_open(const struct state *state, const struct rollout *rollout)
{
    assert_rule(rollout_is_active(rollout));
    struct pacer *pacer = g_new0(struct pacer, 1);
    pacer->state = state;
    pacer->rollout = rollout;
    pacer->tallies = g_hash_table_new_full(NULL, NULL, NULL, tally_free);
    pacer->stranded = g_hash_table_new(NULL, NULL);
    pacer->leading = canary_leading_changes(state, rollout);
    pacer->needs_promotion = g_hash_table_size(pacer->leading) > 0;
    budget_open(&pacer->budget, state, evaluate_absence, pacer);
    pacer->used_slots = rollout_used_slots(rollout);
    find_stranded(pacer);
    EACH_STEP (step, rollout, STEPS_SURGED)
        if (step_uses_slot(step) && keeps_slot(pacer, step)) pacer->used_slots += 1;
    pacer->has_open_puts = finds_step(pacer, steps_of_rollout(rollout, STEPS_OPEN_PUT));
    pacer->moving = finds_step(pacer, steps_of_rollout(rollout, STEPS_IN_PROGRESS));
    pacer->failed = rollout->by_state[STEP(FAILED)] > 0;
    begin_phase(pacer, 0);
    return pacer;
}

bool pacer_next(struct pacer *pacer, struct pacer_action *action)
{
    for (const struct step *step; (step = next_candidate(pacer)) != NULL;) {
        struct decision decision = evaluate(pacer, step);
        account(pacer, step, &decision);
        if (decision.reason == PREREQUISITE_FAILED) action->kind = PACER_SKIP;
        else if (decision.reason != MAY_BEGIN) continue;
        else action->kind = step->state == STEP(WAITING) ? PACER_BEGIN : PACER_STOP;
        action->position = (size_t)(step - pacer->rollout->steps);
        action->destination = decision.destination;
        return true;
    }
    return false;
}

/* A stranded canary does not count as moving, but has not passed either. */
static bool have_canaries_passed(const struct rollout *rollout)
{
    EACH_POINTER (const struct change, change, rollout_canary_changes(rollout)) {
        if (canary_needs_promotion(change) && change->canary_state.has_begun &&
            !change->canary_state.has_passed && revision_count(change->to) != 0 &&
            revision_count(change->to) != COUNT_ON_DEMAND)
            return false;
    }
    return true;
}

static enum pacer_outcome outcome_of(const struct pacer *pacer)
{
    const size_t *counts = pacer->rollout->by_state;
    if (pacer->moving) return PACER_CONTINUES;
    if (pacer->needs_promotion && pacer->conclusion.reason == NULL &&
        have_canaries_passed(pacer->rollout))
        return PACER_NEEDS_PROMOTION;
    if (pacer->failed || counts[STEP(WAITING)] > 0) return PACER_CONTINUES;
    if (counts[STEP(STARTING)] == 0) return PACER_SUCCEEDED;
    return !pacer->needs_promotion && counts[STEP(DONE)] > 0 ? PACER_STRANDED : PACER_CONTINUES;
}

struct pacer_conclusion pacer_close(struct pacer *pacer)
{
    struct pacer_conclusion conclusion = pacer->conclusion;
    conclusion.outcome = outcome_of(pacer);
    budget_close(&pacer->budget);
    g_hash_table_unref(pacer->leading);
    g_hash_table_unref(pacer->stranded);
    g_hash_table_unref(pacer->tallies);
    g_free(pacer);
    return conclusion;
}
