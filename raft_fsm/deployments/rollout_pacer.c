/* rollout_pacer.c — when a waiting step may begin: after those that it names, within max_parallel,
 * and only while the child's peers are ready. Its peers are the other replicas of its name and the
 * members of its groups. */
#include "base/hash.h"
#include "base/message.h"
#include "model/limits.h"
#include "model/manifest/manifest.h"
#include "model/spec/spec.h"
#include "model/spec/spec_diff.h"
#include "raft_fsm/deployments/rollout.h"
#include <string.h>

static bool is_held(const struct pacer *pacer, const struct step *step);

void pacer_open(struct pacer *pacer, const struct state *state, const struct deployment *deployment)
{
    *pacer = (struct pacer){.state = state, .deployment = deployment};
    pacer->missed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    for (size_t i = 0; i < deployment->step_count; i++) {
        const struct step *step = &deployment->steps[i];
        bool waits = step->state == STEP(WAITING);
        bool begun = step->state == STEP(STARTING) || step->state == STEP(WATCHING);
        bool keeps_turn = waits && step->surge != SURGE_NONE && !is_held(pacer, step);
        pacer->busy += step->disrupts && (begun || keeps_turn);
        pacer->moving = pacer->moving || begun;
        pacer->open += step->target != NULL && (waits || begun);
        pacer->failed = pacer->failed || step->state == STEP(FAILED);
    }
}

void pacer_close(struct pacer *pacer)
{
    g_hash_table_unref(pacer->missed);
    g_free(pacer->reason);
}

enum until { UNTIL_READY, UNTIL_COMPLETED, UNTIL_GONE, UNTIL_HEARD };

static enum pacer_decision block(struct pacer *pacer, const struct step *step, const char *other,
                                 enum until until)
{
    static const char *const texts[] = {[UNTIL_READY] = "is ready",
                                        [UNTIL_COMPLETED] = "has completed",
                                        [UNTIL_GONE] = "is gone",
                                        [UNTIL_HEARD] = "is heard again or lost"};
    if (pacer->reason != NULL) return PACER_WAIT;
    pacer->reason = g_strdup_printf("'%s' waits until '%s' %s", step->name, other, texts[until]);
    uint64_t hash = hash_bytes(hash_string(HASH_INIT, step->name), &(uint8_t){(uint8_t)until}, 1);
    pacer->blocked_by = hash_string(hash, other) | 1;
    return PACER_WAIT;
}

static const struct step *own_step(const struct pacer *pacer, const char *name)
{
    const struct step *step = state_step(pacer->state, name);
    return step != NULL && step->deployment == pacer->deployment ? step : NULL;
}

/* -------------------------------------------------------------------- after */

static enum pacer_decision check_predecessor(struct pacer *pacer, const struct step *step,
                                             const char *name, bool completed)
{
    const struct step *its = own_step(pacer, name);
    const struct child_record *child = state_child(pacer->state, name);
    if (its != NULL && (its->state == STEP(FAILED) || its->state == STEP(SKIPPED)))
        return PACER_NEVER;
    if (its != NULL && its->state != STEP(DONE)) return PACER_WAIT;
    /* The record of a completed job expires. */
    bool met = child == NULL ? completed
                             : child->state == BROOD__CHILD_STATE__COMPLETED ||
                                   (!completed && child_is_up(child));
    return met ? PACER_GO : block(pacer, step, name, completed ? UNTIL_COMPLETED : UNTIL_READY);
}

static enum pacer_decision check_predecessors(struct pacer *pacer, const struct step *step)
{
    if (step->rule == 0 || deployment_is_rollback(pacer->deployment)) return PACER_GO;
    const Brood__RolloutRule *rule = pacer->deployment->rules[step->rule - 1];
    for (size_t i = 0; i < rule->n_after; i++) {
        /* From the last, which is the one most likely to be unfinished. */
        for (size_t left = replicas_count(rule->after[i]->of); left > 0; left--) {
            g_autofree char *name = replicas_name(rule->after[i]->of, left - 1);
            enum pacer_decision decision =
                check_predecessor(pacer, step, name, rule->after[i]->completed);
            if (decision != PACER_GO) return decision;
        }
    }
    return PACER_GO;
}

/* Does `after` keep it waiting? */
static bool is_held(const struct pacer *pacer, const struct step *step)
{
    struct pacer aside = {.state = pacer->state, .deployment = pacer->deployment};
    bool held = step->state == STEP(WAITING) && check_predecessors(&aside, step) != PACER_GO;
    g_free(aside.reason);
    return held;
}

/* -------------------------------------------------------------------- peers */

struct missed {
    size_t count;
    char name[LIMIT_NAME_SIZE + 1]; /* one of them */
};

struct census {
    const struct pacer *pacer;
    const char *stem, *supervisor;
    struct missed *missed;
};

static void add_missed(struct missed *missed, const char *name)
{
    if (missed->count++ == 0) g_strlcpy(missed->name, name, sizeof missed->name);
}

/* Nothing waits for a surge replica, for a child that is to be deleted, or for one whose failure
 * `on_failure: continue` has accepted. Nor, when nothing else moves, for one that `after` holds
 * back: the two would wait for each other. */
static bool count_member(const struct child_record *child, void *data)
{
    const struct census *census = data;
    if (!child_is_missed(child)) return true;
    const struct step *its = own_step(census->pacer, child->name);
    if (its != NULL && !census->pacer->moving && is_held(census->pacer, its)) return true;
    if (its == NULL ||
        (its->target != NULL && its->state != STEP(FAILED) && strcmp(its->name, child->name) == 0))
        add_missed(census->missed, child->name);
    return true;
}

static bool count_replica(const struct child_record *child, void *data)
{
    const struct census *census = data;
    if (!g_str_has_prefix(child->name, census->stem)) return false;
    const char *number = child->name + strlen(census->stem);
    bool is_replica = number[strspn(number, "0123456789")] == '\0' &&
                      strcmp(child->spec->supervisor, census->supervisor) == 0;
    return !is_replica || count_member(child, data);
}

/* Of the group `name`; or with a supervisor, of its replicas with the stem `name`. */
static struct missed *missed_of(struct pacer *pacer, const char *name, const char *supervisor)
{
    g_autofree char *key = g_strconcat(name, " ", supervisor, NULL);
    struct census census = {pacer, name, supervisor, g_hash_table_lookup(pacer->missed, key)};
    if (census.missed != NULL) return census.missed;
    census.missed = g_new0(struct missed, 1);
    if (supervisor != NULL) state_each_child(pacer->state, name, count_replica, &census);
    else state_each_member(pacer->state, name, NULL, count_member, &census);
    g_hash_table_insert(pacer->missed, g_steal_pointer(&key), census.missed);
    return census.missed;
}

/* With this child, no set of peers may miss more than max_parallel. */
static enum pacer_decision check_peers(struct pacer *pacer, const struct step *step,
                                       const struct child_record *child)
{
    g_autoptr(GPtrArray) groups = child_groups(child), sets = g_ptr_array_new();
    g_autofree char *stem = replica_stem(child->name, NULL);
    if (stem != NULL) g_ptr_array_add(sets, missed_of(pacer, stem, child->spec->supervisor));
    for (guint i = 0; i < groups->len; i++)
        g_ptr_array_add(sets, missed_of(pacer, groups->pdata[i], NULL));
    for (guint i = 0; i < sets->len; i++) {
        const struct missed *missed = sets->pdata[i];
        if (missed->count >= pacer->deployment->head->update->max_parallel)
            return block(pacer, step, missed->name, UNTIL_READY);
    }
    for (guint i = 0; i < sets->len; i++)
        add_missed(sets->pdata[i], child->name);
    return PACER_GO;
}

/* ---------------------------------------------------------------- surge replicas */

bool step_needs_surge(const struct step *step, const struct child_record *child)
{
    if (step->rule == 0 || !step->deployment->rules[step->rule - 1]->start_first ||
        step->surge != SURGE_NONE || step->target == NULL || !child_serves(child))
        return false;
    message_autofree Brood__ChildSpec *now = spec_unpack(child_assigned_spec(child));
    message_autofree Brood__ChildSpec *target = spec_unpack(step->target);
    return spec_needs_restart(now, target) && surge_obstacle(target) == NULL;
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

/* ---------------------------------------------------------------- all of it */

enum pacer_decision pacer_may_stop(struct pacer *pacer, const struct step *step,
                                   const struct child_record *child)
{
    uint32_t max_parallel = pacer->deployment->head->update->max_parallel;
    if (max_parallel > 0 && child->state == BROOD__CHILD_STATE__UNKNOWN) /* it may be serving */
        return block(pacer, step, child->node, UNTIL_HEARD);
    if (!child_serves(child)) return PACER_GO;
    enum pacer_decision decision = check_surge(pacer, step, child);
    return decision == PACER_GO && max_parallel > 0 ? check_peers(pacer, step, child) : decision;
}

enum pacer_decision pacer_may_begin(struct pacer *pacer, const struct step *step)
{
    const Brood__Deployment *head = pacer->deployment->head;
    if (step->target == NULL) { /* last, when what replaces it works */
        if (!pacer->deployment->gradual) return PACER_GO;
        return pacer->failed ? PACER_NEVER : pacer->open > 0 ? PACER_WAIT : PACER_GO;
    }
    bool needs_turn = step->disrupts && step->surge == SURGE_NONE;
    bool full = head->update->max_parallel > 0 && pacer->busy >= head->update->max_parallel;
    const struct child_record *child = state_child(pacer->state, step->name);
    bool repairs = head->rolling_back && !child_is_up(child);
    if (needs_turn && full && !repairs) return PACER_WAIT;
    if (child != NULL && child->removing) return block(pacer, step, child->name, UNTIL_GONE);
    enum pacer_decision decision = check_predecessors(pacer, step);
    if (decision == PACER_GO && step->disrupts && child != NULL &&
        !spec_equal(child_assigned_spec(child), step->target))
        decision = pacer_may_stop(pacer, step, child);
    pacer->busy += decision == PACER_GO && needs_turn;
    pacer->moving = pacer->moving || decision == PACER_GO;
    return decision;
}
