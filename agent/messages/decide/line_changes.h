/* line_changes.h — what one line from a child means for its stored state and for the receipts of
 * its calls. A line is an array of struct channel_line, whose roles are set. Pure. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_LINE_CHANGES_H
#define BROOD_AGENT_MESSAGES_DECIDE_LINE_CHANGES_H

#include "agent/messages/decide/channel_line.h"
#include "agent/messages/decide/open_calls.h"

struct line_changes {
    /* What it stores. Of several objects, the last one decides. */
    struct json_text state; /* borrowed; size 0: none */
    bool has_alarm;
    uint64_t alarm_at_ms;
    bool deletes_key;
    bool has_effects; /* any of these, or a message or a call to another child */

    /* What it responds to. */
    bool is_handoff;
    bool ends_alarm;
    bool answers_call;
    bool serves; /* someone else learns of it, or it cannot be undone */

    /* The calls with an idempotency key that have a part in its effects. */
    bool names_calls;                      /* with `calls` */
    bool involves_all_calls;               /* it does not say, so any open call may have */
    bool has_known_call, has_unknown_call; /* that it names or answers is, or is not, open */

    bool is_too_large, is_invalid; /* so it cannot be stored */
};

/* `alarm_id` is that of the last alarm. */
struct line_changes line_changes_of(const GArray *lines, const GArray *open_calls,
                                    uint64_t alarm_id);

/* For a line that will be stored: removes the calls that it answers from `open_calls`. Returns
 * their receipts, and those of the calls that it stores a first part of. */
GString *line_changes_end_calls(const struct line_changes *changes, const GArray *lines,
                                GArray *open_calls, uint32_t date_s);

/* The members of a valid `send` that the outbox needs, as a JSON object. For g_free. */
char *line_changes_message(const struct channel_line *send);

#endif
