/* channel_line.h — the lines on a channel, as bytes (docs/reference/channel.md). Pure.
 *
 * A line is a JSON object. A child may also write an array of such objects, a group, whose changes
 * are committed together. Both sides skip any other line, because it is the rest of one whose
 * writer has died. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_CHANNEL_LINE_H
#define BROOD_AGENT_MESSAGES_DECIDE_CHANNEL_LINE_H

#include "lib/model/fault.h"
#include "lib/model/json/json_text.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <stdint.h>

#define CHANNEL_LINE_BYTES (384u * 1024) /* without the newline */
#define CHANNEL_GROUP_MAX 2048           /* objects */
#define CHANNEL_TYPE_SIZE 32

/* What a line from a child means for its stored state. */
enum line_role {
    LINE_OTHER,
    LINE_REPLY,
    LINE_LATE_REPLY, /* nobody waits for it any more */
    LINE_WRITE,      /* of the stored state, outside a reply: the type "save" */
    LINE_CALL,
    LINE_SEND,
    LINE_HANDOFF,   /* the response to begin_handoff */
    LINE_MALFORMED, /* and it may have had a change */
};

/* An object from a child. The values point into the parsed text, and have size 0 if absent. */
struct channel_line {
    struct json_text whole;
    char type[CHANNEL_TYPE_SIZE];
    enum line_role role; /* LINE_OTHER until the channel has compared it with its calls */
    uint64_t id;         /* 0: it names none */
    struct json_text body, error, state;
    struct json_text calls; /* the array of the unanswered calls that have a part in its changes */
    uint64_t passed_to;     /* the call whose caller gets the same error, or 0 */
    bool has_alarm, deletes_key, has_idempotency_key;
    uint64_t alarm_at_ms; /* since 1970; 0 cancels the alarm */
    uint64_t timeout_ms;  /* 0: it has none, or an impossible one */
    bool has_timeout;
    bool is_invalid; /* its `alarm_at`, `calls` or `delete` has an impossible value */
    bool too_large;  /* the line or a value exceeds its limit; do not use the values */
};
/* Returns the objects of a line (struct channel_line), or NULL with `fault` if it is malformed. */
GArray *channel_line_parse(const char *text, size_t size, struct fault *fault);

/* Reads the next id in the `calls` of a valid line, and advances `calls`. Returns false at its end.
 */
bool channel_calls_next(struct json_text *calls, uint64_t *id);
/* Whether the error of a reply says that the call has had no effect, and may succeed later. */
bool channel_error_is_transient(struct json_text error);

/* Whether a malformed line, or the beginning of a line (`is_partial`), may have a change. */
bool channel_text_mentions_state(const char *text, size_t size, bool is_partial);

/* Calls with an Idempotency-Key have odd ids, so that the next agent recognises their replies. */
bool channel_id_is_idempotent(uint64_t id);

/* How a process relates to its stored state. This outlives the agent: see channel_set_mark. */
enum channel_mark {
    MARK_NEW,     /* it has not been sent the state */
    MARK_CLEAN,   /* every state that was read from it is committed */
    MARK_DIRTY,   /* or it may be handling a message or an alarm, which would be repeated */
    MARK_IN_CALL, /* clean, but it may not have answered a call with an Idempotency-Key */
};

/* A line with its newline. `id` 0: none; `key` NULL: no value. `value` is one line of JSON. The
 * result has none of the other characters at which some line readers split. */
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
