/* problem.h — problem documents (RFC 9457), the body of every error response. Pure. */
#ifndef BROOD_HTTP_SERVE_PROBLEM_H
#define BROOD_HTTP_SERVE_PROBLEM_H

#include "lib/model/fault.h"
#include "lib/model/schema/api.pb-c.h"

#define PROBLEM_CONTENT_TYPE "application/problem+json"

/* The document that describes `fault`, with an empty request_id. It borrows from `fault`, and is
 * not freed. */
Brood__Problem problem_from_fault(const struct fault *fault);

/* Describes an agent's response to an upgrade request, whose `body` is untrusted. For g_free. */
char *problem_describe_refusal(unsigned status, const char *body);

#endif
