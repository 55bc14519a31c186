/* outbox.h — the messages that a child has sent with its state, and that brood delivers for it
 * (docs/design/workers.md#the-outbox). Pure.
 *
 * An outbox is text, with a line for each message, oldest first:
 *
 *     DATE-EPOCH-INCARNATION-UPTIME-NUMBER SINCE {"id":…,"to":…,"key":…,"body":…}
 *
 * The first word is the message's id, which is also its idempotency key. SINCE is the time from
 * which an attempt may have reached the recipient, in seconds since 1970, or 0 if none has. A
 * message with 0 is parked: another time must be committed before the next attempt. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_OUTBOX_H
#define BROOD_AGENT_MESSAGES_DECIDE_OUTBOX_H

#include "lib/model/json/json_text.h"
#include <stdint.h>

#define OUTBOX_ID_SIZE 104

/* When, and by which process, lines were written. */
struct line_context {
    uint64_t now_ms;  /* CLOCK_BOOTTIME */
    uint64_t date_ms; /* the cluster's time of day, since 1970 */
    uint64_t epoch;
    uint32_t incarnation;
};

struct outbox_message {
    char id[OUTBOX_ID_SIZE + 1];
    uint64_t date_ms, epoch;
    uint32_t incarnation;
    uint32_t since_s;      /* 0 also while a change of it is not committed */
    struct json_text line; /* borrowed from the outbox */
};

/* Appends the valid JSON object `line`. `number` must differ between the calls with one context. */
void outbox_append(GString *outbox, const struct line_context *context, uint64_t number,
                   struct json_text line);
/* Returns the outbox without that message, for g_free; NULL if it has no such message. */
char *outbox_without(const char *outbox, const char *id);

/* Returns the outbox with another SINCE for that message, for g_free; NULL if it has no such
 * message. Parking a message also parks those that wait behind it. */
char *outbox_with_since(const char *outbox, const char *id, uint32_t since_s);

/* Returns the messages (struct outbox_message) that may be on their way now: those in `current`
 * that are also in `committed`. A message without an `id`, which nobody awaits, follows the earlier
 * ones of that kind to the same recipient. */
GArray *outbox_find_deliverable(const char *current, const char *committed);

/* The members of a message's JSON object, without its `id` and its braces. Borrows from `line`. */
struct json_text outbox_line_members(const char *line);

/* What follows from an attempt to deliver a message. */
enum send_step {
    SEND_DONE,    /* the recipient has handled it */
    SEND_AGAIN,   /* after a pause */
    SEND_REFUSED, /* for good: the sender must be told */
};
struct send_failure {
    const char *code;  /* as fault_code_name */
    bool is_delivered; /* certainly */
    unsigned attempts;
    bool is_backed_up;       /* the outbox holds up the calls of clients */
    bool was_too_large;      /* the previous attempt has failed with that code */
    bool is_transient_error; /* the recipient has replied that the message has had no effect yet */
};
/* `is_awaited`: a process waits for the reply, and can react to an error that a release might fix.
 */
enum send_step outbox_step_after(const struct send_failure *failure, bool is_awaited);

#endif
