/* job.h — waits for a job to end, and returns its exit code. */
#ifndef BROOD_CLI_WAIT_JOB_H
#define BROOD_CLI_WAIT_JOB_H

#include "cli/api.h"
#include "cli/options/options.h"

/* The option --wait[=running|completed] of the commands that can start jobs. */
enum wait_option { UNTIL_NOT_GIVEN, UNTIL_DEFAULT, UNTIL_RUNNING, UNTIL_COMPLETED };
option_parser job_parse_wait;
#define OPTION_WAIT(pointer)                                                                       \
    {.parse = job_parse_wait,                                                                      \
     .target = OPTION_TARGET(enum wait_option, pointer),                                           \
     .syntax = OPTION_ATTACHED}

/* Waits for the run that a write has begun, and with `shows_output` prints its output on stdout as
 * it comes. `written` is the response to that write. `timeout_ms` is -1 for no limit. Returns
 * the exit status of the run's process, or if that is 0 or unknown, the exit code of the outcome.
 * Any failure has been reported on stderr. With `is_one_off`, a job that fits on no node is
 * stopped, so that it does not run after its failure was reported. */
int job_await(struct api *api, const char *name, struct api_response *written, int64_t timeout_ms,
              bool shows_output, bool is_one_off);

#endif
