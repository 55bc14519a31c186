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

struct job {
    const char *name;
    int64_t timeout_ms; /* INT64_MAX: none */
    bool shows_output;  /* on stdout, as it comes */
    /* Of the previous run under this name, to tell it from this one; 0 and NULL: there was none. */
    uint64_t former_epoch;
    const char *former_end;
};

/* Returns the job's own exit code, 128 + N when signal N ended it; or why that is not known, one of
 * enum exit_code. What is not 0 has been explained on stderr. `response` has the child's last
 * JSON. */
int job_await(struct api *api, const struct job *job, struct api_response *response);

/* Pure. Has this process of it ended, so that it writes nothing more? `child` may be NULL. */
bool job_epoch_is_over(const cJSON *child, uint64_t epoch);

/* Pure. When a child has ended last; NULL: it has not. Borrowed from it. */
const char *job_last_end(const cJSON *child);

/* Pure. How the child has ended since `before`, the time of its last end then (or NULL); -1: it has
 * not run since. One that was stopped, or has failed, is no success, whatever its exit code. */
int job_exit_code(const cJSON *child, const char *before);

#endif
