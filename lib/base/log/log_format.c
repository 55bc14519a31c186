#include "lib/base/log/log_format.h"

#include "lib/base/clock.h"
#include "lib/base/decimal.h"
#include "lib/base/utc.h"
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

bool log_stderr_is_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat status;
    char actual[2 * DECIMAL_SIZE];
    if (stream == NULL || fstat(STDERR_FILENO, &status) != 0) return false;
    snprintf(actual, sizeof actual, "%ju:%ju", (uintmax_t)status.st_dev, (uintmax_t)status.st_ino);
    return strcmp(stream, actual) == 0;
}

size_t log_format_line(const struct log_format *format, enum log_level level, const char *text,
                       size_t size, char *line, size_t capacity)
{
    static const char *const names[] = {[LOG_LEVEL_ERROR] = " error: ",
                                        [LOG_LEVEL_WARNING] = " warning: ",
                                        [LOG_LEVEL_INFO] = " info: ",
                                        [LOG_LEVEL_DEBUG] = " debug: "};
    char *at;
    if (format->journal) {
        at = stpcpy(line, (const char[]){'<', (char)('0' + level), '>', '\0'});
    } else {
        utc_format(clock_wall_ms(), line);
        at = stpcpy(line + UTC_SIZE - 1, " ");
    }
    at = stpcpy(stpcpy(at, format->program), names[level]);
    const unsigned char *bytes = (const unsigned char *)text;
    for (size_t i = 0; i < size && at < line + capacity - 1; i++) {
        /* The controls U+0080 to U+009F, which terminals obey too. */
        bool is_c1 = bytes[i] == 0xc2 && i + 1 < size && (bytes[i + 1] & 0xe0) == 0x80;
        *at++ = is_c1 || bytes[i] < ' ' ? ' ' : text[i];
        if (is_c1) i++;
    }
    *at++ = '\n';
    return (size_t)(at - line);
}

size_t log_format_dropped(const struct log_format *format, uint64_t count, char *line,
                          size_t capacity)
{
    char text[64];
    char *end = stpcpy(decimal_put(text, count), " log lines were dropped");
    return log_format_line(format, LOG_LEVEL_WARNING, text, (size_t)(end - text), line, capacity);
}
