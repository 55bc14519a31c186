/* warden_log.h — the warden's log on stderr, in the format of lib/base/log/log_format.h. The warden
 * has no threads and does not allocate, so there is no queue: a line that a pipe, socket or
 * terminal does not accept at once is dropped and counted, because a stalled reader must not delay
 * the fence. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_WARDEN_LOG_H
#define BROOD_AGENT_HELPERS_WARDEN_WARDEN_LOG_H

#include "agent/helpers/warden/protocol.h"
#include "lib/base/log/log_format.h"
#include <stdlib.h>
#include <string.h>

#define LOG_LINE_SIZE 512 /* a longer line is cut */

/* Finds out what stderr is. Call it once descriptors 0 to 2 are open, before the first line. */
void log_open(void);
/* The trace_sink for lib/base/log/trace.h. */
bool log_trace_line(const char *line, size_t size, void *data);
/* A newline is added. errno is kept. */
void log_line(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3)));
#define log_info(...) log_line(LOG_LEVEL_INFO, __VA_ARGS__)
#define log_warning(...) log_line(LOG_LEVEL_WARNING, __VA_ARGS__)
#define log_error(...) log_line(LOG_LEVEL_ERROR, __VA_ARGS__)
/* A line that begins with "name epoch/incarnation: ". */
#define log_about(level, identity, format, ...)                                                    \
    log_line(level, "%s %llu/%u%s: " format, (identity)->name,                                     \
             (unsigned long long)(identity)->epoch, (identity)->incarnation & ~WARDEN_CLEANUP,     \
             warden_is_cleanup(identity) ? " clean-up" : "" __VA_OPT__(, ) __VA_ARGS__)
/* On in every build. Not assert(3), which allocates and can block on stderr. A warden that aborts
 * takes all children with it, so this is only for mistakes that would break a guarantee. */
#define warden_assert(condition)                                                                   \
    ((condition) ? (void)0 : (log_error("%s: assertion failed: %s", __func__, #condition), abort()))
/* What an errno means, from a constant table: strerror allocates memory since glibc 2.41. */
static inline const char *log_why(int error)
{
    const char *text = strerrordesc_np(error);
    return text != NULL ? text : "unknown error";
}

#endif
