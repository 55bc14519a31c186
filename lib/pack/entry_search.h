/* entry_search.h — finds one path, or the entries of one directory, in a base that is not
 * compressed. A base has no index and may be in any order, so a search reads it from its start,
 * but keeps only what it returns. No symbolic link is followed.
 *
 * The functions accept hostile input, and block if their source does. Any thread. */
#ifndef BROOD_PACK_ENTRY_SEARCH_H
#define BROOD_PACK_ENTRY_SEARCH_H

#include "lib/pack/entry_stream.h"

/* A base that can be read several times. Set `source.read`, `source.data` and `rewind`, and zero
 * the rest. */
struct entry_search {
    struct byte_source source;
    /* Makes the source begin again. It gets `source.data`. */
    bool (*rewind)(void *data, GError **error);
    /* The result. Its type is ENTRY_END if there is no such path. A hard link is given as its
     * file. */
    struct entry entry;

    /* Private. */
    GArray *runs;
    guint run;
    uint64_t offset;       /* in the file that is being read */
    uint64_t unread_bytes; /* of the present entry's content */
};
void entry_search_clear(struct entry_search *search);

/* Sets `search->entry`, and reads nothing that follows it. */
bool entry_search_find(struct entry_search *search, const char *path, GError **error);
/* After that has found a file: like read, with zeros for its holes. */
ssize_t entry_search_read(struct entry_search *search, void *bytes, size_t size, GError **error);

/* Sets `search->entry` to `directory`, which is "" for the top. Returns the first `count_max` of
 * its entries whose names come after `after` (may be NULL), for g_tree_unref: name → struct entry,
 * in the order of strcmp. A hard link has the attributes of its file. As with ls, anything but a
 * directory is its own listing. NULL with an error. */
GTree *entry_search_list(struct entry_search *search, const char *directory, const char *after,
                         size_t count_max, GError **error);

#endif
