/* child_wait.h — ?wait=running|stopped&timeout_ms=N&stable_ms=N: holds the response until a child
 * has reached that state, or reports why it cannot. HTTP thread only. */
#ifndef BROOD_HTTP_API_CHILD_WAIT_H
#define BROOD_HTTP_API_CHILD_WAIT_H

#include "http/request.h"
#include "raft_fsm/store/state.h"

/* Reads the parameters, before anything is written; with ?wait they become the request's data. A
 * DELETE waits until the child is gone, whatever the value; a GET only for "running". False after
 * responding with a problem. */
bool child_wait_parse(struct request *request);
/* After child_wait_parse: is there anything to wait for? Never in a dry run. */
bool child_wait_is_requested(const struct request *request);
/* After child_wait_parse: also wait for a move that waits for its availability budget. */
void child_wait_include_move(struct request *request);

/* Waits for the child arguments[0] as `written` by this request (NULL: as it is now), then calls
 * `reached` with `status`. Otherwise responds with 409 if the child cannot get there or another
 * request has changed it, 504 after the timeout, 404 if it is gone. */
void child_wait_start(struct request *request, const struct child_record *written, unsigned status,
                      void (*reached)(struct request *request, unsigned status));

#endif
