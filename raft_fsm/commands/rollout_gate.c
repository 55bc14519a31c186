/* rollout_gate.c — when a waiting step may begin: after those that it names, within max_parallel,
 * and only while the child's peers are ready. Its peers are the other replicas of its name and the
 * members of its groups. */
#include "base/message.h"
#include "model/limits.h"
#include "model/manifest.h"
#include "model/spec.h"
#include "raft_fsm/commands/rollout.h"
#include <string.h>

static bool is_held(const struct gate *gate, const struct step *step);

void gate_open(struct gate *gate, const struct state *state, const struct deployment *deployment)
{
    *gate = (struct gate){.state = state, .deployment = deployment};
    gate->missed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    for (size_t i = 0; i < deployment->step_count; i++) {
        const struct step *step = &deployment->steps[i];
        bool waits = step->state == STEP(WAITING);
        bool begun = step->state == STEP(STARTING) || step->state == STEP(WATCHING);
        bool keeps_turn = waits && step->stand_in != STAND_IN_NONE && !is_held(gate, step);
        gate->busy += step->disrupts && (begun || keeps_turn);
        gate->moving = gate->moving || begun;
        gate->open += step->target != NULL && (waits || begun);
        gate->failed = gate->failed || step->state == STEP(FAILED);
    }
}

void gate_close(struct gate *gate)
{
    g_hash_table_unref(gate->missed);
    g_free(gate->reason);
}

static enum gate_answer block(struct gate *gate, const struct step *step, const char *other,
                              const char *until)
{
    if (gate->reason == NULL)
        gate->reason = g_strdup_printf("'%s' waits until '%s' %s", step->name, other, until);
    return GATE_WAIT;
}

static const struct step *own_step(const struct gate *gate, const char *name)
{
    const struct step *step = state_step(gate->state, name);
    return step != NULL && step->deployment == gate->deployment ? step : NULL;
}

/* -------------------------------------------------------------------- after */

static enum gate_answer ask_predecessor(struct gate *gate, const struct step *step,
                                        const char *name, bool completed)
{
    const struct step *its = own_step(gate, name);
    const struct child_record *child = state_child(gate->state, name);
    if (its != NULL && (its->state == STEP(FAILED) || its->state == STEP(SKIPPED)))
        return GATE_NEVER;
    if (its != NULL && its->state != STEP(DONE)) return GATE_WAIT;
    /* The record of a completed job expires. */
    bool met = child == NULL ? completed
                             : child->state == BROOD__CHILD_STATE__COMPLETED ||
                                   (!completed && child_is_up(child));
    return met ? GATE_GO : block(gate, step, name, completed ? "has completed" : "is ready");
}

static enum gate_answer ask_predecessors(struct gate *gate, const struct step *step)
{
    if (step->rule == 0 || deployment_returns(gate->deployment)) return GATE_GO;
    const Brood__RolloutRule *rule = gate->deployment->rules[step->rule - 1];
    for (size_t i = 0; i < rule->n_after; i++) {
        /* From the last, which is the one most likely to be unfinished. */
        for (size_t left = replicas_count(rule->after[i]->of); left > 0; left--) {
            g_autofree char *name = replicas_name(rule->after[i]->of, left - 1);
            enum gate_answer answer = ask_predecessor(gate, step, name, rule->after[i]->completed);
            if (answer != GATE_GO) return answer;
        }
    }
    return GATE_GO;
}

/* Does `after` keep it waiting? */
static bool is_held(const struct gate *gate, const struct step *step)
{
    struct gate aside = {.state = gate->state, .deployment = gate->deployment};
    bool held = step->state == STEP(WAITING) && ask_predecessors(&aside, step) != GATE_GO;
    g_free(aside.reason);
    return held;
}

/* -------------------------------------------------------------------- peers */

struct missed {
    size_t count;
    char name[LIMIT_NAME_SIZE + 1]; /* one of them */
};

struct census {
    const struct gate *gate;
    const char *stem, *supervisor;
    struct missed *missed;
};

static void add_missed(struct missed *missed, const char *name)
{
    if (missed->count++ == 0) g_strlcpy(missed->name, name, sizeof missed->name);
}

/* Nothing waits for a stand-in, for a child that is to be deleted, or for one whose failure
 * `on_failure: continue` has accepted. Nor, when nothing else moves, for one that `after` holds
 * back: the two would wait for each other. */
static bool count_member(const struct child_record *child, void *data)
{
    const struct census *census = data;
    if (!child_is_missed(child)) return true;
    const struct step *its = own_step(census->gate, child->name);
    if (its != NULL && !census->gate->moving && is_held(census->gate, its)) return true;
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
static struct missed *missed_of(struct gate *gate, const char *name, const char *supervisor)
{
    g_autofree char *key = g_strconcat(name, " ", supervisor, NULL);
    struct census census = {gate, name, supervisor, g_hash_table_lookup(gate->missed, key)};
    if (census.missed != NULL) return census.missed;
    census.missed = g_new0(struct missed, 1);
    if (supervisor != NULL) state_each_child(gate->state, name, count_replica, &census);
    else state_each_member(gate->state, name, NULL, count_member, &census);
    g_hash_table_insert(gate->missed, g_steal_pointer(&key), census.missed);
    return census.missed;
}

/* With this child, no set of peers may miss more than max_parallel. */
static enum gate_answer ask_peers(struct gate *gate, const struct step *step,
                                  const struct child_record *child)
{
    g_autoptr(GPtrArray) groups = child_groups(child), sets = g_ptr_array_new();
    g_autofree char *stem = replica_stem(child->name, NULL);
    if (stem != NULL) g_ptr_array_add(sets, missed_of(gate, stem, child->spec->supervisor));
    for (guint i = 0; i < groups->len; i++)
        g_ptr_array_add(sets, missed_of(gate, groups->pdata[i], NULL));
    for (guint i = 0; i < sets->len; i++) {
        const struct missed *missed = sets->pdata[i];
        if (missed->count >= gate->deployment->head->update->max_parallel)
            return block(gate, step, missed->name, "is ready");
    }
    for (guint i = 0; i < sets->len; i++)
        add_missed(sets->pdata[i], child->name);
    return GATE_GO;
}

/* ---------------------------------------------------------------- stand-ins */

bool step_needs_stand_in(const struct step *step, const struct child_record *child)
{
    if (step->rule == 0 || !step->deployment->rules[step->rule - 1]->start_first ||
        step->stand_in != STAND_IN_NONE || step->target == NULL || !child_serves(child))
        return false;
    message_autofree Brood__ChildSpec *now = spec_unpack(child_assigned_spec(child));
    message_autofree Brood__ChildSpec *target = spec_unpack(step->target);
    return spec_needs_restart(now, target) && stand_in_obstacle(target) == NULL;
}

static enum gate_answer ask_stand_in(struct gate *gate, const struct step *step,
                                     const struct child_record *child)
{
    g_autofree char *name = step_stand_in(step);
    const struct child_record *other = state_child(gate->state, name);
    if (step->stand_in == STAND_IN_SERVES)
        return child_is_up(other) ? GATE_GO : block(gate, step, name, "is ready");
    bool taken = other != NULL || state_step(gate->state, name) != NULL;
    return taken && step_needs_stand_in(step, child) ? block(gate, step, name, "is gone") : GATE_GO;
}

/* ---------------------------------------------------------------- all of it */

enum gate_answer gate_ask_to_stop(struct gate *gate, const struct step *step,
                                  const struct child_record *child)
{
    uint32_t max_parallel = gate->deployment->head->update->max_parallel;
    if (max_parallel > 0 && child->state == BROOD__CHILD_STATE__UNKNOWN) /* it may be serving */
        return block(gate, step, child->node, "is heard again or lost");
    if (!child_serves(child)) return GATE_GO;
    enum gate_answer answer = ask_stand_in(gate, step, child);
    return answer == GATE_GO && max_parallel > 0 ? ask_peers(gate, step, child) : answer;
}

enum gate_answer gate_ask(struct gate *gate, const struct step *step)
{
    const Brood__Deployment *head = gate->deployment->head;
    if (step->target == NULL) { /* last, when what replaces it works */
        if (!gate->deployment->gradual) return GATE_GO;
        return gate->failed ? GATE_NEVER : gate->open > 0 ? GATE_WAIT : GATE_GO;
    }
    bool needs_turn = step->disrupts && step->stand_in == STAND_IN_NONE;
    bool full = head->update->max_parallel > 0 && gate->busy >= head->update->max_parallel;
    const struct child_record *child = state_child(gate->state, step->name);
    bool repairs = head->rolling_back && !child_is_up(child);
    if (needs_turn && full && !repairs) return GATE_WAIT;
    if (child != NULL && child->removing) return block(gate, step, child->name, "is gone");
    enum gate_answer answer = ask_predecessors(gate, step);
    if (answer == GATE_GO && step->disrupts && child != NULL &&
        !spec_equal(child_assigned_spec(child), step->target))
        answer = gate_ask_to_stop(gate, step, child);
    gate->busy += answer == GATE_GO && needs_turn;
    gate->moving = gate->moving || answer == GATE_GO;
    return answer;
}
