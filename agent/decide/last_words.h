/* last_words.h — finds the line of a process's output that says why it ended: the exception, not
 * the stack trace after it. Pure. */
#ifndef BROOD_AGENT_DECIDE_LAST_WORDS_H
#define BROOD_AGENT_DECIDE_LAST_WORDS_H

#include <stdbool.h>
#include <stddef.h>

#define LAST_WORDS_BYTES 256 /* longer lines are cut */

/* What the next line is, by those before it. */
enum words_next {
    WORDS_ANY,
    WORDS_ERROR,     /* why it ends */
    WORDS_CAUSE,     /* … and what that came from */
    WORDS_GOROUTINE, /* of Go's trace, which ends with an empty line */
};

/* All zero: nothing was written. */
struct last_words {
    enum words_next next;
    size_t size;                  /* of `line` */
    char line[LAST_WORDS_BYTES];  /* that is being written */
    char last[LAST_WORDS_BYTES];  /* that is no part of a trace */
    char error[LAST_WORDS_BYTES]; /* the line in which a runtime reported why it ends, or empty */
    char cause[LAST_WORDS_BYTES];
    unsigned later; /* ordinary lines since `error` */
    bool follows;   /* the previous line was an ordinary one */
};
void last_words_add(struct last_words *words, const char *bytes, size_t size);
/* The exception with which it seems to have ended, and its cause; without one the last line that is
 * not blank. Without control characters, in valid UTF-8. For g_free; NULL: there is none. */
char *last_words_line(const struct last_words *words);

#endif
