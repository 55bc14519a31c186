/* start.h — takes the agent's messages. A start is admitted, cloned, and watched until its exec
 * here; the others are passed on. */
#ifndef BROOD_WARDEN_START_H
#define BROOD_WARDEN_START_H

#include "warden/process_table.h"
#include "warden/request_check.h"

/* Opens what all starts share. False: `errno` says why. */
bool start_open(void);
/* Checks a message of the agent (request.h), carries it out and returns its kind; WARDEN_SERVING
 * and WARDEN_SHUTDOWN are left to the caller. A malformed one is logged, and 0 returned. */
uint32_t dispatch(void *message, size_t size);
/* Carries out a well-formed start in the entry of an ended process that has no descriptors. */
void start_in_place_of(struct process *process, struct warden_start *start);
/* From now on nothing is started. */
void start_refuse_all(void);
bool start_refuses_all(void);
/* Reads the outcome pipe. `dead`: the process was reaped, so nothing more can come. */
void start_on_outcome(struct process *process, bool dead);
/* Closes the ends of the pipes that are the new process's own. */
void start_close_given(struct process *process);

#endif
