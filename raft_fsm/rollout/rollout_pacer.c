/* rollout_pacer.c — when a waiting step may begin: after the entries that it names, within
 * max_parallel and the number of canaries, as far as the availability budget allows, and if the
 * new process has a node. */
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/worker_trial.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/runs.h"
#include <string.h>

enum until {
    UNTIL_READY,
    UNTIL_COMPLETED,
    UNTIL_RUN_ENDS,
    UNTIL_GONE,
    UNTIL_HEARD,
    UNTIL_FITS,
    UNTIL_ASLEEP
};

/* The result of evaluating a change's `after`. */
struct order_decision {
    enum pacer_decision decision;
    enum until until;
    char awaited[LIMIT_NAME_SIZE + 1]; /* "": a step of this deployment, or nothing */
};

/* The steps of one change. */
struct tally {
    size_t replacing; /* creations and updates that have not ended, other than stranded ones */
    enum canary_rank best_rank; /* see trial_best_rank */
    bool has_failed;            /* a replica that will remain has failed */
    bool cannot_move;           /* a search of all nodes has found no room for the target */
    bool has_had_turn;          /* one of its steps took a turn in an earlier pass */
    bool shares_turn;           /* its first turn has gone to a replica that is down */
    bool tries_sleeper;         /* a step that wakes a sleeper has not ended */
    bool is_ordered;            /* `order` has been worked out */
    struct order_decision order;
};

static struct tally *tally_of(const struct pacer *pacer, const struct change *change)
{
    return &pacer->tallies[change - pacer->deployment->changes];
}

static uint64_t hash_block(const struct step *step, const char *other, enum until until)
{
    uint64_t hash = hash_bytes(hash_string(HASH_INIT, step->name), &(uint8_t){(uint8_t)until}, 1);
    return hash_string(hash, other) | 1;
}

static enum pacer_decision block(struct pacer *pacer, const struct step *step, const char *other,
                                 enum until until)
{
    static const char *const texts[] = {[UNTIL_READY] = "is ready",
                                        [UNTIL_COMPLETED] = "has completed",
                                        [UNTIL_GONE] = "is gone",
                                        [UNTIL_FITS] = "or another node can run its replacement",
                                        [UNTIL_HEARD] = "is reachable again or is declared lost"};
    if (pacer->reason != NULL) return PACER_WAIT;
    if (until == UNTIL_RUN_ENDS)
        pacer->reason =
            g_strdup_printf("'%s' is waiting for its current run to finish", step->name);
    else if (until == UNTIL_ASLEEP)
        pacer->reason = g_strdup_printf("waiting for '%s' to fall asleep", step->name);
    else
        pacer->reason =
            g_strdup_printf("'%s' is waiting until '%s' %s", step->name, other, texts[until]);
    pacer->blocked_by = hash_block(step, other, until);
    return PACER_WAIT;
}

static const struct step *own_step(const struct pacer *pacer, const char *name)
{
    const struct step *step = state_step(pacer->state, name);
    return step != NULL && step->change->deployment == pacer->deployment ? step : NULL;
}

/* ----------------------------------------------------------------- stranded */

static bool is_on_lost_node(const struct state *state, const struct child_record *child)
{
    return child->node != NULL && node_is_gone(state_node(state, child->node));
}

/* Whether the child is unable to run for a reason other than its spec. */
static bool is_stranded(const struct state *state, const struct child_record *child)
{
    return is_on_lost_node(state, child) || (child->no_node_fits && child->has_run);
}

/* A replica that had no node may take the place of one that is being replaced. So only the number
 * of stranded replicas matters, not their identity. */
static void find_stranded(struct pacer *pacer, const struct change *change)
{
    size_t allowance = 0;
    for (size_t i = 0; i < change->step_count; i++)
        allowance += change_step(change, i)->was_stranded;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = change_step(change, i);
        if (step->state != STEP(STARTING) || step->surge == SURGE_STARTING) continue;
        const struct child_record *child = state_child(pacer->state, step->name);
        if (child == NULL) continue;
        bool is_allowed = child->no_node_fits && allowance > 0;
        allowance -= is_allowed;
        if (is_allowed || is_stranded(pacer->state, child))
            g_hash_table_add(pacer->stranded, (void *)step);
    }
}

/* -------------------------------------------------------------------- after */

static void await(struct order_decision *order, const char *name, bool completed)
{
    *order = (struct order_decision){PACER_WAIT, completed ? UNTIL_COMPLETED : UNTIL_READY, ""};
    g_strlcpy(order->awaited, name, sizeof order->awaited);
}

/* Stopped and stranded replicas hold nothing up, provided that another one is ready. */
static void check_predecessor(const struct pacer *pacer, const Brood__EntryRule__After *after,
                              struct order_decision *order)
{
    const struct change *its = state_change(pacer->state, after->name);
    for (size_t i = 0; its != NULL && its->deployment == pacer->deployment && i < its->step_count;
         i++) {
        const struct step *step = change_step(its, i);
        if (step->action == STEP_ACTION(DELETE) || step->excused ||
            g_hash_table_contains(pacer->stranded, step))
            continue;
        if (step->state == STEP(FAILED) || step->state == STEP(SKIPPED)) {
            order->decision = PACER_NEVER;
            return;
        }
        if (step->state != STEP(DONE)) order->decision = PACER_WAIT;
    }
    if (its != NULL && its->deployment == pacer->deployment && trial_needs_promotion(its))
        order->decision = PACER_WAIT;
    if (order->decision != PACER_GO) return;
    g_autoptr(GPtrArray) children = workload_children(pacer->state, after->name);
    /* A completed job may have been removed, and a service may have a count of 0. */
    bool is_met = children->len == 0 &&
                  (after->completed || state_service(pacer->state, after->name) != NULL);
    for (guint i = 0; i < children->len; i++) {
        const struct child_record *child = children->pdata[i];
        if (child->state == BROOD__CHILD_STATE__COMPLETED ||
            (!after->completed && (child_is_up(child) || child->is_worker))) {
            is_met = true;
        } else if (after->completed ||
                   (child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
                    !is_stranded(pacer->state, child) &&
                    !g_hash_table_contains(pacer->stranded, own_step(pacer, child->name)))) {
            await(order, child->name, after->completed);
            return;
        }
    }
    if (!is_met) await(order, after->name, after->completed);
}

static const struct order_decision *order_of(const struct pacer *pacer, const struct change *change)
{
    struct tally *tally = tally_of(pacer, change);
    if (tally->is_ordered || change->rule == NULL || deployment_is_rollback(pacer->deployment))
        return &tally->order;
    tally->is_ordered = true;
    for (size_t i = 0; i < change->rule->n_after && tally->order.decision == PACER_GO; i++)
        check_predecessor(pacer, change->rule->after[i], &tally->order);
    return &tally->order;
}

/* Does `after` keep it waiting? */
static bool is_held(const struct pacer *pacer, const struct step *step)
{
    return step->state == STEP(WAITING) && order_of(pacer, step->change)->decision != PACER_GO;
}

/* -------------------------------------------------------------------- peers */

/* The rollout does not wait for a child that is to be deleted, or whose failure `on_failure:
 * continue` has accepted. When no other step is in progress, it does not wait for a child that
 * `after` blocks either, because the two would wait for each other. A rollback may stop the last
 * serving replica, because that replica runs the release that is being removed. */
static enum absence judge_absence(const struct child_record *peer, void *data)
{
    const struct pacer *pacer = data;
    const struct step *its = own_step(pacer, peer->name);
    if (its != NULL && ((its->action == STEP_ACTION(DELETE) && its->state != STEP(SKIPPED)) ||
                        (!pacer->moving && is_held(pacer, its))))
        return ABSENCE_IGNORED;
    if (its != NULL && its->state == STEP(FAILED))
        return its->action != STEP_ACTION(NONE) ||
                       (pacer->deployment->head->kind == DEPLOYMENT_KIND(APPLY) && its->disrupts)
                   ? ABSENCE_EXCUSED
                   : ABSENCE_COUNTS;
    bool returns = deployment_is_rollback(pacer->deployment);
    if (g_hash_table_contains(pacer->stranded, its) || is_stranded(pacer->state, peer))
        return returns ? ABSENCE_EXCUSED : ABSENCE_STRANDED;
    /* A new spec clears no_node_fits, but the peer is not known to fit until it has a node. */
    bool is_retried = its != NULL && its->action != STEP_ACTION(CREATE) &&
                      its->state == STEP(STARTING) && peer->state == BROOD__CHILD_STATE__PENDING;
    return (peer->no_node_fits || is_retried) && !returns ? ABSENCE_UNPLACED : ABSENCE_COUNTS;
}

/* ----------------------------------------------------------- surge replicas */

struct spec *step_surge_spec(const struct step *step, const struct child_record *child)
{
    return step->action == STEP_ACTION(RESTART) ? child->spec : step->change->target;
}

static bool needs_new_process(const struct step *step, const struct child_record *child)
{
    if (step->action == STEP_ACTION(RESTART)) return true;
    message_autofree Brood__ChildSpec *now = spec_unpack(child_assigned_spec(child));
    message_autofree Brood__ChildSpec *target = spec_unpack(step->change->target);
    return spec_needs_restart(now, target);
}

bool step_needs_surge(const struct step *step, const struct child_record *child)
{
    const struct change *change = step->change;
    if (change->rule == NULL || !change->rule->start_first || step->surge != SURGE_NONE ||
        step_target(step) == NULL || !child_serves(child) ||
        (step->action == STEP_ACTION(NONE) && child->prefetch == NULL))
        return false;
    message_autofree Brood__ChildSpec *now = spec_unpack(child_assigned_spec(child));
    message_autofree Brood__ChildSpec *target = spec_unpack(step_surge_spec(step, child));
    /* Its start would hand the directories that the two share to another user. */
    if (target->n_directories > 0 && g_strcmp0(now->user, target->user) != 0) return false;
    return (step->action == STEP_ACTION(RESTART) || spec_needs_restart(now, target)) &&
           surge_obstacle(step->name, target) == NULL;
}

static enum pacer_decision check_surge(struct pacer *pacer, const struct step *step,
                                       const struct child_record *child)
{
    g_autofree char *name = step_surge_name(step);
    const struct child_record *other = state_child(pacer->state, name);
    if (step->surge == SURGE_SERVING)
        return child_is_up(other) ? PACER_GO : block(pacer, step, name, UNTIL_READY);
    bool taken = other != NULL || state_step(pacer->state, name) != NULL;
    return taken && step_needs_surge(step, child) ? block(pacer, step, name, UNTIL_GONE) : PACER_GO;
}

/* --------------------------------------------------------------- placement */

/* A child that serves is stopped only if its replacement has a node. */
static enum pacer_decision check_room(struct pacer *pacer, const struct step *step,
                                      const struct child_record *child)
{
    const struct state *state = pacer->state;
    struct tally *tally = tally_of(pacer, step->change);
    g_autoptr(child_scope) next =
        child_copy_with_spec(child, spec_ref(step_surge_spec(step, child)));
    g_auto(fit_scope) fit = fit_open(state, child, next);
    struct node_load own = state_node_load(state, state_node(state, child->node));
    if (fit_refusal(&fit, &own).reason == NULL) {
        pacer->destination = own.node;
        return PACER_GO;
    }
    if (!needs_new_process(step, child)) return PACER_GO; /* plan_update decides whether it moves */
    bool stays =
        child->rare->pinned_node != NULL ||
        (next->spec->bound && (child_binding(child) == NULL || !child_binding(child)->rebind));
    if (!stays && !tally->cannot_move) {
        pacer->destination = fit_find(&fit, NULL, NULL);
        if (pacer->destination != NULL) return PACER_GO;
        tally->cannot_move = true;
    }
    if (pacer->reason != NULL) return PACER_WAIT;
    block(pacer, step, child->node, UNTIL_FITS);
    g_autofree char *wait = pacer->reason, *why = fit_describe(&fit, &own);
    pacer->reason = g_strdup_printf("%s: %s", wait, why);
    pacer->unplaced = step->name;
    return PACER_WAIT;
}

/* ---------------------------------------------------------------- all of it */

/* The entries of a release share their turns, except those that are replaced all at once. A worker
 * that may never become ready must not hold up the others. */
static bool takes_turn(const struct step *step)
{
    bool is_doubtful = step_is_of_worker(step) && step->state != STEP(WAITING) && !step->counts;
    return step->disrupts && step->change->update->max_parallel > 0 && !is_doubtful;
}

/* Does a waiting step count for max_parallel, because it has a surge replica? */
static bool keeps_turn(const struct pacer *pacer, const struct step *step)
{
    return step->state == STEP(WAITING) && step->surge != SURGE_NONE && !is_held(pacer, step) &&
           (!trial_needs_promotion(step->change) || trial_is_canary(step->change, step->name));
}

static void count_step(struct pacer *pacer, const struct step *step)
{
    struct tally *tally = tally_of(pacer, step->change);
    if (g_hash_table_contains(pacer->stranded, step)) return;
    bool waits = step->state == STEP(WAITING);
    bool begun = step->state == STEP(STARTING) || step->state == STEP(WATCHING);
    bool replaces = step->action == STEP_ACTION(CREATE) || step->action == STEP_ACTION(UPDATE);
    pacer->busy += takes_turn(step) && (begun || keeps_turn(pacer, step));
    pacer->moving = pacer->moving || begun;
    pacer->open += step->action != STEP_ACTION(DELETE) && (waits || begun);
    pacer->failed = pacer->failed || step->state == STEP(FAILED);
    tally->has_had_turn = tally->has_had_turn || (takes_turn(step) && !waits);
    tally->tries_sleeper = tally->tries_sleeper || (step->wakes && (waits || begun));
    tally->replacing += replaces && (waits || begun);
    tally->has_failed =
        tally->has_failed || (step->action != STEP_ACTION(DELETE) && step->state == STEP(FAILED));
}

void pacer_open(struct pacer *pacer, const struct state *state, const struct deployment *deployment)
{
    *pacer = (struct pacer){.state = state,
                            .deployment = deployment,
                            .tallies = g_new0(struct tally, deployment->change_count),
                            .stranded = g_hash_table_new(NULL, NULL)};
    budget_open(&pacer->budget, state, judge_absence, pacer);
    for (size_t i = 0; i < deployment->change_count; i++)
        find_stranded(pacer, &deployment->changes[i]);
    for (size_t i = 0; i < deployment->change_count; i++) {
        if (!trial_needs_promotion(&deployment->changes[i])) continue;
        pacer->needs_promotion = true;
        pacer->tallies[i].best_rank = trial_best_rank(state, &deployment->changes[i]);
    }
    for (size_t i = 0; i < deployment->step_count; i++)
        count_step(pacer, &deployment->steps[i]);
}

void pacer_close(struct pacer *pacer)
{
    budget_close(&pacer->budget);
    g_hash_table_unref(pacer->stranded);
    g_free(pacer->tallies);
    g_free(pacer->reason);
}

/* Members that are cut off from the servers may still form a quorum. If they all had a new spec,
 * they would restart together when their nodes return. */
static bool are_too_many_unknown(const struct state *state, const char *service, uint32_t limit)
{
    uint32_t unknown = 0;
    EACH_CHILD (replica, walk_replicas(state, service, NULL))
        if (replica->state == BROOD__CHILD_STATE__UNKNOWN && ++unknown > limit) return true;
    return false;
}

static enum pacer_decision check_budget(struct pacer *pacer, const struct step *step,
                                        const struct child_record *child, uint32_t max_unavailable)
{
    if (max_unavailable > 0 && child->state == BROOD__CHILD_STATE__UNKNOWN) {
        if (!is_on_lost_node(pacer->state, child))
            return block(pacer, step, child->node, UNTIL_HEARD); /* it may be serving */
        if (child_is_member(child) &&
            are_too_many_unknown(pacer->state, child->spec->service, max_unavailable))
            return block(pacer, step, child->node, UNTIL_READY);
    }
    const char *awaited = budget_peek(&pacer->budget, child, max_unavailable);
    if (awaited != NULL) return block(pacer, step, awaited, UNTIL_READY);
    /* Children that are replaced all at once may be exchanging their places. */
    if (max_unavailable > 0 && step_target(step) != NULL && child_serves(child) &&
        check_room(pacer, step, child) != PACER_GO)
        return PACER_WAIT;
    budget_take(&pacer->budget, child, max_unavailable);
    return PACER_GO;
}

enum pacer_decision pacer_may_stop(struct pacer *pacer, const struct step *step,
                                   const struct child_record *child)
{
    enum pacer_decision decision = child_serves(child) ? check_surge(pacer, step, child) : PACER_GO;
    return decision == PACER_GO
               ? check_budget(pacer, step, child, step->change->update->max_parallel)
               : decision;
}

/* Pruned objects are deleted last, once their replacements work. A surplus replica waits only for
 * its own service. */
static enum pacer_decision may_delete(struct pacer *pacer, const struct step *step,
                                      const struct child_record *child)
{
    if (step->change->target == NULL) {
        return pacer->failed                               ? PACER_NEVER
               : pacer->open > 0 || pacer->needs_promotion ? PACER_WAIT
                                                           : PACER_GO;
    }
    if (!child_serves(child) && (child == NULL || child->state != BROOD__CHILD_STATE__UNKNOWN))
        return PACER_GO;
    const struct tally *tally = tally_of(pacer, step->change);
    if (tally->has_failed) return PACER_NEVER;
    if (trial_needs_promotion(step->change) || tally->replacing > 0) return PACER_WAIT;
    return check_budget(pacer, step, child, step->change->update->max_parallel);
}

/* A job gets its new program only when its present run has ended. Once stored, that program would
 * run even if the rollout had failed in the meantime. */
static bool waits_for_run(const struct step *step, const struct child_record *child)
{
    if (step->action != STEP_ACTION(UPDATE) || !change_is_job(step->change) || child == NULL ||
        !child_is_left_to_finish(child))
        return false;
    message_autofree Brood__ChildSpec *now = spec_unpack(child_assigned_spec(child));
    message_autofree Brood__ChildSpec *target = spec_unpack(step->change->target);
    return spec_is_new_work(now, target);
}

/* Replicas that are down from the beginning share one turn, because they may need each other to
 * become ready. One that goes down later waits for its own: the release may be the cause. */
static bool is_down_already(const struct pacer *pacer, const struct step *step,
                            const struct child_record *child)
{
    return !tally_of(pacer, step->change)->has_had_turn && child != NULL && !child->is_worker &&
           child_is_missed(child) && !is_stranded(pacer->state, child);
}

static enum pacer_decision may_put(struct pacer *pacer, const struct step *step,
                                   const struct child_record *child)
{
    bool needs_turn = takes_turn(step) && !keeps_turn(pacer, step);
    bool full = pacer->busy >= step->change->update->max_parallel;
    struct tally *tally = tally_of(pacer, step->change);
    bool is_down = is_down_already(pacer, step, child), joins = is_down && tally->shares_turn;
    bool repairs = joins || (deployment_is_rollback(pacer->deployment) && !child_is_up(child));
    if (needs_turn && full && !repairs) return PACER_WAIT;
    if (tally->tries_sleeper && !step->wakes) return PACER_WAIT;
    const struct order_decision *order = order_of(pacer, step->change);
    if (order->awaited[0] != '\0') return block(pacer, step, order->awaited, order->until);
    if (order->decision != PACER_GO) return order->decision;
    if (waits_for_run(step, child)) return block(pacer, step, step->name, UNTIL_RUN_ENDS);
    if (!(joins && child_is_member(child)) && trial_withholds(pacer->state, step, tally->best_rank))
        return PACER_WAIT;
    if (worker_step_awaits_sleep(pacer->state, step))
        return block(pacer, step, step->name, UNTIL_ASLEEP);
    bool stops = step->disrupts && child != NULL &&
                 (step->action == STEP_ACTION(RESTART) || child_runs_lost_spec(child) ||
                  !spec_equal(child_assigned_spec(child), step->change->target));
    enum pacer_decision decision = stops ? pacer_may_stop(pacer, step, child)
                                   : step_needs_surge(step, child) ? check_surge(pacer, step, child)
                                                                   : PACER_GO;
    if (decision != PACER_GO) return PACER_WAIT;
    pacer->busy += needs_turn;
    tally->shares_turn = tally->shares_turn || (is_down && needs_turn);
    return PACER_GO;
}

enum pacer_decision pacer_may_begin(struct pacer *pacer, const struct step *step)
{
    const struct child_record *child = state_child(pacer->state, step->name);
    enum pacer_decision decision = step->action == STEP_ACTION(DELETE)
                                       ? may_delete(pacer, step, child)
                                       : may_put(pacer, step, child);
    pacer->moving = pacer->moving || decision == PACER_GO;
    return decision;
}
