/* process_owner.h — whether a process belongs to a child: by its cgroup or, without cgroups, by its
 * session and ancestors. */
#ifndef BROOD_AGENT_PROCESS_OWNER_H
#define BROOD_AGENT_PROCESS_OWNER_H

#include <glib.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct process_owner {
    const char *cgroup; /* where the children's cgroups are made; NULL: there are none */
    const char *prefix; /* of its cgroup's name: see WARDEN_FENCED_PREFIX */
    const char *name;
    uint64_t epoch;
    uint32_t incarnation;
    pid_t pid; /* of its main process */
};

/* Is `pid` a process of this very start of the child? False when it is gone already. */
bool process_owner_has(const struct process_owner *owner, pid_t pid);
/* All processes of it that can be found now: pid_t, for g_array_unref. Without cgroups those that
 * have begun a session of their own are left out. */
GArray *process_owner_pids(const struct process_owner *owner);
/* Is `path` (of a line "0::PATH" of /proc/PID/cgroup) its cgroup, or inside of that? */
bool process_owner_has_cgroup(const struct process_owner *owner, const char *path);
/* The directory of its cgroup, newly allocated; NULL where there are none. */
char *process_owner_cgroup(const struct process_owner *owner);

#endif
