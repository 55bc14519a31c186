#include "lib/base/files/folder.h"
#include "lib/base/fail_errno.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define DEPTH_MAX 256 /* each level holds a descriptor */

struct removal {
    int top;        /* the directory that is being removed, while it is open */
    bool has_moved; /* a subtree was moved to `top`, so another pass is needed */
};

/* Makes a tree of any depth removable. Returns 0 or an errno. */
static int move_to_top(struct removal *removal, int parent, const char *name)
{
    g_autofree char *new_name = g_strdup_printf("%08x%08x", g_random_int(), g_random_int());
    if (renameat(parent, name, removal->top, new_name) != 0) return errno;
    removal->has_moved = true;
    return 0;
}

/* Returns 0 or an errno. A mount point is never entered, because rmdir fails for it with EBUSY and
 * not ENOTEMPTY. */
static int remove_tree(struct removal *removal, int parent, const char *name, unsigned depth)
{
    if (unlinkat(parent, name, 0) == 0) return 0;
    if (errno == EISDIR) {
        if (unlinkat(parent, name, AT_REMOVEDIR) == 0) return 0;
    }
    if (errno != ENOTEMPTY) return errno;
    /* Unlike root, an ordinary user needs permission to empty a directory of its own. */
    if (geteuid() != 0) {
        /* Other errors do not matter, because the directory may be writable already. */
        if (fchmodat(parent, name, S_IRWXU, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT)
            return ENOENT;
    }
    if (depth == DEPTH_MAX) return move_to_top(removal, parent, name);
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) return errno;
    if (depth == 0) removal->top = fd;
    int cause = 0;
    DIR *entries = fdopendir(fd);
    if (entries == NULL) {
        cause = errno;
        close(fd);
        return cause;
    }
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
        if (g_str_equal(entry->d_name, ".") || g_str_equal(entry->d_name, "..")) continue;
        int result = remove_tree(removal, fd, entry->d_name, depth + 1);
        if (cause == 0 && result != ENOENT) cause = result;
    }
    closedir(entries);
    if (cause != 0) return cause;
    if (unlinkat(parent, name, AT_REMOVEDIR) != 0) return errno;
    return 0;
}

bool folder_remove_at(int parent, const char *name)
{
    struct removal removal;
    do {
        removal = (struct removal){.top = -1};
        errno = remove_tree(&removal, parent, name, 0);
    } while (errno == ENOTEMPTY && removal.has_moved);
    return errno == 0 || errno == ENOENT;
}

bool folder_remove(const char *path, GError **error)
{
    if (faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT) return true;
    if (!folder_remove_at(AT_FDCWD, path)) return fail_errno(error, "remove", path);
    return true;
}
