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
    /* The run to follow, and the create_index of its child. 0: the newest run, as soon as no run of
     * an older spec is in progress. */
    uint64_t run, create_index;
    int64_t timeout_ms; /* INT64_MAX: none */
    int failure_code;   /* if not 0: the exit code of every failure; that of a success is 0 */
    bool shows_output;  /* on stdout, as it comes */
};

/* Returns the exit code of the run (see job_exit_code); if that is unknown, an enum exit_code. Any
 * failure has been reported on stderr. `response` has the child's last JSON. */
int job_await(struct api *api, const struct job *job, struct api_response *response);

/* Reads one run of a child into `response`. False, with the error there, if it is not kept. */
bool job_get_run(struct api *api, const char *name, uint64_t number, struct api_response *response);

/* Pure. The exit code of a run's process, 128 + N when signal N ended it; -1 if the run has not
 * ended. It is 0 only for a run that has succeeded. */
int job_exit_code(const cJSON *run);

#endif
