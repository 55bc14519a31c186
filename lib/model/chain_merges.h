/* chain_merges.h — which links of a child's versions are merged next (docs/design/files.md#chains).
 * See saved_files.h for the terms. Pure; any thread. */
#ifndef BROOD_MODEL_CHAIN_MERGES_H
#define BROOD_MODEL_CHAIN_MERGES_H

#include "lib/model/saved_files.h"

struct merge_bounds {
    uint64_t floor_id;    /* links up to this content are left alone */
    uint64_t old_id;      /* those up to this one do not wait for more */
    uint64_t max_bytes;   /* of the new link, as `saved_files_merged_bytes` estimates them */
    uint64_t space_bytes; /* version_rule.files_bytes, which a new base must not exceed */
    bool is_short;        /* of space on the servers, so less waste is tolerated */
};
/* Whatever may be merged in the end. */
#define MERGE_UNBOUNDED ((struct merge_bounds){0, UINT64_MAX, UINT64_MAX, UINT64_MAX, false})
/* The link that a merge should make next, or one whose `content_id` is 0. Its `bytes` are those of
 * the links that it replaces. Cost: O(links · log links). */
Brood__ChainLink saved_files_plan_merge(const struct saved_files *files,
                                        struct merge_bounds bounds);
/* The most that such a link is expected to have once it has been made. */
uint64_t saved_files_merged_bytes(const Brood__ChainLink *plan);
/* What the chain of the newest version holds of overwritten or deleted content, before compression.
 * It is 0 if that is too little to be worth a merge. */
uint64_t saved_files_waste_bytes(const struct saved_files *files);
/* The most that the files of all versions take after all merges, before compression. */
uint64_t saved_files_used_bytes(const struct saved_files *files);

/* The same for lib/model/. Versions that are marked as dropped do not count. */
struct version_list;
uint64_t version_list_used_bytes(const struct version_list *list);

#endif
