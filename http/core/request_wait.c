#include "http/core/request_wait.h"

#include "http/core/thread_state.h"

static void call_woken(struct request *request)
{
    request_woken *woken = request->wait.woken;
    request->wait.woken = NULL;
    woken(request, request->wait.reason);
}

/* Whether the request's further steps go through the queue. Those of a message are cheap, and a
 * stream does its work in its reader. */
static bool has_costly_steps(const struct request *request)
{
    if (request->phase != REQUEST_HANDLING || !request->caller.admitted ||
        request->response.status != 0)
        return false;
    return !request->route->delivers && !route_can_follow(request->route);
}

void request_wake(struct request *request, enum wake_reason reason)
{
    request->wait.reason = reason;
    if (has_costly_steps(request)) request_run(request, call_woken);
    else call_woken(request);
}

static void on_wait_timer(uv_timer_t *timer);

void request_wake_all(GPtrArray *woken, enum wake_reason reason)
{
    EACH_POINTER (struct waiter, waiter, woken)
        request_wake(waiter->data, reason);
    g_ptr_array_set_size(woken, 0);
}

void request_arm_timer(struct http_thread *thread)
{
    uint64_t deadline_ms = waiters_deadline_ms(thread->waiters);
    uint64_t now_ms = uv_now(&thread->loop);

    if (deadline_ms == UINT64_MAX) {
        uv_timer_stop(&thread->wait_timer);
    } else {
        uv_timer_start(&thread->wait_timer, on_wait_timer,
                       deadline_ms > now_ms ? deadline_ms - now_ms : 0, 0);
    }
}

static void on_wait_timer(uv_timer_t *timer)
{
    struct http_thread *thread = timer->data;
    g_autoptr(GPtrArray) woken = g_ptr_array_new();

    waiters_wake_due(thread->waiters, uv_now(&thread->loop), woken);
    request_wake_all(woken, WAKE_TIME);
    request_arm_timer(thread);
}

void request_wait(struct request *request, request_woken *woken)
{
    g_assert(woken != NULL);
    /* The new wait replaces one that has fired but is still queued. */
    if (!request->response.streaming && request->ticket.run == call_woken) request_dequeue(request);
    request->wait.woken = woken;
    request->waited = true;
    waiters_add(request->thread->waiters, &request->wait.waiter);
    request_arm_timer(request->thread);
}

static void on_time(struct request *request, enum wake_reason reason)
{
    (void)reason;
    request->wait.then(request);
}

void request_wait_until(struct request *request, uint64_t deadline_ms, request_step *then)
{
    request->wait.waiter.interest = (struct waiter_interest){.kind = WAITER_TIME, .state = -1};
    request->wait.waiter.deadline_ms = deadline_ms;
    request->wait.then = then;
    request_wait(request, on_time);
}

void request_pause(struct request *request, uint64_t pause_ms, request_step *then)
{
    uint64_t deadline_ms = http_thread_now_ms(request->thread) + pause_ms;
    if (pause_ms >= 2 * WAIT_GRID_MS) deadline_ms -= deadline_ms % WAIT_GRID_MS;
    request_wait_until(request, deadline_ms, then);
}

static void free_operation(struct pending_operation *pending)
{
    apply_result_clear(&pending->operation.result);
    g_free(pending);
}

static void call_finished(struct request *request)
{
    struct pending_operation *pending = g_steal_pointer(&request->wait.operation);
    pending->finished(request, &pending->operation);
    free_operation(pending);
}

void request_finish_operation(struct pending_operation *pending)
{
    struct request *request = pending->request;
    pending->is_back = true;
    if (request == NULL) free_operation(pending);
    else if (has_costly_steps(request)) request_run(request, call_finished);
    else call_finished(request);
}

/* In the control plane's loop. */
static void operation_done(struct operation *operation)
{
    struct pending_operation *pending = (struct pending_operation *)operation;
    struct http_thread *thread = pending->thread;

    g_mutex_lock(&thread->mutex);
    if (thread->closed) {
        g_mutex_unlock(&thread->mutex);
        free_operation(pending);
        return;
    }
    pending->next = NULL;
    if (thread->done_last != NULL) {
        thread->done_last->next = pending;
    } else {
        thread->done_first = pending;
        uv_async_send(&thread->async);
    }
    thread->done_last = pending;
    g_mutex_unlock(&thread->mutex);
}

struct operation *request_start_operation(struct request *request, operation_finished finished)
{
    struct pending_operation *pending = g_new0(struct pending_operation, 1);

    g_assert(request->wait.operation == NULL);
    pending->operation.done = operation_done;
    pending->thread = request->thread;
    pending->request = request;
    pending->finished = finished;
    request->wait.operation = pending;
    return &pending->operation;
}

void request_barrier(struct request *request, operation_finished finished)
{
    struct operation *operation = request_start_operation(request, finished);
    request->suspension.linger_until_ms = http_thread_now_ms(request->thread) + HTTP_LINGER_MS;
    proposals_barrier(request->thread->plane->proposals, operation);
}

void request_renew(struct request *request, const char *node, const Brood__LeaseRequest *renewal,
                   operation_finished finished)
{
    proposals_renew(request->thread->plane->proposals, request_start_operation(request, finished),
                    node, renewal);
}

void request_cancel_call(struct request *request)
{
    if (request->wait.call != NULL) client_cancel(g_steal_pointer(&request->wait.call));
}

void request_stop_waiting(struct request *request)
{
    waiters_remove(request->thread->waiters, &request->wait.waiter);
    request->wait.woken = NULL;
    if (!request->response.streaming) request_dequeue(request);
    struct pending_operation *pending = g_steal_pointer(&request->wait.operation);
    if (pending != NULL && pending->is_back) free_operation(pending);
    else if (pending != NULL) pending->request = NULL;
    request_cancel_call(request);
    if (request->batch.outgoing != NULL) request->batch.leave(request);
    if (request->wait.cancel != NULL) {
        request_step *cancel = request->wait.cancel;
        request->wait.cancel = NULL;
        cancel(request);
    }
}
