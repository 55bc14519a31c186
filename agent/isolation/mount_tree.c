#include "agent/isolation/mount_tree.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <linux/openat2.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int open_without_links(int parent, const char *path)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_NO_SYMLINKS};
    return (int)syscall(SYS_openat2, parent, path, &how, sizeof how);
}

int mount_open_exactly(const char *path)
{
    return open_without_links(AT_FDCWD, path);
}

int mount_tree_copy(int source, uint64_t attributes)
{
    if (source < 0) return -1;
    const unsigned whole = AT_EMPTY_PATH | AT_RECURSIVE;
    int tree = open_tree(source, "", whole | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    close(source);
    struct mount_attr change = {.attr_set = attributes, .propagation = MS_SLAVE};
    if (tree < 0 || mount_setattr(tree, "", whole, &change, sizeof change) == 0) return tree;
    close_if_open(&tree);
    return -1;
}

int mount_point_make(const char *path, bool is_directory)
{
    int found = mount_open_exactly(path);
    if (found >= 0 || errno != ENOENT) return found;
    g_autofree char *above = g_path_get_dirname(path), *name = g_path_get_basename(path);
    if (g_str_equal(above, path)) return -1;
    autoclose int parent = mount_point_make(above, true);
    if (parent < 0) return -1;
    int result =
        is_directory ? mkdirat(parent, name, 0755) : mknodat(parent, name, S_IFREG | 0644, 0);
    return result == 0 ? open_without_links(parent, name) : -1;
}

bool mount_tree_attach(int tree, const char *path)
{
    struct stat status;
    if (fstat(tree, &status) != 0) return false;
    autoclose int target = mount_point_make(path, S_ISDIR(status.st_mode));
    if (target < 0) return false;
    return move_mount(tree, "", target, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) == 0;
}
