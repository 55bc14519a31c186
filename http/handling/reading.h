/* reading.h — the consistency of reads (?stale, ?min_index) and blocking queries (?index). HTTP
 * thread only.
 *
 * Unless a read has ?stale, the server first has a quorum confirm that its state is current, which
 * makes the read linearizable. See docs/design/consensus.md#reads. */
#ifndef BROOD_HTTP_HANDLING_READING_H
#define BROOD_HTTP_HANDLING_READING_H

#include "http/core/request.h"

/* Waits as the parameters require, then calls the route's handler; or forwards the read; or
 * responds with a problem. */
void reading_begin(struct request *request);
/* A route's `interest` that is its `waiter` and `topics`, for the name in the path if any. */
bool reading_interest(struct request *request, struct waiter_interest *interest);
/* Calls `then` with WAKE_EVENT once this server has every write that was acknowledged before this
 * call; at once for a write or a ?stale read. If that cannot be confirmed, the request goes to
 * forward_unconfirmed_read instead. */
void reading_confirm(struct request *request, request_woken *then);
/* As request_wait, for a change of the state. If this server stops receiving changes, a
 * linearizable read goes to forward_unconfirmed_read instead. That takes up to two ticks, so call
 * reading_confirm before concluding from WAKE_TIME that nothing has changed. */
void reading_wait(struct request *request, request_woken *woken);
/* Call every few seconds. Checks that this server keeps up with the leader while reads wait. */
void reading_tick(struct http_thread *thread);

/* Was this index lost in a recovery (raft_fsm/store/era.h)? If so, responds with 409 `conflict`:
 * the client must start over. `field` names the parameter. */
bool reading_refuses_lost(struct request *request, uint64_t index, const char *field);

/* Calls `then` if the cluster has reached `index`; otherwise responds with 409 `ahead`, because the
 * client would wait for ever. A leader decides after a barrier; a follower may just be behind, so
 * it waits a little. `field` names the parameter. */
void reading_check_index(struct request *request, uint64_t index, const char *field,
                         request_step *then);

#endif
