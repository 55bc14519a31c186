/* process_watch.h — finds the processes of this node that run replaced code, or cannot be killed.
 *
 * Every five seconds, another thread examines the agent, the warden and a share of the children, so
 * that each child has its turn within about five minutes. A dead file server can block that thread,
 * which delays nothing else. All calls and hooks run in the loop thread. */
#ifndef BROOD_AGENT_USAGE_PROCESS_WATCH_H
#define BROOD_AGENT_USAGE_PROCESS_WATCH_H

#include "agent/life/decide/manager.h"
#include <uv.h>

/* Arguments are borrowed. */
struct process_watch_hooks {
    void *data;
    /* process_watch_replaced_file has a new result for this child. */
    void (*child_changed)(const char *name, void *data);
    /* Called periodically with the current findings, which may be empty. */
    void (*findings)(const Brood__ProcessFindings *findings, void *data);
};

struct process_watch;
/* Borrows `manager`, and copies `hooks`. */
struct process_watch *process_watch_open(uv_loop_t *loop, const struct manager *manager,
                                         const struct process_watch_hooks *hooks);
/* Does not wait for a round in progress. The loop must run once more to free it. Accepts NULL. */
void process_watch_close(struct process_watch *watch);

/* Begins to watch; call it once. `cgroup` is as in struct process_owner. */
void process_watch_start(struct process_watch *watch, const char *cgroup);

/* A replaced file that this start of the child runs, or NULL. Valid until the loop continues. */
const char *process_watch_replaced_file(const struct process_watch *watch,
                                        const Brood__ChildStatus *status);

#endif
