/* process.h — a child from its clone (start.c) to the proof that nothing of it lives. */
#ifndef BROOD_AGENT_WARDEN_PROCESS_H
#define BROOD_AGENT_WARDEN_PROCESS_H

#include "agent/warden/table.h"

/* It has been cloned. */
void child_begin(struct child *child, pid_t pid);
/* It never lived, and nothing of it does; it is remembered all the same, for an agent that does not
 * hear of it now. */
void child_fail(struct child *child, enum warden_step step, int error);
void child_forget(const struct warden_identity *identity);

/* Its cgroup.events has changed. */
void child_heed_events(struct child *child);
/* A process was reaped: the main process of a child (true), or another one. `code` is -1 when a
 * signal ended it. */
bool child_heed_end(pid_t pid, int code, int signal);
/* Where no cgroup tells when a session is empty, it is asked now and then. */
void child_heed_tick(uint64_t now_ms);

/* Kills all processes of it. */
void child_kill(struct child *child);
/* It lives though it was killed: tells that, once. */
void child_complain(struct child *child);
/* How many live, or have not been proved dead. */
unsigned child_live_count(void);
/* Closes all its descriptors. */
void child_close(struct child *child);
/* Closes one, unless it is -1, which it becomes. */
void child_close_one(int *descriptor);

#endif
