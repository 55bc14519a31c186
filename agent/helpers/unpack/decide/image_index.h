/* image_index.h — finds one image in the JSON documents of an OCI layout or of `docker save`, which
 * may be hostile. Pure. */
#ifndef BROOD_AGENT_HELPERS_UNPACK_DECIDE_IMAGE_INDEX_H
#define BROOD_AGENT_HELPERS_UNPACK_DECIDE_IMAGE_INDEX_H

#include "lib/model/json/json_tree.h"

struct image_query {
    const char *name;           /* a tag or a full name; "": there must be only one image */
    char *const *architectures; /* in the order of preference, ending in NULL; "*" is any */
    /* Returns a small file of the layout. A missing one is ERROR_NOT_FOUND. */
    GBytes *(*read)(const char *path, void *data, GError **error);
    void *data;
};

/* Verifies the digests of the documents that it reads. Returns an object for cJSON_Delete:
 *
 *     digest        of the manifest; the same as `id` if there is none
 *     id            the digest of the configuration, which determines the files and the settings
 *     architecture
 *     config        the member of that name in the configuration, with Cmd, Env and so on
 *     layers        [{path, diff_id, digest}], oldest first; `digest` may be missing
 *
 * Every digest is "sha256:" and 64 digits. An error about the choice lists what there is. */
cJSON *image_index_select(const struct image_query *query, GError **error);

#endif
