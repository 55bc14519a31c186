/* oom_watch.h — notices when the kernel kills one of a child's processes for lack of memory, and
 * the child runs on (docs/design/processes.md#out-of-memory).
 *
 * It reads one counter of the machine twice a second. Only after a kill does another thread examine
 * the children. All calls, and `exceeded`, run in the loop thread. */
#ifndef BROOD_AGENT_USAGE_OOM_WATCH_H
#define BROOD_AGENT_USAGE_OOM_WATCH_H

#include "agent/life/decide/manager.h"
#include <uv.h>

struct oom_watch;
/* Borrows `manager`. `exceeded` gets a borrowed text for ChildStatus.exceeded_limit. */
struct oom_watch *oom_watch_open(uv_loop_t *loop, const struct manager *manager,
                                 void (*exceeded)(const char *name, const char *text, void *data),
                                 void *data);
/* Begins to watch. `cgroup` is the parent of the children's cgroups, or NULL. */
void oom_watch_start(struct oom_watch *watch, const char *cgroup);
/* Freed by the loop. Accepts NULL. */
void oom_watch_close(struct oom_watch *watch);

/* Whether the main process was seen running after all the kills that its exit counts. */
bool oom_watch_has_outlived(const struct oom_watch *watch, const struct warden_exited *exit);

#endif
