/* process_owner.h — whether a process belongs to a child: by its cgroup or tag or, without cgroups,
 * by its session and ancestors. */
#ifndef BROOD_AGENT_PROCESSES_PROCESS_OWNER_H
#define BROOD_AGENT_PROCESSES_PROCESS_OWNER_H

#include <glib.h>
#include <stdint.h>
#include <sys/types.h>

struct process_owner {
    const char *cgroup;   /* parent of the children's cgroups; NULL: no cgroups */
    bool ends_with_lease; /* the name of its cgroup begins with WARDEN_FENCED_PREFIX */
    const char *name;
    uint64_t epoch;
    uint32_t incarnation;
    pid_t pid; /* of its main process */
};

/* Whether `pid` belongs to this particular start of the child. False if it has already exited. */
bool process_owner_has(const struct process_owner *owner, pid_t pid);
/* Returns the pid_t of all the child's current processes, for g_array_unref. Those that have left
 * its cgroup or, without cgroups, its session are omitted. */
GArray *process_owner_pids(const struct process_owner *owner);
/* The same by a slower search of all processes, which also finds those that left the cgroup. */
GArray *process_owner_search(const struct process_owner *owner);
/* Whether `path` (from a line "0::PATH" of /proc/PID/cgroup) is the child's cgroup or below it. */
bool process_owner_has_cgroup(const struct process_owner *owner, const char *path);
/* The directory of its cgroup, newly allocated; NULL where there are none. */
char *process_owner_cgroup(const struct process_owner *owner);

#endif
