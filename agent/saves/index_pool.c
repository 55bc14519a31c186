/* index_pool.c — bounds the memory of the indexes (docs/design/files.md#what-children-share).
 *
 * An index within a child's share is always kept. The larger ones have a pool, and if that is
 * exceeded, the largest are freed. Each has a file, from which a later save reads it again. If it
 * does not fit the pool then, that save needs one of a few turns. It keeps that during its upload,
 * so indexes of different sizes have separate turns. */
#include "agent/saves/saves_internal.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/size_text.h"
#include <malloc.h>

#define SHARE_BYTES (UINT64_C(1) << 20)
#define POOL_BYTES (UINT64_C(64) << 20)
#define TURNS 2 /* of each class */

uint64_t index_pool_room_bytes(const struct saves *saves)
{
    return MAX(SHARE_BYTES, POOL_BYTES - MIN(POOL_BYTES, saves->indexes.bytes));
}

unsigned index_pool_class(const struct copy_job *job)
{
    gulong shares = (gulong)(job->unread_index_bytes / SHARE_BYTES);
    return MIN((g_bit_storage(shares) - 1) / 2, INDEX_CLASSES - 1);
}

bool index_pool_take_turn(struct copy *copy)
{
    unsigned *turns = &copy->saves->indexes.turns[index_pool_class(copy->job)];
    if (*turns == TURNS) return false;
    *turns += 1;
    copy->job->has_index_turn = true;
    return true;
}

static void set_pooled(struct copy *copy, uint64_t index_bytes)
{
    auto pool = &copy->saves->indexes;
    uint64_t bytes = index_bytes > SHARE_BYTES ? index_bytes : 0;
    if (copy->pooled_bytes == 0 && bytes != 0) pool->holders = g_list_prepend(pool->holders, copy);
    if (copy->pooled_bytes != 0 && bytes == 0) pool->holders = g_list_remove(pool->holders, copy);
    pool->bytes += bytes - copy->pooled_bytes;
    copy->pooled_bytes = bytes;
}

void index_pool_count(struct copy *copy)
{
    if (!copy->job->has_index_turn) set_pooled(copy, copy->job->memory.index_bytes);
}

static void free_memory(void *memory)
{
    copy_memory_clear(memory);
    malloc_trim(0); /* an index consists of small pieces, which malloc would keep */
}

static void on_freed(void *memory, bool abandoned)
{
    (void)abandoned;
    g_free(memory);
}

/* That takes too long for the loop. These threads also read the large indexes, and in order, so
 * those that wait to be freed cannot pile up. */
static void free_index(struct saves *saves, struct copy_memory *memory)
{
    struct copy_memory *freed = g_new0(struct copy_memory, 1);
    freed->index = g_steal_pointer(&memory->index);
    memory->index_bytes = 0;
    job_pool_submit(saves->lanes[LANE_LARGE].checks, free_memory, on_freed, freed);
}

static void give_way(struct copy *copy)
{
    const struct saves_options *options = &copy->saves->options;
    g_autofree char *text = g_strdup_printf(
        "its saves are slower, because the index of its files is the largest, and does not fit "
        "into "
        "the %s that the node has for them; delete files, or list them in saves.exclude",
        size_text(POOL_BYTES).text);
    free_index(copy->saves, &copy->memory);
    set_pooled(copy, 0);
    if (!copy_is_over(copy)) options->exceeded(copy->name, text, options->data);
}

static int compare_largest_first(const void *one, const void *other)
{
    return compare_unsigned(((const struct copy *)other)->pooled_bytes,
                            ((const struct copy *)one)->pooled_bytes);
}

void index_pool_settle(struct copy *copy, struct copy_job *job)
{
    auto pool = &copy->saves->indexes;
    if (job->has_index_turn) pool->turns[index_pool_class(job)]--;
    if (job->memory.index_bytes > SHARE_BYTES) free_index(copy->saves, &job->memory);
    set_pooled(copy, copy->memory.index_bytes);
    if (pool->bytes <= POOL_BYTES) return;
    g_autoptr(GList) holders = g_list_sort(g_list_copy(pool->holders), compare_largest_first);
    uint64_t bytes = pool->bytes;
    /* One that has a job gives way when that ends, so no smaller one does in its place. */
    EACH_LINKED (struct copy, holder, holders) {
        if (bytes <= POOL_BYTES) break;
        bytes -= holder->pooled_bytes;
        if (holder->phase == COPY_IDLE) give_way(holder);
    }
}
