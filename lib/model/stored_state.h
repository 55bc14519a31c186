/* stored_state.h — what the cluster stores for a child with a channel: its state, its alarm, and
 * the receipts of its idempotent calls (docs/guides/state.md). Servers and agents apply changes
 * with the same function, so they agree on the result. Pure; any thread.
 *
 * A receipt is a line of text: the id of a call (see receipt_id_make), followed by its reply. */
#ifndef BROOD_MODEL_STORED_STATE_H
#define BROOD_MODEL_STORED_STATE_H

#include "lib/model/fault.h"
#include "lib/model/json/json_text.h"
#include "lib/model/schema/status.pb-c.h"
#include <glib.h>

/* Immutable and reference-counted. Every function accepts NULL, which means that nothing is stored.
 * The message StoredState describes the fields. */
struct stored_state {
    gatomicrefcount references;
    uint32_t text_size, receipts_size; /* in bytes, without the terminators */
    uint16_t receipt_count;
    bool has_alarm_at; /* the alarm has been set or cancelled */
    bool from_reply;
    uint64_t alarm_at_ms; /* since 1970; 0: no alarm */
    uint64_t receipt_total;
    uint64_t index;
    char data[]; /* the text and then the receipts, each zero-terminated */
};
struct stored_state *stored_state_ref(const struct stored_state *stored);
void stored_state_unref(struct stored_state *stored);
typedef struct stored_state stored_state_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(stored_state_scope, stored_state_unref)

/* The child's state as one line of JSON, borrowed; NULL if it has none. */
const char *stored_state_text(const struct stored_state *stored);
/* The index that conditional requests refer to: that of the last write, or 0 without a text. */
uint64_t stored_state_text_index(const struct stored_state *stored);
/* The bytes that count towards on_demand.max_state_bytes: the text and the receipts. */
size_t stored_state_size(const struct stored_state *stored);

/* Returns false with a fault if a message from outside is malformed or exceeds a limit. */
bool stored_state_check(const Brood__StoredState *change, struct fault *fault);
/* Returns a new state: `old` with the fields that the valid `change` sets. Receipts that `old` does
 * not have yet are appended, and the oldest are dropped beyond LIMIT_RECEIPTS and
 * LIMIT_RECEIPTS_BYTES. Applying a change twice has the same result as applying it once. */
struct stored_state *stored_state_apply(const struct stored_state *old,
                                        const Brood__StoredState *change);
/* Replaces `*stored`, whose reference it releases, with the result of stored_state_apply. */
void stored_state_update(struct stored_state **stored, const Brood__StoredState *change);
/* The change that turns NULL into `stored`. It borrows its strings. */
Brood__StoredState stored_state_message(const struct stored_state *stored);
/* Returns a new state with another valid text, written at `index`; NULL if `text` is NULL. */
struct stored_state *stored_state_with_text(const struct stored_state *stored, const char *text,
                                            uint64_t index);
/* Returns a new reference to the same state without its receipts. */
struct stored_state *stored_state_without_receipts(const struct stored_state *stored);

/* An id has hexadecimal digests of the Idempotency-Key (RECEIPT_KEY_SIZE) and of the body. */
#define RECEIPT_KEY_SIZE 24
#define RECEIPT_ID_SIZE 32
/* `caller` names who sent the call, because each caller has its own keys. */
void receipt_id_make(char id[RECEIPT_ID_SIZE + 1], const char *caller, const char *key,
                     struct json_text body);
/* Whether the string begins with a well-formed id. */
bool receipt_id_is_valid(const char *id);

enum receipt_match {
    RECEIPT_NONE,
    RECEIPT_FOUND,
    RECEIPT_OTHER_BODY, /* the key was used for a different call */
};
/* Looks for the receipt of a call. With RECEIPT_FOUND, `*reply` borrows its reply. */
enum receipt_match stored_state_find_receipt(const struct stored_state *stored, const char *id,
                                             struct json_text *reply);

#endif
