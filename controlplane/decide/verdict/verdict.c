#include "controlplane/decide/verdict/evaluation.h"
#include "lib/base/message.h"
#include "raft_fsm/rollout/rollout.h"

#define NOTES_MAX 50

static int severity(Brood__Verdict__Outcome outcome, uint64_t hold_ms)
{
    if (outcome == OUTCOME(SUCCEEDED)) return 0;
    if (outcome == OUTCOME(KILLED) || outcome == OUTCOME(NOT_TRIED)) return 1;
    if (outcome == OUTCOME(STATE_LOST)) return 2;
    if (outcome == OUTCOME(PENDING)) return 4;
    return hold_ms > 0 ? 3 : 5;
}

void evaluation_find(struct evaluation *evaluation, Brood__Verdict__Outcome outcome,
                     uint64_t hold_ms, const char *format, ...)
{
    Brood__Verdict *verdict = evaluation->verdict;
    if (severity(outcome, hold_ms) <= severity(verdict->outcome, evaluation->hold_ms)) return;
    va_list arguments;
    va_start(arguments, format);
    g_free(verdict->detail);
    verdict->detail = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    verdict->outcome = outcome;
    evaluation->hold_ms = hold_ms;
}

void evaluation_note(struct evaluation *evaluation, const char *format, ...)
{
    Brood__Verdict *verdict = evaluation->verdict;
    if (verdict->n_notes == NOTES_MAX) return;
    va_list arguments;
    va_start(arguments, format);
    MESSAGE_APPEND(verdict, notes, g_strdup_vprintf(format, arguments));
    va_end(arguments);
}

void evaluation_warn(struct evaluation *evaluation, const char *format, ...)
{
    Brood__Verdict *verdict = evaluation->verdict;
    if (verdict->n_warnings == NOTES_MAX) return;
    va_list arguments;
    va_start(arguments, format);
    MESSAGE_APPEND(verdict, warnings, g_strdup_vprintf(format, arguments));
    va_end(arguments);
}

/* Whether a paused release has yet to create the single child of this name. */
static bool awaits_creation(const struct state *state, const char *name)
{
    const struct step *step = state_step(state, name);
    return step != NULL && state_child(state, name) == NULL && step->state == STEP(WAITING) &&
           step->change->rollout->head->state == ROLLOUT(PAUSED);
}

static void evaluate(struct evaluation *evaluation)
{
    const struct expectation *expected = evaluation->expected;
    if (state_index(evaluation->state) < expected->since) { /* as on a new leader */
        evaluation_find(evaluation, OUTCOME(PENDING), 0,
                        "this server has not applied the write yet");
    } else if (expected->names != NULL) {
        struct expectation one = *expected;
        evaluation->expected = &one;
        EACH_POINTER (const char, name, expected->names) {
            one.name = name;
            if (expected->goal != GOAL_REMOVED && awaits_creation(evaluation->state, name))
                evaluation_note(evaluation, "%s is created only when its release continues", name);
            else evaluate_name(evaluation);
        }
        evaluation->expected = expected;
    } else if (expected->goal == GOAL_RESTORED) {
        evaluate_restore(evaluation);
    } else if (expected->goal == GOAL_DRAINED) {
        evaluate_drain(evaluation);
    } else if (expected->goal == GOAL_REBALANCED) {
        evaluate_rebalance(evaluation);
    } else if (expected->goal == GOAL_SERVER_JOINED) {
        evaluate_server_joined(evaluation);
    } else if (expected->goal == GOAL_MACHINE_REMOVED) {
        evaluate_machine_removed(evaluation);
    } else if (expected->goal == GOAL_SUPERVISOR_REMOVED) {
        const struct supervisor_record *found = state_supervisor(evaluation->state, expected->name);
        if (found != NULL && found->removing)
            evaluation_find(evaluation, OUTCOME(PENDING), 0, "the children of %s are being stopped",
                            found->name);
    } else {
        if (expected->rollout != 0) evaluate_rollout(evaluation);
        if (expected->name != NULL && outcome_is_reached(evaluation->verdict->outcome))
            evaluate_name(evaluation);
    }
}

/* Turns an outcome that has not lasted long enough into `pending`. The time for which the processes
 * ran before the wait counts too. */
static void confirm(struct evaluation *evaluation, struct observation *seen, uint64_t now_ms)
{
    Brood__Verdict *verdict = evaluation->verdict;
    bool is_reached = outcome_is_reached(verdict->outcome);
    uint64_t processes = is_reached ? evaluation->processes : 0;
    uint64_t hold_ms = processes != 0 ? evaluation->expected->stable_ms : evaluation->hold_ms;
    if (processes != 0 && !seen->has_begun && evaluation->steady_ms > evaluation->started_steady_ms)
        hold_ms -= MIN(hold_ms, evaluation->steady_ms - evaluation->started_steady_ms);
    if (!seen->has_begun || seen->outcome != verdict->outcome || seen->processes != processes)
        *seen = (struct observation){true, verdict->outcome, processes, now_ms + hold_ms};
    if (verdict->outcome == OUTCOME(PENDING)) {
        seen->due_ms = UINT64_MAX;
    } else if (now_ms < seen->due_ms && is_reached) {
        evaluation_find(evaluation, OUTCOME(PENDING), 0,
                        "%s is running, but has not yet stayed up for %" G_GUINT64_FORMAT
                        " ms (stable_ms)",
                        evaluation->expected->name ?: "a process", evaluation->expected->stable_ms);
    } else if (now_ms < seen->due_ms) {
        verdict->on_timeout = verdict->outcome;
        verdict->outcome = OUTCOME(PENDING);
    }
}

/* Only for the goals that deploy something. Others, such as a wake-up, must stay cheap. */
static void add_urls(struct evaluation *evaluation)
{
    const struct expectation *expected = evaluation->expected;
    const struct rollout *rollout =
        expected->rollout != 0 ? state_rollout(evaluation->state, expected->rollout) : NULL;
    if (rollout == NULL) {
        if (expected->goal == GOAL_RUNNING && expected->name != NULL)
            evaluation_add_url(evaluation, expected->name);
        return;
    }
    if (rollout->head->kind != ROLLOUT_KIND(APPLY) && rollout->head->kind != ROLLOUT_KIND(ROLLBACK))
        return;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        evaluation_add_url(evaluation, change->name);
}

Brood__Verdict *verdict_evaluate(const struct state *state, const struct expectation *expected,
                                 struct observation *seen, uint64_t now_ms, uint64_t steady_ms)
{
    Brood__Verdict *verdict = message_new(&brood__verdict__descriptor);
    verdict->outcome = OUTCOME(SUCCEEDED);
    verdict->on_timeout = OUTCOME(TIMED_OUT);
    verdict->detail = g_strdup("");
    struct evaluation evaluation = {
        .state = state, .expected = expected, .verdict = verdict, .steady_ms = steady_ms};
    evaluate(&evaluation);
    confirm(&evaluation, seen, now_ms);
    if (!outcome_is_reached(verdict->outcome)) return verdict;
    evaluate_stop_events(&evaluation);
    add_urls(&evaluation);
    return verdict;
}
