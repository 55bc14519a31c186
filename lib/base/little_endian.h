/* little_endian.h — numbers of 1 to 8 bytes, the least significant first, at any address. Pure. */
#ifndef BROOD_BASE_LITTLE_ENDIAN_H
#define BROOD_BASE_LITTLE_ENDIAN_H

#include <stddef.h>
#include <stdint.h>

static inline void little_endian_put(uint8_t *at, uint64_t value, size_t size)
{
    for (size_t i = 0; i < size; i++)
        at[i] = (uint8_t)(value >> (8 * i));
}

static inline uint64_t little_endian_get(const uint8_t *at, size_t size)
{
    uint64_t value = 0;
    for (size_t i = size; i > 0; i--)
        value = value << 8 | at[i - 1];
    return value;
}

#endif
