/* cgroup.h — one cgroup (v2) for each start of a child, below one base that belongs to this
 * warden alone. Without a writable cgroup v2 tree everything here is `weak`: there is no base, and
 * a child is only its session (see process.c). */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_CGROUP_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_CGROUP_H

#include "agent/helpers/warden/process_table.h"
#include <stddef.h>

/* Called at least once a second during the wait for a former warden's processes, and when they have
 * ended. `has_fenced`: one of them still lives that should end with the lease. `polls` counts the
 * calls of this wait, and is 0 at its end. */
typedef void cgroup_wait_hook(bool has_fenced, unsigned polls);
/* Kills what a former warden left in the cgroup at `path` (absolute), waits for it, and removes the
 * cgroup if it exists. False if `interrupt` became readable first. */
bool cgroup_clear(const char *path, int interrupt, cgroup_wait_hook *on_wait);

/* Writes the path of the directory brood.<id> below our own cgroup, in the v1 hierarchy of
 * `controller` (NULL: in v2). False, and "", if there is no such hierarchy or it does not fit. */
bool cgroup_find_base(const char *controller, const char *id, char *path, size_t size);
/* Where the base for `id` belongs: below the cgroup that we run in. "" when there is no cgroup v2
 * or the path does not fit. */
const char *cgroup_locate(const char *id);
/* Makes the base at the path of cgroup_locate, after cgroup_clear, and tests it with a process. On
 * failure, logs why; containment is then weak. */
void cgroup_open(void);
/* Removes the base, which must be empty. */
void cgroup_close(void);
bool cgroup_is_weak(void);
/* The path of the base; "" when weak. */
const char *cgroup_path(void);

/* Enables a controller ("memory") for the children. The kernel requires a parent without processes,
 * so the warden first enters a leaf if necessary. False if the controller is not available. */
bool cgroup_enable(const char *controller);

/* A new descriptor of the base, or -1 with errno. */
int cgroup_open_base(void);
/* The base's cgroup.kill, open for writing: a "1" kills all that is below; or -1 with errno. */
int cgroup_open_kill(void);
/* Whether the base at `path` (as for openat) has a process that ends with the lease. With
 * `suspended`, suspendable processes do not count. */
bool cgroup_has_fenced(int at, const char *path, bool suspended);
/* Kills those processes, one cgroup at a time, in the base that `directory` is a descriptor of.
 * False if it may have missed some. */
bool cgroup_kill_fenced(int directory, bool suspended);

/* Makes the cgroup for this start. Returns its descriptor, or -1 with errno. */
int cgroup_make(const struct process *process);
/* A descriptor of it, or -1 with errno. */
int cgroup_open_directory(const struct process *process);
/* Kills all processes in the cgroup. */
void cgroup_kill(const struct process *process);
/* Begins to freeze the cgroup, or thaws it. False with errno. */
bool cgroup_set_frozen(const struct process *process, bool frozen);
/* Returns whether the cgroup could be removed, which proves that none of its processes is left. */
bool cgroup_remove(const struct process *process);
/* A descriptor that reports EPOLLPRI when cgroup.events changes, or -1 with errno. */
int cgroup_watch(const struct process *process);
/* These read (and so rearm) the descriptor of cgroup_watch. */
bool cgroup_is_populated(int watch);
bool cgroup_is_frozen(int watch);
/* kernel_file_read on one of its files ("/memory.events"). */
bool cgroup_read(const struct process *process, const char *file, char *text, size_t size);
/* Removes it with the directories that processes made in it; for one that is not populated. */
bool cgroup_remove_tree(const struct process *process);

enum cgroup_place {
    CGROUP_OWN,
    CGROUP_OF_OTHER_CHILD,
    CGROUP_OF_WARDEN,
    CGROUP_OUTSIDE,
    CGROUP_UNKNOWN
};
/* Where process `pid` is, as seen from this start. A child's cgroup includes those below it. */
enum cgroup_place cgroup_place_of(const struct process *process, pid_t pid);

#endif
