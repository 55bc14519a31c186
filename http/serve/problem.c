#include "http/serve/problem.h"

#include <glib.h>

static const char *const titles[FAULT_CODES] = {
    [FAULT_INVALID] = "The request is invalid",
    [FAULT_UNAUTHORIZED] = "Who is asking is unknown",
    [FAULT_FORBIDDEN] = "The request is not permitted",
    [FAULT_NOT_FOUND] = "Not found",
    [FAULT_NOT_ALLOWED] = "The method is not allowed here",
    [FAULT_EXISTS] = "The name is taken",
    [FAULT_CONFLICT] = "The request does not fit the present state",
    [FAULT_LIMIT] = "A limit is reached",
    [FAULT_AHEAD] = "The index is above the present one",
    [FAULT_GONE] = "No longer kept",
    [FAULT_PRECONDITION] = "The precondition does not hold",
    [FAULT_TOO_LARGE] = "The request is too large",
    [FAULT_UNSUPPORTED] = "The content type is not supported",
    [FAULT_WRONG_CLUSTER] = "The server belongs to another cluster",
    [FAULT_THROTTLED] = "Too many requests",
    [FAULT_INTERNAL] = "The server failed",
    [FAULT_NO_LEADER] = "The cluster has no leader at the moment",
    [FAULT_UNAVAILABLE] = "The server cannot do this at the moment",
    [FAULT_UNKNOWN_OUTCOME] = "The outcome is unknown",
    [FAULT_TIMEOUT] = "The time limit has passed",
};

Brood__Problem problem_from_fault(const struct fault *fault)
{
    g_assert(fault->code > FAULT_NONE && fault->code < FAULT_CODES);
    g_autofree char *type = g_strconcat("urn:brood:problem:", fault_code_name(fault->code), NULL);
    Brood__Problem problem = BROOD__PROBLEM__INIT;
    problem.type = (char *)g_intern_string(type);
    problem.title = (char *)titles[fault->code];
    problem.status = fault_http_status(fault->code);
    problem.detail = (char *)fault->detail;
    problem.code = (char *)fault_code_name(fault->code);
    problem.field = (char *)fault->field;
    problem.retryable = fault->retryable || fault_retryable(fault->code);
    problem.request_id = (char *)"";
    return problem;
}
