#include "lib/base/files/folder.h"
#include "lib/base/fail_errno.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define DEPTH_MAX 256 /* each level holds a descriptor */

/* Returns 0 or an errno. A mount point fails with EBUSY before it is entered. */
static int remove_at(int parent, const char *name, unsigned depth)
{
    if (unlinkat(parent, name, 0) == 0 || errno == ENOENT) return 0;
    if (errno == EISDIR && unlinkat(parent, name, AT_REMOVEDIR) == 0) return 0;
    if (errno != ENOTEMPTY || depth == DEPTH_MAX) return errno;
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) return errno;
    DIR *entries = fdopendir(fd);
    int cause = entries != NULL ? 0 : errno;
    for (const struct dirent *entry;
         entries != NULL && cause == 0 && (entry = readdir(entries)) != NULL;)
        if (!g_str_equal(entry->d_name, ".") && !g_str_equal(entry->d_name, ".."))
            cause = remove_at(fd, entry->d_name, depth + 1);
    if (entries != NULL) closedir(entries);
    else close(fd);
    return cause != 0 || unlinkat(parent, name, AT_REMOVEDIR) == 0 ? cause : errno;
}

bool folder_remove(const char *path, GError **error)
{
    if (access(path, F_OK) != 0 && errno == ENOENT) return true;
    errno = remove_at(AT_FDCWD, path, 0);
    return errno == 0 || fail_errno(error, "remove", path);
}
