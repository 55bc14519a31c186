/* backup_blobs.h — the files that a backup has besides its snapshot. Those of the snapshot FILE are
 * in the directory FILE.blobs:
 *
 * - the blobs that the snapshot's description lists, named by their checksums;
 * - the encrypted objects of the newest version of each child's saved files, under their own names;
 * - CLUSTER-INDEX.sha256, with the objects' checksums in the format of sha256sum. The objects can
 *   therefore be verified without the secrets key.
 *
 * A backup is complete if it has all those objects, and every blob that is `used`; the others may
 * be deleted from the cluster at any time. The functions block; one thread at a time. */
#ifndef BROOD_CONTROLPLANE_SERVER_BACKUP_BLOBS_H
#define BROOD_CONTROLPLANE_SERVER_BACKUP_BLOBS_H

#include "controlplane/objects/object_name.h"
#include "lib/client/summed_file.h"
#include "raft_fsm/snapshot/snapshot_file.h"

#define BACKUP_BLOBS_SUFFIX ".blobs"

/* Where files are copied from. Set either `folder` or `download`. */
struct blob_source {
    const char *folder;
    bool (*download)(const char *name, struct summed_file *to, void *data, GError **error);
    /* Only for backup_blobs_write. ERROR_NOT_FOUND and ERROR_DAMAGED mean that the object is lost.
     */
    bool (*download_object)(const struct object_name *name, struct summed_file *to, void *data,
                            GError **error);
    /* Optional: the directory of an earlier backup. Its intact files are shared through hard links,
     * if the file system supports them. */
    const char *earlier;
    /* Optional: called before each file and each piece of `folder`. False skips the file. */
    bool (*may_continue)(void *data, GError **error);
    /* Optional: called for each unused blob that cannot be copied. */
    void (*skipped)(const char *sum, const char *cause);
    void *data;
};

struct backup_blobs;
/* For the snapshot at `path`, whose directory need not exist. Reads the checksums. Borrows what
 * `snapshot` points to. */
struct backup_blobs *backup_blobs_open(const char *path,
                                       const struct snapshot_file_contents *snapshot);
/* Accepts NULL. */
void backup_blobs_close(struct backup_blobs *blobs);
typedef struct backup_blobs backup_blobs_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(backup_blobs_scope, backup_blobs_close)
/* The directory; borrowed. */
const char *backup_blobs_folder(const struct backup_blobs *blobs);

/* The next four continue after an error, and return whether the result is complete. The error is
 * that of one needed file. */

/* Stores a verified and synced copy of each file, unless it is already there. Creates the directory
 * if there are any files. */
bool backup_blobs_write(struct backup_blobs *blobs, const struct blob_source *source,
                        GError **error);
/* Checks that each needed file has the right checksum. */
bool backup_blobs_verify(struct backup_blobs *blobs, GError **error);
/* Decrypts each needed object with the cluster's object key, and discards the result. */
bool backup_blobs_decrypt(struct backup_blobs *blobs, const char *object_key, GError **error);
/* Copies the files into a server's data directory. `source` must supply those of the backup. */
bool backup_blobs_restore(struct backup_blobs *blobs, const char *data_dir,
                          const struct blob_source *source, GError **error);

/* After a failed write: whether the backup has everything except objects that the cluster has lost,
 * so that no later attempt can do better. */
bool backup_blobs_lacks_only_lost(const struct backup_blobs *blobs);
/* Deletes partial copies and the files of other snapshots. Errors are ignored. */
void backup_blobs_trim(struct backup_blobs *blobs);

#endif
