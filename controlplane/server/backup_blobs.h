/* backup_blobs.h — the blobs of a backup. Those of the snapshot FILE are stored by checksum in the
 * directory FILE.blobs, and the snapshot's description lists them. A backup is complete if it has
 * every blob that is `used`; the others may be deleted from the cluster at any time. The functions
 * block, and may be called from any thread. */
#ifndef BROOD_CONTROLPLANE_SERVER_BACKUP_BLOBS_H
#define BROOD_CONTROLPLANE_SERVER_BACKUP_BLOBS_H

#include "lib/client/summed_file.h"
#include "lib/model/schema/storage.pb-c.h"

#define BACKUP_BLOBS_SUFFIX ".blobs"

/* Where blobs are copied from. Set either `folder` or `download`. */
struct blob_source {
    const char *folder;
    bool (*download)(const char *sum, struct summed_file *to, void *data, GError **error);
    /* Optional: the blobs of an earlier backup. Intact ones are shared through hard links, if the
     * file system supports them. */
    const char *earlier;
    /* Optional: called before each blob and each piece of `folder`. False skips the blob. */
    bool (*may_continue)(void *data, GError **error);
    /* Optional: called for each unused blob that cannot be copied. */
    void (*skipped)(const char *sum, const char *cause);
    void *data;
};

/* Stores a verified and synced copy of each blob in `folder`, unless it is already there. Creates
 * `folder` if there are any blobs. Continues after an error, and returns whether the result is
 * complete; the error is that of the first used blob that is missing. */
bool backup_blobs_copy(const char *folder, const Brood__SnapshotDescription *snapshot,
                       const struct blob_source *source, GError **error);

/* Returns whether `folder` has every used blob, with the right checksum. */
bool backup_blobs_verify(const char *folder, const Brood__SnapshotDescription *snapshot,
                         GError **error);

/* Deletes partial copies and the blobs that the snapshot does not list. Errors are ignored. */
void backup_blobs_trim(const char *folder, const Brood__SnapshotDescription *snapshot);

#endif
