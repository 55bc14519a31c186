#include "raft_fsm/child/restarts.h"
#include "lib/base/exit_text.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/restart_policy.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/state_internal.h"

void child_reset_restarts(struct state *state, struct child_record *next)
{
    const struct supervisor_record *supervisor = state_supervisor(state, next->spec->application);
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

uint32_t child_record_failed_exits(struct child_record *next, const struct child_record *old,
                                   const Brood__ChildStatus *status)
{
    /* The program that exited has been replaced, so its exits do not count against the new one. */
    if (old->assigned_generation != old->generation) return 0;
    uint32_t added = status->failures - MIN(next->rare->failed_exits, status->failures);
    next->rare->failed_exits += added;
    /* The agent does not know when a request or a new spec has reset the streak. */
    next->rare->streak = MIN(status->streak, next->rare->streak + added);
    return added;
}

uint64_t child_restart_delay_ms(const struct child_record *child, uint32_t streak,
                                uint32_t reschedules)
{
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *spec = spec_unpack_in(child->spec, &arena.allocator);
    uint64_t seed = restart_seed(child->name, child->epoch, child->incarnation);
    return restart_delay_ms(spec, streak, reschedules, seed);
}

void child_set_restart_time(const struct state *state, struct child_record *next, uint64_t at_ms)
{
    next->rare->not_before_ms = at_ms;
    next->rare->restart_at_ms = state_date_of(state, at_ms);
}

/* ------------------------------------------------------------------ limits */

/* Describes the child's last exit, as far as it is known. */
static char *last_end(const struct child_record *child)
{
    bool has_other_cause = child->failure != BROOD__CHILD_STATUS__FAILURE__NONE &&
                           child->failure != BROOD__CHILD_STATUS__FAILURE__CRASH;
    if (has_other_cause || !child->has_exit) return g_strdup(child->reported_reason);
    return g_strdup(exit_text(child->exit_code, 0, child->exit_signal).text);
}

char *child_out_of_retries(const struct child_record *child)
{
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *spec = spec_unpack_in(child->spec, &arena.allocator);
    if (!restart_is_out_of_retries(spec, child->rare->streak)) return NULL;
    g_autofree char *last = last_end(child);
    return g_strdup_printf("no retries are left (%u allowed); last failure: %s", spec->retries,
                           last);
}

enum restart_limit child_count_restarts(struct state *state, struct child_record *next,
                                        uint32_t added)
{
    const struct supervisor_record *supervisor = state_supervisor(state, next->spec->application);
    if (!supervisor->spec->has_max_restarts || added == 0 || next->rare->surge)
        return RESTARTS_KEPT;
    /* Each worker has its own budget, so that one key cannot stop the others. */
    bool all = supervisor->spec->on_limit == BROOD__APPLICATION_SETTINGS__ON_LIMIT__STOP_ALL &&
               !next->is_worker;
    struct supervisor_record *counting = all ? supervisor_copy(supervisor) : NULL;
    Brood__RestartWindow **window = all ? &counting->window : &next->rare->window;
    uint64_t width_ms = (uint64_t)supervisor->spec->max_seconds * 1000;
    uint64_t recent = restart_window_count(*window, width_ms, state->steady_ms);
    bool too_many = recent + added > supervisor->spec->max_restarts;
    if (too_many) {
        g_autofree char *last = last_end(next);
        g_autofree char *reason =
            all ? g_strdup_printf("the children of application '%s' exited more often than "
                                  "max_restarts allows (%u within %u s); the last was '%s': %s",
                                  supervisor->name, supervisor->spec->max_restarts,
                                  supervisor->spec->max_seconds, next->name, last)
                : g_strdup_printf(
                      "exited more often than its application's max_restarts allows (%u "
                      "within %u s); last exit: %s",
                      supervisor->spec->max_restarts, supervisor->spec->max_seconds, last);
        string_set(&next->rare->given_up, reason);
        next->rare->stopped_by_supervisor = all;
        g_clear_pointer(window, message_free);
    } else {
        for (uint32_t i = 0; i < added; i++)
            restart_window_add(window, state->steady_ms);
    }
    if (counting != NULL) state_store_supervision(state, counting, NULL, NULL);
    if (!too_many) return RESTARTS_KEPT;
    return all ? RESTARTS_STOP_ALL : RESTARTS_STOP_CHILD;
}

static void stop_one(struct state *state, const struct child_record *child, const char *reason)
{
    if (!child_wants_to_run(child)) return;
    struct child_record *next = child_copy(child);
    next->rare->stopped_by_supervisor = true;
    if (child->node == NULL) {
        child_give_up(state, next, reason);
        next->rare->turn = TURN(NONE);
    } else {
        string_set(&next->rare->given_up, reason);
        if (child->ordered) next->rare->turn = TURN(WAITS); /* it is stopped when its turn comes */
        else child_order_stop(state, next, reason);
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
