/* log.h — the process's log on stderr. Code logs with g_debug, g_message, g_warning, g_critical and
 * g_error, from any thread; log_format.h has the format. Never log a secret or the environment of a
 * child. Debug messages appear with G_MESSAGES_DEBUG=brood.
 *
 * After log_start no caller waits for stderr, whatever it is connected to: lines are queued in
 * memory, and one thread writes them. A line that does not fit or cannot be written is dropped, and
 * the count is logged when stderr accepts lines again. */
#ifndef BROOD_BASE_LOG_LOG_H
#define BROOD_BASE_LOG_LOG_H

#include "lib/base/log/log_format.h"

#define LOG_QUEUE_BYTES (5 << 20)
#define LOG_RESERVE_BYTES (1 << 20) /* the part of the queue that only warnings and errors use */
#define LOG_FLUSH_MS 1000

/* Routes GLib's messages to this module. Call it once, at the start of main. Until log_start, and
 * in a forked process, they are written synchronously as "COMMAND: TEXT", which suits a short
 * command. */
void log_init(void);

/* Starts the queue, for a long-running process. `program` is a static word. Call it once, from the
 * main thread. From then on:
 * - whatever is printed to the stdio stream `stderr`, such as a library's failed assertion, is
 *   logged as an error;
 * - SIGUSR2 and a crash log the trace (trace.h);
 * - exit and a crash call log_flush. */
void log_start(const char *program);

/* Logs one line of `size` bytes, at any level, without going through GLib. Returns false if it was
 * dropped. Keeps errno. Async-signal-safe. */
bool log_write(enum log_level level, const char *text, size_t size);

/* Waits until the queued lines are written, for at most LOG_FLUSH_MS; less if stderr is already
 * stalled. Call it before _exit and exec. Async-signal-safe. */
void log_flush(void);

#endif
