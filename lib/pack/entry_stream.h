/* entry_stream.h — the format in which the agent and brood-unpack exchange a directory. An object
 * of saved files is such a stream, compressed with zstd. Numbers are little-endian.
 *
 *     stream = "brood-e2" { entry [ runs bytes ] } end     runs and bytes follow a file's entry
 *     entry  = type:1 mode:2 mtime_ns:8 size:8 path_size:2 target_size:2 path target
 *     runs   = { kind:1 blocks:4 }                         until they cover the file
 *     bytes  = the content of the runs of kind RUN_NEW, in order
 *     end    = an entry of type ENTRY_END
 *
 * A *base* has all entries. A *difference* has only those that differ from its parent. All links of
 * a chain are in the order of entry_path_compare, so they can be merged in one pass.
 *
 * The readers accept hostile input, and report it as ERROR_INVALID. Any thread. */
#ifndef BROOD_PACK_ENTRY_STREAM_H
#define BROOD_PACK_ENTRY_STREAM_H

#include "lib/pack/byte_stream.h"

#define ENTRY_BLOCK_BYTES 4096
#define ENTRY_CHUNK_BYTES (32 * ENTRY_BLOCK_BYTES) /* a good size for one read or write */
#define ENTRY_PATH_BYTES 4095                      /* of a path or a target, without the NUL */
#define ENTRY_OVERHEAD_BYTES 32                    /* of a stream, besides paths and content */
#define ENTRY_MODE_BITS 01777                      /* neither setuid nor setgid */

/* These numbers are stored. */
enum entry_type {
    ENTRY_END,
    ENTRY_FILE,
    ENTRY_DIRECTORY,
    ENTRY_SYMBOLIC_LINK,
    ENTRY_HARD_LINK, /* its target is the path of an earlier ENTRY_FILE */
    ENTRY_FIFO,
    ENTRY_REMOVED, /* hides the parent's entry of this path, if it has one */
};

struct entry {
    enum entry_type type;
    unsigned mode;
    uint64_t mtime_ns;
    uint64_t size; /* in bytes; 0 unless it is a file */
    char *path;    /* relative; any bytes, but no component is empty, "." or ".." */
    char *target;  /* NULL unless it is a link */
};

/* Frees the strings, and leaves an ENTRY_END. */
void entry_clear(struct entry *entry);
/* A deep copy, for entry_clear. */
struct entry entry_copy(const struct entry *entry);
/* The number of blocks of a file; the last one may be short. */
uint64_t entry_blocks(const struct entry *entry);
/* The value of `mtime_ns` for a time, which is limited to the years 1970 to 2242. */
uint64_t entry_time(int64_t seconds, int64_t nanoseconds);
/* Orders paths as a walk does that sorts each directory by strcmp. */
int entry_path_compare(const char *first, const char *second);
/* The same for a GTree. */
int entry_path_order(const void *first, const void *second, void *unused);
/* Validates one entry by itself; see entry_rules.h for the rest. */
bool entry_check(const struct entry *entry, GError **error);

/* Arbitrary bytes, shortened, as printable UTF-8. Use it as printable(path).text, which lives until
 * the end of the full expression. */
struct printable {
    char text[256];
};
struct printable printable(const char *bytes);

/* These numbers are stored. */
enum run_kind {
    RUN_HOLE, /* zeros, without content in the stream */
    RUN_NEW,
    RUN_OLD, /* as in the parent's file of the same path */
};

struct run {
    enum run_kind kind;
    uint64_t offset, size; /* in bytes; whole blocks, except at the end of the file */
};

/* Extends `runs`, an array of struct run, up to the offset `end`, if it does not reach that yet. */
void runs_extend(GArray *runs, enum run_kind kind, uint64_t end);
/* The bytes that a stream has for these runs. */
uint64_t runs_content_bytes(const GArray *runs);

void entry_stream_write_start(struct byte_sink *sink);
void entry_write(struct byte_sink *sink, const struct entry *entry);
void runs_write(struct byte_sink *sink, const GArray *runs);

bool entry_stream_read_start(struct byte_source *source, GError **error);
/* Replaces `*entry`, which must be zeroed or valid. Clear it afterwards, also after an error. */
bool entry_read(struct byte_source *source, struct entry *entry, GError **error);
/* Replaces the content of `runs` with those of `entry`. Only a file has any. */
bool runs_read(struct byte_source *source, const struct entry *entry, GArray *runs, GError **error);

#endif
