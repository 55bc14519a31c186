/* no_heap.c — a heap for a program that has none: before main (the loader's own needs) it gives
 * what is asked for; after that a request ends the program. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#if defined __SANITIZE_ADDRESS__ || defined __SANITIZE_THREAD__
#define SANITIZED 1
#elif defined __has_feature
#define SANITIZED (__has_feature(address_sanitizer) || __has_feature(thread_sanitizer))
#else
#define SANITIZED 0
#endif

#if !SANITIZED
static alignas(16) uint8_t heap[256 * 1024];
static size_t used;
static bool in_main;

__attribute__((constructor)) static void begin(void)
{
    in_main = true;
}

static void *give(size_t size)
{
    static const char said[] = "brood-warden-bare: memory was asked for\n";
    if (in_main || size > sizeof heap - used - 16) {
        if (write(STDERR_FILENO, said, sizeof said - 1) < 0) _exit(125);
        abort();
    }
    void *memory = heap + used;
    used += (size + 15) & ~(size_t)15;
    return memory;
}

void *malloc(size_t size)
{
    return give(size);
}

void *calloc(size_t count, size_t size)
{
    return give(count * size); /* the heap is zero, and never used twice */
}

void *realloc(void *memory, size_t size)
{
    void *more = give(size);
    if (memory != NULL) memcpy(more, memory, size);
    return more;
}

void free(void *memory)
{
    (void)memory;
}

/* Since glibc 2.41 it asks for memory; here on every release. */
char *strerror(int error)
{
    (void)error;
    return give(1);
}
#endif
