#include "controlplane/server/disk_use.h"
#include "controlplane/objects/object_disk.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/size_text.h"
#include <sys/stat.h>
#include <sys/statvfs.h>

#define BLOCK_BYTES 512 /* the unit of st_blocks */
#define DEPTH_MAX 2     /* of the directories that brood writes */

/* Backups share files through hard links, so each link counts for its part. */
static uint64_t allocated_bytes(const char *path, unsigned depth)
{
    struct stat status;
    if (path == NULL || (depth == 0 ? stat(path, &status) : lstat(path, &status)) != 0) return 0;
    if (!S_ISDIR(status.st_mode))
        return (uint64_t)status.st_blocks * BLOCK_BYTES / MAX(status.st_nlink, 1);
    uint64_t bytes = 0;
    g_autoptr(GDir) directory = depth < DEPTH_MAX ? g_dir_open(path, 0, NULL) : NULL;
    EACH_FILE_NAME (name, directory) {
        g_autofree char *inner = g_build_filename(path, name, NULL);
        bytes += allocated_bytes(inner, depth + 1);
    }
    return bytes;
}

char *disk_use_describe(const char *data_dir, const char *backup_folder)
{
    struct statvfs disk;
    if (statvfs(data_dir, &disk) != 0) return g_strdup("");
    g_autofree char *object_folder = g_build_filename(data_dir, OBJECT_DISK_FOLDER, NULL);
    g_autofree char *log_folder = g_build_filename(data_dir, "raft", NULL);
    uint64_t used = (uint64_t)(disk.f_blocks - disk.f_bfree) * disk.f_frsize;
    uint64_t backups = allocated_bytes(backup_folder, 0);
    uint64_t objects = allocated_bytes(object_folder, 0), log = allocated_bytes(log_folder, 0);
    return g_strdup_printf(
        "backups take %s, saved and pushed files %s, the Raft log %s, and other files %s",
        size_text(backups).text, size_text(objects).text, size_text(log).text,
        size_text(used - MIN(used, backups + objects + log)).text);
}
