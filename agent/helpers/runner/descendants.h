/* descendants.h — the descendants of a process, as /proc lists them. The runner is a subreaper, so
 * all processes of its child are below it. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_DESCENDANTS_H
#define BROOD_AGENT_HELPERS_RUNNER_DESCENDANTS_H

#include <glib.h>
#include <sys/types.h>

/* Returns an array of pid_t, with parents before their children and older siblings first. Free it
 * with g_array_unref. */
GArray *descendants_of(pid_t pid);
/* Counts only direct children. */
unsigned descendants_count_children(pid_t pid);
bool descendants_have(const GArray *pids, pid_t pid);
/* One that is forked meanwhile may be missed. */
void descendants_signal(pid_t pid, int number);
/* "nginx (pid 7) and 2 more", for g_free; NULL if there are none. */
char *descendants_describe(pid_t pid);

#endif
