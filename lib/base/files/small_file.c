#include "lib/base/files/small_file.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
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

static bool write_and_close(int fd, const void *bytes, size_t size)
{
    errno = ENOSPC; /* what a short write means */
    if (write(fd, bytes, size) == (ssize_t)size) return close(fd) == 0;
    close_if_open(&fd);
    return false;
}

bool small_file_replace(const char *path, const void *bytes, size_t size, GError **error)
{
    g_autofree char *new_path = g_strconcat(path, ".new", NULL);
    int fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) return fail_errno(error, "create", new_path);
    if (!write_and_close(fd, bytes, size)) fail_errno(error, "write", new_path);
    else if (rename(new_path, path) != 0) fail_errno(error, "replace", path);
    else return true;
    unlink(new_path); /* on a full disk each byte counts */
    return false;
}

bool small_file_is_public(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && (status.st_mode & S_IRWXO) != 0;
}
