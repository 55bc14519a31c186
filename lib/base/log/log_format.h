/* log_format.h — the format of a log line, shared by lib/base/log/log.c and the warden. libc only;
 * no allocation.
 *
 *     2026-01-31T12:00:00.000Z server warning: TEXT
 *     <4>server warning: TEXT                           to the journal, which adds the time itself
 */
#ifndef BROOD_BASE_LOG_LOG_FORMAT_H
#define BROOD_BASE_LOG_LOG_FORMAT_H

#include <stddef.h>
#include <stdint.h>

/* The values are syslog priorities. */
enum log_level {
    LOG_LEVEL_ERROR = 3,
    LOG_LEVEL_WARNING = 4,
    LOG_LEVEL_INFO = 6,
    LOG_LEVEL_DEBUG = 7
};

struct log_format {
    const char *program; /* a static word, such as "server" */
    bool journal;
};

/* Whether systemd has connected stderr to the journal. The inherited $JOURNAL_STREAM alone does not
 * prove that, since stderr may have been redirected. */
bool log_stderr_is_journal(void);

/* Writes one line into `line`, with a newline and without a zero byte, and returns its length. The
 * text is truncated to fit `capacity`, which is at least 128. Control characters become spaces, so
 * that no text can forge a second line. Async-signal-safe. */
size_t log_format_line(const struct log_format *format, enum log_level level, const char *text,
                       size_t size, char *line, size_t capacity);
/* The same for the warning that `count` lines were dropped. */
size_t log_format_dropped(const struct log_format *format, uint64_t count, char *line,
                          size_t capacity);

#endif
