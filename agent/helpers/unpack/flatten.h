/* flatten.h — brood-unpack as the command line's reader of container images.
 *
 *     brood-unpack --flatten PATH NAME ARCHITECTURE... 3<> SPOOL
 *
 * PATH is an OCI layout or the result of `docker save`, as a directory or a tar archive. NAME and
 * the architectures are those of struct image_query. SPOOL is an empty temporary file.
 *
 * It prints the result of image_index_select as one line. If it can then read a byte from standard
 * input, it prints a line with a JSON array of the volumes that have visible files, and then the
 * image's files as a tar archive that is compressed with zstd. The archive depends only on the
 * files, and a node accepts it. After a failure it prints the reason to stderr, and exits with 1.
 */
#ifndef BROOD_AGENT_HELPERS_UNPACK_FLATTEN_H
#define BROOD_AGENT_HELPERS_UNPACK_FLATTEN_H

/* `arguments` are those after --flatten; there are at least three, and then NULL. */
[[noreturn]] void flatten_run(char **arguments);

#endif
