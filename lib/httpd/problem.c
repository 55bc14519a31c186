#include "lib/httpd/problem.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include <string.h>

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

char *problem_describe_refusal(unsigned status, const char *body)
{
    g_autoptr(cJSON) problem = json_parse(body, strlen(body), &(struct fault){0});
    const char *detail = json_string(problem, "detail");
    g_autofree char *shown = g_strescape(detail != NULL ? detail : "no reason is given", NULL);
    return g_strdup_printf("it refuses with status %u: %.200s", status, shown);
}
