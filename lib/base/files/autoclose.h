/* autoclose.h — `autoclose int fd = open(…);` closes the descriptor at the end of its scope, unless
 * it is negative. errno is preserved. GLib has g_autofd only since 2.76. */
#ifndef BROOD_BASE_FILES_AUTOCLOSE_H
#define BROOD_BASE_FILES_AUTOCLOSE_H

#include <errno.h>
#include <unistd.h>

static inline void close_if_open(const int *fd)
{
    int cause = errno;
    if (*fd >= 0) close(*fd);
    errno = cause;
}
#define autoclose __attribute__((cleanup(close_if_open)))

#endif
