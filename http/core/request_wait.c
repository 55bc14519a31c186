#include "http/core/request_wait.h"

#include "http/forward/batch_sender.h"
#include "http/http_thread.h"

static void call_woken(struct request *request)
{
    void (*woken)(struct request *, enum wake_reason) = request->wait.woken;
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
    if (has_costly_steps(request)) admission_run(request, call_woken);
    else call_woken(request);
}

void request_wait(struct request *request,
                  void (*woken)(struct request *request, enum wake_reason reason))
{
    g_assert(woken != NULL);
    /* The new wait replaces one that has fired but is still queued. */
    if (!request->response.streaming && request->ticket.run == call_woken)
        admission_cancel(request);
    request->wait.woken = woken;
    request->waited = true;
    waiters_add(request->thread->waiters, &request->wait.waiter);
    http_thread_arm_waiters(request->thread);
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
    else if (has_costly_steps(request)) admission_run(request, call_finished);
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
    if (!request->response.streaming) admission_cancel(request);
    struct pending_operation *pending = g_steal_pointer(&request->wait.operation);
    if (pending != NULL && pending->is_back) free_operation(pending);
    else if (pending != NULL) pending->request = NULL;
    request_cancel_call(request);
    batch_leave(request);
    if (request->wait.cancel != NULL) {
        void (*cancel)(struct request *) = request->wait.cancel;
        request->wait.cancel = NULL;
        cancel(request);
    }
}
