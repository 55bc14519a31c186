#include "lib/base/files/small_file.h"
#include "lib/base/fail_errno.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

char *small_file_read(const char *path, GError **error)
{
    char *text = NULL;
    return g_file_get_contents(path, &text, NULL, error) ? g_strstrip(text) : NULL;
}

bool small_file_replace(const char *path, const void *bytes, size_t size, GError **error)
{
    g_autofree char *new_path = g_strconcat(path, ".new", NULL);
    int fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) return fail_errno(error, "create", new_path);
    errno = ENOSPC; /* what a short write means */
    bool written = write(fd, bytes, size) == (ssize_t)size || fail_errno(error, "write", new_path);
    if (close(fd) != 0 && written) written = fail_errno(error, "write", new_path);
    if (written && rename(new_path, path) != 0) written = fail_errno(error, "replace", path);
    if (!written) unlink(new_path); /* on a full disk each byte counts */
    return written;
}

bool small_file_is_public(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && (status.st_mode & S_IRWXO) != 0;
}
