/* json_path.h — a location in a JSON document: a chain of steps on the caller's stack, written out
 * as a JSON Pointer only when something is refused. */
#ifndef BROOD_MODEL_JSON_JSON_PATH_H
#define BROOD_MODEL_JSON_JSON_PATH_H

#include "lib/model/fault.h"
#include <stddef.h>

struct json_path {
    const struct json_path *parent; /* NULL: the beginning, whose `key` is itself a JSON Pointer */
    const char *key;                /* NULL: `index` counts */
    size_t index;
    bool tolerant;    /* unknown fields are ignored: see json_decode_tolerant */
    bool is_response; /* see json_decode_response */
};

static inline struct json_path json_path_start(const char *at)
{
    return (struct json_path){.parent = NULL, .key = at};
}
static inline struct json_path json_path_key(const struct json_path *parent, const char *key)
{
    return (struct json_path){.parent = parent,
                              .key = key,
                              .tolerant = parent->tolerant,
                              .is_response = parent->is_response};
}
static inline struct json_path json_path_index(const struct json_path *parent, size_t index)
{
    return (struct json_path){.parent = parent,
                              .index = index,
                              .tolerant = parent->tolerant,
                              .is_response = parent->is_response};
}

/* Writes the JSON Pointer, with ~ and / in keys escaped; truncated if it does not fit. */
void json_path_format(const struct json_path *path, char *text, size_t size);

/* Fills `fault` with FAULT_INVALID at this place, and returns false. */
bool json_path_refuse(const struct json_path *path, struct fault *fault, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for the member `key` of this place. */
#define json_path_refuse_key(path, member, ...)                                                    \
    json_path_refuse(&(struct json_path){.parent = (path), .key = (member)}, __VA_ARGS__)

#endif
