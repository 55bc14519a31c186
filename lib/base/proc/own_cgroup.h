/* own_cgroup.h — finds the directory of the calling process's cgroup. libc alone, no allocation. */
#ifndef BROOD_BASE_PROC_OWN_CGROUP_H
#define BROOD_BASE_PROC_OWN_CGROUP_H

#include <limits.h>
#include <stddef.h>
#include <sys/types.h>

/* Writes the absolute path of our cgroup in the v1 hierarchy of `controller` (NULL: in v2). Returns
 * the length of the mount point with which the path begins, or 0 if that hierarchy is not mounted.
 */
size_t own_cgroup_find(const char *controller, char path[static PATH_MAX]);
/* Writes the cgroup of process `pid` (0: the caller) as /proc shows it, without the mount point.
 * False if it cannot be read. */
bool own_cgroup_read(pid_t pid, const char *controller, char own[static PATH_MAX]);

#endif
