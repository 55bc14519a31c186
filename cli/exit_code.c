#include "cli/exit_code.h"
#include <stddef.h>
#include <string.h>

static const struct {
    const char *code;
    enum exit_code exit_code;
} of_codes[] = {
    {"unauthorized", EXIT_DENIED},
    {"forbidden", EXIT_DENIED},
    {"not_found", EXIT_NOT_FOUND},
    {"exists", EXIT_CONFLICT},
    {"conflict", EXIT_CONFLICT},
    {"limit", EXIT_CONFLICT},
    {"ahead", EXIT_CONFLICT},
    {"precondition", EXIT_CONFLICT},
    {"no_leader", EXIT_NO_SERVER},
    {"unavailable", EXIT_NO_SERVER},
    {"timeout", EXIT_TIMED_OUT},
    {"invalid", EXIT_FAILED},
    {"gone", EXIT_FAILED},
    {"not_allowed", EXIT_FAILED},
    {"too_large", EXIT_FAILED},
    {"unsupported", EXIT_FAILED},
    {"throttled", EXIT_FAILED},
    {"internal", EXIT_FAILED},
    {"unknown_outcome", EXIT_FAILED},
};

static const struct {
    unsigned status;
    enum exit_code exit_code;
} of_statuses[] = {
    {401, EXIT_DENIED},   {403, EXIT_DENIED},    {404, EXIT_NOT_FOUND}, {409, EXIT_CONFLICT},
    {412, EXIT_CONFLICT}, {503, EXIT_NO_SERVER}, {504, EXIT_TIMED_OUT},
};

enum exit_code exit_code_of_problem(const char *code, unsigned status)
{
    if (code != NULL) {
        for (size_t i = 0; i < sizeof of_codes / sizeof of_codes[0]; i++)
            if (strcmp(code, of_codes[i].code) == 0) return of_codes[i].exit_code;
    }
    if (status >= 200 && status < 400) return EXIT_DONE;
    for (size_t i = 0; i < sizeof of_statuses / sizeof of_statuses[0]; i++)
        if (status == of_statuses[i].status) return of_statuses[i].exit_code;
    return EXIT_FAILED;
}

bool problem_is_of_server(const char *code, unsigned status)
{
    if (code == NULL) return status == 503;
    return strcmp(code, "no_leader") == 0 || strcmp(code, "unavailable") == 0;
}
