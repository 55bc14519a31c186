/* request_wait.h — lets a request wait for an event, a time or another thread. HTTP thread only. */
#ifndef BROOD_HTTP_CORE_REQUEST_WAIT_H
#define BROOD_HTTP_CORE_REQUEST_WAIT_H

#include "http/core/request.h"

/* Waits for `request->wait.waiter.interest` (with .after and .deadline_ms set), then calls `woken`.
 */
void request_wait(struct request *request, request_woken *woken);
/* Calls `then` at this time of the loop; sooner if the client leaves, or events are missed. */
void request_wait_until(struct request *request, uint64_t deadline_ms, request_step *then);
/* Long waits end on a grid: libmicrohttpd walks all suspended connections to resume one. */
#define WAIT_GRID_MS 50
/* The same after `pause_ms`, which is shortened to end on the grid if it is long. */
void request_pause(struct request *request, uint64_t pause_ms, request_step *then);

/* For the thread: the request's waiter has fired. Calls `woken` in the client's turn. */
void request_wake(struct request *request, enum wake_reason reason);
/* The same for each waiter in `woken`, which is emptied. */
void request_wake_all(GPtrArray *woken, enum wake_reason reason);
/* For the thread: the next deadline of its waiters may have moved. */
void request_arm_timer(struct http_thread *thread);
/* For the thread: the operation has come back. Takes ownership of it, and calls its `finished`. */
void request_finish_operation(struct pending_operation *pending);

/* Requests a barrier or a lease from the control plane. `finished` is called in this thread, and
 * the operation is cleared when it returns. */
typedef void (*operation_finished)(struct request *request, struct operation *operation);
void request_barrier(struct request *request, operation_finished finished);
void request_renew(struct request *request, const char *node, const Brood__LeaseRequest *renewal,
                   operation_finished finished);

/* The same for work of any other thread, which ends it by calling the operation's `done`. */
struct operation *request_start_operation(struct request *request, operation_finished finished);

/* Cancels request->wait.call, if any. Its `done` callback then finds request->wait.call NULL. */
void request_cancel_call(struct request *request);
/* Cancels everything that would call back. */
void request_stop_waiting(struct request *request);

#endif
