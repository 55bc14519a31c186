/* output_drain.h — discards children's output while no agent reads it, so that a full pipe does not
 * block them. The agent is notified of how much was lost.
 *
 * Reading a pipe, or asking for its size, takes a lock that a writer may hold forever (when it
 * writes from a file on a dead server). So the warden only polls, and a forked process empties the
 * pipes. If that gets stuck, the fence is not delayed. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_OUTPUT_DRAIN_H
#define BROOD_AGENT_HELPERS_WARDEN_OUTPUT_DRAIN_H

#include "agent/helpers/warden/process_table.h"

/* False with errno. */
bool output_open(void);
/* Call whenever the timer fires. */
void output_on_tick(uint64_t now_ms);
/* Was the reaped `pid` the emptier? */
bool output_on_end(pid_t pid);
/* Updates `process->end->lost`. */
void output_count(struct process *process);
/* Whether some of its output was not read yet. */
bool output_waits(const struct process *process);

#endif
