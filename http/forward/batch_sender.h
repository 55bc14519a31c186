/* batch_sender.h — a follower forwards concurrent writes to the leader in one HTTP request. HTTP
 * thread only.
 *
 * A batch is answered when its slowest write is. So it holds only short writes of one caller to one
 * route, and no caller ever waits for another. Only the wake-ups of calls share their batches,
 * because a call waits for its worker's record, and not for that answer. */
#ifndef BROOD_HTTP_FORWARD_BATCH_SENDER_H
#define BROOD_HTTP_FORWARD_BATCH_SENDER_H

#include "http/core/batch_format.h"
#include "http/core/request.h"
#include "lib/client/call.h"

/* `response` is the leader's response to this write. If it is NULL, `whole` says what happened to
 * the batch. Both are valid during the call. */
typedef void batch_done(struct request *request, const struct batch_item *response,
                        const struct call_response *whole);

/* Whether the request is a client's small write that waits for nothing but its commit. */
bool batch_accepts(const struct request *request);
/* Sends a copy of `item` to the current leader at once, or after a short wait for the response to
 * the previous batch. Calls `done` once, from
 * the loop, unless request_stop_waiting comes first; the write may then still be sent. */
void batch_send(struct request *request, const struct batch_item *item, batch_done *done);

#endif
