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

#define CHANNEL_LINE_BYTES                                                                         \
    (LIMIT_MESSAGE_BYTES + LIMIT_STATE_BYTES + 1024) /* without the newline */
#define CHANNEL_TYPE_SIZE 32

/* A line from a child. `body` and `state` point into the parsed text. */
struct channel_line {
    struct json_text whole;
    char type[CHANNEL_TYPE_SIZE];
    uint64_t id;            /* 0: it names none */
    struct json_text body;  /* size 0: there is none */
    struct json_text state; /* likewise */
    bool has_alarm, alarm_is_invalid;
    uint64_t alarm_at_ms; /* since 1970; 0 cancels the alarm */
    bool too_large;       /* the line or its value exceeds the limit; do not use the values */
};
/* Returns false with `fault` if the line is malformed. */
bool channel_line_parse(const char *text, size_t size, struct channel_line *line,
                        struct fault *fault);

/* Whether a malformed line, or the beginning of a line (`is_partial`), may have a state or an
 * alarm. */
bool channel_text_mentions_state(const char *text, size_t size, bool is_partial);

/* What a line from a child means for its stored state. */
enum line_role {
    LINE_OTHER,
    LINE_REPLY,
    LINE_LATE_REPLY, /* nobody waits for it any more */
    LINE_SAVE,
    LINE_HANDOFF,   /* the response to begin_handoff */
    LINE_MALFORMED, /* and it mentions a state */
};

/* Calls with an Idempotency-Key have odd ids, so that the next agent recognises their replies. */
bool channel_id_is_idempotent(uint64_t id);

/* How a process relates to its stored state. This outlives the agent: see channel_set_mark. */
enum channel_mark {
    MARK_NEW,   /* it has not been sent the state */
    MARK_CLEAN, /* every state that was read from it is committed */
    MARK_DIRTY,
};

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
