/* process_watch.h — finds the processes of this node that run replaced code, or cannot be killed.
 *
 * Every five seconds, another thread examines the agent, the warden and a share of the children, so
 * that each child has its turn within about five minutes. A dead file server can block that thread,
 * which delays nothing else. All calls, and `changed`, run in the loop thread. */
#ifndef BROOD_AGENT_USAGE_PROCESS_WATCH_H
#define BROOD_AGENT_USAGE_PROCESS_WATCH_H

#include "agent/life/decide/manager.h"
#include "agent/session/session.h"

struct process_watch;
/* Borrows its arguments. The session's renewals carry the findings. `changed` is called when
 * process_watch_replaced_file has a new result for a child. */
struct process_watch *process_watch_open(uv_loop_t *loop, const struct manager *manager,
                                         const struct session *session,
                                         void (*changed)(const char *name, void *data), void *data);
/* Does not wait for a round in progress. The loop must run once more to free it. Accepts NULL. */
void process_watch_close(struct process_watch *watch);

/* Begins to watch; call it once. `cgroup` is as in struct process_owner. */
void process_watch_start(struct process_watch *watch, const char *cgroup);

/* A replaced file that this start of the child runs, or NULL. Valid until the loop continues. */
const char *process_watch_replaced_file(const struct process_watch *watch,
                                        const Brood__ChildStatus *status);

#endif
