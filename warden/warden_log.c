#include "warden/warden_log.h"
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

static struct {
    int descriptor;
    bool is_socket;
    unsigned dropped;
} output = {.descriptor = STDERR_FILENO};

/* O_NONBLOCK belongs to the open file, which we share with whoever started us. So pipes and
 * terminals are opened a second time; a socket cannot be, but knows MSG_DONTWAIT; a regular file
 * never waits for a reader. */
void log_open(void)
{
    struct stat status;
    output.descriptor = STDERR_FILENO;
    if (fstat(STDERR_FILENO, &status) != 0) return;
    output.is_socket = S_ISSOCK(status.st_mode);
    if (!S_ISFIFO(status.st_mode) && !S_ISCHR(status.st_mode)) return;
    int again = open("/proc/self/fd/2", O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (again >= 0) output.descriptor = again;
}

static bool write_all(const char *text, size_t size)
{
    ssize_t written = output.is_socket
                          ? send(output.descriptor, text, size, MSG_DONTWAIT | MSG_NOSIGNAL)
                          : write(output.descriptor, text, size);
    return written >= 0;
}

bool log_trace_line(const char *line, size_t size, void *data)
{
    (void)data;
    return write_all(line, size);
}

void log_line(const char *format, ...)
{
    int saved = errno;
    char line[LOG_LINE_SIZE];
    if (output.dropped > 0) {
        int size = snprintf(line, sizeof line, "brood-warden: %u lines could not be written\n",
                            output.dropped);
        if (write_all(line, (size_t)size)) output.dropped = 0;
    }
    int prefix = snprintf(line, sizeof line, "brood-warden: ");
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(line + prefix, sizeof line - (size_t)prefix - 1, format, arguments);
    va_end(arguments);
    size_t end = (size_t)prefix + (size_t)(size < 0 ? 0 : size);
    if (end > sizeof line - 2) end = sizeof line - 2;
    line[end] = '\n';
    if (!write_all(line, end + 1)) output.dropped++;
    errno = saved;
}
