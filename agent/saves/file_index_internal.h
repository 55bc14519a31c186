/* file_index_internal.h — the content of an index, for the code that captures and restores. */
#ifndef BROOD_AGENT_SAVES_FILE_INDEX_INTERNAL_H
#define BROOD_AGENT_SAVES_FILE_INDEX_INTERNAL_H

#include "agent/saves/file_index.h"
#include "lib/pack/entry_stream.h"

/* A block is described by a hash of its content, in which the lowest bit is replaced. */
#define BLOCK_HOLE UINT64_C(0)   /* all zeros; a difference lists it without needing the base */
#define BLOCK_IS_NEW UINT64_C(1) /* has changed since the base */

/* When `blocks` can be believed without reading the file. These numbers are stored. */
enum file_trust {
    TRUST_NONE,   /* never: it was written so recently that its times may miss another write */
    TRUST_STATUS, /* if its inode and times are the same */
    TRUST_MAPPED, /* never, until a capture finds that it is no longer mapped */
};

struct indexed_file {
    struct entry entry;
    uint64_t *blocks; /* entry_blocks of them */
    enum file_trust trust;
    uint64_t inode, ctime_ns;
};

struct file_index {
    uint64_t number, base_id, difference_id;
    uint64_t seed; /* of the hashes, so that a program's visitors cannot prepare collisions */
    uint64_t spent_bytes; /* the cost of the differences from this base so far */
    /* Of struct indexed_file, by entry_path_compare. It has an ENTRY_REMOVED for each path that has
     * disappeared since the base. */
    GArray *files;
};

/* As `spent_bytes`, it means that the base cannot have a difference. */
#define SPENT_ALL UINT64_MAX

/* Describes a block of at most ENTRY_BLOCK_BYTES, without BLOCK_IS_NEW. */
uint64_t file_index_hash(const struct file_index *index, const uint8_t *bytes, size_t size);

/* The cost of the difference that leads to this version, in bytes before compression. */
uint64_t file_index_difference_cost(const struct file_index *index);
/* Whether the next version should be a base, because the differences have cost as much as one. */
bool file_index_needs_base(const struct file_index *index);

/* The content of an index's file, without the checksum. The caller frees the results. Decoding
 * returns NULL with ERROR_INVALID for any bytes that are not an index. */
GByteArray *file_index_encode(const struct file_index *index);
struct file_index *file_index_decode(const uint8_t *bytes, size_t size, GError **error);

#endif
