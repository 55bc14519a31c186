/* manager_stop.c — conducts a stop that needs the child's state or its consent: a hand-off that the
 * servers have ordered, a stop that they offer, or a worker's sleep. The result is left in
 * status->handoff. If the stop proceeds, the agent itself changes the assignment to DOWN, so there
 * is no way back and no further exchange with the servers. */
#include "agent/life/decide/manager_internal.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"

#define RESPONSE(kind) BROOD__HANDOFF_RESPONSE__KIND__##kind

#define POLL_MAX_MS 20 /* between polls for the end of the calls */
/* Requests wait while a hand-off times out, so a process that did not answer is rarely asked again.
 * This is shorter than the time for which the servers report the failure. */
#define UNANSWERED_PAUSE_MS (10 * 60 * UINT64_C(1000))

/* stop_progress.request is one of these, or the index of an offer. */
#define REQUEST_NONE 0
#define REQUEST_SLEEP (UINT64_MAX - 1)
#define REQUEST_ORDER UINT64_MAX

/* The phases that may follow each phase. */
/* clang-format off */
static const unsigned transitions[] = {
    [STOP_NONE]     = 1u << STOP_NONE | 1u << STOP_WATCHING | 1u << STOP_CHECKING | 1u << STOP_DELAYING | 1u << STOP_DRAINING,
    [STOP_WATCHING] = 1u << STOP_NONE | 1u << STOP_CHECKING | 1u << STOP_DRAINING,
    [STOP_CHECKING] = 1u << STOP_NONE | 1u << STOP_DRAINING,
    [STOP_DELAYING] = 1u << STOP_NONE | 1u << STOP_DRAINING,
    [STOP_DRAINING] = 1u << STOP_NONE | 1u << STOP_ASKING,
    [STOP_ASKING]   = 1u << STOP_NONE,
};
/* clang-format on */

static void enter(const struct manager *manager, struct child *child, enum stop_phase phase)
{
    g_assert((transitions[child->stop.phase] & 1u << phase) != 0);
    child->stop.phase = phase;
    child->stop.since_ms = manager->now_ms;
    child->stop.poll_ms = manager->now_ms;
}

/* ---------------------------------------------------------------- requests */

static uint64_t pending_request(const struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    const Brood__HandoffResponse *last = child->status->handoff;
    if (child_has_handed_off(child)) return REQUEST_NONE;
    if (!child_wants_up(child)) return assignment->has_stop_cause ? REQUEST_ORDER : REQUEST_NONE;
    if (assignment->offer_index != 0) {
        bool is_answered = last != NULL && last->index == assignment->offer_index;
        return is_answered ? REQUEST_NONE : assignment->offer_index;
    }
    /* A process that has been asked may have exited after its response. */
    bool may_sleep =
        child->stop.phase == STOP_ASKING ? !assignment->stays_awake : manager_permits_sleep(child);
    return child->sleep.is_wanted && may_sleep ? REQUEST_SLEEP : REQUEST_NONE;
}

static Brood__PlannedStop__Cause cause_of(const struct child *child)
{
    return child->stop.request == REQUEST_SLEEP ? BROOD__PLANNED_STOP__CAUSE__IDLE
                                                : child->assignment->stop_cause;
}

/* Whether use cancels the stop. */
static bool is_idle_stop(const struct child *child)
{
    return child->stop.request != REQUEST_NONE && child->stop.request != REQUEST_ORDER &&
           cause_of(child) == BROOD__PLANNED_STOP__CAUSE__IDLE;
}

/* An outage may begin while a worker is being checked, drained or asked. */
static bool sleeps_into_outage(const struct manager *manager, const struct child *child)
{
    return child->stop.request == REQUEST_SLEEP && !manager_has_leader(manager, manager->now_ms);
}

static void switch_request(const struct manager *manager, struct child *child, uint64_t request)
{
    enter(manager, child, STOP_NONE);
    child->stop.request = request;
    child->sleep.is_wanted = request == REQUEST_SLEEP;
    if (!child->sleep.is_wanted) child->sleep.is_evicted = false;
    if (request == REQUEST_NONE && child_wants_up(child)) child->delay_began_ms = 0;
}

bool manager_falls_asleep(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    if (child == NULL || child->state == CHILD_DISOWNED) return false;
    if (!child_has_handed_off(child)) return is_idle_stop(child);
    return child->status->handoff->cause == BROOD__PLANNED_STOP__CAUSE__IDLE;
}

bool manager_gives_way(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    return child != NULL && child->sleep.is_evicted;
}

/* ---------------------------------------------------------------- the gate */

/* Whether nothing but a planned stop can close the child's gate. Accepts NULL. */
static bool can_serve(const struct child *child)
{
    if (child == NULL || !child_is_ready(child) || child->conflict || child->announced_stop)
        return false;
    if (child->reload != NULL && child->reload->unready != NULL) return false;
    return !manager_awaits_conflict_state(child);
}

bool manager_admits_calls(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    if (!can_serve(child)) return false;
    if (child->stop.phase >= STOP_DRAINING || child_has_handed_off(child)) return false;
    return child->delay_began_ms == 0 || manager->now_ms < child_delay_end_ms(child);
}

bool manager_lets_calls_finish(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    return can_serve(child) && child->stop.phase != STOP_ASKING && !child_has_handed_off(child);
}

bool manager_delays_stop(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    return child != NULL && child->delay_began_ms != 0;
}

static struct child_calls query_calls(const struct manager *manager, const struct child *child)
{
    const struct manager_queries *queries = &manager->queries;
    return queries->calls != NULL ? queries->calls(child->name, queries->data)
                                  : (struct child_calls){0};
}

/* Callers wait meanwhile, so the first polls are close together. */
static uint64_t next_poll_ms(uint64_t now_ms, uint64_t since_ms)
{
    return now_ms + MIN(1 + (now_ms - since_ms) / 8, POLL_MAX_MS);
}

/* Closing the gate during a slow request would make all other visitors wait for it. */
static void follow_requests(const struct manager *manager, struct child *child)
{
    uint64_t now_ms = manager->now_ms;
    if (child->delay_began_ms == 0 || child->requests_ms != NO_DEADLINE) return;
    bool holds = query_calls(manager, child).hold_gate || now_ms < child_fixed_delay_end_ms(child);
    if (holds && now_ms < child_delay_end_ms(child))
        child->requests_poll_ms = next_poll_ms(now_ms, child->delay_began_ms);
    else child->requests_ms = now_ms - child->delay_began_ms;
}

/* A call whose caller is still waiting gets as long as the process has to exit. */
static uint64_t finishing_ms(const struct manager *manager, const struct child *child)
{
    if (!query_calls(manager, child).have_callers) return LIMIT_CALL_DEFAULT_MS;
    int64_t shutdown_ms = child->assignment->spec->shutdown_ms;
    return shutdown_ms < 0 ? LIMIT_CALL_MS : MAX((uint64_t)shutdown_ms, LIMIT_CALL_DEFAULT_MS);
}

uint64_t manager_calls_ms(const struct manager *manager, const struct child *child)
{
    if (manager->queries.calls == NULL || child_has_handed_off(child)) return 0;
    bool takes_calls = child->assignment->spec->channel && !child->assignment->has_stop_cause;
    return takes_calls || child->assignment->workload != NULL ? finishing_ms(manager, child) : 0;
}

bool manager_awaits_calls(const struct manager *manager, const struct child *child)
{
    return manager_calls_ms(manager, child) > 0 && query_calls(manager, child).are_in_progress;
}

/* ---------------------------------------------------------------- results */

static bool has_failed(const Brood__HandoffResponse *response)
{
    return response->kind == RESPONSE(IGNORE) || response->kind == RESPONSE(NOTHING);
}

static void keep_result(const struct manager *manager, struct child *child,
                        const Brood__HandoffResponse *response, bool is_cancelled)
{
    Brood__HandoffResponse *last = child->status->handoff;
    Brood__HandoffResponse *result = message_copy(&response->base);
    MESSAGE_SET(result, kind, response->kind);
    MESSAGE_SET(result, cause, cause_of(child));
    MESSAGE_SET(result, at, MAX(manager->wall_ms, (last != NULL ? last->at : 0) + 1));
    if (child->stop.request < REQUEST_SLEEP) MESSAGE_SET(result, index, child->stop.request);
    if (is_cancelled) MESSAGE_SET(result, cancelled, true);
    message_free(last);
    child->status->handoff = result;
}

/* Opens the gate again. Without a `response`, the worker is in use or busy, or there is no
 * leader, and the servers learn of that only if they have made an offer. */
static void cancel(struct manager *manager, struct child *child,
                   const Brood__HandoffResponse *response)
{
    Brood__HandoffResponse unasked = BROOD__HANDOFF_RESPONSE__INIT;
    unasked.kind = RESPONSE(UNUSED);
    if (response != NULL || child->stop.request != REQUEST_SLEEP) {
        keep_result(manager, child, response != NULL ? response : &unasked, true);
        manager_record_and_report(manager, child);
    }
    child->sleep.used_ms = manager->now_ms;
    switch_request(manager, child, REQUEST_NONE);
}

/* Ends the request. Returns whether the child is to be signalled now. */
static bool conclude(struct manager *manager, struct child *child,
                     const Brood__HandoffResponse *response)
{
    bool was_wanted = child_wants_up(child);
    bool is_harmless = response->unanswered && query_calls(manager, child).store_state;
    if (was_wanted && has_failed(response) && !is_harmless) {
        cancel(manager, child, response);
        return false;
    }
    keep_result(manager, child, response, false);
    MESSAGE_SET(child->assignment, want, BROOD__ASSIGNMENT__WANT__DOWN);
    switch_request(manager, child, REQUEST_NONE);
    if (!was_wanted) manager_record_and_report(manager, child);
    return was_wanted || child->state == CHILD_DELAYING;
}

static bool conclude_unasked(struct manager *manager, struct child *child, const char *failure,
                             bool is_unanswered)
{
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.kind = failure != NULL ? RESPONSE(NOTHING) : RESPONSE(UNUSED);
    response.reason = (char *)failure;
    if (is_unanswered) MESSAGE_SET(&response, unanswered, true);
    return conclude(manager, child, &response);
}

/* ---------------------------------------------------------------- phases */

static void check_or_drain(struct manager *manager, struct child *child)
{
    if (spec_on_demand(child->assignment->spec)->busy != NULL) {
        enter(manager, child, STOP_CHECKING);
        manager_add_effect(manager, child, EFFECT_BUSY_CHECK);
    } else {
        enter(manager, child, STOP_DRAINING);
    }
}

/* Only a worker that gives way needs this. Any other has been watched while `idle` passed. */
static void begin_watch(struct manager *manager, struct child *child)
{
    uint64_t watch_ms = child->sleep.is_evicted ? manager_begin_watch(manager, child) : 0;
    if (watch_ms == 0) {
        check_or_drain(manager, child);
        return;
    }
    enter(manager, child, STOP_WATCHING);
    child->stop.poll_ms += watch_ms;
}

/* A request that has come and gone meanwhile does not cancel the stop, or a tab that polls often
 * enough would never give way. Computing is not recorded as use, which would extend its bound. */
static void follow_watch(struct manager *manager, struct child *child)
{
    if (manager->now_ms < child->stop.poll_ms) return;
    switch (manager_end_watch(manager, child)) {
    case CPU_UNKNOWN: child->stop.poll_ms = child->stop.since_ms + COMPUTING_WATCH_MS; break;
    case CPU_COMPUTES: switch_request(manager, child, REQUEST_NONE); break;
    case CPU_RESTS:
        child->stop.began_ms = manager->now_ms;
        if (manager_is_used_after(manager, child, manager->now_ms)) cancel(manager, child, NULL);
        else check_or_drain(manager, child);
    }
}

/* An unused worker has no clients that a stop delay could serve. */
static void begin(struct manager *manager, struct child *child)
{
    child->stop.began_ms = manager->now_ms;
    if (!is_idle_stop(child)) {
        child_begin_delay(child, manager->now_ms);
        follow_requests(manager, child);
        enter(manager, child, STOP_DELAYING);
    } else if (child->stop.request != REQUEST_SLEEP && manager_declines_sleep(manager, child)) {
        cancel(manager, child, NULL);
    } else {
        begin_watch(manager, child);
    }
}

/* Under a deadline, the calls get half of the time before the signal. */
static uint64_t calls_end_ms(const struct manager *manager, const struct child *child, bool asks)
{
    uint64_t since_ms = child->stop.since_ms;
    uint64_t left_ms = MAX(child_signal_by_ms(child), since_ms) - since_ms;
    uint64_t limit_ms =
        asks ? (uint64_t)child->assignment->spec->handoff_timeout_ms : finishing_ms(manager, child);
    return since_ms + MIN(limit_ms, left_ms / 2);
}

/* Use is examined after the gate has closed, so no call can slip in between. If the stop cannot be
 * cancelled, a call that does not finish must not cost the whole state. */
static bool drain(struct manager *manager, struct child *child)
{
    struct stop_progress *stop = &child->stop;
    uint64_t now_ms = manager->now_ms;
    struct child_calls calls = query_calls(manager, child);
    bool is_ordered = stop->request == REQUEST_ORDER;
    bool asks = is_ordered || spec_hands_off(child->assignment->spec);
    bool is_used = is_idle_stop(child) && manager_is_used_after(manager, child, stop->began_ms);
    if (is_used || sleeps_into_outage(manager, child)) {
        cancel(manager, child, NULL);
        return false;
    }
    bool waits = calls.are_in_progress || (asks && calls.await_state);
    if (waits && now_ms < calls_end_ms(manager, child, asks)) {
        stop->poll_ms = next_poll_ms(now_ms, stop->since_ms);
        return false;
    }
    if (!asks) return conclude_unasked(manager, child, NULL, false);
    if (calls.are_in_progress && !is_ordered)
        return conclude_unasked(manager, child, "the calls in progress did not finish in time",
                                false);
    enter(manager, child, STOP_ASKING);
    struct manager_effect *effect = manager_add_effect(manager, child, EFFECT_HANDOFF_REQUEST);
    effect->cause = cause_of(child);
    effect->may_cancel = !is_ordered;
    return false;
}

bool manager_follow_stop(struct manager *manager, struct child *child)
{
    struct stop_progress *stop = &child->stop;
    if (child->state == CHILD_DISOWNED || child->state == CHILD_GONE ||
        child->state == CHILD_RECALLED)
        return false;
    follow_requests(manager, child);
    if (stop->phase == STOP_ASKING) return false; /* a response comes even if the process dies */
    uint64_t request = pending_request(child);
    if (request != stop->request || request == REQUEST_NONE)
        switch_request(manager, child, request);
    if (request == REQUEST_NONE) return false;
    if (!child_is_ready(child)) {
        bool was_ready = child->delay_began_ms != 0 || stop->phase != STOP_NONE ||
                         child->failing == BROOD__CHILD_STATUS__FAILURE__HEALTH;
        bool loses = was_ready && spec_hands_off(child->assignment->spec);
        return conclude_unasked(manager, child,
                                loses ? "the child exited or failed its health check" : NULL, true);
    }
    if (stop->phase == STOP_NONE) begin(manager, child);
    if (stop->phase == STOP_WATCHING) follow_watch(manager, child);
    /* A check that a new spec has removed has no result. */
    if (stop->phase == STOP_CHECKING && spec_on_demand(child->assignment->spec)->busy == NULL)
        enter(manager, child, STOP_DRAINING);
    if (stop->phase == STOP_DELAYING && manager->now_ms >= child_delay_end_ms(child))
        enter(manager, child, STOP_DRAINING);
    return stop->phase == STOP_DRAINING ? drain(manager, child) : false;
}

uint64_t manager_stop_due_ms(const struct child *child)
{
    if (!child_is_ready(child)) return NO_DEADLINE;
    switch (child->stop.phase) {
    case STOP_NONE: return manager_sleep_due_ms(child);
    case STOP_DELAYING: return child_delay_review_ms(child);
    case STOP_WATCHING:
    case STOP_DRAINING: return child->stop.poll_ms;
    case STOP_CHECKING:
    case STOP_ASKING: break;
    }
    return NO_DEADLINE;
}

/* ---------------------------------------------------------------- events */

static struct child *find_in_phase(struct manager *manager, const struct manager_event *event,
                                   enum stop_phase phase)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    bool matches = child != NULL && child->state != CHILD_DISOWNED &&
                   child->live_epoch == event->epoch && child->stop.phase == phase;
    return matches ? child : NULL;
}

/* A mistake in the check must neither stop background work nor block the service. The worker
 * therefore stays awake, but gives way to another once the failure has been reported. */
static void handle_broken_check(struct manager *manager, struct child *child, const char *why)
{
    if (child->sleep.is_evicted && child->sleep.has_broken_check) {
        enter(manager, child, STOP_DRAINING);
        return;
    }
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.kind = RESPONSE(UNUSED);
    response.reason = (char *)why;
    cancel(manager, child, &response);
}

bool manager_step_busy_result(struct manager *manager, const struct manager_event *event,
                              GError **error)
{
    struct child *child = find_in_phase(manager, event, STOP_CHECKING);
    if (child == NULL || child->live_incarnation != event->incarnation)
        return manager_stale(error, event->name, "unexpected result of a busy check");
    if (event->error_text != NULL) handle_broken_check(manager, child, event->error_text);
    else if (event->is_busy) cancel(manager, child, NULL);
    else enter(manager, child, STOP_DRAINING);
    child->sleep.has_broken_check = event->error_text != NULL;
    child->sleep.has_passed_check = event->error_text != NULL || event->is_busy;
    return true;
}

/* A successful response also answers a later request, because the gate has been closed since. A
 * child that has declined is asked again. */
bool manager_step_handoff_response(struct manager *manager, const struct manager_event *event,
                                   bool *signals, GError **error)
{
    struct child *child = find_in_phase(manager, event, STOP_ASKING);
    if (child == NULL)
        return manager_stale(error, event->name, "unexpected response to begin_handoff");
    uint64_t request = pending_request(child);
    bool is_answered =
        request != REQUEST_NONE && (request == child->stop.request || !has_failed(event->response));
    switch_request(manager, child, request);
    *signals = false;
    if (!is_answered) return true;
    if (sleeps_into_outage(manager, child) || (is_idle_stop(child) && event->lacks_quorum)) {
        cancel(manager, child, NULL);
        return true;
    }
    /* A paused worker keeps other keys waiting, so only a timeout that is reported as a failure to
     * sleep may pause it. */
    if (event->timed_out && is_idle_stop(child) && child->live_incarnation == event->incarnation)
        child->sleep.paused_until_ms = manager->now_ms + UNANSWERED_PAUSE_MS;
    *signals = conclude(manager, child, event->response);
    return true;
}
