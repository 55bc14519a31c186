/* job_output.h — prints the output of a job that a rollout runs: each line once, in order, after
 * the job's name, and fit for a terminal.
 *
 * The command line sends one request at a time, and must also watch the rollout and its other jobs.
 * It therefore asks for what is new, instead of holding a stream open. */
#ifndef BROOD_CLI_WAIT_JOB_OUTPUT_H
#define BROOD_CLI_WAIT_JOB_OUTPUT_H

#include "cli/api.h"

struct job_output;
/* For the attempts whose epoch is at least `first_epoch`. */
struct job_output *job_output_new(const char *name, uint64_t first_epoch);
void job_output_free(void *output);

/* How much of an attempt's output to print. */
enum job_output_extent {
    OUTPUT_NEW_LINES, /* the lines that are complete */
    OUTPUT_SO_FAR,    /* also an unfinished line, because nothing more will be asked for */
    OUTPUT_TO_END,    /* the attempt has ended; waits for the last of its output */
};
/* Prints on stdout what is new of the attempt with this epoch, after the rest of all earlier ones.
 * Returns whether it has printed anything. If the output cannot be read, it says so once on stderr.
 */
bool job_output_print(struct job_output *output, struct api *api, uint64_t epoch,
                      enum job_output_extent extent);
/* Whether the output of that attempt has been printed to its end. Accepts NULL. */
bool job_output_is_complete(const struct job_output *output, uint64_t epoch);

#endif
