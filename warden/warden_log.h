/* warden_log.h — one line a decision, on stderr. Never blocks and never allocates: a line that
 * cannot be written at once is dropped and counted, because a stalled terminal must not stall the
 * fence. */
#ifndef BROOD_WARDEN_WARDEN_LOG_H
#define BROOD_WARDEN_WARDEN_LOG_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define LOG_LINE_SIZE 512 /* a longer line is cut */

/* Finds out what stderr is. Call it once descriptors 0 to 2 are open, before the first line. */
void log_open(void);
/* The trace_sink for base/trace.h. */
bool log_trace_line(const char *line, size_t size, void *data);
/* A newline is added. errno is kept. */
void log_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* A line that begins with "name epoch/incarnation: ". */
#define log_about(identity, format, ...)                                                           \
    log_line("%s %llu/%u: " format, (identity)->name, (unsigned long long)(identity)->epoch,       \
             (identity)->incarnation, ##__VA_ARGS__)
/* On in every build. Not assert(3), which allocates and can block on stderr. A warden that aborts
 * takes all children with it, so this is only for mistakes that would break a guarantee. */
#define warden_assert(condition)                                                                   \
    ((condition) ? (void)0 : (log_line("%s: assertion failed: %s", __func__, #condition), abort()))
/* What an errno means, from a constant table: strerror asks for memory since glibc 2.41. */
static inline const char *log_why(int error)
{
    const char *text = strerrordesc_np(error);
    return text != NULL ? text : "unknown error";
}

#endif
