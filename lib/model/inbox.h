/* inbox.h — the messages that a child has yet to handle (docs/design/workers.md#inboxes). Servers
 * and agents change an inbox with the same functions. Pure; any thread.
 *
 * The commit of a sender appends a message, and the commit of its handler removes it. A message is
 * identified by the index at which it arrived and its number, and is shown as INDEX-NUMBER. Times
 * are in milliseconds since 1970. */
#ifndef BROOD_MODEL_INBOX_H
#define BROOD_MODEL_INBOX_H

#include "lib/model/fault.h"
#include "lib/model/json/json_text.h"
#include "lib/model/schema/status.pb-c.h"

#define INBOX_KIND(kind) BROOD__INBOX_MESSAGE__KIND__##kind
#define INBOX_STATE(state) BROOD__INBOX_MESSAGE__STATE__##state
#define INBOX_OPERATION(kind) BROOD__INBOX_OPERATION__KIND__##kind

#define INBOX_NAME_BYTES 256 /* of `to` and `key`; the recipient's rules are stricter */

/* Reference-counted, and immutable once it is shared: only the result of inbox_copy may be changed.
 * NULL is an empty inbox for every function that takes a const one. */
struct inbox {
    gatomicrefcount references;
    GPtrArray *messages;    /* const Brood__InboxMessage, oldest first; shared with copies */
    size_t size;            /* see inbox_size */
    uint64_t arrival_index; /* of the last message that has arrived, even if it is gone */
    uint32_t arrival_number;
    uint64_t due_ms; /* inbox_due_ms, once a server has stored it */
};
/* Returns a new inbox with the same messages. Cost: O(messages), without copying them. */
struct inbox *inbox_copy(const struct inbox *inbox);
struct inbox *inbox_ref(const struct inbox *inbox);
void inbox_unref(struct inbox *inbox);
typedef struct inbox inbox_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(inbox_scope, inbox_unref)

size_t inbox_count(const struct inbox *inbox);
/* The bytes that count towards the limits: the texts of each message, and a constant for each. */
size_t inbox_size(const struct inbox *inbox);
size_t inbox_message_size(const Brood__InboxMessage *message);
/* Whether it is set aside, or waits to be tried again after a failure or a crash. */
bool inbox_message_is_troubled(const Brood__InboxMessage *message);
/* Borrowed until the inbox changes; NULL if there is no such message. */
const Brood__InboxMessage *inbox_find(const struct inbox *inbox, uint64_t index, uint32_t number);

#define EACH_INBOX_MESSAGE(message, inbox)                                                         \
    EACH_INDEXED (const Brood__InboxMessage, message, inbox_count(inbox),                          \
                  (inbox)->messages->pdata[message##_index])

/* ---- changes */

/* Appends a copy of `message`, which arrives at `index` and `date_ms`, and gives it its id. */
void inbox_append(struct inbox *inbox, const Brood__InboxMessage *message, uint64_t index,
                  uint64_t date_ms);
/* Stores a copy of `message` under its id, in place of the one that has it, if any. */
void inbox_replace(struct inbox *inbox, const Brood__InboxMessage *message);
/* `message` must be in the inbox. */
void inbox_remove(struct inbox *inbox, const Brood__InboxMessage *message);

/* What an operation has done to its message. */
enum inbox_effect {
    INBOX_STALE, /* nothing: there is no such message, or it is set aside */
    INBOX_KEPT,
    INBOX_SET_ASIDE,
    INBOX_HANDLED,     /* it is removed */
    INBOX_INTERRUPTED, /* it is removed, but its handler has committed only a part of its work */
    INBOX_RETURNED,    /* it is removed without having had an effect */
};
/* Applies a valid operation other than SEND:
 *
 *                 FINISH    REFUSE        FAIL                    CRASH
 *   message       handled   returned      kept, then set aside    kept, then set aside
 *   call          handled   returned      returned                kept, then returned
 *   undelivered   handled   set aside     kept, then set aside    kept, then set aside
 *   once BEGUN    handled   interrupted   interrupted             interrupted
 *
 * Unless `response` is NULL, sets it to the RESULT or UNDELIVERED that the message's sender must
 * get, for message_free, or to NULL. */
enum inbox_effect inbox_apply(struct inbox *inbox, const Brood__InboxOperation *operation,
                              uint64_t date_ms, Brood__InboxMessage **response);

/* ---- delivery */

/* Returns the messages (borrowed) whose turn it is, oldest first, even if their `retry_at` has not
 * come. A MESSAGE follows the earlier ones of its sender. So does a CALL, unless the first of them
 * is not simply waiting: its handler may be waiting for the caller, or may never succeed. */
GPtrArray *inbox_list_next(const struct inbox *inbox);
/* Since when, or from when on, the child must be awake for its inbox; 0: it need not be. A RESULT
 * is of no use to another process, and so does not count. */
uint64_t inbox_due_ms(const struct inbox *inbox);

/* ---- failures */

/* Whether a message or a call has reached its handler, or has had a part of its effect. */
enum delivered { DELIVERED_NO, DELIVERED_UNKNOWN, DELIVERED_YES, DELIVERED_PARTLY };
/* Returns {"code","detail","delivered","error"} as one line, for g_free. `code` is as by
 * fault_code_name. `error` is what the recipient has replied with, or has size 0. */
char *inbox_describe_failure(const char *code, const char *detail, enum delivered delivered,
                             struct json_text error);
/* Returns the UNDELIVERED for a MESSAGE or a CALL that its recipient has not seen, for
 * message_free. */
Brood__InboxMessage *inbox_return_new(const Brood__InboxMessage *message, const struct fault *why);

/* ---- between servers and agents */

/* Returns the messages that have arrived after `after`, as of `index`. For message_free. */
Brood__InboxPart *inbox_part_new(const struct inbox *inbox, uint64_t after, uint64_t index);
/* Replaces the messages that have arrived in the range of a valid part by those of the part. */
void inbox_take_part(struct inbox *inbox, const Brood__InboxPart *part);
/* Each returns false with a fault if a message from outside is malformed or exceeds a limit. */
bool inbox_part_check(const Brood__InboxPart *part, struct fault *fault);
bool inbox_operation_check(const Brood__InboxOperation *operation, struct fault *fault);

#endif
