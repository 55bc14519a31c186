/* arena.h — a bump allocator for short-lived messages. Pure; one thread at a time. */
#ifndef BROOD_MODEL_ARENA_H
#define BROOD_MODEL_ARENA_H

#include <protobuf-c/protobuf-c.h>
#include <stddef.h>

#define ARENA_FIRST 4096 /* bytes that cost no allocation: most commands and specs are smaller */

struct arena_block;

/* Usually on the stack. It must not move between arena_begin and arena_end. */
struct arena {
    /* For protobuf-c's unpack functions. arena_end frees what they return; do not attach heap
     * memory to such a message. */
    ProtobufCAllocator allocator;
    struct arena_block *blocks; /* beyond the first bytes */
    char *next;
    size_t left;
    alignas(max_align_t) char first[ARENA_FIRST];
};

void arena_begin(struct arena *arena);
void arena_end(struct arena *arena);

/* Declares and begins an arena that ends with the enclosing block. */
#define ARENA_SCOPE(name)                                                                          \
    __attribute__((cleanup(arena_end))) struct arena name;                                         \
    arena_begin(&name)

#endif
