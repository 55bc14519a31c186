#include "controlplane/objects/object_disk.h"
#include "controlplane/objects/object_bundle.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/disk_space.h"
#include "lib/base/files/memory_file.h"
#include "lib/base/files/new_file.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define SHARDS 256
#define PAGE_NAMES 1000 /* a page ends with the subdirectory in which it reaches this size */
/* Otherwise the final sync of a large file would stall the Raft log's syncs for seconds. */
#define WRITE_BEHIND_BYTES (UINT64_C(8) << 20)

struct object_disk {
    char *folder, *temporary_folder;
    atomic_bool is_durable[SHARDS]; /* the subdirectory, and the path to it */
};

/* ------------------------------------------------------------------ files */

void object_file_close(struct object_file *file)
{
    if (file == NULL) return;
    if (file->temporary_path != NULL) unlink(file->temporary_path);
    close(file->descriptor);
    g_free(file->temporary_path);
    g_free(file);
}

struct object_file *object_file_new_in_memory(GError **error)
{
    const struct object_file file = {.descriptor = memory_file_open("object", "", 0)};
    if (file.descriptor >= 0) return g_memdup2(&file, sizeof file);
    error_set(error, ERROR_FAILED, "cannot create a file in memory: %s", g_strerror(errno));
    return NULL;
}

bool object_file_append(struct object_file *file, const void *bytes, size_t size, GError **error)
{
    if (file->temporary_path != NULL &&
        !disk_has_space(file->descriptor, size + file->reserve_bytes))
        return error_set(error, ERROR_NO_SPACE, "the server's disk is full");
    if (!new_file_write_all(file->descriptor, bytes, size))
        return error_set(error, error_code_from_errno(errno),
                         "cannot write to the server's disk: %s", g_strerror(errno));
    uint64_t before = file->size;
    file->size += size;
    if (before / WRITE_BEHIND_BYTES != file->size / WRITE_BEHIND_BYTES)
        sync_file_range(file->descriptor, 0, 0, SYNC_FILE_RANGE_WRITE);
    return true;
}

bool object_file_copy(struct object_file *file, const struct object_file *from, uint64_t offset,
                      uint64_t size, GError **error)
{
    uint8_t bytes[64 * 1024];
    for (uint64_t done = 0; done < size; done += sizeof bytes) {
        size_t part = (size_t)MIN(sizeof bytes, size - done);
        if (pread(from->descriptor, bytes, part, (off_t)(offset + done)) != (ssize_t)part)
            return error_set(error, ERROR_DAMAGED, "it is truncated, or cannot be read");
        if (!object_file_append(file, bytes, part, error)) return false;
    }
    return true;
}

/* ------------------------------------------------------------------ the directory */

static unsigned shard_of(const struct object_name *name)
{
    return (unsigned)(object_name_hash(name) % SHARDS);
}

static char *shard_path(const char *folder, unsigned shard)
{
    return g_strdup_printf("%s/%02x", folder, shard);
}

char *object_disk_subdirectory(const char *folder, const struct object_name *name)
{
    return shard_path(folder, shard_of(name));
}

static char *path_of(const struct object_disk *disk, const struct object_name *name)
{
    g_autofree char *shard = object_disk_subdirectory(disk->folder, name);
    return g_build_filename(shard, object_text_of(name).text, NULL);
}

struct object_disk *object_disk_open(const char *folder)
{
    struct object_disk *disk = g_new0(struct object_disk, 1);
    disk->folder = g_strdup(folder);
    disk->temporary_folder = g_build_filename(folder, "partial", NULL);
    g_autoptr(GDir) listing = g_dir_open(disk->temporary_folder, 0, NULL);
    if (listing == NULL) return disk;
    for (const char *name; (name = g_dir_read_name(listing)) != NULL;) {
        g_autofree char *path = g_build_filename(disk->temporary_folder, name, NULL);
        unlink(path);
    }
    return disk;
}

void object_disk_close(struct object_disk *disk)
{
    g_free(disk->folder);
    g_free(disk->temporary_folder);
    g_free(disk);
}

bool object_disk_has_space(const struct object_disk *disk, uint64_t bytes)
{
    autoclose int folder = open(disk->folder, O_PATH | O_CLOEXEC);
    return folder < 0 || disk_has_space(folder, bytes);
}

static int create_temporary(const struct object_disk *disk, char **path)
{
    g_free(*path);
    *path = g_build_filename(disk->temporary_folder, "XXXXXX", NULL);
    return g_mkstemp_full(*path, O_RDWR | O_CLOEXEC, 0600);
}

struct object_file *object_disk_create(struct object_disk *disk, uint64_t reserve_bytes,
                                       GError **error)
{
    g_autofree char *path = NULL;
    int descriptor = create_temporary(disk, &path);
    if (descriptor < 0 && errno == ENOENT) {
        mkdir(disk->folder, 0700); /* a failure is reported below */
        mkdir(disk->temporary_folder, 0700);
        descriptor = create_temporary(disk, &path);
    }
    if (descriptor < 0) {
        /* Never ERROR_NOT_FOUND, which callers take for a missing object. */
        error_set(error, ERROR_FAILED, "cannot create a file in '%s': %s", disk->temporary_folder,
                  g_strerror(errno));
        return NULL;
    }
    struct object_file *file = g_new(struct object_file, 1);
    *file = (struct object_file){descriptor, 0, g_steal_pointer(&path), reserve_bytes};
    return file;
}

static bool prepare_shard(struct object_disk *disk, unsigned shard, const char *path,
                          GError **error)
{
    if (mkdir(path, 0700) == 0) disk->is_durable[shard] = false;
    else if (errno != EEXIST) return fail_errno(error, "create", path);
    if (disk->is_durable[shard]) return true;
    g_autofree char *parent = g_path_get_dirname(disk->folder);
    if (!new_file_sync_folder(disk->folder, error)) return false;
    if (!new_file_sync_folder(parent, error)) return false;
    disk->is_durable[shard] = true;
    return true;
}

bool object_disk_keep(struct object_disk *disk, struct object_file *file,
                      const struct object_name *name, GError **error)
{
    g_autofree char *shard = object_disk_subdirectory(disk->folder, name);
    g_autofree char *path = path_of(disk, name);
    if (!prepare_shard(disk, shard_of(name), shard, error)) return false;
    if (fdatasync(file->descriptor) != 0) return fail_errno(error, "sync", file->temporary_path);
    if (rename(file->temporary_path, path) != 0) return fail_errno(error, "create", path);
    g_clear_pointer(&file->temporary_path, g_free);
    return new_file_sync_folder(shard, error);
}

static struct object_file *open_named(struct object_disk *disk, const struct object_name *name,
                                      GError **error)
{
    g_autofree char *path = path_of(disk, name);
    struct stat status;
    int descriptor = open(path, O_RDONLY | O_CLOEXEC);
    if (descriptor < 0 || fstat(descriptor, &status) != 0) {
        fail_errno(error, "open", path);
        if (descriptor >= 0) close(descriptor);
        return NULL;
    }
    struct object_file *file = g_new(struct object_file, 1);
    *file = (struct object_file){.descriptor = descriptor, .size = (uint64_t)status.st_size};
    return file;
}

static bool has_named(struct object_disk *disk, const struct object_name *name)
{
    g_autofree char *path = path_of(disk, name);
    return access(path, F_OK) == 0;
}

/* A bundle is deleted only after the objects that are still needed have got files of their own. */
struct object_file *object_disk_read(struct object_disk *disk, const struct object_name *name,
                                     GError **error)
{
    const struct object_name bundle_name = object_bundle_name(name->id);
    if ((name->id & OBJECT_BUNDLED) == 0 || object_is_bundle(name) || has_named(disk, name))
        return open_named(disk, name, error);
    g_autoptr(GError) failure = NULL;
    g_autoptr(object_file_scope) bundle = open_named(disk, &bundle_name, &failure);
    if (error_is(failure, ERROR_NOT_FOUND)) return open_named(disk, name, error);
    if (bundle == NULL) g_propagate_error(error, g_steal_pointer(&failure));
    g_autoptr(object_file_scope) file = bundle != NULL ? object_file_new_in_memory(error) : NULL;
    if (file == NULL || !object_bundle_extract(bundle, name, file, error)) return NULL;
    return g_steal_pointer(&file);
}

bool object_disk_has(struct object_disk *disk, const struct object_name *name)
{
    const struct object_name bundle_name = object_bundle_name(name->id);
    return ((name->id & OBJECT_BUNDLED) != 0 && has_named(disk, &bundle_name)) ||
           has_named(disk, name);
}

void object_disk_delete(struct object_disk *disk, const struct object_name *name)
{
    g_autofree char *path = path_of(disk, name);
    unlink(path);
}

static bool list_shard(const struct object_disk *disk, unsigned shard, GArray *names,
                       GError **error)
{
    g_autofree char *path = shard_path(disk->folder, shard);
    DIR *listing = opendir(path);
    if (listing == NULL && errno == ENOENT) return true;
    if (listing == NULL) return fail_errno(error, "list", path);
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(listing);
        if (entry == NULL) break;
        struct object_name name;
        if (object_name_parse(entry->d_name, &name)) g_array_append_val(names, name);
    }
    bool is_complete = errno == 0;
    if (!is_complete) fail_errno(error, "list", path);
    closedir(listing);
    return is_complete;
}

bool object_disk_list(struct object_disk *disk, char **cursor, GArray *names, GError **error)
{
    unsigned shard = *cursor != NULL ? (unsigned)g_ascii_strtoull(*cursor, NULL, 10) : 0;
    for (guint before = names->len; shard < SHARDS && names->len - before < PAGE_NAMES; shard++)
        if (!list_shard(disk, shard, names, error)) return false;
    g_free(*cursor);
    *cursor = shard < SHARDS ? g_strdup_printf("%u", shard) : NULL;
    return true;
}
