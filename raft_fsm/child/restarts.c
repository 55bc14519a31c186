#include "raft_fsm/child/restarts.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

#define STREAK_MAX 1000u

void child_reset_restarts(struct state *state, struct child_record *next)
{
    const struct supervisor_record *supervisor = state_supervisor(state, next->spec->supervisor);
    g_clear_pointer(&next->rare->window, message_free);
    next->rare->streak = 0;
    next->rare->exhausted = 0;
    next->rare->failed_ms = next->rare->failed_before_ms = next->rare->probation_ms = 0;
    next->rare->has_probation_ms = false;
    string_set(&next->rare->given_up, NULL);
    /* Workers wake and sleep all the time, which must not renew their supervisor's budget. */
    bool is_routine = next->rare->surge || (next->is_worker && !next->rare->stopped_by_supervisor);
    next->rare->stopped_by_supervisor = false;
    if (is_routine || (supervisor->window == NULL && supervisor->reason[0] == '\0')) return;
    struct supervisor_record *cleared = supervisor_copy(supervisor);
    g_clear_pointer(&cleared->window, message_free);
    string_set(&cleared->reason, "");
    state_store_supervision(state, cleared, NULL, NULL);
}

/* ------------------------------------------------------------------- ends */

/* How many processes of this epoch have failed in a way that calls for a restart. */
static uint32_t reported_ends(const Brood__ChildStatus *status)
{
    if (status->incarnation == 0) return 0;
    uint32_t ends = status->state == BROOD__CHILD_STATE__BACKOFF ? status->incarnation
                                                                 : status->incarnation - 1;
    return ends > status->good_ends ? ends - status->good_ends : 0;
}

/* How long the process ran whose exit is new in `status`; 0 if unknown. */
static uint64_t ran_ms(const struct child_record *old, const Brood__ChildStatus *status)
{
    if (status->last_exit == NULL || (old->has_exit && old->exit_at_ms == status->last_exit->at))
        return 0;
    return status->ran_ms;
}

static uint64_t reset_after_ms(const struct spec *spec)
{
    static const Brood__Backoff usual = BROOD__BACKOFF__INIT;
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *message = spec_unpack_in(spec, &arena.allocator);
    return (uint64_t)(message->backoff != NULL ? message->backoff->reset_after_ms
                                               : usual.reset_after_ms);
}

uint32_t child_note_ends(struct child_record *next, const struct child_record *old,
                         const Brood__ChildStatus *status)
{
    /* The program that exited has been replaced, so its exits do not count against the new one. */
    if (old->assigned_generation != old->generation) return 0;
    uint32_t reported = reported_ends(status);
    uint32_t added = reported > next->rare->ends ? reported - next->rare->ends : 0;
    if (status->limit_reached && added == 0 &&
        status->failure != BROOD__CHILD_STATUS__FAILURE__NONE &&
        status->failure != BROOD__CHILD_STATUS__FAILURE__INTERRUPTED) {
        added = 1; /* the start itself failed */
    }
    uint64_t ran = ran_ms(old, status);
    if (added <= 1 && ran > 0 && ran >= reset_after_ms(old->spec)) next->rare->streak = 0;
    next->rare->ends = MAX(next->rare->ends, reported);
    next->rare->streak = MIN(next->rare->streak + MIN(added, STREAK_MAX), STREAK_MAX);
    return added;
}

/* Integer arithmetic, so that every server gets the same result. */
static uint64_t wait_of(const Brood__Backoff *backoff, uint32_t streak)
{
    uint64_t wait_ms = (uint64_t)MAX(backoff->initial_ms, 0);
    uint64_t max_ms = MIN((uint64_t)MAX(backoff->max_ms, 0), LIMIT_RESTART_WAIT_MS);
    uint64_t factor = (uint64_t)(backoff->factor * 1000.0);
    if (streak <= 1 || wait_ms == 0) return 0;
    for (uint32_t i = 2; i < streak && wait_ms < max_ms && factor > 1000; i++)
        wait_ms = MAX(wait_ms * factor / 1000, wait_ms + 1);
    return MIN(wait_ms, max_ms);
}

uint64_t child_wait_ms(const struct child_record *child, bool *often)
{
    static const Brood__Backoff usual = BROOD__BACKOFF__INIT;
    static const Brood__RestartLimit default_limit = BROOD__RESTART_LIMIT__INIT;
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *spec = spec_unpack_in(child->spec, &arena.allocator);
    const Brood__RestartLimit *limit =
        spec->restart_limit != NULL ? spec->restart_limit : &default_limit;
    uint64_t wait_ms = wait_of(spec->backoff != NULL ? spec->backoff : &usual, child->rare->streak);
    *often = child->rare->streak > limit->max;
    return wait_ms;
}

uint64_t child_retry_wait_ms(const struct child_record *child, uint32_t attempts)
{
    static const Brood__Backoff usual = BROOD__BACKOFF__INIT;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    uint64_t wait_ms = wait_of(spec->backoff != NULL ? spec->backoff : &usual, attempts + 1);
    uint64_t min_wait_ms = child_min_wait_ms(child);
    return MAX(wait_ms, min_wait_ms);
}

uint64_t child_min_wait_ms(const struct child_record *child)
{
    struct arena arena;
    arena_begin(&arena);
    const Brood__Backoff *backoff = spec_unpack_in(child->spec, &arena.allocator)->backoff;
    uint64_t min_ms = backoff != NULL ? (uint64_t)backoff->min_ms : 0;
    arena_end(&arena);
    return MIN(min_ms, LIMIT_RESTART_WAIT_MS);
}

/* ------------------------------------------------------------------ limits */

/* Describes the child's last exit, as far as it is known. */
static char *last_end(const struct child_record *child)
{
    if (child->failure != BROOD__CHILD_STATUS__FAILURE__NONE &&
        child->failure != BROOD__CHILD_STATUS__FAILURE__CRASH) {
        return g_strdup(child->reported_reason);
    }
    if (!child->has_exit) return g_strdup(child->reported_reason);
    return child->exit_signal != NULL ? g_strdup_printf("killed by signal %s", child->exit_signal)
                                      : g_strdup_printf("exited with code %d", child->exit_code);
}

char *child_out_of_retries(const struct child_record *child)
{
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *spec = spec_unpack_in(child->spec, &arena.allocator);
    char *reason = NULL;
    if (spec->has_retries && child->rare->streak > spec->retries) {
        g_autofree char *last = last_end(child);
        reason = g_strdup_printf("no retries are left (%u allowed); last failure: %s",
                                 spec->retries, last);
    }
    return reason;
}

/* Adds restarts at `now_ms`, and returns how many there are within max_seconds, up to
 * max_restarts + 1. */
static size_t count_in(Brood__RestartWindow **place, const struct supervisor_record *supervisor,
                       uint32_t added, uint64_t now_ms)
{
    if (*place == NULL) *place = message_new(&brood__restart_window__descriptor);
    Brood__RestartWindow *window = *place;
    uint64_t width_ms = (uint64_t)supervisor->spec->max_seconds * 1000;
    size_t keep = (size_t)supervisor->spec->max_restarts + 1, fresh = MIN(added, keep), count = 0;
    window->at_ms = g_renew(uint64_t, window->at_ms, window->n_at_ms + fresh);
    for (size_t i = 0; i < window->n_at_ms; i++) {
        uint64_t at_ms = window->at_ms[i];
        if (now_ms - at_ms < width_ms) window->at_ms[count++] = at_ms;
    }
    for (size_t i = 0; i < fresh; i++)
        window->at_ms[count++] = now_ms;
    return window->n_at_ms = MIN(count, keep); /* the caller discards a full window */
}

enum restart_limit child_count_restarts(struct state *state, struct child_record *next,
                                        uint32_t added)
{
    const struct supervisor_record *supervisor = state_supervisor(state, next->spec->supervisor);
    if (!supervisor->spec->has_max_restarts || added == 0 || next->rare->surge)
        return RESTARTS_KEPT;
    /* Each worker has its own budget, so that one key cannot stop the others. */
    bool all = supervisor->spec->on_limit == BROOD__SUPERVISOR_SPEC__ON_LIMIT__STOP_ALL &&
               !next->is_worker;
    struct supervisor_record *counting = all ? supervisor_copy(supervisor) : NULL;
    Brood__RestartWindow **window = all ? &counting->window : &next->rare->window;
    bool too_many =
        count_in(window, supervisor, added, state->steady_ms) > supervisor->spec->max_restarts;
    if (too_many) {
        g_autofree char *last = last_end(next);
        g_autofree char *reason =
            all ? g_strdup_printf("the children of supervisor '%s' exited more often than "
                                  "max_restarts allows (%u within %u s); the last was '%s': %s",
                                  supervisor->name, supervisor->spec->max_restarts,
                                  supervisor->spec->max_seconds, next->name, last)
                : g_strdup_printf("exited more often than its supervisor's max_restarts allows (%u "
                                  "within %u s); last exit: %s",
                                  supervisor->spec->max_restarts, supervisor->spec->max_seconds,
                                  last);
        string_set(&next->rare->given_up, reason);
        next->rare->stopped_by_supervisor = all;
        g_clear_pointer(window, message_free);
    }
    if (counting != NULL) state_store_supervision(state, counting, NULL, NULL);
    if (!too_many) return RESTARTS_KEPT;
    return all ? RESTARTS_STOP_ALL : RESTARTS_STOP_CHILD;
}

static void stop_one(struct state *state, const struct child_record *child, const char *reason)
{
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING || child->rare->ended_at_ms != 0) return;
    struct child_record *next = child_copy(child);
    next->rare->stopped_by_supervisor = true;
    if (child->node == NULL) {
        child_give_up(state, next, reason);
        next->rare->turn = TURN(NONE);
    } else {
        string_set(&next->rare->given_up, reason);
        if (child->ordered) {
            next->rare->turn = TURN(WAITS); /* it is stopped when its turn comes */
        } else {
            shared_string_set(&next->reason, reason);
            child_want_down(state, next, -1);
        }
    }
    child_store(state, next, "stop");
}

void supervisor_stop_all(struct state *state, const char *name, const char *reason)
{
    struct supervisor_record *next = supervisor_copy(state_supervisor(state, name));
    bool ordered = supervisor_is_ordered(next);
    string_set(&next->reason, reason);
    if (ordered) {
        if (next->step == SIBLINGS_IDLE) next->restart_begun_ms = state->stamp_ms;
        next->step = SIBLINGS_STOPPING;
        next->restart_not_before_ms = 0;
        string_set(&next->restart_reason, reason);
    }
    state_store_supervision(state, next, "limit", reason);
    g_autoptr(GPtrArray) children = state_supervised(state, name);
    for (guint i = 0; i < children->len; i++)
        stop_one(state, g_ptr_array_index(children, i), reason);
}
