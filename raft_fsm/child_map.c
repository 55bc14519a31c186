#include "raft_fsm/child_map.h"

#include <string.h>

/* A change after a copy costs as many increments as a chunk has children, a copy as many as there
 * are chunks. */
#define CHUNK_MAX 64

struct chunk {
    gint references; /* a chunk is writable only while one map holds it */
    guint count;     /* never 0 */
    struct child_record *items[CHUNK_MAX];
};

struct child_map {
    GPtrArray *chunks; /* in order */
    size_t count;
};

static struct chunk *chunk_new(void)
{
    struct chunk *chunk = g_new(struct chunk, 1);
    chunk->references = 1;
    chunk->count = 0;
    return chunk;
}

static void chunk_unref(struct chunk *chunk)
{
    if (!g_atomic_int_dec_and_test(&chunk->references)) return;
    for (guint i = 0; i < chunk->count; i++)
        child_unref(chunk->items[i]);
    g_free(chunk);
}

struct child_map *child_map_new(void)
{
    struct child_map *map = g_new0(struct child_map, 1);
    map->chunks = g_ptr_array_new();
    return map;
}

static struct chunk *chunk_at(const struct child_map *map, guint at)
{
    return g_ptr_array_index(map->chunks, at);
}

void child_map_free(struct child_map *map)
{
    if (map == NULL) return;
    for (guint i = 0; i < map->chunks->len; i++)
        chunk_unref(chunk_at(map, i));
    g_ptr_array_unref(map->chunks);
    g_free(map);
}

struct child_map *child_map_copy(const struct child_map *map)
{
    struct child_map *copy = g_new0(struct child_map, 1);
    guint count = map->chunks->len;
    copy->count = map->count;
    copy->chunks = g_ptr_array_sized_new(count);
    for (guint i = 0; i < count; i++) {
        struct chunk *chunk = chunk_at(map, i);
        g_atomic_int_inc(&chunk->references);
        g_ptr_array_add(copy->chunks, chunk);
    }
    return copy;
}

size_t child_map_count(const struct child_map *map)
{
    return map->count;
}

/* ---- finding */

struct place {
    guint chunk, item;
    bool found; /* else the insertion point; `item` may equal the chunk's count */
};

/* The last chunk that does not begin after `name`; the first one when all do. */
static guint find_chunk(const struct child_map *map, const char *name)
{
    guint low = 0, high = map->chunks->len;
    while (high - low > 1) {
        guint middle = low + (high - low) / 2;
        if (strcmp(chunk_at(map, middle)->items[0]->name, name) <= 0) low = middle;
        else high = middle;
    }
    return low;
}

static struct place find(const struct child_map *map, const char *name)
{
    struct place place = {.chunk = 0};
    if (map->chunks->len == 0) return place;
    place.chunk = find_chunk(map, name);
    const struct chunk *chunk = chunk_at(map, place.chunk);
    guint high = chunk->count;
    while (place.item < high) {
        guint middle = place.item + (high - place.item) / 2;
        int order = strcmp(chunk->items[middle]->name, name);
        if (order == 0) return (struct place){.chunk = place.chunk, .item = middle, .found = true};
        if (order < 0) place.item = middle + 1;
        else high = middle;
    }
    return place;
}

const struct child_record *child_map_get(const struct child_map *map, const char *name)
{
    struct place place = find(map, name);
    return place.found ? chunk_at(map, place.chunk)->items[place.item] : NULL;
}

void child_map_each(const struct child_map *map, const char *after, child_visitor visit, void *data)
{
    struct place place = {.chunk = 0};
    if (after != NULL) {
        place = find(map, after);
        place.item += place.found;
    }
    for (; place.chunk < map->chunks->len; place.chunk++, place.item = 0) {
        const struct chunk *chunk = chunk_at(map, place.chunk);
        for (; place.item < chunk->count; place.item++)
            if (!visit(chunk->items[place.item], data)) return;
    }
}

/* ---- changing */

/* Returns the chunk for writing, after copying it if it is shared. It cannot become shared
 * meanwhile, because copying a map and changing it exclude each other. */
static struct chunk *own_chunk(struct child_map *map, guint at)
{
    struct chunk *shared = chunk_at(map, at);
    if (g_atomic_int_get(&shared->references) == 1) return shared;
    struct chunk *own = chunk_new();
    own->count = shared->count;
    for (guint i = 0; i < shared->count; i++)
        own->items[i] = child_ref(shared->items[i]);
    map->chunks->pdata[at] = own;
    chunk_unref(shared);
    return own;
}

/* Makes room in a full chunk. An append starts a new chunk, so sorted input fills chunks
 * completely; any other insert splits the chunk in half. */
static void split_chunk(struct child_map *map, struct place *place)
{
    struct chunk *chunk = own_chunk(map, place->chunk);
    struct chunk *next = chunk_new();
    guint kept = place->item == CHUNK_MAX ? CHUNK_MAX : CHUNK_MAX / 2;
    next->count = CHUNK_MAX - kept;
    memcpy(next->items, chunk->items + kept, next->count * sizeof *next->items);
    chunk->count = kept;
    g_ptr_array_insert(map->chunks, (gint)place->chunk + 1, next);
    if (place->item >= kept) {
        place->chunk += 1;
        place->item -= kept;
    }
}

void child_map_put(struct child_map *map, struct child_record *child)
{
    struct place place = find(map, child->name);
    if (place.found) {
        struct chunk *chunk = own_chunk(map, place.chunk);
        struct child_record *old = chunk->items[place.item];
        chunk->items[place.item] = child;
        child_unref(old);
        return;
    }
    if (map->chunks->len == 0) g_ptr_array_add(map->chunks, chunk_new());
    if (chunk_at(map, place.chunk)->count == CHUNK_MAX) split_chunk(map, &place);
    struct chunk *chunk = own_chunk(map, place.chunk);
    memmove(chunk->items + place.item + 1, chunk->items + place.item,
            (chunk->count - place.item) * sizeof *chunk->items);
    chunk->items[place.item] = child;
    chunk->count += 1;
    map->count += 1;
}

void child_map_remove(struct child_map *map, const char *name)
{
    struct place place = find(map, name);
    if (!place.found) return;
    struct chunk *chunk = own_chunk(map, place.chunk);
    struct child_record *old = chunk->items[place.item];
    chunk->count -= 1;
    memmove(chunk->items + place.item, chunk->items + place.item + 1,
            (chunk->count - place.item) * sizeof *chunk->items);
    map->count -= 1;
    if (chunk->count == 0) {
        g_ptr_array_remove_index(map->chunks, place.chunk);
        chunk_unref(chunk);
    }
    child_unref(old);
}
