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
    {"wrong_cluster", EXIT_FAILED},
    {"rejected", EXIT_FAILED},
    {"throttled", EXIT_FAILED},
    {"internal", EXIT_FAILED},
    {"unknown_outcome", EXIT_FAILED},
    {"overloaded", EXIT_NO_SERVER},
};

static const struct {
    unsigned status;
    enum exit_code exit_code;
} of_statuses[] = {
    {401, EXIT_DENIED},   {403, EXIT_DENIED},    {404, EXIT_NOT_FOUND}, {409, EXIT_CONFLICT},
    {412, EXIT_CONFLICT}, {502, EXIT_NO_SERVER}, {503, EXIT_NO_SERVER}, {504, EXIT_TIMED_OUT},
};

const char *exit_code_meaning(enum exit_code code)
{
    static const char *const meanings[EXIT_CODES] = {
        [EXIT_DONE] = "Success",
        [EXIT_FAILED] = "Failed or refused; for 'brood diff': there are differences",
        [EXIT_USAGE] = "Invalid command line, or a file that cannot be read",
        [EXIT_NOT_FOUND] = "Not found",
        [EXIT_CONFLICT] = "Conflict: name already exists, limit reached, or concurrent change",
        [EXIT_NOT_PLACED] = "A child cannot be placed on any node",
        [EXIT_ROLLOUT_FAILED] = "The rollout failed, is paused or was aborted",
        [EXIT_TIMED_OUT] =
            "Timed out, or the token became invalid; the operation may still complete",
        [EXIT_NO_SERVER] =
            "No server is reachable, there is no leader, or the server is overloaded",
        [EXIT_DENIED] = "Authentication failed or permission denied",
        [EXIT_ROLLED_BACK] = "The rollout was rolled back",
        [EXIT_KILLED] = "Success, but a child did not stop in time and was killed",
        [EXIT_AWAITS_PROMOTION] = "The canaries have passed, and the rollout awaits promotion",
        [EXIT_BLOCKED] = "The drain is blocked, and children still run on the node",
        [EXIT_STATE_LOST] = "Success, but a hand-off failed and a child's state was lost",
    };
    return meanings[code];
}

enum exit_code exit_code_of_outcome(Brood__Verdict__Outcome outcome)
{
    switch (outcome) {
    case OUTCOME(SUCCEEDED):
    case OUTCOME(NOT_TRIED): return EXIT_DONE;
    case OUTCOME(NOT_FOUND): return EXIT_NOT_FOUND;
    case OUTCOME(CONFLICT):
    case OUTCOME(SUPERSEDED): return EXIT_CONFLICT;
    case OUTCOME(UNPLACED): return EXIT_NOT_PLACED;
    case OUTCOME(ROLLOUT_FAILED): return EXIT_ROLLOUT_FAILED;
    case OUTCOME(PENDING):
    case OUTCOME(TIMED_OUT): return EXIT_TIMED_OUT;
    case OUTCOME(ROLLED_BACK): return EXIT_ROLLED_BACK;
    case OUTCOME(KILLED): return EXIT_KILLED;
    case OUTCOME(AWAITS_PROMOTION): return EXIT_AWAITS_PROMOTION;
    case OUTCOME(BLOCKED): return EXIT_BLOCKED;
    case OUTCOME(STATE_LOST): return EXIT_STATE_LOST;
    case OUTCOME(FAILED):
    case OUTCOME(JOB_INTERRUPTED):
    default: return EXIT_FAILED;
    }
}

bool exit_code_is_reached(int code)
{
    return code == EXIT_DONE || code == EXIT_KILLED || code == EXIT_STATE_LOST;
}

static int severity(int code)
{
    switch (code) {
    case EXIT_DONE: return 0;
    case EXIT_KILLED: return 1;
    case EXIT_STATE_LOST: return 2;
    case EXIT_AWAITS_PROMOTION: return 3;
    case EXIT_ROLLED_BACK: return 4;
    case EXIT_ROLLOUT_FAILED: return 6;
    default: return 5;
    }
}

int exit_code_worse(int first, int second)
{
    return severity(second) > severity(first) ? second : first;
}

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
