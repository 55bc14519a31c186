#include "lib/model/stored_state.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include <string.h>

/* How many of the recent receipts are kept. */
struct retention {
    size_t count;
    size_t surplus; /* so many more accumulate, because moving them copies the archive */
    size_t reply_bytes;
};
#define RECEIPTS_SURPLUS 500
static const struct retention usual = {LIMIT_RECEIPTS, RECEIPTS_SURPLUS, LIMIT_REPLY_RECEIPT_BYTES};
static const struct retention sparing = {16, 48, 4096};

static_assert(LIMIT_RECEIPTS + RECEIPTS_SURPLUS <= UINT16_MAX);
static_assert(LIMIT_MESSAGE_BYTES <= LIMIT_REPLY_RECEIPT_BYTES);

struct stored_state *stored_state_ref(const struct stored_state *stored)
{
    struct stored_state *shared = (struct stored_state *)stored;
    if (shared != NULL) g_atomic_int_inc(&shared->references);
    return shared;
}

void stored_state_unref(struct stored_state *stored)
{
    if (stored == NULL || !g_atomic_int_dec_and_test(&stored->references)) return;
    if (stored->archive != NULL) g_ref_string_release(stored->archive);
    g_free(stored);
}

const char *stored_state_text(const struct stored_state *stored)
{
    return stored != NULL && stored->text_size > 0 ? stored->data : NULL;
}

bool stored_state_data_equal(const struct stored_state *one, const struct stored_state *other)
{
    return (one != NULL ? one->alarm_at_ms : 0) == (other != NULL ? other->alarm_at_ms : 0) &&
           g_strcmp0(stored_state_text(one), stored_state_text(other)) == 0;
}

uint64_t stored_state_text_index(const struct stored_state *stored)
{
    return stored_state_text(stored) != NULL ? stored->index : 0;
}

uint64_t stored_state_due_ms(const struct stored_state *stored)
{
    return stored != NULL ? stored->alarm_at_ms : 0;
}

bool stored_state_has_data(const struct stored_state *stored)
{
    return stored_state_size(stored) > 0 || stored_state_due_ms(stored) != 0;
}

size_t stored_state_size(const struct stored_state *stored)
{
    return stored != NULL ? stored->text_size : 0;
}

/* ------------------------------------------------------------------ receipts */

static struct receipt_lines recent_receipts(const struct stored_state *stored)
{
    if (stored == NULL) return (struct receipt_lines){.text = ""};
    return (struct receipt_lines){stored->data + stored->text_size + 1, stored->receipts_size,
                                  stored->receipt_count};
}

size_t stored_state_receipt_bytes(const struct stored_state *stored)
{
    return stored != NULL ? stored->receipts_size + receipt_archive_size(stored->archive) : 0;
}

size_t stored_state_count_receipts(const struct stored_state *stored)
{
    if (stored == NULL) return 0;
    return stored->receipt_count + receipt_archive_size(stored->archive) / RECEIPT_RECORD_SIZE;
}

struct call_receipt stored_state_find_receipt(const struct stored_state *stored, const char *id)
{
    struct call_receipt receipt = receipt_lines_find(recent_receipts(stored), id);
    if (receipt.kind != RECEIPT_NONE || stored == NULL) return receipt;
    return receipt_archive_find(stored->archive, id);
}

/* ------------------------------------------------------------------ checks */

static bool check_receipts(const Brood__StoredState *change, struct fault *fault)
{
    struct receipt_lines lines = receipt_lines_of(change->receipts);
    bool is_valid = lines.count <= usual.count + usual.surplus && receipt_lines_are_valid(lines) &&
                    receipt_lines_reply_bytes(lines) <= usual.reply_bytes;
    if (is_valid && (change->archive == NULL || receipt_archive_is_valid(change->archive)))
        return true;
    return fault_set(fault, FAULT_INVALID, "", "the receipts of the state are invalid");
}

bool stored_state_check(const Brood__StoredState *change, struct fault *fault)
{
    if (!check_receipts(change, fault)) return false;
    if (change->text == NULL) return true;
    size_t size = strlen(change->text);
    if (size > LIMIT_STATE_BYTES)
        return fault_set(fault, FAULT_TOO_LARGE, "", "the state exceeds the limit of %u bytes",
                         LIMIT_STATE_BYTES);
    if (size == 0 || strchr(change->text, '\n') != NULL || !g_utf8_validate(change->text, -1, NULL))
        return fault_set(fault, FAULT_INVALID, "", "the state is not one line of text");
    return true;
}

/* ------------------------------------------------------------------ changes */

/* The receipts of a new state: `first`, followed by `second`. */
struct merged_receipts {
    struct receipt_lines first, second;
    GString *copy; /* that `first` refers to, or NULL */
    char *archive;
};

/* The usual change only appends, and so copies nothing here. */
static void apply_retention(struct merged_receipts *receipts, const char *added_records,
                            const struct retention *retention)
{
    size_t count = receipts->first.count + receipts->second.count;
    size_t reply_bytes =
        receipt_lines_reply_bytes(receipts->first) + receipt_lines_reply_bytes(receipts->second);
    bool archives = count > retention->count + retention->surplus;
    if (!archives && reply_bytes <= retention->reply_bytes && added_records == NULL) return;

    g_autoptr(GString) all = g_string_new_len(receipts->first.text, (gssize)receipts->first.size);
    g_string_append_len(all, receipts->second.text, (gssize)receipts->second.size);
    struct receipt_lines lines = {all->str, all->len, count};
    struct receipt_lines old = receipt_lines_take(&lines, archives ? count - retention->count : 0);
    if (archives || added_records != NULL) {
        uint32_t newest_s = archives ? receipt_lines_time_s(lines) : 0;
        g_autoptr(GRefString) former = receipts->archive;
        receipts->archive = receipt_archive_merge(former, added_records, old,
                                                  newest_s - MIN(newest_s, LIMIT_RECEIPT_S));
    }
    receipts->copy = g_string_sized_new(lines.size);
    receipt_lines_copy(lines, retention->reply_bytes, receipts->copy);
    receipts->first = (struct receipt_lines){receipts->copy->str, receipts->copy->len, lines.count};
    receipts->second = receipt_lines_of(NULL);
}

static struct merged_receipts merge_receipts(const struct stored_state *old,
                                             const Brood__StoredState *change,
                                             const struct retention *retention)
{
    Brood__StoredState before = stored_state_message(old);
    struct merged_receipts receipts = {
        .first = recent_receipts(old),
        .second = receipt_lines_of(change->receipts),
        .archive = before.archive != NULL ? g_ref_string_acquire(before.archive) : NULL};
    uint64_t new_count = MAX(before.receipt_total, change->receipt_total) - before.receipt_total;
    if (receipts.second.count > new_count) /* an earlier attempt has stored the others */
        receipt_lines_take(&receipts.second, receipts.second.count - (size_t)new_count);
    apply_retention(&receipts, change->archive, retention);
    return receipts;
}

static struct stored_state *allocate(const char *text, const struct merged_receipts *receipts)
{
    size_t text_size = strlen(text);
    size_t receipts_size = receipts->first.size + receipts->second.size;
    struct stored_state *stored = g_malloc(sizeof *stored + text_size + receipts_size + 2);
    *stored = (struct stored_state){.text_size = (uint32_t)text_size,
                                    .receipts_size = (uint32_t)receipts_size,
                                    .receipt_count =
                                        (uint16_t)(receipts->first.count + receipts->second.count),
                                    .archive = receipts->archive};
    g_atomic_ref_count_init(&stored->references);
    char *end = mempcpy(stored->data, text, text_size + 1);
    end = mempcpy(end, receipts->first.text, receipts->first.size);
    end = mempcpy(end, receipts->second.text, receipts->second.size);
    *end = '\0';
    return stored;
}

static struct stored_state *apply(const struct stored_state *old, const Brood__StoredState *change,
                                  const struct retention *retention)
{
    Brood__StoredState before = stored_state_message(old);
    struct merged_receipts receipts = merge_receipts(old, change, retention);
    const char *text = change->text != NULL ? change->text : before.text;
    struct stored_state *next = allocate(text != NULL ? text : "", &receipts);
    if (receipts.copy != NULL) g_string_free(receipts.copy, TRUE);
    next->receipt_total = MAX(before.receipt_total, change->receipt_total);
    next->operation_total = MAX(before.operation_total, change->operation_total);
    next->has_alarm_at = change->has_alarm_at || before.has_alarm_at;
    next->alarm_at_ms = change->has_alarm_at ? change->alarm_at : before.alarm_at;
    next->from_reply = change->has_from_reply ? change->from_reply : before.from_reply;
    next->deletes_key = change->deletes_key || before.deletes_key;
    next->has_alarm_is_begun = change->has_alarm_is_begun || before.has_alarm_is_begun;
    next->alarm_is_begun =
        change->has_alarm_is_begun ? change->alarm_is_begun : before.alarm_is_begun;
    next->changed_at_ms = change->has_changed_at ? change->changed_at : before.changed_at;
    next->index = change->has_index ? change->index : before.index;
    return next;
}

struct stored_state *stored_state_apply(const struct stored_state *old,
                                        const Brood__StoredState *change)
{
    return apply(old, change, &usual);
}

struct stored_state *stored_state_apply_sparingly(const struct stored_state *old,
                                                  const Brood__StoredState *change)
{
    return apply(old, change, &sparing);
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
    if (stored->receipt_count > 0) message.receipts = (char *)recent_receipts(stored).text;
    message.archive = stored->archive;
    if (stored->receipt_total != 0) MESSAGE_SET(&message, receipt_total, stored->receipt_total);
    if (stored->operation_total != 0)
        MESSAGE_SET(&message, operation_total, stored->operation_total);
    if (stored->has_alarm_at) MESSAGE_SET(&message, alarm_at, stored->alarm_at_ms);
    if (stored->from_reply) MESSAGE_SET(&message, from_reply, true);
    if (stored->deletes_key) MESSAGE_SET(&message, deletes_key, true);
    if (stored->has_alarm_is_begun) MESSAGE_SET(&message, alarm_is_begun, stored->alarm_is_begun);
    if (stored->changed_at_ms != 0) MESSAGE_SET(&message, changed_at, stored->changed_at_ms);
    if (stored->index != 0) MESSAGE_SET(&message, index, stored->index);
    return message;
}

struct stored_state *stored_state_with_text(const struct stored_state *stored, const char *text,
                                            uint64_t index)
{
    if (text == NULL) return stored_state_without_data(stored);
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.text = (char *)text;
    MESSAGE_SET(&change, index, index);
    return stored_state_apply(stored, &change);
}

/* The receipts move to the archive, so that the numbers of later ones can begin at 1 again. */
struct stored_state *stored_state_without_data(const struct stored_state *stored)
{
    if (stored_state_receipt_bytes(stored) == 0) return NULL;
    struct merged_receipts receipts = {.first = receipt_lines_of(""),
                                       .second = receipt_lines_of("")};
    uint32_t newest_s = receipt_lines_time_s(recent_receipts(stored));
    if (stored->receipt_count > 0)
        receipts.archive = receipt_archive_merge(stored->archive, NULL, recent_receipts(stored),
                                                 newest_s - MIN(newest_s, LIMIT_RECEIPT_S));
    else if (stored->archive != NULL) receipts.archive = g_ref_string_acquire(stored->archive);
    return allocate("", &receipts);
}

struct stored_state *stored_state_without_receipts(const struct stored_state *stored)
{
    if (stored_state_receipt_bytes(stored) == 0) return stored_state_ref(stored);
    Brood__StoredState message = stored_state_message(stored);
    message.receipts = message.archive = NULL;
    return stored_state_apply(NULL, &message);
}
