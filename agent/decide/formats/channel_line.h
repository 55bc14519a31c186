/* channel_line.h — the lines on a channel: one JSON object each, as bytes. Pure.
 *
 * To a child:   {"type":"message","body":…}           a message that wants no response
 *               {"type":"message","id":7,"body":…}    a call: {"type":"reply","id":7,"body":…}
 *               {"type":"begin_handoff","id":8}       and so on: the response is identified by its
 * type; it may name the id An empty line, or one that is no such object, is skipped by both sides:
 * it is the rest of a line whose writer ended in the middle of it. */
#ifndef BROOD_AGENT_DECIDE_FORMATS_CHANNEL_LINE_H
#define BROOD_AGENT_DECIDE_FORMATS_CHANNEL_LINE_H

#include "lib/model/fault.h"
#include "lib/model/json/json_text.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

#define CHANNEL_LINE_BYTES (LIMIT_MESSAGE_BYTES + 1024) /* without the newline */
#define CHANNEL_TYPE_SIZE 32

/* A line from a child. `body` and `state` point into the parsed text. */
struct channel_line {
    struct json_text whole;
    char type[CHANNEL_TYPE_SIZE];
    uint64_t id;            /* 0: it names none */
    struct json_text body;  /* size 0: there is none */
    struct json_text state; /* likewise */
    bool too_large;         /* the line or its value exceeds the limit; do not use the values */
};
/* Returns false with `fault` if the line is malformed. */
bool channel_line_parse(const char *text, size_t size, struct channel_line *line,
                        struct fault *fault);

/* A line with its newline. `id` 0: none; `key` NULL: no value. `value` is one line of JSON. */
GBytes *channel_line_make(const char *type, uint64_t id, const char *key, struct json_text value);

/* Splits a byte stream into lines, and calls `handle_line` for each until it returns false. A line
 * longer than CHANNEL_LINE_BYTES is reduced to its outline, in which nested values are empty and
 * strings are shortened. That still has the type and the id, wherever they are in the line. */
struct channel_reader {
    GString *rest;
    bool too_long; /* the current line is an outline; the following fields track its syntax */
    bool quoted, escaped;
    size_t depth, token_size;
};
void channel_reader_open(struct channel_reader *reader);
void channel_reader_close(struct channel_reader *reader);
void channel_reader_feed(struct channel_reader *reader, const char *bytes, size_t size,
                         bool (*handle_line)(const char *text, size_t size, void *data),
                         void *data);

#endif
