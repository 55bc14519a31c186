#include "base/delta.h"
#include "base/hash.h"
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

GByteArray *delta_make(const uint8_t *base, size_t base_size, const uint8_t *wanted,
                       size_t wanted_size)
{
    GByteArray *delta = g_byte_array_new();
    size_t slots = 2 * base_size + 1, literal = 0;
    g_autofree uint32_t *first = g_new0(uint32_t, slots); /* hash of a run → its lowest offset */
    for (size_t end = base_size; end >= RUN_MIN; end--)
        first[hash_bytes(HASH_INIT, base + end - RUN_MIN, RUN_MIN) % slots] =
            (uint32_t)(end - RUN_MIN);
    for (size_t at = 0; at + RUN_MIN <= wanted_size;) {
        size_t from = first[hash_bytes(HASH_INIT, wanted + at, RUN_MIN) % slots], run = 0;
        while (at + run < wanted_size && from + run < base_size &&
               wanted[at + run] == base[from + run])
            run += 1;
        if (run < RUN_MIN) {
            at += 1;
            continue;
        }
        put_literal(delta, wanted + literal, at - literal);
        put_number(delta, run);
        put_number(delta, from);
        literal = at += run;
    }
    if (literal < wanted_size) put_literal(delta, wanted + literal, wanted_size - literal);
    return delta;
}

struct reader {
    const uint8_t *next;
    size_t left;
};

static bool take_number(struct reader *reader, size_t max, size_t *number)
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
        if (!take_number(&reader, size_max - made->len, &size) || size > reader.left) return NULL;
        g_byte_array_append(made, reader.next, (guint)size);
        reader.next += size;
        reader.left -= size;
        if (reader.left == 0) break;
        if (!take_number(&reader, MIN(base_size, size_max - made->len), &size) ||
            !take_number(&reader, base_size - size, &from))
            return NULL;
        g_byte_array_append(made, base + from, (guint)size);
    }
    return g_steal_pointer(&made);
}
