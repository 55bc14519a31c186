#include "controlplane/consensus/raft_segment.h"

#include "lib/base/little_endian.h"
#include <string.h>

#define FORMAT 1
#define WORD 8
#define BATCH_HEAD 16   /* two checksums, and the number of entries */
#define ENTRY_HEADER 16 /* term, type, three bytes of nothing, size */
#define METADATA_SIZE (4 * WORD)
#define TYPES 3
#define LZ4_MAGIC 0x184d2204

static uint32_t get32(const uint8_t *bytes)
{
    return (uint32_t)little_endian_get(bytes, 4);
}

static uint64_t get64(const uint8_t *bytes)
{
    return little_endian_get(bytes, 8);
}

uint32_t raft_crc32(const uint8_t *bytes, size_t size, uint32_t crc)
{
    static const uint32_t nibbles[16] = {0x00000000, 0x04c11db7, 0x09823b6e, 0x0d4326d9,
                                         0x130476dc, 0x17c56b6b, 0x1a864db2, 0x1e475005,
                                         0x2608edb8, 0x22c9f00f, 0x2f8ad6d6, 0x2b4bcb61,
                                         0x350c9b64, 0x31cd86d3, 0x3c8ea00a, 0x384fbdbd};
    for (size_t i = 0; i < size; i++) {
        crc ^= (uint32_t)bytes[i] << 24;
        crc = crc << 4 ^ nibbles[crc >> 28];
        crc = crc << 4 ^ nibbles[crc >> 28];
    }
    return crc;
}

/* ---- segments */

/* The result of checking a batch. */
enum { WHOLE, CUT, EMPTY, BAD_HEADER, BAD_DATA };
static const char *const batch_faults[] = {[CUT] = "the file ends in the middle of a batch",
                                           [EMPTY] = "a batch is empty",
                                           [BAD_HEADER] = "checksum mismatch in a batch header",
                                           [BAD_DATA] =
                                               "checksum mismatch in the entries of a batch"};

/* A cheap check of the entry headers, before a checksum is computed. */
static bool is_plausible(const uint8_t *headers, uint64_t count, uint64_t *data_size)
{
    *data_size = 0;
    for (uint64_t i = 0; i < count; i++) {
        const uint8_t *entry = headers + i * ENTRY_HEADER;
        if (entry[WORD] < 1 || entry[WORD] > TYPES || get64(entry) == 0) return false;
        *data_size += get32(entry + WORD + 4);
    }
    return true;
}

static int check_batch(const uint8_t *bytes, size_t size, size_t *batch_size)
{
    uint64_t data_size;
    if (size < BATCH_HEAD) return CUT;
    uint64_t count = get64(bytes + WORD);
    if (count == 0) return EMPTY;
    if (count > (size - BATCH_HEAD) / ENTRY_HEADER) return CUT;
    size_t header_size = WORD + (size_t)count * ENTRY_HEADER;
    if (!is_plausible(bytes + BATCH_HEAD, count, &data_size) ||
        raft_crc32(bytes + WORD, header_size, 0) != get32(bytes)) {
        return BAD_HEADER;
    }
    if (data_size > size - WORD - header_size) return CUT;
    if (raft_crc32(bytes + WORD + header_size, (size_t)data_size, 0) != get32(bytes + 4))
        return BAD_DATA;
    *batch_size = WORD + header_size + (size_t)data_size;
    return WHOLE;
}

static void visit_batch(const uint8_t *bytes, raft_segment_visit visit, void *data)
{
    uint64_t count = get64(bytes + WORD);
    const uint8_t *at = bytes + BATCH_HEAD + count * ENTRY_HEADER;
    for (uint64_t i = 0; visit != NULL && i < count; i++) {
        const uint8_t *header = bytes + BATCH_HEAD + i * ENTRY_HEADER;
        struct raft_segment_entry entry = {.term = get64(header),
                                           .type = header[WORD],
                                           .data = at,
                                           .size = get32(header + WORD + 4)};
        visit(data, &entry);
        at += entry.size;
    }
}

static bool only_zeros(const uint8_t *bytes, size_t size)
{
    return size == 0 || (bytes[0] == 0 && memcmp(bytes, bytes + 1, size - 1) == 0);
}

/* A torn write can only be the last one, so a whole batch after it means damage. A batch's
 * checksums do not fit by chance. (libraft writes several batches at once when they have queued up.
 * After a loss of power a later one may be there without an earlier one; that cannot be
 * distinguished from damage, and counts as such.) */
static bool holds_batch(const uint8_t *bytes, size_t size)
{
    size_t ignored;
    for (size_t at = 0; at + BATCH_HEAD + ENTRY_HEADER <= size; at += WORD)
        if (check_batch(bytes + at, size - at, &ignored) == WHOLE) return true;
    return false;
}

const char *raft_segment_read(const uint8_t *bytes, size_t size, bool open,
                              raft_segment_visit visit, void *data)
{
    size_t at = WORD, batch_size;
    if (open && size == 0) return NULL; /* created, but not yet preallocated */
    if (size < WORD) return "the file is too short";
    if (open && only_zeros(bytes, size)) return NULL;
    if (get64(bytes) != FORMAT) return "unknown file format";
    if (!open && size == WORD) return "the file is empty";
    while (at < size) {
        int found = check_batch(bytes + at, size - at, &batch_size);
        if (found != WHOLE) {
            /* An open segment is preallocated: a torn write cannot make it too short. */
            bool unfinished = open && found != CUT && !holds_batch(bytes + at, size - at);
            return unfinished ? NULL : batch_faults[found];
        }
        visit_batch(bytes + at, visit, data);
        at += batch_size;
    }
    return NULL;
}

/* ---- term and vote */

bool raft_metadata_read(const uint8_t *bytes, size_t size, struct raft_metadata *metadata)
{
    memset(metadata, 0, sizeof *metadata);
    if (size < METADATA_SIZE) return true;
    if (size > METADATA_SIZE || get64(bytes) != FORMAT || get64(bytes + WORD) == 0) return false;
    metadata->version = get64(bytes + WORD);
    metadata->term = get64(bytes + 2 * WORD);
    metadata->vote = get64(bytes + 3 * WORD);
    return true;
}

const char *raft_metadata_choose(const struct raft_metadata *one, const struct raft_metadata *two,
                                 struct raft_metadata *chosen)
{
    const struct raft_metadata *newer = one->version > two->version ? one : two;
    const struct raft_metadata *older = newer == one ? two : one;
    *chosen = *newer;
    if (newer->version == 0) return NULL;
    if ((one->version != 0 && one->version % 2 != 1) || two->version % 2 != 0 ||
        older->version != newer->version - 1 || older->term > newer->term) {
        return "one of the two files that store the term and the vote is missing or outdated";
    }
    return NULL;
}

/* ---- configurations */

bool raft_members_read(const uint8_t *bytes, size_t size,
                       const struct raft_members_visitor *visitor)
{
    if (size < 1 + WORD || bytes[0] != FORMAT) return false;
    uint64_t count = get64(bytes + 1);
    size_t at = 1 + WORD;
    for (uint64_t i = 0; i < count; i++) {
        if (size - at < WORD) return false;
        const uint8_t *address = bytes + at + WORD;
        const uint8_t *end = memchr(address, '\0', size - at - WORD);
        if (end == NULL || (size_t)(end - bytes) + 1 >= size) return false;
        if (visitor->member != NULL)
            visitor->member(visitor->data, get64(bytes + at), (const char *)address, end[1]);
        at = (size_t)(end - bytes) + 2;
    }
    return count > 0;
}

const char *raft_snapshot_meta_read(const uint8_t *bytes, size_t size, uint64_t *members_index,
                                    const struct raft_members_visitor *visitor)
{
    if (size < 4 * WORD || get64(bytes) != FORMAT) return "unknown file format";
    uint64_t members_size = get64(bytes + 3 * WORD);
    if (members_size == 0 || members_size > size - 4 * WORD) return "the file is too short";
    uint32_t crc = raft_crc32(bytes + 2 * WORD, 2 * WORD, 0);
    crc = raft_crc32(bytes + 4 * WORD, (size_t)members_size, crc);
    if (crc != (uint32_t)get64(bytes + WORD)) return "checksum mismatch";
    *members_index = get64(bytes + 2 * WORD);
    if (!raft_members_read(bytes + 4 * WORD, (size_t)members_size, visitor))
        return "the file contains no valid list of members";
    return NULL;
}

/* A length in an LZ4 sequence: four bits of its token, continued in further bytes. */
static size_t lz4_length(size_t length, const uint8_t *block, size_t size, size_t *at)
{
    for (bool more = length == 15; more && *at < size; ++*at) {
        length += block[*at];
        more = block[*at] == 255;
    }
    return length;
}

/* The size of a compressed block's content (LZ4 Block Format Description). */
static uint64_t lz4_block_content_size(const uint8_t *block, size_t size)
{
    uint64_t content = 0;
    for (size_t at = 0; at < size;) {
        uint8_t token = block[at++];
        size_t literals = lz4_length(token >> 4, block, size, &at);
        content += literals;
        at += literals;
        if (at >= size) break; /* the last sequence has no match */
        at += 2;               /* its offset */
        content += 4 + lz4_length(token & 15, block, size, &at);
    }
    return content;
}

const char *raft_snapshot_data_check(const uint8_t *bytes, size_t size)
{
    static const char cut[] = "the file is truncated or has trailing data";
    size_t at = 7; /* magic number, flags, block descriptor, header checksum */
    if (size < at || get32(bytes) != LZ4_MAGIC) return NULL;
    bool block_checksums = bytes[4] & 0x10, content_checksum = bytes[4] & 0x04;
    bool has_content_size = bytes[4] & 0x08;
    uint64_t content = 0;
    if (has_content_size) at += 8;
    if (bytes[4] & 0x01) at += 4; /* a dictionary's id */
    for (;;) {
        if (at > size || size - at < 4) return cut;
        size_t block = get32(bytes + at) & 0x7fffffff;
        bool compressed = block == get32(bytes + at);
        at += 4;
        if (block == 0) break;
        if (block > size - at) return cut;
        content += compressed ? lz4_block_content_size(bytes + at, block) : block;
        at += block + (block_checksums ? 4 : 0);
    }
    if (at + (content_checksum ? 4 : 0) != size) return cut;
    return has_content_size && content != get64(bytes + 6)
               ? "the uncompressed content has the wrong size"
               : NULL;
}
