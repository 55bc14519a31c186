/* alarms.h — what an operator should look at now, as far as this server knows: GET /v1/cluster
 * lists it, and /metrics counts it. */
#ifndef BROOD_HTTP_API_ALARMS_H
#define BROOD_HTTP_API_ALARMS_H

#include "raft_fsm/state.h"

struct http_thread;
/* `code` is one of those in docs/openapi.yaml, and stays; `text` is a sentence that does not. */
typedef void alarm_function(const char *code, const char *text, void *data);
/* Calls `each` for every alarm there is. With the state's read lock held, and the thread's status
 * read anew. */
void alarms_each(struct http_thread *thread, const struct state *state, alarm_function *each,
                 void *data);

#endif
