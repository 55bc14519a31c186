#include "agent/log.h"
#include "base/clock.h"
#include "model/json/json.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <stdarg.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

/* The reader of stderr may stall, and must not block the agent. O_NONBLOCK would also affect our
 * parent, which shares the open file, so pipes and terminals are reopened. */
static int open_output(void)
{
    struct stat status;
    if (fstat(STDERR_FILENO, &status) != 0) return STDERR_FILENO;
    if (!S_ISFIFO(status.st_mode) && !S_ISCHR(status.st_mode)) return STDERR_FILENO;
    int again = open("/proc/self/fd/2", O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    return again >= 0 ? again : STDERR_FILENO;
}

/* False if it would block, or fails. */
static bool write_all(const char *text, size_t size)
{
    static int output = -1;
    if (output < 0) output = open_output();
    for (size_t done = 0; done < size;) {
        ssize_t written = send(output, text + done, size - done, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (written < 0 && errno == ENOTSOCK) written = write(output, text + done, size - done);
        if (written < 0 && errno == EINTR) continue;
        if (written <= 0) return false;
        done += (size_t)written;
    }
    return true;
}

/* One write for a line, so that lines of several processes stay whole. */
static void write_line(const char *level, const char *format, va_list arguments)
{
    char time[25];
    json_format_time(clock_wall_ms(), time);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    for (char *at = text; *at != '\0'; at++)
        if ((unsigned char)*at < ' ') *at = ' ';
    g_autofree char *line = g_strdup_printf("%s agent %s: %s\n", time, level, text);
    static unsigned dropped;
    if (dropped > 0) {
        g_autofree char *lost =
            g_strdup_printf("%s agent warning: %u lines could not be written\n", time, dropped);
        if (write_all(lost, strlen(lost))) dropped = 0;
    }
    if (!write_all(line, strlen(line))) dropped++;
}

void log_info(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    write_line("info", format, arguments);
    va_end(arguments);
}

void log_warning(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    write_line("warning", format, arguments);
    va_end(arguments);
}
