/* hex.h — bytes as hexadecimal digits in lower case. Pure. */
#ifndef BROOD_BASE_HEX_H
#define BROOD_BASE_HEX_H

#include <stddef.h>
#include <stdint.h>

#define HEX_DIGITS "0123456789abcdef"

/* Writes 2 * size digits and a terminator. Returns `text`. */
static inline char *hex_encode(char *text, const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        text[2 * i] = HEX_DIGITS[bytes[i] >> 4];
        text[2 * i + 1] = HEX_DIGITS[bytes[i] & 15];
    }
    text[2 * size] = '\0';
    return text;
}

#endif
