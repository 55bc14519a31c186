/* allocator.c — free lists in front of glibc's malloc, which took a fifth of the simulation's time.
 * A build with sanitizers leaves this file out (see local.mk). */
#include <assert.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#define STEP 16                    /* between the sizes of two bins, and the alignment */
#define BINS 256                   /* larger blocks are glibc's */
#define SLAB_BYTES ((size_t)16384) /* of blocks of one bin */
#define SLABS 16384
#define FREED UINT64_C(0xf4eedb10cf4eedb1)

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *memory, size_t size);
void __libc_free(void *memory);

struct block {
    struct block *next;
    uint64_t mark; /* FREED: detects a double free, as glibc does */
};

static char *arena; /* mapped at the first call, before there is a second thread */
static _Atomic size_t slab_count;
static uint8_t slab_bins[SLABS];
static thread_local struct block *free_lists[BINS]; /* a GThreadPool may bring a thread */

/* BINS: it is glibc's, or NULL. */
static size_t bin_of(const void *memory)
{
    size_t slab = ((uintptr_t)memory - (uintptr_t)arena) / SLAB_BYTES;
    return arena != NULL && slab < SLABS ? slab_bins[slab] : BINS;
}

static void put(size_t bin, struct block *block)
{
    assert(block->mark != FREED);
    *block = (struct block){.next = free_lists[bin], .mark = FREED};
    free_lists[bin] = block;
}

__attribute__((cold)) static bool add_slab(size_t bin)
{
    static bool perturbed; /* glibc is asked to scribble on every block, so it gets them all */
    if (arena == NULL) {
        if (!perturbed) perturbed = getenv("MALLOC_PERTURB_") != NULL;
        if (perturbed) return false;
        arena = mmap(NULL, SLABS * SLAB_BYTES, PROT_READ | PROT_WRITE,
                     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        if (arena == MAP_FAILED) abort();
        madvise(arena, SLABS * SLAB_BYTES, MADV_HUGEPAGE);
    }
    size_t slab = slab_count++, size = (bin + 1) * STEP;
    if (slab >= SLABS) return false;
    for (size_t i = SLAB_BYTES / size; i-- > 0;)
        put(bin, (void *)(arena + slab * SLAB_BYTES + i * size));
    slab_bins[slab] = (uint8_t)bin;
    return true;
}

/* NULL: ask glibc. */
static inline void *allocate(size_t size)
{
    size_t bin = (size - 1) / STEP;
    if (bin >= BINS || (free_lists[bin] == NULL && !add_slab(bin))) return NULL;
    struct block *block = free_lists[bin];
    assert(block->mark == FREED);
    block->mark = 0;
    free_lists[bin] = block->next;
    __builtin_prefetch(block->next);
    return block;
}

void *malloc(size_t size)
{
    void *memory = allocate(size);
    return memory != NULL ? memory : __libc_malloc(size);
}

void *calloc(size_t count, size_t size)
{
    size_t total;
    void *memory = ckd_mul(&total, count, size) ? NULL : allocate(total);
    if (memory == NULL) return __libc_calloc(count, size);
    explicit_bzero(memory, total); /* gcc would inline memset as `rep stos`, which starts slowly */
    return memory;
}

void free(void *memory)
{
    size_t bin = bin_of(memory);
    if (bin < BINS) put(bin, memory);
    else if (memory != NULL) __libc_free(memory);
}

void *realloc(void *memory, size_t size)
{
    if (memory == NULL) return malloc(size);
    size_t bin = bin_of(memory), room = (bin + 1) * STEP;
    if (bin >= BINS) return __libc_realloc(memory, size);
    if (size <= room) return memory;
    void *larger = malloc(size);
    if (larger == NULL) return NULL;
    memmove(larger, memory, room);
    free(memory);
    return larger;
}
