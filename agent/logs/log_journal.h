/* log_journal.h — sends a copy of the children's output to the journal, one entry for each line.
 *
 * GLib's writer blocks while journald is stalled, so a thread of its own calls it, from a bounded
 * queue. No caller waits: lines that do not fit or that journald does not accept are dropped. They
 * are counted in the agent's log, and in an entry of their child once the journal accepts entries
 * again. docs/guides/output.md lists the fields. Loop thread only. */
#ifndef BROOD_AGENT_LOGS_LOG_JOURNAL_H
#define BROOD_AGENT_LOGS_LOG_JOURNAL_H

#include "agent/logs/decide/log_line.h"

#define LOG_JOURNAL_LINE_BYTES (48u * 1024)     /* longer lines are split, as journald does */
#define LOG_JOURNAL_SOURCE_BYTES (1024u * 1024) /* queued for one source */
#define LOG_JOURNAL_BYTES (16u * 1024 * 1024)   /* queued for all sources */

struct log_journal;
/* `writer` is g_log_writer_journald, except in tests. */
struct log_journal *log_journal_open(GLogWriterFunc writer);
/* Sends what is queued, for at most a second. All sources must be closed. Accepts NULL. */
void log_journal_close(struct log_journal *journal);

/* One stream of one process. */
struct journal_source;
/* `service` is NULL unless the child is a replica. `line` gives the stream, the epoch and the
 * incarnation. The strings are copied. */
struct journal_source *journal_source_open(struct log_journal *journal, const char *child,
                                           const char *service, struct log_line line);
/* Queues the lines that `bytes` complete, and keeps the rest for the next call. */
void journal_source_write(struct journal_source *source, const char *bytes, size_t size);
/* Queues an unterminated last line. Accepts NULL. */
void journal_source_close(struct journal_source *source);

#endif
