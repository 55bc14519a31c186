#include "http/handling/reading.h"

#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/downloads.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/keys.h"

#define WAIT_DEFAULT_MS 30000
#define SHARING_RETRY_MS 10 /* while another request is rendering */

/* ------------------------------------------------------------------ an index that was lost */

bool reading_refuses_lost(struct request *request, uint64_t index, const char *field)
{
    if (index == 0) return false; /* none was given: spare every plain read the lock */
    bool lost = state_index_is_lost(request_read_lock(request), index);
    request_read_unlock(request);
    if (lost) {
        response_problem(
            request, FAULT_CONFLICT, field,
            "index %" G_GUINT64_FORMAT
            " was lost when the cluster was recovered from an older backup; retry without an index",
            index);
    }
    return lost;
}

/* A server that is starting or joining has no state yet. An empty list or a 404 would tell the
 * client that everything was deleted. */
static bool refuses_empty(struct request *request)
{
    const struct route *route = request->route;
    bool empty = request->stale && route->where != HERE && !route->describes_server &&
                 request_state_index(request) == 0;
    if (empty) response_problem(request, FAULT_UNAVAILABLE, "", "this server has no state yet");
    return empty;
}

/* ------------------------------------------------------------------ confirming the state */

static bool is_linearizable(const struct request *request)
{
    return request->method == HTTP_GET && !request->stale;
}

/* In the control plane's loop. */
static void on_probed(struct operation *operation)
{
    struct read_probe *probe = operation->data;
    probe->is_behind = operation->result.fault.code != FAULT_NONE;
    apply_result_clear(&operation->result);
    probe->is_running = false;
}

static void start_probe(struct http_thread *thread)
{
    struct read_probe *probe = &thread->read_probe;
    if (probe->is_running) return;
    probe->is_running = true;
    probe->operation = (struct operation){.done = on_probed, .data = probe};
    proposals_barrier(thread->plane->proposals, &probe->operation);
}

static void on_confirmed(struct request *request, struct operation *operation)
{
    const struct fault *fault = &operation->result.fault;
    request->thread->read_probe.is_behind = fault->code != FAULT_NONE;
    if (fault->code == FAULT_NONE) {
        request->read.confirmed = true;
        request->wait.leader_by_ms = 0;
        request->read.proceed(request, WAKE_EVENT);
    } else if (fault->code != FAULT_NO_LEADER && http_thread_status(request->thread)->leads) {
        response_fault(request, fault);
    } else {
        forward_unconfirmed_read(request);
    }
}

void reading_confirm(struct request *request, request_woken *then)
{
    if (!is_linearizable(request)) {
        then(request, WAKE_EVENT);
        return;
    }
    const struct server_status *status = http_thread_status(request->thread);
    bool follows = status->leader_id != 0 && status->leader_id != status->id;
    request->read.proceed = then;
    /* Otherwise each read at a follower with a stalled disk would wait for a timeout. */
    bool skips_barrier = request->thread->read_probe.is_behind && !request->route->cannot_forward;
    if (status->leads || (follows && !skips_barrier)) {
        request_barrier(request, on_confirmed);
        return;
    }
    if (follows) start_probe(request->thread);
    forward_unconfirmed_read(request);
}

/* reading_tick recognizes the reads that wait for a change by this callback. */
static void on_wait_over(struct request *request, enum wake_reason reason)
{
    request->read.proceed(request, reason);
}

void reading_wait(struct request *request, request_woken *woken)
{
    if (!is_linearizable(request)) {
        request_wait(request, woken);
        return;
    }
    request->read.confirmed = false;
    request->read.proceed = woken;
    request_wait(request, on_wait_over);
}

void reading_tick(struct http_thread *thread)
{
    const struct server_status *status = http_thread_status(thread);
    if (status->leads || thread->closing) return;
    bool is_behind = thread->read_probe.is_behind || status->leader_id == 0;
    bool has_waiting_reads = false;
    for (struct request *request = thread->requests; request != NULL; request = request->next) {
        if (request->wait.woken != on_wait_over) continue;
        has_waiting_reads = true;
        if (!is_behind) break;
        request_stop_waiting(request);
        forward_unconfirmed_read(request);
    }
    if (has_waiting_reads || is_behind) start_probe(thread);
}

/* ------------------------------------------------------------------ blocking queries */

/* Adds up to 1/16, so that clients that began together do not all repeat their requests together.
 * Within that, long waits end on the grid. */
static uint64_t deadline_ms_of(struct request *request)
{
    uint64_t spread_ms = request->read.wait_ms / 16;
    uint64_t end_ms = http_thread_now_ms(request->thread) + request->read.wait_ms;
    uint64_t share = g_str_hash(request->id) % 256;
    if (spread_ms < 2 * WAIT_GRID_MS) return end_ms + spread_ms * share / 256;
    end_ms += (spread_ms - WAIT_GRID_MS) * share / 256;
    return end_ms + WAIT_GRID_MS - end_ms % WAIT_GRID_MS;
}

bool reading_interest(struct request *request, struct waiter_interest *interest)
{
    const struct route *route = request->route;
    *interest = (struct waiter_interest){
        .kind = route->waiter, .name = request->arguments[0], .state = -1, .topics = route->topics};
    return true;
}

static void share_or_render(struct request *request)
{
    GBytes *body = NULL;
    switch (sharing_next(request, &body)) {
    case SHARING_RENDER: request->route->handle(request); break;
    case SHARING_WAIT: request_pause(request, SHARING_RETRY_MS, share_or_render); break;
    case SHARING_REUSE: response_shared_json(request, body); break;
    }
}

static void show(struct request *request, enum wake_reason reason)
{
    /* A server that is cut off sees no changes either. */
    if (reason == WAKE_TIME) {
        reading_confirm(request, show);
        return;
    }
    sharing_enter(request);
    share_or_render(request);
}

/* Did an event after `index` match the interest? Assumes so if the ring no longer reaches back. */
static bool has_changed(const struct state *state, const struct waiter_interest *interest,
                        uint64_t index)
{
    const struct events *ring = state_events(state);
    uint64_t end = events_end_position(ring);

    if (index >= state_index(state)) return false;
    switch (interest->kind) { /* some responses are known without looking at events */
    case WAITER_ASSIGNMENTS:
        return state_node_wanted_index(state, interest->name) > index ||
               state_downloads_index(state) > index ||
               state_has_inbox_news(state, interest->name, index);
    case WAITER_CHILD: {
        const struct child_record *child = state_child(state, interest->name);
        if (child != NULL) return child->modify_index > index;
        const struct key_record *sleeper = state_sleeper(state, interest->name);
        if (sleeper != NULL) return sleeper->modify_index > index;
        break;
    }
    case WAITER_CHILDREN:
        if (state_children_index(state) <= index) return false;
        break;
    default: break;
    }
    if (!events_reach_back_to(ring, index)) return true;
    for (uint64_t position = events_after(ring, index); position < end; position++)
        if (waiter_interest_matches(interest, events_at(ring, position), NULL)) return true;
    return false;
}

/* ------------------------------------------------------------------ an index ahead of ours */

#define BEHIND_MS 5000 /* for a follower to catch up; longer than an election */

struct index_check {
    uint64_t index;
    const char *field;
    request_step *then;
};

/* A follower whose state is not confirmed cannot say that an index does not exist. */
static void settle_index(struct request *request)
{
    struct index_check check = *(struct index_check *)request->data;
    request_clear_data(request);
    uint64_t applied_index = request_state_index(request);
    if (check.index <= applied_index) {
        check.then(request);
        return;
    }
    if (!request->read.confirmed && !http_thread_status(request->thread)->leads) {
        response_problem(request, FAULT_UNAVAILABLE, check.field,
                         "this server has not reached index %" G_GUINT64_FORMAT " yet",
                         check.index);
        return;
    }
    response_problem(request, FAULT_AHEAD, check.field,
                     "index %" G_GUINT64_FORMAT
                     " is higher than the current index %" G_GUINT64_FORMAT
                     ", so it belongs to another cluster; retry without an index",
                     check.index, applied_index);
}

/* A leader that was just elected may still be applying what was committed before. */
static void index_applied(struct request *request, struct operation *operation)
{
    if (operation->result.fault.code == FAULT_NONE) settle_index(request);
    else response_fault(request, &operation->result.fault);
}

/* The wake-up may be spurious: when events were missed, all waiters are woken. */
static void index_heard(struct request *request, enum wake_reason reason)
{
    const struct index_check *check = request->data;
    uint64_t applied_index = request_state_index(request);
    if (reason != WAKE_TIME && applied_index < check->index) request_wait(request, index_heard);
    else if (applied_index < check->index && http_thread_status(request->thread)->leads)
        request_barrier(request, index_applied); /* elected meanwhile */
    else settle_index(request);
}

void reading_check_index(struct request *request, uint64_t index, const char *field,
                         request_step *then)
{
    if (index <= request_state_index(request)) {
        then(request);
        return;
    }
    struct index_check *check = g_new(struct index_check, 1);
    *check = (struct index_check){index, field, then};
    request_set_data(request, check, g_free);
    if (request->read.confirmed) {
        settle_index(request);
        return;
    }
    if (http_thread_status(request->thread)->leads) {
        request_barrier(request, index_applied);
        return;
    }
    request->wait.waiter.interest = (struct waiter_interest){.kind = WAITER_INDEX, .state = -1};
    request->wait.waiter.after = index;
    request->wait.waiter.deadline_ms = http_thread_now_ms(request->thread) + BEHIND_MS;
    request_wait(request, index_heard);
}

/* ------------------------------------------------------------------ blocking */

static void block_after_index(struct request *request)
{
    struct waiter_interest *interest = &request->wait.waiter.interest;
    bool changed = true;

    interest->state = -1;
    if (request->read.has_index && !request->route->interest(request, interest)) return;
    if (request->read.index > 0 && request->read.wait_ms > 0) {
        changed = has_changed(request_read_lock(request), interest, request->read.index);
        request_read_unlock(request);
    }
    if (changed) {
        show(request, WAKE_EVENT);
        return;
    }
    request->wait.waiter.after = request->read.index;
    request->wait.waiter.deadline_ms = deadline_ms_of(request);
    reading_wait(request, show);
}

/* An agent's index is validated by its session instead. */
static void block(struct request *request)
{
    if (request->read.has_index && request->route->where != HERE)
        reading_check_index(request, request->read.index, "/index", block_after_index);
    else block_after_index(request);
}

/* ------------------------------------------------------------------ at least an index */

static void check_min_index(struct request *request);

/* The wake-up may be spurious here too. */
static void on_min_index_wake(struct request *request, enum wake_reason reason)
{
    if (reason == WAKE_TIME) {
        response_problem(request, FAULT_TIMEOUT, "/min_index",
                         "this server has not reached index %" G_GUINT64_FORMAT " yet",
                         request->read.min_index);
        return;
    }
    check_min_index(request);
}

/* Until waiter.deadline_ms. */
static void check_min_index(struct request *request)
{
    if (request->read.min_index == 0 || request_state_index(request) >= request->read.min_index) {
        if (!refuses_empty(request)) block(request);
        return;
    }
    request->wait.waiter.interest = (struct waiter_interest){.kind = WAITER_INDEX, .state = -1};
    request->wait.waiter.after = request->read.min_index;
    reading_wait(request, on_min_index_wake);
}

/* An agent learns of a recovery from its session instead. */
static bool refuses_lost(struct request *request)
{
    if (request->route->where == HERE) return false;
    if (reading_refuses_lost(request, request->read.index, "/index")) return true;
    return reading_refuses_lost(request, request->read.min_index, "/min_index");
}

static void wait_for_min_index(struct request *request, enum wake_reason reason)
{
    (void)reason;
    if (refuses_lost(request)) return;
    request->wait.waiter.deadline_ms = http_thread_now_ms(request->thread) + request->read.wait_ms;
    check_min_index(request);
}

/* ------------------------------------------------------------------ which server responds */

/* Includes the time before forwarding, so that a change of leader does not restart the wait. */
static uint64_t waited_ms(const struct request *request)
{
    const char *before = request->forwarded ? request_header(request, FORWARD_WAITED_HEADER) : NULL;
    return request_age_ms(request) + (before == NULL ? 0 : g_ascii_strtoull(before, NULL, 10));
}

/* False after responding with a problem. */
static bool parse(struct request *request)
{
    request->read.wait_ms = WAIT_DEFAULT_MS;
    request->read.has_index = request_parameter(request, "index") != NULL;
    if (!request_flag(request, "stale", &request->stale)) return false;
    if (!request_flag(request, "redirect", &request->redirect)) return false;
    if (!request_number(request, "index", 0, UINT64_MAX, &request->read.index)) return false;
    if (!request_number(request, "min_index", 0, UINT64_MAX, &request->read.min_index))
        return false;
    if (!request_number(request, "wait_ms", 0, UINT64_MAX, &request->read.wait_ms)) return false;
    request->read.wait_ms = MIN(request->read.wait_ms, LIMIT_WAIT_MS);
    request->read.wait_ms -= MIN(request->read.wait_ms, waited_ms(request));
    return true;
}

void reading_begin(struct request *request)
{
    if (request->target.parameter_count > 0 && !parse(request)) return;
    if (request->route->where == HERE) request->stale = true;
    const struct route *route = request->route;
    bool needs_leader = route->where == ON_LEADER || request->forwarded || request->redirect ||
                        (route->needs_leader != NULL && route->needs_leader(request));
    if (needs_leader && !request->stale) {
        if (forward_unless_leader(request)) return;
    }
    reading_confirm(request, wait_for_min_index);
}
