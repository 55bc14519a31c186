/* output.h — what children write while no agent reads it. A pipe that is full would make its child
 * wait: it is emptied, and the agent is told how much of the output is lost.
 *
 * Who asks a pipe for its size, or reads it, waits for whoever is writing to it; and one that
 * writes what lies in a file of a dead file server does so for ever. So the warden only polls
 * pipes. A process of its own empties them: should it get stuck, nothing is fenced any later. */
#ifndef BROOD_AGENT_WARDEN_OUTPUT_H
#define BROOD_AGENT_WARDEN_OUTPUT_H

#include "agent/warden/table.h"

/* False: `errno` says why. */
bool output_open(void);
/* To be called whenever the timer comes. */
void output_on_tick(uint64_t now_ms);
/* Whether it was that process which ended. */
bool output_on_end(pid_t pid);
/* Brings `child->lost` up to date. */
void output_count(struct process *process);
/* Whether some of its output was not read yet. */
bool output_waits(const struct process *process);

#endif
