/* error_line.h — finds the line of a process's output that says why it ended: the exception, not
 * the stack trace after it. Pure. */
#ifndef BROOD_AGENT_LOGS_DECIDE_ERROR_LINE_H
#define BROOD_AGENT_LOGS_DECIDE_ERROR_LINE_H

#include <stddef.h>

#define ERROR_LINE_BYTES 256 /* longer lines are cut */

/* The expected kind of the next line, judging by the previous lines. */
enum words_next {
    WORDS_ANY,
    WORDS_ERROR,     /* the fatal error */
    WORDS_CAUSE,     /* the cause of that error */
    WORDS_GOROUTINE, /* of Go's trace, which ends with an empty line */
};

/* All zero: nothing was written. */
struct error_line {
    enum words_next next;
    size_t size;                  /* of `line` */
    char line[ERROR_LINE_BYTES];  /* the incomplete current line */
    char last[ERROR_LINE_BYTES];  /* the last line that is not part of a trace */
    char error[ERROR_LINE_BYTES]; /* the line in which a runtime reported why it ends, or empty */
    char cause[ERROR_LINE_BYTES];
    unsigned later; /* ordinary lines since `error` */
    bool follows;   /* the previous line was an ordinary one */
};
void error_line_add(struct error_line *words, const char *bytes, size_t size);
/* Returns the exception that appears to have terminated the process, with its cause, or else the
 * last non-blank line. The result is valid UTF-8 without control characters. For g_free; NULL if
 * there is no such line. */
char *error_line_text(const struct error_line *words);

#endif
