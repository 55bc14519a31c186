/* start.h — a child's start: admitted, cloned, and watched until its exec. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_START_H
#define BROOD_AGENT_HELPERS_WARDEN_START_H

#include "agent/helpers/warden/process_table.h"
#include "agent/helpers/warden/request_check.h"

/* Opens what all starts share. False with errno. */
bool start_open(void);
/* Carries out a WARDEN_START. */
void start_child(const struct warden_start *start, const struct request_strings *strings);
/* From now on nothing is started. */
void start_refuse_all(void);
/* Reads the outcome pipe. `dead`: the process was reaped, so nothing more can come. */
void start_on_outcome(struct process *process, bool dead);
/* Closes the ends of the pipes that are the new process's own. */
void start_close_given(struct process *process);

#endif
