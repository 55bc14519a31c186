/* raft_segment.h — parses the files of libraft 0.15 without libraft. Pure.
 *
 * libraft reads its files at raft_start, but it mistakes a damaged batch in an open segment for the
 * end of the log, then loads the next segment at the wrong indexes. It also crashes on a truncated
 * open segment. So the files are checked before libraft reads them.
 *
 * A segment is a format number (8 bytes, value 1) followed by batches. A batch consists of two
 * CRC-32 values (of the header and of the data), the header (the number of entries, and each
 * entry's term, type and size), and the data. Numbers are little-endian. An open segment is
 * preallocated, with zeros after its last batch. On closing, it is truncated and then renamed. A
 * crash can leave one write incomplete, and the rest of the file then contains no complete
 * batch. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_SEGMENT_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_SEGMENT_H

#include <stddef.h>
#include <stdint.h>

struct raft_segment_entry {
    uint64_t term;
    uint8_t type; /* libraft's: 1 a command, 2 a barrier, 3 a configuration */
    const uint8_t *data;
    size_t size;
};
/* Called for each entry in order, with the caller's `data`. */
typedef void (*raft_segment_visit)(void *data, const struct raft_segment_entry *entry);

/* Visits a segment's entries up to the first fault, which it returns as a literal; NULL: none.
 * `open`: zeros, or a torn write, may follow the last batch. */
const char *raft_segment_read(const uint8_t *bytes, size_t size, bool open,
                              raft_segment_visit visit, void *data);

/* One of the two files with the term and the vote. */
struct raft_metadata {
    uint64_t version; /* 0: it is not there, or was never written */
    uint64_t term, vote;
};
/* Parses the content of a metadata file; returns false if it is invalid. A file that is too short
 * counts as never written. */
bool raft_metadata_read(const uint8_t *bytes, size_t size, struct raft_metadata *metadata);
/* Chooses the newer file. They are written in turn (`one` has the odd versions), so versions that
 * are not consecutive mean that a write was lost. NULL, or what is wrong. */
const char *raft_metadata_choose(const struct raft_metadata *one, const struct raft_metadata *two,
                                 struct raft_metadata *chosen);

/* A configuration, as encoded in an entry and beside a snapshot. False: it is malformed. */
struct raft_members_visitor {
    void (*member)(void *data, uint64_t id, const char *address, unsigned role);
    void *data;
};
bool raft_members_read(const uint8_t *bytes, size_t size,
                       const struct raft_members_visitor *visitor);
/* The file beside a snapshot: its configuration, and the index of that. NULL, or what is wrong. */
const char *raft_snapshot_meta_read(const uint8_t *bytes, size_t size, uint64_t *members_index,
                                    const struct raft_members_visitor *visitor);

/* Checks the structure of the snapshot itself, an LZ4 frame. libraft checks the content's checksum,
 * but can hang on a damaged file before it gets there. A snapshot that is not compressed is not
 * examined. Returns NULL, or what is wrong. */
const char *raft_snapshot_data_check(const uint8_t *bytes, size_t size);

/* CRC-32 as libraft computes it (polynomial 0x04c11db7, most significant bit first). */
uint32_t raft_crc32(const uint8_t *bytes, size_t size, uint32_t crc);

#endif
