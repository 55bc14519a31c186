#include "controlplane/decide/verdict/judges.h"
#include "lib/base/message.h"

#define NOTES_MAX 50

static int severity(Brood__Verdict__Outcome outcome, uint64_t hold_ms)
{
    if (outcome == OUTCOME(SUCCEEDED)) return 0;
    if (outcome == OUTCOME(KILLED)) return 1;
    if (outcome == OUTCOME(STATE_LOST)) return 2;
    if (outcome == OUTCOME(PENDING)) return 4;
    return hold_ms > 0 ? 3 : 5;
}

void judgement_find(struct judgement *judgement, Brood__Verdict__Outcome outcome, uint64_t hold_ms,
                    const char *format, ...)
{
    Brood__Verdict *verdict = judgement->verdict;
    if (severity(outcome, hold_ms) <= severity(verdict->outcome, judgement->hold_ms)) return;
    va_list arguments;
    va_start(arguments, format);
    g_free(verdict->detail);
    verdict->detail = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    verdict->outcome = outcome;
    judgement->hold_ms = hold_ms;
}

void judgement_note(struct judgement *judgement, const char *format, ...)
{
    Brood__Verdict *verdict = judgement->verdict;
    if (verdict->n_notes == NOTES_MAX) return;
    va_list arguments;
    va_start(arguments, format);
    MESSAGE_APPEND(verdict, notes, g_strdup_vprintf(format, arguments));
    va_end(arguments);
}

void judgement_warn(struct judgement *judgement, const char *format, ...)
{
    Brood__Verdict *verdict = judgement->verdict;
    if (verdict->n_warnings == NOTES_MAX) return;
    va_list arguments;
    va_start(arguments, format);
    MESSAGE_APPEND(verdict, warnings, g_strdup_vprintf(format, arguments));
    va_end(arguments);
}

static void judge(struct judgement *judgement)
{
    const struct expectation *expected = judgement->expected;
    if (state_revision(judgement->state) < expected->since) { /* as on a new leader */
        judgement_find(judgement, OUTCOME(PENDING), 0, "this server has not applied the write yet");
    } else if (expected->goal == GOAL_DRAINED) {
        judge_drain(judgement);
    } else if (expected->goal == GOAL_REBALANCED) {
        judge_rebalance(judgement);
    } else if (expected->goal == GOAL_SERVER_JOINED) {
        judge_server_joined(judgement);
    } else if (expected->goal == GOAL_SERVER_REMOVED) {
        judge_server_removed(judgement);
    } else if (expected->goal == GOAL_SUPERVISOR_REMOVED) {
        const struct supervisor_record *found = state_supervisor(judgement->state, expected->name);
        if (found != NULL && found->removing)
            judgement_find(judgement, OUTCOME(PENDING), 0, "the children of %s are being stopped",
                           found->name);
    } else {
        if (expected->deployment != 0) judge_deployment(judgement);
        if (expected->name != NULL && outcome_is_reached(judgement->verdict->outcome))
            judge_name(judgement);
    }
}

/* Turns an outcome that has not lasted long enough into `pending`. The time for which the processes
 * ran before the wait counts too. */
static void confirm(struct judgement *judgement, struct observation *seen, uint64_t now_ms)
{
    Brood__Verdict *verdict = judgement->verdict;
    bool is_reached = outcome_is_reached(verdict->outcome);
    uint64_t processes = is_reached ? judgement->processes : 0;
    uint64_t hold_ms = processes != 0 ? judgement->expected->stable_ms : judgement->hold_ms;
    if (processes != 0 && !seen->has_begun && judgement->steady_ms > judgement->started_steady_ms)
        hold_ms -= MIN(hold_ms, judgement->steady_ms - judgement->started_steady_ms);
    if (!seen->has_begun || seen->outcome != verdict->outcome || seen->processes != processes)
        *seen = (struct observation){true, verdict->outcome, processes, now_ms + hold_ms};
    if (verdict->outcome == OUTCOME(PENDING)) {
        seen->due_ms = UINT64_MAX;
    } else if (now_ms < seen->due_ms && is_reached) {
        judgement_find(judgement, OUTCOME(PENDING), 0,
                       "%s is running, but has not yet stayed up for %" G_GUINT64_FORMAT
                       " ms (stable_ms)",
                       judgement->expected->name, judgement->expected->stable_ms);
    } else if (now_ms < seen->due_ms) {
        verdict->on_timeout = verdict->outcome;
        verdict->outcome = OUTCOME(PENDING);
    }
}

Brood__Verdict *verdict_judge(const struct state *state, const struct expectation *expected,
                              struct observation *seen, uint64_t now_ms, uint64_t steady_ms)
{
    Brood__Verdict *verdict = message_new(&brood__verdict__descriptor);
    verdict->outcome = OUTCOME(SUCCEEDED);
    verdict->on_timeout = OUTCOME(TIMED_OUT);
    verdict->detail = g_strdup("");
    struct judgement judgement = {
        .state = state, .expected = expected, .verdict = verdict, .steady_ms = steady_ms};
    judge(&judgement);
    confirm(&judgement, seen, now_ms);
    if (outcome_is_reached(verdict->outcome)) judge_stop_events(&judgement);
    return verdict;
}
