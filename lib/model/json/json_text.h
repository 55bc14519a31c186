/* json_text.h — slices JSON text without building a tree, for values that are passed on verbatim:
 * numbers keep their digits, objects their order. The text must have passed json_check. Pure; any
 * thread. */
#ifndef BROOD_MODEL_JSON_JSON_TEXT_H
#define BROOD_MODEL_JSON_JSON_TEXT_H

#include <glib.h>
#include <stddef.h>

struct json_text {
    const char *text; /* not terminated */
    size_t size;
};

/* The same value without white space between its parts, so that it is one line; newly allocated,
 * zero-terminated, its length in *compact_size. */
char *json_text_compact(const char *text, size_t size, size_t *compact_size);

/* The reverse, for text without white space: a line for each member and element, indented by two
 * spaces, and a final newline. Newly allocated, its length in *indented_size. */
char *json_text_indent(const char *text, size_t size, size_t *indented_size);
/* Appends one part of such a text to `out`, without the final newline. The part must not end inside
 * a string. `*depth` carries the nesting from one part to the next, and starts at 0. */
void json_text_indent_part(GString *out, const char *text, size_t size, size_t *depth);

/* The value of the key `key` (which needs no escapes) of an object, in the text. Returns false if
 * it is not an object, or has no such key. */
bool json_text_member(struct json_text object, const char *key, struct json_text *value);

/* A string that has no escapes, without its quotes. */
bool json_text_plain_string(struct json_text value, struct json_text *string);

#endif
