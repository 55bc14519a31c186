/* auth.h — authentication and authorization. Every request passes here before its body is read, and
 * is checked again while it waits. See docs/guides/tokens.md. HTTP thread only. */
#ifndef BROOD_HTTP_AUTH_AUTH_H
#define BROOD_HTTP_AUTH_AUTH_H

#include "http/core/request.h"

/* Once the route is known. Sets caller.admitted or responds, at once or after a wait. */
void auth_enter(struct request *request);
/* Responds with the fault. A 401 or 403 is also counted, logged and perhaps held back. Returns
 * false. */
bool auth_refuse(struct request *request, const struct fault *fault);
/* Is an admitted request still allowed? False after refusing it. */
bool auth_check_again(struct request *request);
/* Is this a dry run by a token that may deploy nothing, on a route that allows that? */
bool auth_is_preview(const struct request *request);
/* Ends the thread's waiting reads and streams that are no longer allowed. */
void auth_review(struct http_thread *thread);

/* Its strings belong to the request. */
Brood__Caller auth_caller(struct request *request);
/* Writes the request's audit line, if it needs one and has none yet. See audit_action. */
void auth_audit(struct request *request, const char *outcome, uint64_t index);
/* At the request's end. */
void auth_leave(struct request *request);

#endif
