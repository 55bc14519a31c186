/* mount_tree.h — copies of mounts that are not attached anywhere yet, and their mount points. Also
 * declares open_tree(2), move_mount(2) and mount_setattr(2), for which glibc has wrappers only
 * since 2.36. All functions may block, and return -1 or false with errno. Any thread. */
#ifndef BROOD_AGENT_ISOLATION_MOUNT_TREE_H
#define BROOD_AGENT_ISOLATION_MOUNT_TREE_H

#include <stdint.h>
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

/* Returns an O_PATH descriptor, but fails if the path has a symbolic link. A child's user may
 * insert one after the path was resolved. Following that link would mount files that the user
 * cannot access at a path that it can. */
int mount_open_exactly(const char *path);

/* Returns a copy of the mounts at and below `source`, with these MOUNT_ATTR_ flags. Later mounts on
 * the original appear in the copy, but not the reverse. Closes `source`, which may be -1. */
int mount_tree_copy(int source, uint64_t attributes);

/* Attaches a copy at an absolute path of the caller's namespace. Creates that path if it is
 * missing, as mount_point_make does. The caller still closes `tree`. */
bool mount_tree_attach(int tree, const char *path);

/* Returns an O_PATH descriptor for `path`, after creating what is missing of it: directories with
 * the mode 0755, and at last an empty file unless `is_directory`. Follows no link, because the path
 * may lead through a directory that a child can write to. */
int mount_point_make(const char *path, bool is_directory);

#endif
