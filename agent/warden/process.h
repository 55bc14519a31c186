/* process.h — a child from its clone (start.c) to the proof that nothing of it lives. */
#ifndef BROOD_AGENT_WARDEN_PROCESS_H
#define BROOD_AGENT_WARDEN_PROCESS_H

#include "agent/warden/table.h"

/* It has been cloned. */
void process_begin(struct process *process, pid_t pid);
/* It never lived, and nothing of it does; it is remembered all the same, for an agent that does not
 * hear of it now. */
void process_fail(struct process *process, enum warden_step step, int error);
void process_forget(const struct warden_identity *identity);

/* Its cgroup.events has changed. */
void process_on_events(struct process *process);
/* A process was reaped: the main process of a child (true), or another one. `code` is -1 when a
 * signal ended it. */
bool process_on_end(pid_t pid, int code, int signal);
/* Where no cgroup tells when a session is empty, it is asked now and then. */
void process_on_tick(uint64_t now_ms);

/* Kills all processes of it. */
void process_kill(struct process *process);
/* It lives though it was killed: tells that, once. */
void process_report_unkillable(struct process *process);
/* How many live, or have not been proved dead. */
unsigned process_live_count(void);
/* Closes all its descriptors. */
void process_close(struct process *process);
/* Closes one, unless it is -1, which it becomes. */
void process_close_one(int *descriptor);

#endif
