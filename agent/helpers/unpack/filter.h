/* filter.h — brood-unpack as a filter for the objects of saved files.
 *
 *     brood-unpack --filter import|export|read|rebase|merge MAX_BYTES LINKS < INPUT > OUTPUT
 *
 * lib/pack/unpacker.h describes the modes. After a success it prints to stderr the size that
 * unpacker_finish describes, and the number of entries that it has checked. Otherwise it prints the
 * reason, and exits with EINVAL for bad input, EFBIG for a limit, ENOSPC for a full disk, or 1. */
#ifndef BROOD_AGENT_HELPERS_UNPACK_FILTER_H
#define BROOD_AGENT_HELPERS_UNPACK_FILTER_H

/* `arguments` are those after --filter; there are at least two. */
[[noreturn]] void filter_run(int count, char **arguments);

#endif
