#include "lib/base/delta.h"
#include "lib/base/hash.h"
#include <stdbool.h>

#define RUN_MIN 6 /* a shorter run costs as much as its bytes */

static void put_number(GByteArray *bytes, size_t number)
{
    do {
        uint8_t byte = (uint8_t)((number & 0x7f) | (number > 0x7f ? 0x80 : 0));
        g_byte_array_append(bytes, &byte, 1);
        number >>= 7;
    } while (number > 0);
}

static void put_literal(GByteArray *bytes, const uint8_t *literal, size_t size)
{
    put_number(bytes, size);
    g_byte_array_append(bytes, literal, (guint)size);
}

/* A delta being built, and the ranges of `base` and `wanted` between their common prefix and
 * suffix. */
struct maker {
    GByteArray *delta;
    const uint8_t *base, *wanted;
    size_t begin, base_end, wanted_end;
    size_t covered; /* bytes of `wanted` that the delta covers so far */
};

static void put_run(struct maker *maker, size_t at, size_t from, size_t size)
{
    put_literal(maker->delta, maker->wanted + maker->covered, at - maker->covered);
    put_number(maker->delta, size);
    put_number(maker->delta, from);
    maker->covered = at + size;
}

static size_t count_equal(const uint8_t *a, const uint8_t *b, size_t size)
{
    size_t count = 0;
    while (count < size && a[count] == b[count])
        count++;
    return count;
}

static void put_inner_runs(struct maker *maker)
{
    const uint8_t *base = maker->base, *wanted = maker->wanted;
    if (MIN(maker->base_end, maker->wanted_end) < maker->begin + RUN_MIN) return;
    size_t slots = 2 * (maker->base_end - maker->begin) + 1;
    g_autofree uint32_t *first = g_new0(uint32_t, slots); /* hash of a run → its lowest offset */
    for (size_t end = maker->base_end; end >= maker->begin + RUN_MIN; end--)
        first[hash_bytes(HASH_INIT, base + end - RUN_MIN, RUN_MIN) % slots] =
            (uint32_t)(end - RUN_MIN);
    for (size_t at = maker->begin; at + RUN_MIN <= maker->wanted_end;) {
        size_t from = first[hash_bytes(HASH_INIT, wanted + at, RUN_MIN) % slots];
        size_t run = count_equal(wanted + at, base + from,
                                 MIN(maker->wanted_end - at, maker->base_end - from));
        if (run >= RUN_MIN) put_run(maker, at, from, run);
        at += run >= RUN_MIN ? run : 1;
    }
}

/* Most changes are in one place, so the common prefix and suffix are not searched. */
GByteArray *delta_make(const uint8_t *base, size_t base_size, const uint8_t *wanted,
                       size_t wanted_size)
{
    size_t shorter = MIN(base_size, wanted_size);
    size_t head = count_equal(base, wanted, shorter), tail = 0;
    if (head < RUN_MIN) head = 0;
    while (head + tail < shorter && base[base_size - 1 - tail] == wanted[wanted_size - 1 - tail])
        tail++;
    if (tail < RUN_MIN) tail = 0;
    struct maker maker = {.delta = g_byte_array_sized_new(32),
                          .base = base,
                          .wanted = wanted,
                          .begin = head,
                          .base_end = base_size - tail,
                          .wanted_end = wanted_size - tail};
    if (head > 0) put_run(&maker, 0, 0, head);
    put_inner_runs(&maker);
    if (tail > 0) put_run(&maker, maker.wanted_end, maker.base_end, tail);
    if (maker.covered < wanted_size)
        put_literal(maker.delta, wanted + maker.covered, wanted_size - maker.covered);
    return maker.delta;
}

struct reader {
    const uint8_t *next;
    size_t left;
};

static bool read_number(struct reader *reader, size_t max, size_t *number)
{
    *number = 0;
    for (unsigned shift = 0; shift < 28 && reader->left > 0; shift += 7) {
        uint8_t byte = *reader->next++;
        reader->left -= 1;
        *number |= (size_t)(byte & 0x7f) << shift;
        if (byte < 0x80) return *number <= max;
    }
    return false;
}

GByteArray *delta_apply(const uint8_t *base, size_t base_size, const uint8_t *delta,
                        size_t delta_size, size_t size_max)
{
    g_autoptr(GByteArray) made = g_byte_array_new();
    struct reader reader = {delta, delta_size};
    while (reader.left > 0) {
        size_t size, from;
        if (!read_number(&reader, size_max - made->len, &size) || size > reader.left) return NULL;
        g_byte_array_append(made, reader.next, (guint)size);
        reader.next += size;
        reader.left -= size;
        if (reader.left == 0) break;
        if (!read_number(&reader, MIN(base_size, size_max - made->len), &size) ||
            !read_number(&reader, base_size - size, &from))
            return NULL;
        g_byte_array_append(made, base + from, (guint)size);
    }
    return g_steal_pointer(&made);
}
