/* request_check.h — checks what an agent sends, byte by byte, before anything is done with it.
 * Pure. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_REQUEST_CHECK_H
#define BROOD_AGENT_HELPERS_WARDEN_REQUEST_CHECK_H

#include "agent/helpers/warden/protocol.h"
#include "lib/model/limits.h"
#include <stddef.h>

/* The strings of a WARDEN_START, found in the message itself: NULL-terminated. */
struct request_strings {
    const char *directory; /* "/" when none was given */
    uint32_t cleanup_ms;   /* of WARDEN_START_RUNNER, else 0 */
    char *arguments[LIMIT_EXEC_STRINGS + 1];
    char *variables[LIMIT_EXEC_STRINGS + 1];
};

/* Whether the `size` bytes of `message` (aligned to 8) are one whole well-formed message that an
 * agent may send. The `strings` of a start are set and point into the message. NULL: it is well
 * formed; otherwise a message that says what is wrong. */
const char *request_check(void *message, size_t size, struct request_strings *strings);
/* A name of lib/model/spec/spec.h: safe as the name of a directory too. */
bool request_name_is_good(const char name[static WARDEN_NAME_SIZE]);

#endif
