#include "raft_fsm/store/history.h"
#include "lib/base/delta.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/workload.h"
#include <string.h>

#define ITEM_TAG 0x0a /* field 1, length-delimited */

/* A damaged history counts as empty. */
static Brood__History unpack(const struct history *history, struct arena *arena)
{
    const Brood__History *message =
        history != NULL ? brood__history__unpack(&arena->allocator, history->size, history->packed)
                        : NULL;
    return message != NULL ? *message : (Brood__History)BROOD__HISTORY__INIT;
}

static bool has_plain_secrets(const struct history *history)
{
    ARENA_SCOPE(arena);
    Brood__History message = unpack(history, &arena);
    bool found = message.last_good != NULL && message.last_good->has_plain_secrets;
    for (size_t i = 0; i < message.n_items; i++)
        found = found || message.items[i]->has_plain_secrets;
    return found;
}

static struct history *history_alloc(size_t size)
{
    struct history *history = g_malloc(sizeof *history + size);
    g_atomic_ref_count_init(&history->references);
    history->size = (uint32_t)size;
    history->blobs = NULL;
    return history;
}

struct history *history_new(const uint8_t *packed, size_t size)
{
    if (size == 0) return NULL;
    struct history *history = history_alloc(size);
    memcpy(history->packed, packed, size);
    history->has_plain_secrets = has_plain_secrets(history);
    return history;
}

struct history *history_ref(struct history *history)
{
    if (history != NULL) g_atomic_int_inc(&history->references);
    return history;
}

void history_unref(struct history *history)
{
    if (history == NULL || !g_atomic_int_dec_and_test(&history->references)) return;
    g_clear_pointer(&history->blobs, g_array_unref);
    g_free(history);
}

/* Newest generations first. */
static void note_blob(struct history *history, uint64_t generation, const char *sum)
{
    struct history_blob blob = {.generation = generation};
    if (history->blobs == NULL) history->blobs = g_array_new(FALSE, FALSE, sizeof blob);
    for (guint i = 0; i < history->blobs->len; i++)
        if (strcmp(g_array_index(history->blobs, struct history_blob, i).sum, sum) == 0) return;
    g_strlcpy(blob.sum, sum, sizeof blob.sum);
    g_array_append_val(history->blobs, blob);
}

static void note_spec(struct history *history, uint64_t generation, const struct spec *spec)
{
    for (char **sum = spec->blobs; sum != NULL && *sum != NULL; sum++)
        note_blob(history, generation, *sum);
}

/* `history` has `count` generations, from `newest` back. */
static void inherit_blobs(struct history *history, const struct generation *newest, size_t count)
{
    const GArray *older = newest->lineage.history != NULL ? newest->lineage.history->blobs : NULL;
    if (count > 0) note_spec(history, newest->number, newest->spec);
    for (guint i = 0; older != NULL && i < older->len; i++) {
        const struct history_blob *blob = &g_array_index(older, struct history_blob, i);
        if (newest->number - blob->generation < count)
            note_blob(history, blob->generation, blob->sum);
    }
}

void history_find_blobs(const struct generation *newest)
{
    g_autoptr(GArray) all = history_list(newest);
    for (guint i = 1; i < all->len; i++) {
        const struct generation *generation = &g_array_index(all, struct generation, i);
        note_spec(newest->lineage.history, generation->number, generation->spec);
    }
}

static bool has_pending(const struct generation *newest)
{
    return newest->lineage.history != NULL && newest->lineage.revision != 0;
}

static struct generation encoding_base(struct generation newest)
{
    if (has_pending(&newest)) newest.number = (uint64_t)newest.lineage.revision + 1;
    newest.lineage.revision = 0;
    return newest;
}

struct generation child_generation(const struct child_record *child)
{
    return encoding_base((struct generation){child->generation, child->spec, child->lineage});
}

struct generation service_generation(const struct service_record *service)
{
    return (struct generation){service->revision, service->spec, service->lineage};
}

/* The end offset of the packed item at `at`. An item is a one-byte tag, its size as a varint, and
 * that many bytes. The result is beyond the history if there is no item. */
static size_t item_end(const struct history *history, size_t at)
{
    size_t size = 0;
    if (at >= history->size || history->packed[at] != ITEM_TAG) return SIZE_MAX;
    for (unsigned shift = 0; shift < 28 && ++at < history->size; shift += 7) {
        size |= (size_t)(history->packed[at] & 0x7f) << shift;
        if (history->packed[at] < 0x80) return at + 1 + size;
    }
    return SIZE_MAX;
}

static Brood__History__Item item_of(const struct generation *generation, ProtobufCBinaryData delta)
{
    const struct lineage *lineage = &generation->lineage;
    Brood__History__Item item = BROOD__HISTORY__ITEM__INIT;
    item.delta = delta;
    MESSAGE_SET(&item, at_ms, lineage->at_ms);
    if (lineage->deployment != 0) MESSAGE_SET(&item, deployment, lineage->deployment);
    if (lineage->ran_well) MESSAGE_SET(&item, ran_well, true);
    if (lineage->returns_to != 0) MESSAGE_SET(&item, returns_to, lineage->returns_to);
    if (generation->spec->has_plain_secrets) MESSAGE_SET(&item, has_plain_secrets, true);
    return item;
}

/* How many of the older history's bytes are kept after `size` new ones. Adds its items to
 * `*count`. */
static size_t bytes_kept(const struct history *older, size_t size, size_t *count)
{
    size_t kept = 0;
    for (; older != NULL && *count < LIMIT_GENERATIONS; *count += 1) {
        size_t end = item_end(older, kept);
        if (end > MIN(older->size, LIMIT_HISTORY_BYTES - size)) break;
        kept = end;
    }
    return kept;
}

/* Packed messages can be concatenated, so the older items are copied as they are. */
struct history *history_extend(const struct generation *newest, const struct spec *next)
{
    const struct history *older = newest->lineage.history;
    g_autoptr(GByteArray) delta =
        delta_make(next->packed, next->size, newest->spec->packed, newest->spec->size);
    Brood__History__Item first = item_of(newest, (ProtobufCBinaryData){delta->len, delta->data});
    Brood__History head = BROOD__HISTORY__INIT, tail = BROOD__HISTORY__INIT;
    head.items = (Brood__History__Item *[]){&first};
    head.n_items = 1;
    size_t size = brood__history__get_packed_size(&head), kept = 0, count = 1;
    if (size <= LIMIT_HISTORY_BYTES) kept = bytes_kept(older, size, &count);
    else size = count = head.n_items = 0;

    g_autoptr(GArray) list = count > 0 && newest->lineage.ran_well ? NULL : history_list(newest);
    const struct generation *good = list != NULL ? history_last_good(list, NULL) : NULL;
    Brood__History__Item last;
    if (good != NULL && newest->number - good->number >= count) {
        last = item_of(good, (ProtobufCBinaryData){good->spec->size, good->spec->packed});
        MESSAGE_SET(&last, number, good->number);
        tail.last_good = &last;
    }
    if (count == 0 && tail.last_good == NULL) return NULL;

    struct history *history = history_alloc(size + kept + brood__history__get_packed_size(&tail));
    brood__history__pack(&head, history->packed);
    if (kept > 0) memcpy(history->packed + size, older->packed, kept);
    brood__history__pack(&tail, history->packed + size + kept);
    history->has_plain_secrets =
        (first.has_plain_secrets || (older != NULL && older->has_plain_secrets)) &&
        has_plain_secrets(history);
    inherit_blobs(history, newest, count);
    if (tail.last_good != NULL) note_spec(history, good->number, good->spec);
    return history;
}

static void generation_clear(void *data)
{
    spec_unref(((struct generation *)data)->spec);
}

static void append_item(GArray *list, const Brood__History__Item *item, uint64_t number,
                        struct spec *spec)
{
    struct generation generation = {number,
                                    spec,
                                    {.at_ms = item->at_ms,
                                     .deployment = item->deployment,
                                     .returns_to = (uint32_t)item->returns_to,
                                     .ran_well = item->ran_well}};
    if (spec != NULL) g_array_append_val(list, generation);
}

GArray *history_list(const struct generation *newest)
{
    GArray *list = g_array_new(FALSE, FALSE, sizeof(struct generation));
    g_array_set_clear_func(list, generation_clear);
    g_array_append_vals(list, newest, 1);
    struct spec *last = spec_ref(newest->spec);
    struct arena arena;
    arena_begin(&arena);
    Brood__History history = unpack(newest->lineage.history, &arena);
    for (size_t i = 0; last != NULL && i < MIN(history.n_items, LIMIT_GENERATIONS); i++) {
        const Brood__History__Item *item = history.items[i];
        g_autoptr(GByteArray) packed = delta_apply(last->packed, last->size, item->delta.data,
                                                   item->delta.len, LIMIT_COMMAND_BYTES);
        last = packed != NULL ? spec_from_packed(packed->data, packed->len) : NULL;
        append_item(list, item, encoding_base(*newest).number - 1 - i, last);
    }
    const Brood__History__Item *good = history.last_good;
    if (good != NULL)
        append_item(list, good, good->number, spec_from_packed(good->delta.data, good->delta.len));
    arena_end(&arena);
    if (has_pending(newest) && list->len > 1) g_array_remove_index(list, 0);
    return list;
}

struct generation generation_latest(const struct generation *newest)
{
    struct generation latest = *newest;
    struct history *all = newest->lineage.history;
    size_t end = has_pending(newest) ? item_end(all, 0) : SIZE_MAX;
    if (all == NULL || end > all->size) {
        spec_ref(latest.spec);
        history_ref(all);
        return latest;
    }
    g_autoptr(GArray) list = history_list(newest);
    latest = g_array_index(list, struct generation, 0);
    spec_ref(latest.spec);
    latest.lineage.history = history_new(all->packed + end, all->size - end);
    history_find_blobs(&latest);
    return latest;
}

void generation_advance(struct generation *latest, const struct spec *spec, struct lineage origin)
{
    struct generation next = {latest->number + 1, spec_ref(spec), origin};
    if (latest->spec != NULL) next.lineage.history = history_extend(latest, spec);
    if (origin.returns_to > latest->number) next.lineage.returns_to = 0;
    generation_release(latest);
    *latest = next;
}

void generation_release(struct generation *latest)
{
    spec_unref(latest->spec);
    history_unref(latest->lineage.history);
}

/* Makes the item lead from `newer` to `spec`; with a NULL `newer` it holds all of `spec`. `deltas`
 * owns the bytes. */
static void set_item_spec(Brood__History__Item *item, const struct spec *newer, struct spec *spec,
                          GPtrArray *deltas)
{
    item->has_has_plain_secrets = item->has_plain_secrets = spec->has_plain_secrets;
    item->delta = (ProtobufCBinaryData){spec->size, spec->packed};
    if (newer == NULL) return;
    GByteArray *delta = delta_make(newer->packed, newer->size, spec->packed, spec->size);
    g_ptr_array_add(deltas, delta);
    item->delta = (ProtobufCBinaryData){delta->len, delta->data};
}

/* The history of `newest` with the specs of `list`. Items that are damaged are dropped. */
static struct history *history_with_specs(const struct generation *newest, const GArray *list)
{
    g_autoptr(GPtrArray) deltas =
        g_ptr_array_new_with_free_func((GDestroyNotify)g_byte_array_unref);
    struct arena arena;
    arena_begin(&arena);
    Brood__History message = unpack(newest->lineage.history, &arena);
    const struct generation *newer = &g_array_index(list, struct generation, 0);
    for (size_t i = 0; i < message.n_items; i++) {
        const struct generation *older = history_find(list, newer->number - 1);
        if (older == NULL) {
            message.n_items = i;
            break;
        }
        set_item_spec(message.items[i], newer->spec, older->spec, deltas);
        newer = older;
    }
    const struct generation *good =
        message.last_good != NULL ? history_find(list, message.last_good->number) : NULL;
    if (good != NULL) set_item_spec(message.last_good, NULL, good->spec, deltas);
    else message.last_good = NULL;
    size_t size;
    g_autofree uint8_t *packed = message_pack(&message.base, &size);
    arena_end(&arena);
    return history_new(packed, size);
}

struct history *history_map(const struct generation *newest, spec_mapper map, void *data)
{
    struct history *old = newest->lineage.history;
    if (old == NULL) return NULL;
    g_autoptr(GArray) list = history_list(newest);
    bool replaced = false;
    EACH_ELEMENT (struct generation, generation, list) {
        struct spec *next = spec_ref(map(generation->spec, data));
        replaced = replaced || next != generation->spec;
        spec_unref(generation->spec);
        generation->spec = next;
    }
    if (!replaced) return history_ref(old);
    struct history *history = history_with_specs(newest, list);
    if (history != NULL && old->blobs != NULL) history->blobs = g_array_ref(old->blobs);
    return history;
}

const struct generation *history_find(const GArray *list, uint64_t number)
{
    for (guint i = 0; i < list->len; i++)
        if (g_array_index(list, struct generation, i).number == number)
            return &g_array_index(list, struct generation, i);
    return NULL;
}

const struct generation *history_last_good(const GArray *list, const struct spec *unlike)
{
    uint64_t at_most = UINT64_MAX;
    EACH_ELEMENT (const struct generation, generation, list) {
        if (generation->number > at_most) continue;
        if (generation->lineage.ran_well && !spec_is_same_release(generation->spec, unlike))
            return generation;
        if (generation->lineage.returns_to != 0) at_most = generation->lineage.returns_to;
    }
    return NULL;
}
