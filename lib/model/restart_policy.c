#include "lib/model/restart_policy.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include <glib.h>
#include <string.h>

/* A success after a shorter run is always early, whatever reset_after_ms says. */
#define GOOD_RUN_MS 100
/* The first delay in a crash loop, if the back-off is shorter and backoff.max allows it. */
#define LOOP_INITIAL_MS 1000
/* Bounds the work for a factor that is close to 1. */
#define GROWTH_STEPS_MAX 1000u

const Brood__Backoff *restart_backoff(const Brood__ChildSpec *spec)
{
    static const Brood__Backoff defaults = BROOD__BACKOFF__INIT;
    return spec->backoff != NULL ? spec->backoff : &defaults;
}

const Brood__RestartLimit *restart_limit(const Brood__ChildSpec *spec)
{
    static const Brood__RestartLimit defaults = BROOD__RESTART_LIMIT__INIT;
    return spec->restart_limit != NULL ? spec->restart_limit : &defaults;
}

bool restart_is_wanted(const Brood__ChildSpec *spec, bool has_succeeded)
{
    return spec->restart == BROOD__RESTART_POLICY__PERMANENT ||
           (spec->restart == BROOD__RESTART_POLICY__TRANSIENT && !has_succeeded);
}

bool restart_run_ends_streak(const Brood__ChildSpec *spec, uint64_t ran_ms)
{
    return ran_ms >= (uint64_t)restart_backoff(spec)->reset_after_ms;
}

bool restart_success_is_early(const Brood__ChildSpec *spec, uint64_t ran_ms)
{
    uint64_t period_ms = ran_ms + (uint64_t)restart_backoff(spec)->min_ms;
    return period_ms < GOOD_RUN_MS || !restart_run_ends_streak(spec, period_ms);
}

bool restart_is_out_of_retries(const Brood__ChildSpec *spec, uint32_t streak)
{
    return spec->has_retries && streak > spec->retries;
}

bool restart_is_looping(const Brood__ChildSpec *spec, uint32_t streak)
{
    return streak > restart_limit(spec)->max;
}

/* Rounds, so that the result does not depend on the precision of the processor's arithmetic. */
static uint64_t thousandths(double value)
{
    if (!(value > 0.0)) return 0;
    uint64_t scaled = (uint64_t)(MIN(value, 100.0) * 0x1p32); /* the product is exact */
    return (scaled * 1000 + (UINT64_C(1) << 31)) >> 32;
}

/* Multiplies a delay by backoff.factor `steps` times, up to backoff.max. */
static uint64_t grow(const Brood__Backoff *backoff, uint64_t delay_ms, uint32_t steps)
{
    uint64_t max_ms = (uint64_t)backoff->max_ms;
    uint64_t factor = thousandths(backoff->factor);
    for (uint32_t i = 0; i < MIN(steps, GROWTH_STEPS_MAX) && delay_ms > 0 && delay_ms < max_ms; i++)
        delay_ms = (delay_ms * factor + 999) / 1000;
    return MIN(delay_ms, max_ms);
}

static uint64_t add_jitter(const Brood__Backoff *backoff, uint64_t delay_ms, uint64_t seed)
{
    uint64_t spread_ms = delay_ms * thousandths(backoff->jitter) / 1000;
    uint64_t varied_ms = delay_ms - spread_ms + seed % (2 * spread_ms + 1);
    return MIN(varied_ms, (uint64_t)backoff->max_ms);
}

uint64_t restart_delay_ms(const Brood__ChildSpec *spec, uint32_t streak, uint32_t reschedules,
                          uint64_t seed)
{
    const Brood__Backoff *backoff = restart_backoff(spec);
    uint64_t delay_ms = 0;
    if (streak > 1) {
        delay_ms = grow(backoff, (uint64_t)backoff->initial_ms, streak - 2);
        delay_ms = add_jitter(backoff, delay_ms, seed);
    }
    if (reschedules > 0 || restart_is_looping(spec, streak)) {
        uint64_t loop_ms = grow(backoff, LOOP_INITIAL_MS, MAX(reschedules, 1) - 1);
        delay_ms = MAX(delay_ms, loop_ms);
        delay_ms = MAX(delay_ms, RESTART_LOOP_MIN_MS);
    }
    return MAX(delay_ms, (uint64_t)backoff->min_ms);
}

uint64_t restart_longest_delay_ms(const Brood__ChildSpec *spec)
{
    const Brood__Backoff *backoff = restart_backoff(spec);
    int64_t longest_ms = MAX(backoff->max_ms, backoff->min_ms);
    return (uint64_t)MAX(longest_ms, RESTART_LOOP_MIN_MS);
}

uint64_t restart_seed(const char *name, uint64_t epoch, uint32_t incarnation)
{
    uint64_t hash = hash_string(HASH_INIT ^ epoch, name) ^ (uint64_t)incarnation << 32;
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9); /* splitmix64's finaliser */
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    return hash ^ (hash >> 31);
}

size_t restart_window_count(Brood__RestartWindow *window, uint64_t width_ms, uint64_t now_ms)
{
    if (window == NULL) return 0;
    size_t expired = 0;
    while (expired < window->n_at_ms && window->at_ms[expired] + width_ms <= now_ms)
        expired += 1;
    window->n_at_ms -= expired;
    if (expired > 0)
        memmove(window->at_ms, window->at_ms + expired, window->n_at_ms * sizeof *window->at_ms);
    return window->n_at_ms;
}

void restart_window_add(Brood__RestartWindow **window, uint64_t at_ms)
{
    if (*window == NULL) *window = message_new(&brood__restart_window__descriptor);
    MESSAGE_APPEND(*window, at_ms, at_ms);
}
