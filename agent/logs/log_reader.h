/* log_reader.h — `tail` and `tail -F` for a child's output files (log_file.h). It joins the pieces
 * of each line, which the files hold interleaved with the other stream.
 *
 * One thread at a time; the functions that block are for a pool thread. */
#ifndef BROOD_AGENT_LOGS_LOG_READER_H
#define BROOD_AGENT_LOGS_LOG_READER_H

#include "agent/logs/decide/log_line.h"

struct log_reader_options {
    struct log_filter filter;
    bool follow;       /* otherwise it stops where the files ended when it was opened */
    bool timestamps;   /* before each line, as RFC 3339 has them */
    bool positions;    /* before that: "EPOCH.MS ", its epoch and when the line ended */
    bool incarnations; /* before both: "EPOCH.INCARNATION ", the process that wrote it */
    uint64_t from_ms;  /* only lines that ended then or later; 0: all */
};

struct log_reader;
struct log_reader *log_reader_new(const char *directory, const struct log_reader_options *options);
void log_reader_free(struct log_reader *reader);

/* Blocks. Opens the files and seeks to their last `lines` lines; false if there is no file yet. */
bool log_reader_open(struct log_reader *reader, uint64_t lines);
/* Blocks. Reads until its buffer is full or the files are at their end. */
void log_reader_fill(struct log_reader *reader);
/* Makes the current and any later log_reader_fill return early. Any thread. */
void log_reader_stop(struct log_reader *reader);

/* The next bytes of what was read; 0 when there are no more. */
size_t log_reader_copy(struct log_reader *reader, char *buffer, size_t size);
/* Did the last log_reader_fill come to the end? */
bool log_reader_is_at_end(const struct log_reader *reader);
/* Makes unfinished lines available to log_reader_copy. Returns true if there were any. */
bool log_reader_show_open_lines(struct log_reader *reader);

#endif
