/* text.c — growing strings, and JSON values in them. */
#include "lib/libbrood/internal.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool libbrood_text_reserve(struct text *text, size_t size)
{
    if (text->has_failed) return false;
    if (text->size + size < text->capacity) return true;
    size_t capacity = 2 * (text->size + size) + 256;
    char *bytes = realloc(text->bytes, capacity);
    text->has_failed = bytes == NULL;
    if (bytes == NULL) return false;
    text->bytes = bytes;
    text->capacity = capacity;
    return true;
}

void libbrood_text_add_bytes(struct text *text, const char *bytes, size_t size)
{
    if (size == 0 || !libbrood_text_reserve(text, size)) return;
    memcpy(text->bytes + text->size, bytes, size);
    text->size += size;
}

void libbrood_text_add(struct text *text, const char *string)
{
    libbrood_text_add_bytes(text, string, strlen(string));
}

void libbrood_text_add_number(struct text *text, const char *label, uint64_t number)
{
    char digits[24];
    snprintf(digits, sizeof digits, "%" PRIu64, number);
    libbrood_text_add(text, label);
    libbrood_text_add(text, digits);
}

void libbrood_text_add_string(struct text *text, const char *label, const char *string,
                              size_t limit)
{
    if (string == NULL) return;
    size_t size = strnlen(string, limit);
    while (size > 0 && ((unsigned char)string[size] & 0xc0) == 0x80)
        size--; /* the limit is within a character */
    libbrood_text_add(text, label);
    libbrood_text_add(text, "\"");
    for (size_t i = 0; i < size; i++) {
        unsigned char c = (unsigned char)string[i];
        char escaped[8];
        snprintf(escaped, sizeof escaped, c < ' ' || c == '"' || c == '\\' ? "\\u%04x" : "%c", c);
        libbrood_text_add(text, escaped);
    }
    libbrood_text_add(text, "\"");
}
