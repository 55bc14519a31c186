/* log_reader.h — reads a child's output files (log_file.h) from so many lines before their end, on
 * and on as they grow and are rotated. Each line is shown whole, once it has ended, though the
 * files have it in pieces with others in between.
 *
 * Those functions that may wait for the disk are for a worker thread, while nobody else uses the
 * reader. */
#ifndef BROOD_AGENT_LOGS_LOG_READER_H
#define BROOD_AGENT_LOGS_LOG_READER_H

#include "agent/decide/log_line.h"

struct log_reader_options {
    struct log_filter filter;
    bool follow;      /* else it comes to its end where the files ended when it was opened */
    bool timestamps;  /* before each line, as RFC 3339 has them */
    bool positions;   /* before that: "EPOCH.MS ", its epoch and when the line ended */
    uint64_t from_ms; /* only lines that ended then or later; 0: all */
};

struct log_reader;
struct log_reader *log_reader_new(const char *directory, const struct log_reader_options *options);
void log_reader_free(struct log_reader *reader);

/* Waits for the disk: opens the files that there are, and goes to `lines` lines before their end.
 * False when there are none (yet). */
bool log_reader_open(struct log_reader *reader, uint64_t lines);
/* Waits for the disk: reads on, until there is some text or no more for now. */
void log_reader_fill(struct log_reader *reader);
/* Ends a log_reader_fill soon, and any later one; from any thread. */
void log_reader_stop(struct log_reader *reader);

/* The next bytes of what was read; 0 when there are no more. */
size_t log_reader_take(struct log_reader *reader, char *buffer, size_t size);
/* Did the last log_reader_fill come to the end? */
bool log_reader_is_at_end(const struct log_reader *reader);
/* Lets log_reader_take have the lines too whose end has not come. True when there are any. */
bool log_reader_show_open_lines(struct log_reader *reader);

#endif
