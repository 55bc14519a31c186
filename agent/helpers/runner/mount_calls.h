/* mount_calls.h — <sys/mount.h> with open_tree(2), move_mount(2) and mount_setattr(2), for which
 * glibc has wrappers only since 2.36. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_MOUNT_CALLS_H
#define BROOD_AGENT_HELPERS_RUNNER_MOUNT_CALLS_H

#include <sys/mount.h>

#ifndef OPEN_TREE_CLONE
#include <linux/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

static inline int open_tree(int parent, const char *path, unsigned flags)
{
    return (int)syscall(SYS_open_tree, parent, path, flags);
}

static inline int move_mount(int from_parent, const char *from, int to_parent, const char *to,
                             unsigned flags)
{
    return (int)syscall(SYS_move_mount, from_parent, from, to_parent, to, flags);
}

static inline int mount_setattr(int parent, const char *path, unsigned flags,
                                struct mount_attr *attributes, size_t size)
{
    return (int)syscall(SYS_mount_setattr, parent, path, flags, attributes, size);
}
#endif

#endif
