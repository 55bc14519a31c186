/* log_line.h — one line of a child's output file, written and read. Pure.
 *
 *     1732304929123 stdout 812.2 listening on port 31001
 *
 * that is: milliseconds since 1970, the stream, epoch.incarnation of the process, the text.
 * `stdout+` and `stderr+` mark text that goes on in the next line of the same stream and process:
 * its end had not come yet. The stream `brood` holds brood's own messages about output that was
 * lost. */
#ifndef BROOD_AGENT_LOGS_DECIDE_LOG_LINE_H
#define BROOD_AGENT_LOGS_DECIDE_LOG_LINE_H

#include <glib.h>
#include <stddef.h>
#include <stdint.h>

#define LOG_LINE_MARK_MAX 128 /* the prefix before the text */

enum log_line_stream { LOG_STDOUT, LOG_STDERR, LOG_BROOD };

/* "stdout", "stderr" or "brood". */
const char *log_line_stream_name(enum log_line_stream stream);

struct log_line {
    uint64_t at_ms;
    enum log_line_stream stream;
    bool continued;
    uint64_t epoch;
    uint32_t incarnation;
};

/* Appends `bytes`, which may hold several lines. An incomplete last line is marked `continued`. */
void log_line_write(GString *text, struct log_line line, const char *bytes, size_t size);

/* The sentence, with its newline, that says how many bytes are missing and why. For g_free. */
char *log_line_describe_loss(uint64_t bytes, const char *why);
/* Appends that sentence as brood's own line. */
void log_line_write_lost(GString *text, struct log_line line, uint64_t bytes, const char *why);

/* Parses the prefix of a line. Returns its length, or 0 if the line is not in this format. */
size_t log_line_read(const char *bytes, size_t size, struct log_line *line);

/* Which lines are wanted. */
struct log_filter {
    bool standard_output, standard_error;
    uint64_t epoch;        /* 0: all */
    uint64_t since, until; /* the first and the last epoch; 0: none */
    uint64_t incarnation;  /* 0: all */
};
/* brood's own lines pass as either stream. */
bool log_filter_passes(const struct log_filter *filter, const struct log_line *line);

#endif
