/* target.h — the target of a request, parsed: path segments and query parameters, decoded
 * strictly. Pure.
 *
 * Everything points into one buffer that `target_parse` overwrites, so that a request costs no
 * allocations for it. */
#ifndef BROOD_HTTP_CORE_TARGET_H
#define BROOD_HTTP_CORE_TARGET_H

#include "lib/model/fault.h"
#include <stddef.h>
#include <stdint.h>

#define TARGET_SEGMENTS 8 /* more than any route has, so that a wrong path can get advice */
#define TARGET_PARAMETERS 16

struct target_parameter {
    const char *name, *value; /* "" when it has none */
};

struct target {
    size_t segment_count; /* of "/": 0 */
    const char *segments[TARGET_SEGMENTS];
    size_t parameter_count;
    struct target_parameter parameters[TARGET_PARAMETERS];
};

/* Parses `text`, such as "/v1/children/web?stale&wait_ms=5", which it overwrites and which
 * must live as long as `target`. Faults: FAULT_INVALID for a bad percent sign, a decoded NUL or
 * slash, bytes that are not UTF-8, an empty or repeated parameter name, too many parameters;
 * FAULT_NOT_FOUND for a path that no route can have. */
bool target_parse(char *text, struct target *target, struct fault *fault);

/* "command" is the only parameter that may be repeated, and a target keeps just its first value.
 * Returns all its values, for g_strfreev, from a copy of a text that target_parse has accepted. */
char **target_command(const char *text);

/* NULL when it is not given. */
const char *target_parameter(const struct target *target, const char *name);
/* "?name", "=true" and "=1" are true; "=false" and "=0" false. `value` is set only when the
 * parameter is given. */
bool target_flag(const struct target *target, const char *name, bool *value, struct fault *fault);
/* A whole number within [min, max]. `value` is set only when the parameter is given. */
bool target_number(const struct target *target, const char *name, uint64_t min, uint64_t max,
                   uint64_t *value, struct fault *fault);
/* Refuses a parameter that is in neither list (each ends in NULL), with a did-you-mean. */
bool target_check_known(const struct target *target, const char *const *common,
                        const char *const *own, struct fault *fault);

/* Does the path match a pattern such as "/v1/children/{name}/logs"? Sets `arguments` to the
 * segments at the braces, in order. */
#define TARGET_ARGUMENTS 2
bool target_matches(const struct target *target, const char *pattern,
                    const char *arguments[TARGET_ARGUMENTS]);

/* An opaque cursor of a list ↔ the last name that was shown. Base64url without padding. */
char *cursor_encode(const char *name);
/* NULL if the cursor is invalid. The caller frees it with g_free. */
char *cursor_decode(const char *cursor);

#endif
