#include "lib/httpd/problem.h"

#include <glib.h>

Brood__Problem problem_from_fault(const struct fault *fault)
{
    g_autofree char *type = g_strconcat("urn:brood:problem:", fault_code_name(fault->code), NULL);
    Brood__Problem problem = BROOD__PROBLEM__INIT;
    problem.type = (char *)g_intern_string(type);
    problem.title = (char *)fault_title(fault->code);
    problem.status = fault_http_status(fault->code);
    problem.detail = (char *)fault->detail;
    problem.code = (char *)fault_code_name(fault->code);
    problem.field = (char *)fault->field;
    problem.retryable = fault->retryable || fault_retryable(fault->code);
    problem.request_id = (char *)"";
    return problem;
}
