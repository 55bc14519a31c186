/* local_blobs.h — files on this machine that specs refer to by checksum, and their upload.
 *
 * Reading manifests collects them, and needs no cluster. They are pushed only once a dry run has
 * accepted the release. Blocks; one thread. */
#ifndef BROOD_CLI_MANIFEST_LOCAL_BLOBS_H
#define BROOD_CLI_MANIFEST_LOCAL_BLOBS_H

#include "cli/api.h"

/* Returns a descriptor of a regular file with the content, which the caller closes, or -1 with an
 * error. The file need not have a name. */
typedef int blob_opener(void *data, GError **error);

typedef struct local_blobs local_blobs;
struct local_blobs *local_blobs_new(void);
/* Accepts NULL. */
void local_blobs_free(struct local_blobs *blobs);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(local_blobs, local_blobs_free)

/* Both functions copy `sum`, a SHA-256 in hexadecimal, and `label`, which names the blob in
 * messages. They ignore a checksum that the set has already. The first takes ownership of
 * `descriptor`. The second calls `open` only if the cluster lacks the content, and takes ownership
 * of `data`; `free_data` may be NULL. */
void local_blobs_add_file(struct local_blobs *blobs, const char *sum, const char *label,
                          int descriptor);
void local_blobs_add(struct local_blobs *blobs, const char *sum, const char *label,
                     blob_opener *open, void *data, GDestroyNotify free_data);

/* The checksums, separated by commas, for g_free. NULL if the set is empty. */
char *local_blobs_sums(const struct local_blobs *blobs);

/* Uploads those that the cluster lacks, with progress and errors on stderr. The others are kept for
 * another grace period. Returns the exit code. */
int local_blobs_push(const struct local_blobs *blobs, struct api *api);

/* The same for a single file, whose descriptor stays the caller's. `response` becomes the last
 * response, and `*was_stored` tells whether the upload was unnecessary. */
int local_blob_push_file(struct api *api, const char *sum, const char *label, int descriptor,
                         struct api_response *response, bool *was_stored);

#endif
