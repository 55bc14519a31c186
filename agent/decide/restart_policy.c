#include "agent/decide/restart_policy.h"
#include "lib/base/hash.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"

/* A shorter run never counts as good, whatever reset_after_ms says. */
#define GOOD_RUN_MS 100

void restart_history_clear(struct restart_history *history)
{
    if (history->restarts_ms != NULL) g_array_free(history->restarts_ms, TRUE);
    *history = (struct restart_history){.restarts_ms = NULL};
}

/* An out-of-memory kill is never a success, even with SIGKILL in success_signals. */
static bool signal_is_success(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    for (size_t i = 0; i < spec->n_success_signals && exit->oom == WARDEN_OOM_NONE; i++)
        if (signal_from_name(spec->success_signals[i]) == exit->signal) return true;
    return false;
}

static bool main_has_succeeded(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    if (!exit->known || !exit->started) return false;
    if (exit->signal != 0) return signal_is_success(spec, exit);
    if (exit->code == 0) return true;
    for (size_t i = 0; i < spec->n_success_exit_codes; i++)
        if (spec->success_exit_codes[i] == exit->code) return true;
    return false;
}

bool restart_exit_is_unfinished(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    return spec->restart == BROOD__RESTART_POLICY__TEMPORARY && exit->left > 0 &&
           main_has_succeeded(spec, exit);
}

bool restart_exit_is_success(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    return main_has_succeeded(spec, exit) && !restart_exit_is_unfinished(spec, exit);
}

static const Brood__Backoff *backoff_of(const Brood__ChildSpec *spec)
{
    static const Brood__Backoff backoff_default = BROOD__BACKOFF__INIT;
    return spec->backoff != NULL ? spec->backoff : &backoff_default;
}

bool restart_end_is_good(const Brood__ChildSpec *spec, const struct child_exit *exit,
                         uint64_t ran_ms)
{
    const Brood__Backoff *backoff = backoff_of(spec);
    uint64_t enough_ms = MAX((uint64_t)backoff->reset_after_ms, GOOD_RUN_MS);
    return restart_exit_is_success(spec, exit) && ran_ms + (uint64_t)backoff->min_ms >= enough_ms;
}

/* Drops the restarts that are outside the window, and returns the number that remain. */
static uint32_t count_recent(struct restart_history *history, int64_t within_ms, uint64_t now_ms)
{
    GArray *restarts = history->restarts_ms;
    if (restarts == NULL) return 0;
    guint old = 0;
    while (old < restarts->len) {
        uint64_t at_ms = g_array_index(restarts, uint64_t, old);
        if (at_ms + (uint64_t)within_ms > now_ms) break;
        old++;
    }
    if (old > 0) g_array_remove_range(restarts, 0, old);
    return restarts->len;
}

/* The wait before the restart after `streak` crashes in a row: none before the first. */
static uint64_t backoff_ms(const Brood__Backoff *backoff, uint32_t streak, uint64_t seed)
{
    if (streak == 0) return 0;
    double wait = (double)backoff->initial_ms;
    double max = (double)backoff->max_ms;
    for (uint32_t i = 1; i < streak && wait < max && backoff->factor > 1.0; i++)
        wait *= backoff->factor;
    if (wait > max) wait = max;
    double share = (double)(seed >> 11) / (double)(UINT64_C(1) << 53); /* 0 … 1 */
    wait *= 1.0 + backoff->jitter * (2.0 * share - 1.0);
    if (wait > max) wait = max;
    return wait > 0.0 ? (uint64_t)wait : 0;
}

bool restart_is_wanted(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    return spec->restart == BROOD__RESTART_POLICY__PERMANENT ||
           (spec->restart == BROOD__RESTART_POLICY__TRANSIENT &&
            !restart_exit_is_success(spec, exit));
}

struct restart_decision restart_decide(const Brood__ChildSpec *spec, const struct child_exit *exit,
                                       uint64_t ran_ms, struct restart_history *history,
                                       uint64_t seed, uint64_t now_ms)
{
    static const Brood__RestartLimit limit_default = BROOD__RESTART_LIMIT__INIT;
    const Brood__Backoff *backoff = backoff_of(spec);
    const Brood__RestartLimit *limit =
        spec->restart_limit != NULL ? spec->restart_limit : &limit_default;
    bool success = restart_exit_is_success(spec, exit);
    struct restart_decision decision = {.at_ms = now_ms + (uint64_t)backoff->min_ms,
                                        .within_ms = limit->within_ms};

    if (!restart_is_wanted(spec, exit)) {
        decision.verdict = success ? RESTART_COMPLETED : RESTART_FAILED;
        return decision;
    }
    if (restart_end_is_good(spec, exit, ran_ms)) {
        history->streak = 0;
        decision.verdict = decision.at_ms > now_ms ? RESTART_LATER : RESTART_NOW;
        return decision;
    }
    if (ran_ms >= (uint64_t)backoff->reset_after_ms) history->streak = 0;
    if (spec->has_retries && history->streak >= spec->retries) {
        decision.verdict = RESTART_GIVEN_UP;
        return decision;
    }
    decision.restarts = count_recent(history, limit->within_ms, now_ms);
    if (decision.restarts >= limit->max) {
        decision.verdict = RESTART_EXHAUSTED;
        return decision;
    }
    decision.at_ms = MAX(decision.at_ms, now_ms + backoff_ms(backoff, history->streak, seed));
    decision.verdict = decision.at_ms > now_ms ? RESTART_LATER : RESTART_NOW;
    decision.restarts += 1;
    if (history->streak < UINT32_MAX) history->streak += 1;
    if (history->restarts_ms == NULL)
        history->restarts_ms = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    g_array_append_val(history->restarts_ms, decision.at_ms);
    return decision;
}

uint64_t restart_seed(const char *name, uint64_t epoch, uint32_t incarnation)
{
    uint64_t hash = hash_string(HASH_INIT ^ epoch, name) ^ (uint64_t)incarnation << 32;
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9); /* splitmix64's finaliser */
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    return hash ^ (hash >> 31);
}
