/* backup_objects.h — the files that a backup has besides its snapshot. Those of the snapshot FILE
 * are in the directory FILE.blobs:
 *
 * - the encrypted objects of the blobs and of the newest version of each child's saved files, under
 *   their own names;
 * - CLUSTER-INDEX.sha256, with the objects' checksums in the format of sha256sum. The objects can
 *   therefore be verified without the secrets key.
 *
 * A backup is complete if it has all those objects. The functions block; one thread at a time. */
#ifndef BROOD_CONTROLPLANE_SERVER_BACKUP_OBJECTS_H
#define BROOD_CONTROLPLANE_SERVER_BACKUP_OBJECTS_H

#include "controlplane/objects/object_name.h"
#include "lib/client/summed_file.h"
#include "raft_fsm/snapshot/snapshot_file.h"

#define BACKUP_OBJECTS_SUFFIX ".blobs"

/* Where objects are copied from. */
struct backup_source {
    /* ERROR_NOT_FOUND and ERROR_DAMAGED mean that the object is lost. NULL: the backup itself. */
    bool (*read)(const struct object_name *name, struct summed_file *to, void *data,
                 GError **error);
    /* Optional: the directory of an earlier backup. Its intact files are shared through hard links,
     * if the file system supports them. */
    const char *earlier;
    /* Optional: called before each object is written. False skips it. */
    bool (*may_continue)(void *data, GError **error);
    void *data;
};

struct backup_objects;
/* For the snapshot at `path`, whose directory need not exist. Reads the checksums. Borrows what
 * `snapshot` points to. */
struct backup_objects *backup_objects_open(const char *path,
                                           const struct snapshot_file_contents *snapshot);
/* Accepts NULL. */
void backup_objects_close(struct backup_objects *backup);
typedef struct backup_objects backup_objects_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(backup_objects_scope, backup_objects_close)
/* The directory; borrowed. */
const char *backup_objects_folder(const struct backup_objects *backup);

/* The next four continue after an error, and return whether the result is complete. The error is
 * that of one needed file. */

/* Stores a verified and synced copy of each file, unless it is already there. Creates the directory
 * if there are any files. */
bool backup_objects_write(struct backup_objects *backup, const struct backup_source *source,
                          GError **error);
/* Checks that each needed file has the right checksum. */
bool backup_objects_verify(struct backup_objects *backup, GError **error);
/* Decrypts each needed object with the cluster's object key, and discards the result. */
bool backup_objects_decrypt(struct backup_objects *backup, const char *object_key, GError **error);
/* Copies the files into a server's data directory. `source` must supply those of the backup. */
bool backup_objects_restore(struct backup_objects *backup, const char *data_dir,
                            const struct backup_source *source, GError **error);

/* After a failed write: whether the backup has everything except objects that the cluster has lost,
 * so that no later attempt can do better. */
bool backup_objects_lacks_only_lost(const struct backup_objects *backup);
/* Deletes partial copies and the files of other snapshots. Errors are ignored. */
void backup_objects_trim(struct backup_objects *backup);

#endif
