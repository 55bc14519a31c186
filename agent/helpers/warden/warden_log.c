#include "agent/helpers/warden/warden_log.h"
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

static struct {
    int descriptor;
    bool is_socket;
    struct log_format format;
    unsigned dropped;
} output = {.descriptor = STDERR_FILENO, .format.program = "warden"};

/* O_NONBLOCK belongs to the open file, which we share with whoever started us. So pipes and
 * terminals are opened a second time; a socket cannot be, but knows MSG_DONTWAIT; a regular file
 * never waits for a reader. */
void log_open(void)
{
    struct stat status;
    output.descriptor = STDERR_FILENO;
    output.format.journal = log_stderr_is_journal();
    if (fstat(STDERR_FILENO, &status) != 0) return;
    output.is_socket = S_ISSOCK(status.st_mode);
    if (!S_ISFIFO(status.st_mode) && !S_ISCHR(status.st_mode)) return;
    int again = open("/proc/self/fd/2", O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (again >= 0) output.descriptor = again;
}

static bool write_all(const char *text, size_t size)
{
    if (output.is_socket)
        return send(output.descriptor, text, size, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0;
    return write(output.descriptor, text, size) >= 0;
}

static bool write_line(enum log_level level, const char *text, size_t size)
{
    char line[LOG_LINE_SIZE];
    if (output.dropped > 0) {
        if (write_all(line, log_format_dropped(&output.format, output.dropped, line, sizeof line)))
            output.dropped = 0;
    }
    if (write_all(line, log_format_line(&output.format, level, text, size, line, sizeof line)))
        return true;
    output.dropped++;
    return false;
}

bool log_trace_line(const char *line, size_t size, void *data)
{
    (void)data;
    return write_line(LOG_LEVEL_INFO, line, size - 1);
}

void log_line(enum log_level level, const char *format, ...)
{
    int cause = errno;
    char text[LOG_LINE_SIZE] = "";
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    write_line(level, text, strlen(text));
    errno = cause;
}
