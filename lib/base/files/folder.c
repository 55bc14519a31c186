#include "lib/base/files/folder.h"
#include "lib/base/fail_errno.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define DEPTH_MAX 256 /* each level holds a descriptor */

/* Returns 0 or an errno. A mount point is never entered, because rmdir fails for it with EBUSY and
 * not ENOTEMPTY. */
static int remove_tree(int parent, const char *name, unsigned depth)
{
    if (unlinkat(parent, name, 0) == 0) return 0;
    if (errno == EISDIR && unlinkat(parent, name, AT_REMOVEDIR) == 0) return 0;
    if (errno != ENOTEMPTY || depth == DEPTH_MAX) return errno;
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC), cause = 0;
    DIR *entries = fd >= 0 ? fdopendir(fd) : NULL;
    if (entries == NULL) return errno;
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
        if (g_str_equal(entry->d_name, ".") || g_str_equal(entry->d_name, "..")) continue;
        int result = remove_tree(fd, entry->d_name, depth + 1);
        if (cause == 0 && result != ENOENT) cause = result;
    }
    closedir(entries);
    return cause != 0 || unlinkat(parent, name, AT_REMOVEDIR) == 0 ? cause : errno;
}

bool folder_remove_at(int parent, const char *name)
{
    return (errno = remove_tree(parent, name, 0)) == 0 || errno == ENOENT;
}

bool folder_remove(const char *path, GError **error)
{
    if (faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT) return true;
    return folder_remove_at(AT_FDCWD, path) || fail_errno(error, "remove", path);
}
