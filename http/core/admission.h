/* admission.h — applies the rules of fair_share.h to the requests of one HTTP thread.
 *
 * Requests of agents and servers run at once, and are never refused. Clients get a few milliseconds
 * in each turn of the loop, and what does not fit is queued. HTTP thread only. */
#ifndef BROOD_HTTP_CORE_ADMISSION_H
#define BROOD_HTTP_CORE_ADMISSION_H

#include "http/core/request.h"

/* The handles are closed with all others of the thread's loop; admission_clear follows. */
void admission_open(struct http_thread *thread);
void admission_clear(struct http_thread *thread);
/* Every few seconds: refuses what has been queued for too long, and reserves connections for the
 * current number of nodes. */
void admission_tick(struct http_thread *thread);

/* Counts a request towards its client, before the body is read. Call it when auth_enter has
 * admitted the request, and when auth_enter makes it wait. Responds with 429 if the client has no
 * room. */
void admission_enter(struct request *request);
/* Responds with 429, and reports that the client has too many `what`, which is static. Only for a
 * request that has had no effect. */
void admission_refuse(struct request *request, const char *what);

/* The client has left. Returns whether the request had a queued step, which is dropped if it may
 * be. */
bool admission_drop(struct request *request);

#endif
