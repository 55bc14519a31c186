/* unpack_rules.h — how a node treats an archive, for those who make one. See also limits.h. Header
 * only; pure. */
#ifndef BROOD_PACK_UNPACK_RULES_H
#define BROOD_PACK_UNPACK_RULES_H

#include "lib/model/limits.h"
#include <stdint.h>

/* The agent prepends its cache's path, and could not remove a path longer than PATH_MAX. */
#define UNPACK_PATH_BYTES 2048
/* The size charged for each path component, because directories and empty files use space too. */
#define UNPACK_NAME_BYTES 256
/* An entry with this modification time, in seconds since 1970, gets the time at which it is
 * unpacked. Other tools give a meaning to 0 and 1. */
#define UNPACK_PRESENT_TIME 1000000007

/* The size to which an archive file of this size may unpack. */
static inline uint64_t unpack_bytes_max(uint64_t archive_bytes)
{
    uint64_t bytes = archive_bytes * LIMIT_UNPACK_RATIO + LIMIT_UNPACK_SLACK_BYTES;
    return bytes < LIMIT_UNPACK_BYTES ? bytes : LIMIT_UNPACK_BYTES;
}

#endif
