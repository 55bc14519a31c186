/* exit_code.h — the program's exit codes; scripts rely on these numbers. Pure. */
#ifndef BROOD_CLI_EXIT_CODE_H
#define BROOD_CLI_EXIT_CODE_H

#include "lib/model/outcome.h"

enum exit_code {
    EXIT_DONE = 0,
    EXIT_FAILED = 1,
    EXIT_USAGE = 2,
    EXIT_NOT_FOUND = 3,
    EXIT_CONFLICT = 4,
    EXIT_NOT_PLACED = 5,
    EXIT_ROLLOUT_FAILED = 6,
    EXIT_TIMED_OUT = 7,
    EXIT_NO_SERVER = 8, /* no leader, no server reached, or overloaded */
    EXIT_DENIED = 9,
    EXIT_ROLLED_BACK = 10,
    EXIT_KILLED = 11, /* done, but a child did not end in time and was killed */
    EXIT_AWAITS_PROMOTION = 12,
    EXIT_BLOCKED = 13,
    EXIT_STATE_LOST = 14,
    EXIT_CODES
};

/* What it means, for --help and the man page. Static. */
const char *exit_code_meaning(enum exit_code code);

enum exit_code exit_code_of_outcome(Brood__Verdict__Outcome outcome);
/* Whether the requested state was reached: EXIT_DONE, EXIT_KILLED or EXIT_STATE_LOST. */
bool exit_code_is_reached(int code);
/* The exit code of a command with two results. Of two equally bad ones, it is the first. */
int exit_code_worse(int first, int second);

/* The exit code for a problem document's code, such as "not_found"; where that is unknown or NULL,
 * for the HTTP status. */
enum exit_code exit_code_of_problem(const char *code, unsigned status);
/* Whether another server, or the same one a little later, may respond differently. */
bool problem_is_of_server(const char *code, unsigned status);

#endif
