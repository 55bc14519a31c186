/* entry_rules.h — what the entries of a version must satisfy together. Saving, uploading and
 * restoring apply the same limits, so whatever was stored can be restored. Pure. */
#ifndef BROOD_PACK_ENTRY_RULES_H
#define BROOD_PACK_ENTRY_RULES_H

#include "lib/pack/entry_stream.h"

#define ENTRY_NAMES_BYTES                                                                          \
    (UINT64_C(64) << 20) /* of all paths and targets, which stay in memory                         \
                          */

struct entry_totals {
    uint64_t size_bytes;   /* that the files occupy */
    uint64_t length_bytes; /* the same with their holes */
    uint64_t names_bytes, count;
};

/* Counts an entry that occupies `size_bytes`, with a `sign` of 1; or with -1, takes it back. */
void entry_totals_count(struct entry_totals *totals, const struct entry *entry, uint64_t size_bytes,
                        int sign);
/* Reports a limit as ERROR_TOO_LARGE, in words for users. A `max_bytes` below
 * LIMIT_FILES_BYTES is limits.disk. */
bool entry_totals_check(const struct entry_totals *totals, uint64_t max_bytes, GError **error);
/* Validates an entry other than ENTRY_END and ENTRY_REMOVED, and then does both. */
bool entry_totals_add(struct entry_totals *totals, const struct entry *entry, uint64_t size_bytes,
                      uint64_t max_bytes, GError **error);
/* Sets that error for more than LIMIT_FILES_ENTRIES entries. Returns false. */
bool entry_fail_count(GError **error);

/* The entries of a stream so far. If each is accepted before it is created in an empty directory,
 * no path leads through a symbolic link, and nothing outside is reached. */
struct entry_tree {
    struct entry_totals totals;
    uint64_t max_bytes;
    GHashTable *types; /* path → enum entry_type */
};

void entry_tree_init(struct entry_tree *tree, uint64_t max_bytes);
void entry_tree_clear(struct entry_tree *tree);
/* ENTRY_END if there is no such entry. */
enum entry_type entry_tree_type(const struct entry_tree *tree, const char *path);
/* Accepts an entry within the limits, if its path is new, its parent is a directory, and the target
 * of a hard link is a file. Otherwise ERROR_INVALID or ERROR_TOO_LARGE. */
bool entry_tree_add(struct entry_tree *tree, const struct entry *entry, uint64_t size_bytes,
                    GError **error);

#endif
