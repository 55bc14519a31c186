#include "lib/model/stored_state.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include <string.h>

G_STATIC_ASSERT(LIMIT_RECEIPTS <= UINT16_MAX);
G_STATIC_ASSERT(RECEIPT_ID_SIZE + LIMIT_MESSAGE_BYTES < LIMIT_RECEIPTS_BYTES);

struct stored_state *stored_state_ref(const struct stored_state *stored)
{
    struct stored_state *shared = (struct stored_state *)stored;
    if (shared != NULL) g_atomic_int_inc(&shared->references);
    return shared;
}

void stored_state_unref(struct stored_state *stored)
{
    if (stored == NULL) return;
    if (g_atomic_int_dec_and_test(&stored->references)) g_free(stored);
}

const char *stored_state_text(const struct stored_state *stored)
{
    return stored != NULL && stored->text_size > 0 ? stored->data : NULL;
}

uint64_t stored_state_text_index(const struct stored_state *stored)
{
    return stored_state_text(stored) != NULL ? stored->index : 0;
}

size_t stored_state_size(const struct stored_state *stored)
{
    return stored != NULL ? (size_t)stored->text_size + stored->receipts_size : 0;
}

/* ------------------------------------------------------------------ receipts */

/* Consecutive receipts, oldest first. */
struct receipts {
    const char *text;
    size_t size, count;
};

static struct receipts receipts_of_state(const struct stored_state *stored)
{
    if (stored == NULL) return (struct receipts){.text = ""};
    return (struct receipts){stored->data + stored->text_size + 1, stored->receipts_size,
                             stored->receipt_count};
}

static struct receipts receipts_of_change(const Brood__StoredState *change)
{
    struct receipts receipts = {.text = change->receipts != NULL ? change->receipts : ""};
    receipts.size = strlen(receipts.text);
    for (const char *end = strchr(receipts.text, '\n'); end != NULL; end = strchr(end + 1, '\n'))
        receipts.count++;
    return receipts;
}

/* Removes the oldest receipt, and returns it without its newline. */
static struct json_text receipts_pop(struct receipts *receipts)
{
    const char *end = memchr(receipts->text, '\n', receipts->size);
    g_assert(end != NULL);
    struct json_text line = {receipts->text, (size_t)(end - receipts->text)};
    receipts->text += line.size + 1;
    receipts->size -= line.size + 1;
    receipts->count--;
    return line;
}

static struct json_text reply_of(struct json_text receipt)
{
    return (struct json_text){receipt.text + RECEIPT_ID_SIZE, receipt.size - RECEIPT_ID_SIZE};
}

void receipt_id_make(char id[RECEIPT_ID_SIZE + 1], const char *caller, const char *key,
                     struct json_text body)
{
    g_autofree char *own_key = g_strconcat(caller, "\n", key, NULL);
    g_autofree char *of_key = g_compute_checksum_for_string(G_CHECKSUM_SHA256, own_key, -1);
    g_autofree char *of_body =
        g_compute_checksum_for_string(G_CHECKSUM_SHA256, body.text, (gssize)body.size);
    g_snprintf(id, RECEIPT_ID_SIZE + 1, "%.*s%s", RECEIPT_KEY_SIZE, of_key, of_body);
}

bool receipt_id_is_valid(const char *id)
{
    return strspn(id, "0123456789abcdef") >= RECEIPT_ID_SIZE;
}

enum receipt_match stored_state_find_receipt(const struct stored_state *stored, const char *id,
                                             struct json_text *reply)
{
    for (struct receipts receipts = receipts_of_state(stored); receipts.count > 0;) {
        struct json_text receipt = receipts_pop(&receipts);
        if (memcmp(receipt.text, id, RECEIPT_KEY_SIZE) != 0) continue;
        if (memcmp(receipt.text, id, RECEIPT_ID_SIZE) != 0) return RECEIPT_OTHER_BODY;
        *reply = reply_of(receipt);
        return RECEIPT_FOUND;
    }
    return RECEIPT_NONE;
}

/* ------------------------------------------------------------------ changes */

static bool receipts_are_valid(struct receipts receipts)
{
    if (receipts.count > LIMIT_RECEIPTS || receipts.size > LIMIT_RECEIPTS_BYTES) return false;
    while (receipts.count > 0) {
        struct json_text receipt = receipts_pop(&receipts);
        if (!receipt_id_is_valid(receipt.text)) return false;
        struct json_text reply = reply_of(receipt);
        if (reply.size > LIMIT_MESSAGE_BYTES) return false;
        if (reply.size > 0 && !json_check(reply.text, reply.size, NULL)) return false;
    }
    return receipts.size == 0;
}

bool stored_state_check(const Brood__StoredState *change, struct fault *fault)
{
    if (!receipts_are_valid(receipts_of_change(change)))
        return fault_set(fault, FAULT_INVALID, "", "the receipts of the state are invalid");
    if (change->text == NULL) return true;
    size_t size = strlen(change->text);
    if (size > LIMIT_STATE_BYTES)
        return fault_set(fault, FAULT_TOO_LARGE, "", "the state exceeds the limit of %u bytes",
                         LIMIT_STATE_BYTES);
    if (strchr(change->text, '\n') != NULL || !json_check(change->text, size, NULL))
        return fault_set(fault, FAULT_INVALID, "", "the state is not one line of valid JSON");
    return true;
}

static struct stored_state *allocate(const char *text, struct receipts kept, struct receipts added)
{
    size_t text_size = strlen(text), receipts_size = kept.size + added.size;
    struct stored_state *stored = g_malloc(sizeof *stored + text_size + receipts_size + 2);
    *stored = (struct stored_state){.text_size = (uint32_t)text_size,
                                    .receipts_size = (uint32_t)receipts_size,
                                    .receipt_count = (uint16_t)(kept.count + added.count)};
    g_atomic_ref_count_init(&stored->references);
    char *end = mempcpy(stored->data, text, text_size + 1);
    end = mempcpy(end, kept.text, kept.size);
    end = mempcpy(end, added.text, added.size);
    *end = '\0';
    return stored;
}

struct stored_state *stored_state_apply(const struct stored_state *old,
                                        const Brood__StoredState *change)
{
    Brood__StoredState before = stored_state_message(old);
    uint64_t receipt_total = MAX(before.receipt_total, change->receipt_total);
    struct receipts kept = receipts_of_state(old), added = receipts_of_change(change);
    while (added.count > receipt_total - before.receipt_total)
        receipts_pop(&added); /* an earlier attempt has stored it */
    while (kept.count + added.count > LIMIT_RECEIPTS ||
           kept.size + added.size > LIMIT_RECEIPTS_BYTES)
        receipts_pop(&kept);

    const char *text = change->text != NULL ? change->text : before.text;
    struct stored_state *next = allocate(text != NULL ? text : "", kept, added);
    next->receipt_total = receipt_total;
    next->has_alarm_at = change->has_alarm_at || before.has_alarm_at;
    next->alarm_at_ms = change->has_alarm_at ? change->alarm_at : before.alarm_at;
    next->from_reply = change->has_from_reply ? change->from_reply : before.from_reply;
    next->index = change->has_index ? change->index : before.index;
    return next;
}

void stored_state_update(struct stored_state **stored, const Brood__StoredState *change)
{
    struct stored_state *next = stored_state_apply(*stored, change);
    stored_state_unref(*stored);
    *stored = next;
}

Brood__StoredState stored_state_message(const struct stored_state *stored)
{
    Brood__StoredState message = BROOD__STORED_STATE__INIT;
    if (stored == NULL) return message;
    message.text = (char *)stored_state_text(stored);
    if (stored->receipt_count > 0) message.receipts = (char *)receipts_of_state(stored).text;
    if (stored->receipt_total != 0) MESSAGE_SET(&message, receipt_total, stored->receipt_total);
    if (stored->has_alarm_at) MESSAGE_SET(&message, alarm_at, stored->alarm_at_ms);
    if (stored->from_reply) MESSAGE_SET(&message, from_reply, true);
    if (stored->index != 0) MESSAGE_SET(&message, index, stored->index);
    return message;
}

struct stored_state *stored_state_with_text(const struct stored_state *stored, const char *text,
                                            uint64_t index)
{
    if (text == NULL) return NULL;
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.text = (char *)text;
    MESSAGE_SET(&change, index, index);
    return stored_state_apply(stored, &change);
}

struct stored_state *stored_state_without_receipts(const struct stored_state *stored)
{
    if (stored == NULL || stored->receipt_count == 0) return stored_state_ref(stored);
    Brood__StoredState message = stored_state_message(stored);
    message.receipts = NULL;
    return stored_state_apply(NULL, &message);
}
