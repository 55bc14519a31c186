/* terminal_filter.h — makes a stream of untrusted bytes harmless to a terminal that uses UTF-8.
 * Pure. */
#ifndef BROOD_CLI_OUTPUT_TERMINAL_FILTER_H
#define BROOD_CLI_OUTPUT_TERMINAL_FILTER_H

#include <glib.h>

/* Initially zero. */
struct terminal_filter {
    char held[48]; /* the beginning of a character, a line ending or a change of colour */
    size_t size;
};

/* Appends the bytes to `output`, wherever the stream has been split. Changes of colour, and a
 * carriage return before a newline, are left out. Other control characters except tab and newline,
 * those that reorder or hide text, and invalid bytes are written as \r, \x1b or \u202e. */
void terminal_filter_feed(struct terminal_filter *filter, const char *bytes, size_t size,
                          GString *output);
/* Appends what is held back, at the end of the stream. */
void terminal_filter_finish(struct terminal_filter *filter, GString *output);

#endif
