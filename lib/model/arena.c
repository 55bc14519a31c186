#include "lib/model/arena.h"

#include <glib.h>

struct arena_block {
    struct arena_block *previous;
    alignas(max_align_t) char bytes[];
};

static void *arena_allocate(void *data, size_t size)
{
    struct arena *arena = data;
    size = (size + sizeof(max_align_t) - 1) & ~(sizeof(max_align_t) - 1);
    if (size > arena->left) {
        size_t bytes = MAX(size, ARENA_FIRST);
        struct arena_block *block = g_malloc(sizeof *block + bytes);
        block->previous = arena->blocks;
        arena->blocks = block;
        arena->next = block->bytes;
        arena->left = bytes;
    }
    char *taken = arena->next;
    arena->next += size;
    arena->left -= size;
    return taken;
}

static void arena_free_nothing(void *data, void *memory)
{
    (void)data, (void)memory; /* arena_end frees everything */
}

void arena_begin(struct arena *arena)
{
    arena->allocator = (ProtobufCAllocator){
        .alloc = arena_allocate, .free = arena_free_nothing, .allocator_data = arena};
    arena->blocks = NULL;
    arena->next = arena->first;
    arena->left = sizeof arena->first;
}

void arena_end(struct arena *arena)
{
    while (arena->blocks != NULL) {
        struct arena_block *block = arena->blocks;
        arena->blocks = block->previous;
        g_free(block);
    }
}
