/* escaped.h — finds a child's processes that have left its cgroup, as container runtimes do.
 *
 * The warden is a subreaper. So once a main process is reaped, each of its remaining descendants is
 * an orphan that the warden has adopted, or descends from one. The orphan's tag (process_tag.h)
 * names the child. An escaped orphan that has lost its tag counts for every older child that is
 * ending. Where containment is weak, nothing is found. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_ESCAPED_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_ESCAPED_H

#include "agent/helpers/warden/kernel/cgroup.h"
#include "lib/base/proc/proc.h"

/* Call before the first fork. `id` is the result of files_directory_id. */
void escaped_open(const char *id);
/* The tag for the processes of this start. */
uint64_t escaped_tag(const struct process *process);
/* Call after reaping, and before acting on it. The list of orphans is cached until then. */
void escaped_invalidate(void);

/* Whether the warden has yet to reap an orphan of this child. One that is in the cgroup counts too,
 * because it may be the parent of an escaped process. */
bool escaped_may_remain(const struct process *process);
/* Calls `visit` for each of the child's processes outside its cgroup. Not reentrant. */
void escaped_each(const struct process *process, void (*visit)(pid_t pid));
/* Calls `visit` for each orphan of the child that the warden has adopted so far, by its tag or its
 * session. Unlike the others, this also works where containment is weak. */
void escaped_each_orphan(const struct process *process, proc_visit *visit);
/* Kills the processes of escaped_each. Repeat until the child has ended, because they may be
 * forking. */
void escaped_kill(const struct process *process);

/* The remaining functions need neither the process table nor a live warden. They search all
 * processes of the machine for the tags of this data directory. */

/* Kills each process for which `must_kill` returns true (NULL: all). It is called just before the
 * kill. */
void escaped_sweep(bool (*must_kill)(enum warden_fence fence, const void *data), const void *data);
/* Kills what a former warden has left, and waits for it, like cgroup_clear. */
bool escaped_clear(int interrupt, cgroup_wait_hook *on_wait);

#endif
