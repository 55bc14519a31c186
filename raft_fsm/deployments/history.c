#include "raft_fsm/deployments/history.h"
#include "base/delta.h"
#include "base/message.h"
#include "model/arena.h"
#include "model/limits.h"
#include "raft_fsm/records.h"
#include <string.h>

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
    struct arena arena;
    arena_begin(&arena);
    Brood__History message = unpack(history, &arena);
    bool found = false;
    for (size_t i = 0; i < message.n_items; i++)
        found = found || message.items[i]->has_plain_secrets;
    arena_end(&arena);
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

/* `history` has the child's newest `count` generations. */
static void inherit_blobs(struct history *history, const struct child_record *child, size_t count)
{
    const GArray *older = child->lineage.history != NULL ? child->lineage.history->blobs : NULL;
    note_spec(history, child->generation, child->spec);
    for (guint i = 0; older != NULL && i < older->len; i++) {
        const struct history_blob *blob = &g_array_index(older, struct history_blob, i);
        if (child->generation - blob->generation < count)
            note_blob(history, blob->generation, blob->sum);
    }
}

void history_find_blobs(const struct child_record *child)
{
    g_autoptr(GArray) all = child_generations(child);
    for (guint i = 1; i < all->len; i++) {
        const struct generation *generation = &g_array_index(all, struct generation, i);
        note_spec(child->lineage.history, generation->number, generation->spec);
    }
}

/* Where the packed item that begins at `at` ends: it has a tag of one byte, its size as a varint,
 * and that many bytes. Beyond the history if there is none. */
static size_t item_end(const struct history *history, size_t at)
{
    size_t size = 0;
    for (unsigned shift = 0; shift < 28 && ++at < history->size; shift += 7) {
        size |= (size_t)(history->packed[at] & 0x7f) << shift;
        if (history->packed[at] < 0x80) return at + 1 + size;
    }
    return SIZE_MAX;
}

struct history *history_extend(const struct child_record *child, const struct spec *next)
{
    g_autoptr(GByteArray) delta =
        delta_make(next->packed, next->size, child->spec->packed, child->spec->size);
    Brood__History__Item newest = BROOD__HISTORY__ITEM__INIT;
    newest.delta = (ProtobufCBinaryData){.len = delta->len, .data = delta->data};
    MESSAGE_SET(&newest, at_ms, child->lineage.at_ms);
    if (child->lineage.deployment != 0) MESSAGE_SET(&newest, deployment, child->lineage.deployment);
    if (child->spec->has_plain_secrets) MESSAGE_SET(&newest, has_plain_secrets, true);

    Brood__History head = BROOD__HISTORY__INIT;
    head.items = (Brood__History__Item *[]){&newest};
    head.n_items = 1;
    size_t size = brood__history__get_packed_size(&head), kept = 0, count = 1;
    if (size > LIMIT_HISTORY_BYTES) return NULL;

    /* Packed messages can be concatenated, so the older items are copied as they are. */
    const struct history *older = child->lineage.history;
    for (; older != NULL && count < LIMIT_GENERATIONS; count++) {
        size_t end = item_end(older, kept);
        if (end > MIN(older->size, LIMIT_HISTORY_BYTES - size)) break;
        kept = end;
    }
    struct history *history = history_alloc(size + kept);
    brood__history__pack(&head, history->packed);
    if (kept > 0) memcpy(history->packed + size, older->packed, kept);
    history->has_plain_secrets =
        newest.has_plain_secrets ||
        (kept > 0 && older->has_plain_secrets && has_plain_secrets(history));
    inherit_blobs(history, child, count);
    return history;
}

static void generation_clear(void *data)
{
    spec_unref(((struct generation *)data)->spec);
}

GArray *child_generations(const struct child_record *child)
{
    GArray *all = g_array_new(FALSE, FALSE, sizeof(struct generation));
    struct generation last = {child->generation, child->lineage.at_ms, child->lineage.deployment,
                              spec_ref(child->spec)};
    g_array_set_clear_func(all, generation_clear);
    g_array_append_val(all, last);
    struct arena arena;
    arena_begin(&arena);
    Brood__History history = unpack(child->lineage.history, &arena);
    for (size_t i = 0; i < MIN(history.n_items, LIMIT_GENERATIONS); i++) {
        const Brood__History__Item *item = history.items[i];
        g_autoptr(GByteArray) packed =
            delta_apply(last.spec->packed, last.spec->size, item->delta.data, item->delta.len,
                        LIMIT_COMMAND_BYTES);
        struct spec *spec = packed != NULL ? spec_from_packed(packed->data, packed->len) : NULL;
        if (spec == NULL) break;
        last = (struct generation){last.number - 1, item->at_ms, item->deployment, spec};
        g_array_append_val(all, last);
    }
    arena_end(&arena);
    return all;
}
