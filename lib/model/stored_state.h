/* stored_state.h — what the cluster stores for a child with a channel: its state, its alarm,
 * and the receipts of its idempotent calls (docs/reference/state.md). Servers and agents
 * apply changes with the same function. Pure; any thread. */
#ifndef BROOD_MODEL_STORED_STATE_H
#define BROOD_MODEL_STORED_STATE_H

#include "lib/model/call_receipts.h"
#include "lib/model/fault.h"
#include "lib/model/schema/status.pb-c.h"
#include <glib.h>

/* Immutable and reference-counted. Every function accepts NULL, which means that nothing is stored.
 * The message StoredState describes the fields. */
struct stored_state {
    gatomicrefcount references;
    uint32_t text_size, receipts_size; /* in bytes, without the terminators */
    uint16_t receipt_count;
    bool has_alarm_at : 1; /* the alarm has been set or cancelled */
    bool from_reply : 1;
    bool deletes_key : 1;
    bool has_alarm_is_begun : 1, alarm_is_begun : 1;
    uint64_t alarm_at_ms; /* since 1970; 0: no alarm */
    uint64_t changed_at_ms;
    uint64_t receipt_total;
    uint64_t operation_total;
    uint64_t index;
    char *archive; /* see call_receipts.h */
    char data[];   /* the text and the recent receipts, each zero-terminated */
};
struct stored_state *stored_state_ref(const struct stored_state *stored);
void stored_state_unref(struct stored_state *stored);
typedef struct stored_state stored_state_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(stored_state_scope, stored_state_unref)

/* The child's state as one line of JSON, borrowed; NULL if it has none. */
const char *stored_state_text(const struct stored_state *stored);
/* Whether it has a text or an alarm. */
bool stored_state_has_data(const struct stored_state *stored);
/* Whether both have the same text and alarm. */
bool stored_state_data_equal(const struct stored_state *one, const struct stored_state *other);
/* The index that conditional requests refer to: that of the last write, or 0 without a text. */
uint64_t stored_state_text_index(const struct stored_state *stored);
/* When its alarm is due, in ms since 1970; 0: it has none. */
uint64_t stored_state_due_ms(const struct stored_state *stored);
/* The bytes that count towards on_demand.max_state_bytes: those of the text. */
size_t stored_state_size(const struct stored_state *stored);
/* The bytes of all receipts. */
size_t stored_state_receipt_bytes(const struct stored_state *stored);

/* Returns false with a fault if a message from outside is malformed or exceeds a limit. The text
 * must be one line of UTF-8. Whether it is JSON is left to whoever has received it from the child
 * or the operator, because a patch would otherwise cost as much as the whole state. */
bool stored_state_check(const Brood__StoredState *change, struct fault *fault);
/* Returns a new state: `old` with the fields that the valid `change` sets, and with the receipts of
 * both. Beyond LIMIT_RECEIPTS and LIMIT_REPLY_RECEIPT_BYTES, the oldest receipts lose their
 * replies, and they are forgotten once they are LIMIT_RECEIPT_S older than the newest. Applying a
 * change twice has the same result as applying it once. */
struct stored_state *stored_state_apply(const struct stored_state *old,
                                        const Brood__StoredState *change);
/* The same with far lower limits, for a service whose receipts take too much memory. */
struct stored_state *stored_state_apply_sparingly(const struct stored_state *old,
                                                  const Brood__StoredState *change);
/* Replaces `*stored`, whose reference it releases, with the result of stored_state_apply. */
void stored_state_update(struct stored_state **stored, const Brood__StoredState *change);
/* The change that turns NULL into `stored`. It borrows its strings. */
Brood__StoredState stored_state_message(const struct stored_state *stored);
/* Returns a new state with another valid text, written at `index`. With a NULL `text`, it is
 * stored_state_without_data. */
struct stored_state *stored_state_with_text(const struct stored_state *stored, const char *text,
                                            uint64_t index);
/* Returns a new reference to what outlasts a deletion of the state: its receipts, without their
 * replies, so that no repeated call takes effect again. NULL if it has none. */
struct stored_state *stored_state_without_data(const struct stored_state *stored);
/* Returns a new reference to the same state without its receipts. */
struct stored_state *stored_state_without_receipts(const struct stored_state *stored);

/* The newest receipt of a call. Its reply is borrowed from `stored`. */
struct call_receipt stored_state_find_receipt(const struct stored_state *stored, const char *id);
/* The number of receipts, including those that could be forgotten. */
size_t stored_state_count_receipts(const struct stored_state *stored);

#endif
