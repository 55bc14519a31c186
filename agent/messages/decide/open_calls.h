/* open_calls.h — the calls with an idempotency key that a process has not answered. Pure.
 *
 * `now_ms` is CLOCK_BOOTTIME in milliseconds. A pointer to a call is valid until the list changes.
 */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_OPEN_CALLS_H
#define BROOD_AGENT_MESSAGES_DECIDE_OPEN_CALLS_H

#include "lib/model/call_receipts.h"

#define OPEN_CALLS_MAX 1024

struct open_call {
    uint64_t id;         /* in the channel */
    uint64_t overdue_ms; /* from then on, it no longer holds back a repeat */
    bool is_begun;       /* a receipt says that a part of it is stored */
    bool is_involved;    /* in the line that is being taken */
    char receipt_id[RECEIPT_ID_SIZE + 1];
};

/* Returns an empty array of struct open_call. */
GArray *open_calls_new(void);
/* Whether a call with this key is open, and not overdue. */
bool open_calls_hold_back(const GArray *calls, const char *receipt_id, uint64_t now_ms);
/* Whether another call can be added. Forgets overdue calls if that is necessary. */
bool open_calls_make_room(GArray *calls, uint64_t now_ms);
/* Adds a call whose caller waits until `end_ms`, and forgets an overdue one with the same key. */
void open_calls_add(GArray *calls, uint64_t id, const char *receipt_id, uint64_t end_ms);
/* Returns NULL if there is no such call. */
struct open_call *open_calls_find(const GArray *calls, uint64_t id);
void open_calls_remove(GArray *calls, const struct open_call *call);

#endif
