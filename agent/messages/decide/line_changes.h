/* line_changes.h — what one line from a child means for its stored state and for its open
 * calls. A line is an array of struct channel_line, whose roles are set. Pure. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_LINE_CHANGES_H
#define BROOD_AGENT_MESSAGES_DECIDE_LINE_CHANGES_H

#include "agent/messages/decide/channel_line.h"
#include "agent/messages/decide/mail.h"

struct line_changes {
    /* What it stores. Of several objects, the last one decides. */
    struct json_text state; /* borrowed; size 0: none */
    bool has_alarm;
    uint64_t alarm_at_ms;
    bool deletes_key;
    size_t message_bytes; /* about, of the messages that it sends and of its replies to calls */
    bool sends;
    bool has_effects; /* any of these, or a message or a call to another child */

    /* What it responds to. */
    bool is_handoff;
    bool answers_call; /* for which someone is waiting */
    bool answers_message;
    bool serves; /* someone else learns of it, or it cannot be undone */

    /* The open calls that have a part in its effects. */
    bool names_calls;        /* with `calls` */
    bool involves_all_calls; /* it does not say, so any open call may have */
    bool has_unknown_call;   /* it names or answers one that an earlier agent has made */

    bool is_too_large, is_invalid; /* so it cannot be stored */
};

struct line_changes line_changes_of(const GArray *lines, const GArray *open_calls);

/* What a line has done to the open calls. The first commit of a handler consumes its cause. */
struct consumed {
    GString *receipts;     /* of calls with keys */
    GPtrArray *operations; /* Brood__InboxOperation, on messages; without a free function */
    enum alarm_step { ALARM_UNTOUCHED, ALARM_BEGUN, ALARM_FINISHED } alarm;
};
/* For a line that will be stored: removes the calls that it answers from `open_calls`, and marks
 * those that it stores a first part of. The caller owns the result's members. */
struct consumed line_changes_consume(const struct line_changes *changes, const GArray *lines,
                                     GArray *open_calls, uint32_t date_s);

/* The operation for a valid `send` of that process, for message_free. */
Brood__InboxOperation *line_changes_read_send(const struct channel_line *send, uint64_t epoch,
                                              uint32_t incarnation);
/* The member `to` or `key` of an object, for g_free; NULL if it is not a string. One that no
 * recipient can have stays invalid, but is made fit for an operation. */
char *line_changes_read_name(const struct channel_line *line, const char *member);

#endif
