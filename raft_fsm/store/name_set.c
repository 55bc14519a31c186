#include "raft_fsm/store/name_set.h"
#include "lib/base/each.h"
#include <string.h>

/* A change after a copy costs one increment per name in the chunk. A copy costs one increment per
 * chunk. */
#define CHUNK_MAX 64

struct chunk {
    gint references; /* a chunk is writable only while one set holds it */
    guint count;     /* never 0 */
    char *items[CHUNK_MAX];
};

struct name_set {
    GPtrArray *chunks; /* in order */
    size_t count;
    name_set_counter ref, unref;
    name_set_order order;
};

static void release(const struct name_set *set, char *name)
{
    if (set->unref != NULL) set->unref(name);
}

static struct chunk *chunk_new(void)
{
    struct chunk *chunk = g_new(struct chunk, 1);
    chunk->references = 1;
    chunk->count = 0;
    return chunk;
}

static void chunk_unref(const struct name_set *set, struct chunk *chunk)
{
    if (!g_atomic_int_dec_and_test(&chunk->references)) return;
    for (guint i = 0; i < chunk->count; i++)
        release(set, chunk->items[i]);
    g_free(chunk);
}

struct name_set *name_set_new(name_set_counter ref, name_set_counter unref)
{
    struct name_set *set = g_new0(struct name_set, 1);
    set->chunks = g_ptr_array_new();
    set->ref = ref;
    set->unref = unref;
    set->order = strcmp;
    return set;
}

struct name_set *name_set_new_ordered(name_set_order order)
{
    struct name_set *set = name_set_new(NULL, NULL);
    set->order = order;
    return set;
}

static struct chunk *chunk_at(const struct name_set *set, guint at)
{
    return g_ptr_array_index(set->chunks, at);
}

void name_set_free(struct name_set *set)
{
    if (set == NULL) return;
    for (guint i = 0; i < set->chunks->len; i++)
        chunk_unref(set, chunk_at(set, i));
    g_ptr_array_unref(set->chunks);
    g_free(set);
}

struct name_set *name_set_copy(const struct name_set *set)
{
    struct name_set *copy = g_memdup2(set, sizeof *set);
    copy->chunks = g_ptr_array_copy(set->chunks, NULL, NULL);
    EACH_POINTER (struct chunk, chunk, copy->chunks)
        g_atomic_int_inc(&chunk->references);
    return copy;
}

size_t name_set_count(const struct name_set *set)
{
    return set->count;
}

/* ---- finding */

struct place {
    guint chunk, item;
    bool found; /* else the insertion point; `item` may equal the chunk's count */
};

/* The last chunk that does not begin after `name`; the first one when all do. */
static guint find_chunk(const struct name_set *set, const char *name)
{
    guint low = 0, high = set->chunks->len;
    while (high - low > 1) {
        guint middle = low + (high - low) / 2;
        if (set->order(chunk_at(set, middle)->items[0], name) <= 0) low = middle;
        else high = middle;
    }
    return low;
}

static struct place find(const struct name_set *set, const char *name)
{
    struct place place = {.chunk = 0};
    if (set->chunks->len == 0) return place;
    place.chunk = find_chunk(set, name);
    const struct chunk *chunk = chunk_at(set, place.chunk);
    guint high = chunk->count;
    while (place.item < high) {
        guint middle = place.item + (high - place.item) / 2;
        int order = set->order(chunk->items[middle], name);
        if (order == 0) return (struct place){.chunk = place.chunk, .item = middle, .found = true};
        if (order < 0) place.item = middle + 1;
        else high = middle;
    }
    return place;
}

const char *name_set_get(const struct name_set *set, const char *name)
{
    struct place place = find(set, name);
    return place.found ? chunk_at(set, place.chunk)->items[place.item] : NULL;
}

struct name_cursor name_set_after(const struct name_set *set, const char *after)
{
    struct place place = after != NULL ? find(set, after) : (struct place){0};
    return (struct name_cursor){set, place.chunk, place.item + place.found};
}

const char *name_cursor_next(struct name_cursor *cursor)
{
    if (cursor->set == NULL) return NULL;
    for (; cursor->chunk < cursor->set->chunks->len; cursor->chunk++, cursor->item = 0) {
        const struct chunk *chunk = chunk_at(cursor->set, cursor->chunk);
        if (cursor->item < chunk->count) return chunk->items[cursor->item++];
    }
    return NULL;
}

struct name_cursor name_set_end(const struct name_set *set)
{
    return (struct name_cursor){set, set->chunks->len, 0};
}

const char *name_cursor_previous(struct name_cursor *cursor)
{
    if (cursor->item == 0) {
        if (cursor->chunk == 0) return NULL;
        cursor->chunk -= 1;
        cursor->item = chunk_at(cursor->set, cursor->chunk)->count;
    }
    cursor->item -= 1;
    return chunk_at(cursor->set, cursor->chunk)->items[cursor->item];
}

/* ---- changing */

/* Returns the chunk for writing, after copying it if it is shared. It cannot become shared
 * meanwhile, because copying a set and changing it exclude each other. */
static struct chunk *own_chunk(struct name_set *set, guint at)
{
    struct chunk *shared = chunk_at(set, at);
    if (g_atomic_int_get(&shared->references) == 1) return shared;
    struct chunk *own = chunk_new();
    own->count = shared->count;
    for (guint i = 0; i < shared->count; i++) {
        own->items[i] = shared->items[i];
        if (set->ref != NULL) set->ref(own->items[i]);
    }
    set->chunks->pdata[at] = own;
    chunk_unref(set, shared);
    return own;
}

/* Makes room in a full chunk by moving names that precede `place` to the previous chunk. Returns
 * false if none can move. With splits alone, every run of ascending names, such as the replicas of
 * a workload, would leave its chunks half empty. */
static bool fill_previous_chunk(struct name_set *set, struct place *place)
{
    if (place->chunk == 0) return false;
    guint moved = MIN(CHUNK_MAX - chunk_at(set, place->chunk - 1)->count, place->item);
    if (moved == 0) return false;
    struct chunk *previous = own_chunk(set, place->chunk - 1);
    struct chunk *chunk = own_chunk(set, place->chunk);
    memcpy(previous->items + previous->count, chunk->items, moved * sizeof *chunk->items);
    previous->count += moved;
    chunk->count -= moved;
    memmove(chunk->items, chunk->items + moved, chunk->count * sizeof *chunk->items);
    place->item -= moved;
    return true;
}

/* Makes room in a full chunk by splitting it in half. */
static void split_chunk(struct name_set *set, struct place *place)
{
    struct chunk *chunk = own_chunk(set, place->chunk);
    struct chunk *next = chunk_new();
    guint kept = CHUNK_MAX / 2;
    next->count = CHUNK_MAX - kept;
    memcpy(next->items, chunk->items + kept, next->count * sizeof *next->items);
    chunk->count = kept;
    g_ptr_array_insert(set->chunks, (gint)place->chunk + 1, next);
    if (place->item >= kept) {
        place->chunk += 1;
        place->item -= kept;
    }
}

void name_set_replace(struct name_set *set, char *old, char *name)
{
    struct chunk *chunk = own_chunk(set, find_chunk(set, name));
    guint at = 0;
    while (at < chunk->count && chunk->items[at] != old)
        at++;
    g_assert(at < chunk->count);
    chunk->items[at] = name;
    release(set, old);
}

void name_set_put(struct name_set *set, char *name)
{
    struct place place = find(set, name);
    if (place.found) {
        name_set_replace(set, chunk_at(set, place.chunk)->items[place.item], name);
        return;
    }
    if (set->chunks->len == 0) g_ptr_array_add(set->chunks, chunk_new());
    bool is_full = chunk_at(set, place.chunk)->count == CHUNK_MAX;
    if (is_full && !fill_previous_chunk(set, &place)) split_chunk(set, &place);
    struct chunk *chunk = own_chunk(set, place.chunk);
    memmove(chunk->items + place.item + 1, chunk->items + place.item,
            (chunk->count - place.item) * sizeof *chunk->items);
    chunk->items[place.item] = name;
    chunk->count += 1;
    set->count += 1;
}

/* Joins a chunk with the next one if both are nearly empty. Otherwise a set that is ordered by
 * time, whose old chunks only ever lose names, could end up with a chunk for each name. */
static void merge_chunks(struct name_set *set, guint at)
{
    if (at + 1 >= set->chunks->len ||
        chunk_at(set, at)->count + chunk_at(set, at + 1)->count > CHUNK_MAX / 2)
        return;
    struct chunk *chunk = own_chunk(set, at);
    struct chunk *next = own_chunk(set, at + 1);
    memcpy(chunk->items + chunk->count, next->items, next->count * sizeof *next->items);
    chunk->count += next->count;
    g_ptr_array_remove_index(set->chunks, at + 1);
    g_free(next);
}

void name_set_remove(struct name_set *set, const char *name)
{
    struct place place = find(set, name);
    if (!place.found) return;
    struct chunk *chunk = own_chunk(set, place.chunk);
    char *old = chunk->items[place.item];
    chunk->count -= 1;
    memmove(chunk->items + place.item, chunk->items + place.item + 1,
            (chunk->count - place.item) * sizeof *chunk->items);
    set->count -= 1;
    if (chunk->count == 0) {
        g_ptr_array_remove_index(set->chunks, place.chunk);
        chunk_unref(set, chunk);
    }
    merge_chunks(set, place.chunk);
    if (place.chunk > 0) merge_chunks(set, place.chunk - 1);
    release(set, old);
}
