/* trace.h — the last transitions of this process, kept in memory for when something goes wrong.
 * For shells, never for pure code. libc alone; no allocation, no lock; any thread. */
#ifndef BROOD_BASE_LOG_TRACE_H
#define BROOD_BASE_LOG_TRACE_H

#include <stddef.h>

/* Each topic has its own ring, so that a thousand children that move do not push out the lease or
 * the election that made them move. */
enum trace_topic { TRACE_SERVER, TRACE_LEASE, TRACE_CHILD, TRACE_TOPICS };

#define TRACE_LINES 256     /* of each topic */
#define TRACE_LINE_SIZE 248 /* a longer line is cut */

/* Adds the line "SECONDS-SINCE-1970 TOPIC TEXT". Only names, states and numbers belong there: no
 * command, no environment, nothing that a child has written. Keeps errno. */
void trace_record(enum trace_topic topic, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Receives one line with its newline. Returns false to stop the iteration. */
typedef bool trace_sink(const char *line, size_t size, void *data);
/* Topic by topic, oldest first. Skips a line that is overwritten meanwhile. Async-signal-safe. */
void trace_read(trace_sink *sink, void *data);

/* From now on SIGUSR2 and a crash, which includes a failed assertion, write the trace to `sink`.
 * A crash then calls `flush`, unless that is NULL, and takes its usual course: core dump, exit
 * status, a sanitizer's report. A forked process writes nothing. Both functions must be
 * async-signal-safe, and must not block for long. Call it once, from the main thread. */
void trace_install(const char *program, trace_sink *sink, void (*flush)(void));
/* Writes the trace as the signal handlers do, for a program that blocks SIGUSR2 and reads it from a
 * signalfd. */
void trace_dump(int signal_number);

#endif
