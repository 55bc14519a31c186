/* saved_files.h — the versions of one child's saved files, and which of them are kept
 * (docs/design/files.md). Pure; any thread.
 *
 * A version names its files by a *content id*. A *link* is the stored object that leads to a
 * content: a base, or a difference from the earlier content that is its parent. The links from a
 * content down to a base are its *chain*. Versions share links, and a list has only those that they
 * need. A merge replaces several links by one, and changes no content id. */
#ifndef BROOD_MODEL_SAVED_FILES_H
#define BROOD_MODEL_SAVED_FILES_H

#include "lib/model/limits.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>
#include <stdbool.h>

#define ORIGIN(origin) BROOD__FILES_VERSION__ORIGIN__##origin
/* An object's id is INDEX << OBJECT_INDEX_SHIFT | COUNTER. Up to LIMIT_INDEX, it is exact in JSON.
 */
#define OBJECT_INDEX_SHIFT 16
#define SAVED_FILES_MAX (LIMIT_FILES_VERSIONS + LIMIT_FILES_RETAINED)
/* A recovery may combine the links of a backup with those that have replaced them. */
#define SAVED_DIFFERENCES_MAX (2 * LIMIT_FILES_LINKS)

/* Returns 0 for NULL. */
uint64_t files_version_content(const Brood__FilesVersion *version);
/* Whether `version` may have been saved after `other`. Either may be NULL, which is earlier than
 * all. Numbers alone cannot tell, because they repeat after a recovery from a backup. */
bool files_version_is_later(const Brood__FilesVersion *version, const Brood__FilesVersion *other);

/* Immutable and reference-counted. Functions accept NULL, which has no versions, unless noted. */
struct saved_files {
    gatomicrefcount references;
    uint32_t size;
    /* The files_id, the versions and the links, each as its difference from the next newer one. A
     * server holds this for every sleeping key. */
    uint8_t packed[];
};
/* A list without versions. */
struct saved_files *saved_files_new(uint64_t files_id);
struct saved_files *saved_files_ref(const struct saved_files *files);
void saved_files_unref(struct saved_files *files);
typedef struct saved_files saved_files_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(saved_files_scope, saved_files_unref)
/* Replaces `*files`, whose reference it releases, and takes ownership of `next`. */
void saved_files_set(struct saved_files **files, struct saved_files *next);

/* For a snapshot. The result borrows from `files`, which must not be NULL. */
ProtobufCBinaryData saved_files_bytes(const struct saved_files *files);
/* The reverse. Returns NULL if the bytes are malformed. */
struct saved_files *saved_files_from_bytes(ProtobufCBinaryData bytes);

/* With the child's name, it identifies the objects. Returns 0 for NULL. */
uint64_t saved_files_id(const struct saved_files *files);
bool saved_files_has_versions(const struct saved_files *files);
/* Fills `versions`, newest first, and returns their number. They need not be freed. */
size_t saved_files_list(const struct saved_files *files,
                        Brood__FilesVersion versions[SAVED_FILES_MAX]);
/* The newest version. Its `number` is 0 if there is none. */
Brood__FilesVersion saved_files_newest(const struct saved_files *files);
/* The version with this number, or one whose `number` is 0. */
Brood__FilesVersion saved_files_find(const struct saved_files *files, uint64_t number);
/* All links, as Brood__ChainLink by descending content id. The caller unrefs the array. */
GArray *saved_files_links(const struct saved_files *files);
/* Likewise the chain of a content. It is empty if the list has no such content. */
GArray *saved_files_chain(const struct saved_files *files, uint64_t content_id);
bool saved_files_has_object(const struct saved_files *files, uint64_t object_id);
bool saved_files_has_content(const struct saved_files *files, uint64_t content_id);

struct merge_bounds {
    uint64_t floor_id;  /* links up to this content are left alone */
    uint64_t old_id;    /* those up to this one do not wait for more */
    uint64_t max_bytes; /* of the new link, as `saved_files_merged_bytes` estimates them */
    bool is_short;      /* of space, so less waste is tolerated */
};
/* Whatever would be merged in the end. */
#define MERGE_UNBOUNDED ((struct merge_bounds){0, UINT64_MAX, UINT64_MAX, false})
/* The link that a merge should make next, or one whose `content_id` is 0. Its `bytes` are those of
 * the links that it replaces. Cost: O(links · log links). */
Brood__ChainLink saved_files_plan_merge(const struct saved_files *files,
                                        struct merge_bounds bounds);
/* The most that such a link is expected to have once it has been made. */
uint64_t saved_files_merged_bytes(const Brood__ChainLink *plan);
/* What the chain of the newest version holds of overwritten or deleted content, before compression.
 * It is 0 if that is too little to be worth a merge. */
uint64_t saved_files_waste_bytes(const struct saved_files *files);

/* The remaining functions return a new list. `files` must not be NULL. */

/* Adds `version`, whose number must be higher than the others, unless it is NULL. At most `keep`
 * versions remain besides the retained ones: the newest, and older ones at intervals that grow with
 * their age. Each of the `links` replaces any with the same content. Returns NULL if a chain would
 * be incomplete, or there would be more than SAVED_DIFFERENCES_MAX differences. */
struct saved_files *saved_files_add(const struct saved_files *files,
                                    const Brood__FilesVersion *version,
                                    Brood__ChainLink *const *links, size_t link_count,
                                    uint32_t keep);
/* Adds a restored version, dated `at_ms`, that has the same content as `earlier`, which is one of
 * the list's versions. */
struct saved_files *saved_files_repeat(const struct saved_files *files,
                                       const Brood__FilesVersion *earlier, uint64_t at_ms);
/* Marks the newest version, which must exist, as retained. Beyond LIMIT_FILES_RETAINED, the oldest
 * such version becomes an ordinary one. */
struct saved_files *saved_files_retain_newest(const struct saved_files *files);
/* Marks the versions that need one of these objects as lost. Returns NULL if all of them are. */
struct saved_files *saved_files_lose(const struct saved_files *files, const uint64_t *ids,
                                     size_t id_count);
/* Drops the oldest version that is not retained. Those in the chain of the newest one come last,
 * and only if the caller `will_merge` a chain that has waste, because they free nothing otherwise.
 * Returns NULL if there is none, or if the newest one is lost, because the others are then all that
 * is left. */
struct saved_files *saved_files_without_oldest(const struct saved_files *files, bool will_merge);
/* Drops the versions that need any of these objects. */
struct saved_files *saved_files_without(const struct saved_files *files, const uint64_t *ids,
                                        size_t id_count);
/* Drops all versions but the newest, which must exist. */
struct saved_files *saved_files_only_newest(const struct saved_files *files);

#endif
