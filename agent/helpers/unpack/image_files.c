#include "agent/helpers/unpack/image_files.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/new_file.h"
#include "lib/base/size_text.h"
#include "lib/pack/entry_stream.h"
#include "lib/pack/unpack_rules.h"
#include <archive_entry.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define DOCUMENT_BYTES_MAX (4 << 20) /* what registries accept for a manifest */
#define FILES_MAX 65536
#define DEPTH_MAX 2 /* blobs/sha256 */

struct archive *decompressing_reader_new(void)
{
    struct archive *archive = archive_read_new();
    archive_read_support_filter_bzip2(archive);
    archive_read_support_filter_gzip(archive);
    archive_read_support_filter_xz(archive);
    archive_read_support_filter_zstd(archive);
    archive_read_support_format_empty(archive);
    return archive;
}

bool fail_archive(struct archive *archive, GError **error)
{
    return error_set(error, ERROR_INVALID, "cannot read the archive: %s",
                     printable(archive_error_string(archive) ?: "it is damaged").text);
}

bool budget_take(uint64_t *budget, uint64_t size, GError **error)
{
    if (size > *budget)
        return error_set(error, ERROR_TOO_LARGE,
                         "it unpacks to more than %d times its size, or to more than %s",
                         LIMIT_UNPACK_RATIO, size_text(LIMIT_UNPACK_BYTES).text);
    *budget -= size;
    return true;
}

bool extent_read(struct extent *extent, void *bytes, size_t size, GError **error)
{
    g_assert(size <= extent->size);
    ssize_t count = pread(extent->descriptor, bytes, size, (off_t)extent->offset);
    if (count < 0) return error_set(error, ERROR_FAILED, "cannot read: %s", strerror(errno));
    if ((size_t)count < size) return error_set(error, ERROR_INVALID, "the file is truncated");
    extent->offset += size;
    extent->size -= size;
    return true;
}

/* ---------------------------------------------------------------- the spool */

static bool fail_spool(GError **error)
{
    return error_set(error, error_code_from_errno(errno), "cannot write a temporary file: %s",
                     strerror(errno));
}

bool image_files_spool(struct image_files *files, struct archive *archive, uint64_t size,
                       struct extent *extent, GError **error)
{
    *extent = (struct extent){files->spool, files->spool_bytes, size};
    files->spool_bytes += size;
    const void *block;
    size_t count;
    la_int64_t offset;
    uint64_t end = 0;
    for (int result;
         (result = archive_read_data_block(archive, &block, &count, &offset)) != ARCHIVE_EOF;) {
        if (result != ARCHIVE_OK) return fail_archive(archive, error);
        if (offset < 0 || (uint64_t)offset < end || (uint64_t)offset + count > size)
            return error_set(error, ERROR_INVALID, "a sparse file in the archive is damaged");
        end = (uint64_t)offset + count;
        if (lseek(files->spool, (off_t)extent->offset + offset, SEEK_SET) < 0)
            return fail_spool(error);
        if (!new_file_write_all(files->spool, block, count)) return fail_spool(error);
    }
    /* A sparse file may end in a hole. */
    if (end < size && ftruncate(files->spool, (off_t)files->spool_bytes) != 0)
        return fail_spool(error);
    return true;
}

/* ---------------------------------------------------------------- the files */

/* Paths are kept in absolute form, in which each has one spelling. For g_free. */
static char *key_of(const char *path)
{
    g_autofree char *absolute = g_build_filename("/", path, NULL);
    return g_canonicalize_filename(absolute, "/");
}

static bool fail_count(GError **error)
{
    return error_set(error, ERROR_TOO_LARGE, "it has more than %d files", FILES_MAX);
}

static void add_extent(struct image_files *files, const char *path, struct extent extent)
{
    g_tree_insert(files->extents, key_of(path), g_memdup2(&extent, sizeof extent));
}

static bool open_file(struct image_files *files, const char *path, int *descriptor, GError **error)
{
    *descriptor = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (*descriptor < 0) return fail_errno(error, "open", path);
    files->last_descriptor = MAX(files->last_descriptor, *descriptor);
    return true;
}

static bool open_below(struct image_files *files, const char *root, const char *directory,
                       unsigned depth, GError **error)
{
    g_autofree char *directory_path = g_build_filename(root, directory, NULL);
    g_autoptr(GDir) names = g_dir_open(directory_path, 0, error);
    EACH_FILE_NAME (name, names) {
        g_autofree char *inner = g_build_filename(directory, name, NULL);
        g_autofree char *path = g_build_filename(root, inner, NULL);
        struct stat status;
        if (stat(path, &status) != 0) continue;
        if (S_ISDIR(status.st_mode) && depth < DEPTH_MAX &&
            !open_below(files, root, inner, depth + 1, error))
            return false;
        if (!S_ISREG(status.st_mode)) continue;
        if (g_tree_nnodes(files->extents) == FILES_MAX) return fail_count(error);
        struct extent extent = {.size = (uint64_t)status.st_size};
        if (!open_file(files, path, &extent.descriptor, error)) return false;
        add_extent(files, inner, extent);
    }
    return names != NULL;
}

bool image_files_open(struct image_files *files, const char *path, int spool, GError **error)
{
    *files = (struct image_files){.spool = spool,
                                  .archive = -1,
                                  .last_descriptor = spool,
                                  .extents = g_tree_new_with_data(entry_path_order, NULL),
                                  .links = g_tree_new_with_data(entry_path_order, NULL)};
    if (!g_file_test(path, G_FILE_TEST_IS_DIR))
        return open_file(files, path, &files->archive, error);
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max});
    return open_below(files, path, "", 0, error);
}

/* `docker save` stores a repeated layer as a link. */
static bool list_member(struct image_files *files, struct archive *archive,
                        struct archive_entry *header, uint64_t *budget, GError **error)
{
    const char *path = archive_entry_pathname(header) ?: "";
    if (archive_entry_hardlink(header) != NULL) {
        g_tree_insert(files->links, key_of(path), key_of(archive_entry_hardlink(header)));
    } else if (archive_entry_symlink(header) != NULL) {
        g_autofree char *target = g_build_filename(path, "..", archive_entry_symlink(header), NULL);
        g_tree_insert(files->links, key_of(path), key_of(target));
    }
    struct extent extent = {files->archive, (uint64_t)archive_filter_bytes(archive, 0),
                            (uint64_t)archive_entry_size(header)};
    if (!budget_take(budget, extent.size, error)) return false;
    if (archive_entry_filetype(header) != AE_IFREG) return true;
    bool is_in_place =
        archive_filter_count(archive) == 1 && archive_entry_sparse_count(header) == 0;
    if (!is_in_place && !image_files_spool(files, archive, extent.size, &extent, error))
        return false;
    add_extent(files, path, extent);
    return true;
}

bool image_files_list(struct image_files *files, GError **error)
{
    if (files->archive < 0) return true;
    struct stat status;
    if (fstat(files->archive, &status) != 0 || !S_ISREG(status.st_mode))
        return error_set(error, ERROR_INVALID, "it is neither a directory nor a regular file");
    uint64_t budget = unpack_bytes_max((uint64_t)status.st_size);
    struct archive *archive = decompressing_reader_new();
    archive_read_support_format_tar(archive);
    if (archive_read_open_fd(archive, files->archive, ENTRY_CHUNK_BYTES) != ARCHIVE_OK)
        return fail_archive(archive, error);
    struct archive_entry *header;
    for (int count = 0, result;
         (result = archive_read_next_header(archive, &header)) != ARCHIVE_EOF; count++) {
        if (result != ARCHIVE_OK && result != ARCHIVE_WARN) return fail_archive(archive, error);
        if (count == FILES_MAX) return fail_count(error);
        if (!list_member(files, archive, header, &budget, error)) return false;
    }
    return true;
}

bool image_files_find(const struct image_files *files, const char *path, struct extent *extent,
                      GError **error)
{
    g_autofree char *key = key_of(path);
    const struct extent *found =
        g_tree_lookup(files->extents, g_tree_lookup(files->links, key) ?: key);
    if (found == NULL)
        return error_set(error, ERROR_NOT_FOUND, "%s is missing", printable(path).text);
    *extent = *found;
    return true;
}

GBytes *image_files_read(const char *path, void *files, GError **error)
{
    struct extent extent;
    if (!image_files_find(files, path, &extent, error)) return NULL;
    if (extent.size > DOCUMENT_BYTES_MAX) {
        error_set(error, ERROR_TOO_LARGE, "%s has more than %s", printable(path).text,
                  size_text(DOCUMENT_BYTES_MAX).text);
        return NULL;
    }
    size_t size = (size_t)extent.size;
    g_autofree void *bytes = g_malloc(size);
    if (!extent_read(&extent, bytes, size, error)) return NULL;
    return g_bytes_new_take(g_steal_pointer(&bytes), size);
}
