#include "controlplane/server/backup_blobs.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/model/spec/artifact.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIECE_BYTES ((size_t)512 * 1024)

static bool has_sum(struct summed_file *file, const char *sum, GError **error)
{
    if (strcmp(summed_file_sum(file), sum) == 0) return true;
    return error_set(error, ERROR_INVALID, "blob %s is damaged: checksum mismatch", sum);
}

static bool is_intact(const char *path, const char *sum, GError **error)
{
    struct summed_file *file = summed_file_open(path, O_RDONLY, error);
    if (file == NULL) return false;
    bool intact = has_sum(file, sum, error);
    summed_file_close(file);
    return intact;
}

static bool may_continue(const struct blob_source *source, GError **error)
{
    if (source->may_continue == NULL) return true;
    return source->may_continue(source->data, error);
}

static bool read_blob(const struct blob_source *source, const char *sum, struct summed_file *to,
                      GError **error)
{
    if (source->download != NULL) return source->download(sum, to, source->data, error);
    g_autofree char *path = g_build_filename(source->folder, sum, NULL);
    g_autofree char *piece = g_malloc(PIECE_BYTES);
    int from = open(path, O_RDONLY | O_CLOEXEC);
    if (from < 0) return fail_errno(error, "open", path);
    bool good = true;
    while (good) {
        ssize_t size = read(from, piece, PIECE_BYTES);
        if (size == 0) break;
        if (size < 0) good = fail_errno(error, "read", path);
        if (good) good = may_continue(source, error);
        if (good) good = summed_file_append(to, piece, (size_t)size, error);
    }
    close(from);
    return good;
}

/* Verifies the temporary file `part`, and renames it to `path` once it is durable. */
static bool keep_blob(struct summed_file *file, const char *sum, const char *part, const char *path,
                      GError **error)
{
    if (!has_sum(file, sum, error)) return false;
    if (!summed_file_sync(file, error)) return false;
    if (rename(part, path) != 0) return fail_errno(error, "create", path);
    return true;
}

static bool copy_blob(const char *folder, const char *sum, const struct blob_source *source,
                      GError **error)
{
    g_autofree char *path = g_build_filename(folder, sum, NULL);
    if (!may_continue(source, error)) return false;
    if (is_intact(path, sum, NULL)) return true;
    if (source->earlier != NULL) {
        /* Without the check, one damaged file would be passed on to every later backup. */
        g_autofree char *earlier = g_build_filename(source->earlier, sum, NULL);
        if (is_intact(earlier, sum, NULL) && link(earlier, path) == 0) return true;
    }
    g_autofree char *part = g_strdup_printf("%s" NEW_FILE_MARK "%08x", path, g_random_int());
    struct summed_file *file = summed_file_open(part, O_RDWR | O_CREAT | O_EXCL, error);
    bool good = file != NULL;
    if (good) good = read_blob(source, sum, file, error);
    if (good) good = keep_blob(file, sum, part, path, error);
    summed_file_close(file);
    if (!good) unlink(part);
    return good;
}

bool backup_blobs_copy(const char *folder, const Brood__SnapshotDescription *snapshot,
                       const struct blob_source *source, GError **error)
{
    if (snapshot->n_blobs == 0) return true;
    if (mkdir(folder, 0700) != 0 && errno != EEXIST) return fail_errno(error, "create", folder);
    bool complete = true;
    for (size_t i = 0; i < snapshot->n_blobs; i++) {
        const Brood__Blob *blob = snapshot->blobs[i];
        g_autoptr(GError) cause = NULL;
        if (copy_blob(folder, blob->sha256, source, &cause)) continue;
        if (!blob->used && source->skipped != NULL) source->skipped(blob->sha256, cause->message);
        if (blob->used && complete) g_propagate_error(error, g_steal_pointer(&cause));
        complete = complete && !blob->used;
    }
    return new_file_sync_folder(folder, complete ? error : NULL) && complete;
}

bool backup_blobs_verify(const char *folder, const Brood__SnapshotDescription *snapshot,
                         GError **error)
{
    for (size_t i = 0; i < snapshot->n_blobs; i++) {
        const Brood__Blob *blob = snapshot->blobs[i];
        g_autofree char *path = g_build_filename(folder, blob->sha256, NULL);
        if (blob->used && !is_intact(path, blob->sha256, error)) return false;
    }
    return true;
}

void backup_blobs_trim(const char *folder, const Brood__SnapshotDescription *snapshot)
{
    g_autoptr(GDir) directory = g_dir_open(folder, 0, NULL);
    if (directory == NULL) return;
    const char *name;
    while ((name = g_dir_read_name(directory)) != NULL) {
        bool unwanted = sha256_is_valid(name) || strstr(name, NEW_FILE_MARK) != NULL;
        for (size_t i = 0; unwanted && i < snapshot->n_blobs; i++)
            unwanted = strcmp(snapshot->blobs[i]->sha256, name) != 0;
        g_autofree char *path = g_build_filename(folder, name, NULL);
        if (unwanted) unlink(path);
    }
}
