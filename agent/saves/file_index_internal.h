/* file_index_internal.h — the content of an index, for the code that captures and restores. */
#ifndef BROOD_AGENT_SAVES_FILE_INDEX_INTERNAL_H
#define BROOD_AGENT_SAVES_FILE_INDEX_INTERNAL_H

#include "agent/saves/file_clone.h"
#include "agent/saves/file_index.h"
#include "lib/pack/entry_rules.h"

#define BLOCK_HOLE UINT64_C(0) /* the hash of a block of zeros */

struct block {
    uint64_t number, hash;
};

/* When `blocks` can be believed without reading the file. These numbers are stored. */
enum file_trust {
    TRUST_NONE,   /* never: it was written so recently that its times may miss another write */
    TRUST_STATUS, /* if its inode and times are the same */
    TRUST_MAPPED, /* never, until a capture finds that it is no longer mapped */
};

/* What is known about an entry on this node, and is no part of a version. */
struct file_status {
    enum file_trust trust;
    uint64_t inode, ctime_ns;
    uint64_t size_bytes; /* that it occupies */
    bool is_linked;      /* it has other names */
};

struct indexed_file {
    struct entry entry;
    struct file_status status;
    GArray *blocks; /* struct block, in order and without holes; NULL unless it is a file */
    struct file_clone *clone; /* with exactly these blocks; may be NULL */
    GArray *runs;             /* only in a change: which blocks are new */
    unsigned pass;            /* the last comparison that has found it */
};
/* Copies `entry`. The rest is empty. */
struct indexed_file *indexed_file_new(const struct entry *entry);
void indexed_file_free(void *file);
/* The position of its first block from `number` on. Accepts NULL, which has none. */
guint indexed_file_find(const struct indexed_file *file, uint64_t number);
/* Appends to file->blocks those of `old`, which may be NULL, from `first` up to `end`. */
void indexed_file_inherit(struct indexed_file *file, const struct indexed_file *old, uint64_t first,
                          uint64_t end);

struct file_index {
    uint64_t content_id;
    bool needs_base; /* no difference can be made from that content */
    uint64_t seed;   /* of the hashes, so that a program's visitors cannot prepare collisions */
    GTree *files;    /* path → struct indexed_file, by entry_path_compare */
    struct entry_totals totals;
    uint64_t block_count; /* of all files */
    bool has_learnt;      /* a status that its file lacks */
    unsigned pass;
    /* The records that its file lacks. NULL: the file must be written anew. */
    GByteArray *unstored;
    uint64_t stored_bytes, first_bytes; /* of the file, and of its first record */
};

/* Describes a block of at most ENTRY_BLOCK_BYTES. */
uint64_t file_index_hash(const struct file_index *index, const uint8_t *bytes, size_t size);
/* Replaces the entry of the same path, or removes it for an ENTRY_REMOVED. Takes ownership. */
void file_index_put(struct file_index *index, struct indexed_file *file);
void file_index_set_status(struct file_index *index, struct indexed_file *file,
                           struct file_status status);
/* Makes it describe `content_id`, by putting the `changes`, which it takes out of that array. */
void file_index_commit(struct file_index *index, GPtrArray *changes, bool is_base,
                       uint64_t content_id);

/* Applies the content of a record, without its frame. Any bytes that are not one give
 * ERROR_INVALID, and the index must then be freed. */
bool file_index_decode(struct file_index *index, const uint8_t *bytes, size_t size, GError **error);

#endif
