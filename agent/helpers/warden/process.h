/* process.h — one start of a child, from its clone (start.c) to the proof that all its processes
 * have ended. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_PROCESS_H
#define BROOD_AGENT_HELPERS_WARDEN_PROCESS_H

#include "agent/helpers/warden/process_table.h"

/* Sets its state, and notes that in the trace. */
void process_enter(struct process *process, enum process_state state);
/* It has been cloned. */
void process_begin(struct process *process, pid_t pid);
/* The start has failed. The entry stays, in case the agent is down. */
void process_fail(struct process *process, enum warden_step step, int error);
void process_forget(const struct warden_identity *identity);

/* Its cgroup.events has changed. */
void process_on_events(struct process *process);
/* A process was reaped: the main process of a child (true), or another one. `code` is -1 when a
 * signal ended it. */
bool process_on_end(pid_t pid, int code, int signal);
/* Kills and polls processes that are outside a cgroup, closes drained pipes, and reports unkillable
 * processes. */
void process_on_tick(uint64_t now_ms);

/* Kills all processes of it. */
void process_kill(struct process *process);
/* Reports, once, that it has survived SIGKILL. */
void process_report_unkillable(struct process *process);
/* How many live, or have not been proved dead. */
unsigned process_live_count(void);
/* Closes all its descriptors. */
void process_close(struct process *process);
/* Closes the descriptor unless it is -1, and sets it to -1. */
void process_close_one(int *descriptor);

#endif
