/* open_calls.h — the lines that a process has yet to answer, and that must take effect only once:
 * calls with an idempotency key, messages from its inbox, and its alarm. Each is open until its
 * reply or the end of the process, however long that takes. Pure.
 *
 * A pointer to a call is valid until the list changes. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_OPEN_CALLS_H
#define BROOD_AGENT_MESSAGES_DECIDE_OPEN_CALLS_H

#include "lib/model/call_receipts.h"

#define OPEN_CALLS_MAX 1024 /* beyond which calls with keys are refused */

struct message_id {
    uint64_t index;
    uint32_t number;
};

struct open_call {
    uint64_t id; /* in the channel */
    enum open_kind { OPEN_KEYED_CALL, OPEN_MESSAGE, OPEN_ALARM } kind;
    bool is_begun;                        /* a part of it is stored, so it is never repeated */
    bool is_involved;                     /* in the line that is being taken */
    char receipt_id[RECEIPT_ID_SIZE + 1]; /* OPEN_KEYED_CALL */
    struct message_id message;            /* OPEN_MESSAGE */
};

/* Returns an empty array of struct open_call. */
GArray *open_calls_new(void);
/* Each returns NULL if there is no such call. */
struct open_call *open_calls_find(const GArray *calls, uint64_t id);
const struct open_call *open_calls_find_key(const GArray *calls, const char *receipt_id);
const struct open_call *open_calls_find_message(const GArray *calls, struct message_id message);
bool open_calls_have(const GArray *calls, enum open_kind kind);
void open_calls_remove(GArray *calls, const struct open_call *call);

#endif
