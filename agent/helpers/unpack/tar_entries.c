#include "agent/helpers/unpack/tar_entries.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/model/limits.h"
#include "lib/pack/entry_rules.h"
#include "lib/pack/unpacker.h"
#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#define NS_PER_SECOND 1000000000
/* Shorter holes are stored as zeros, because not every tar program supports sparse files. */
#define HOLE_BYTES_MIN 65536
#define USTAR_NAME_BYTES 100

#define DOCUMENT_NAME_BYTES (sizeof UNPACKER_DOCUMENT_NAME - 1)

static uint8_t document_bytes[UNPACKER_DOCUMENT_BYTES];

/* Whether the path's first name is that of the document, with any number of `~` after it. */
static bool resembles_document(const char *path)
{
    if (path == NULL || !g_str_has_prefix(path, UNPACKER_DOCUMENT_NAME)) return false;
    const char *rest = path + DOCUMENT_NAME_BYTES + strspn(path + DOCUMENT_NAME_BYTES, "~");
    return *rest == '\0' || *rest == '/';
}

/* ---------------------------------------------------------------- reading */

struct tar_reader {
    struct archive *archive;
    uint64_t skipped_count;
    int document; /* -1 once it has been written */
    /* The last piece of the current file that libarchive has returned. */
    const uint8_t *piece;
    uint64_t piece_start, piece_end; /* both UINT64_MAX after the last one */
};

static bool fail_reading(struct archive *archive, GError **error)
{
    const char *why = archive_error_string(archive);
    /* A failing disk says nothing about the archive. */
    return error_set(error, archive_errno(archive) == EIO ? ERROR_FAILED : ERROR_INVALID,
                     "cannot read the archive: %s", why != NULL ? why : "it is damaged");
}

struct tar_reader *tar_reader_open(int descriptor, int document, GError **error)
{
    struct archive *archive = archive_read_new();
    archive_read_support_filter_gzip(archive);
    archive_read_support_filter_xz(archive);
    archive_read_support_filter_zstd(archive);
    archive_read_support_format_tar(archive);
    if (archive_read_open_fd(archive, descriptor, ENTRY_CHUNK_BYTES) != ARCHIVE_OK) {
        fail_reading(archive, error);
        return NULL;
    }
    struct tar_reader *reader = g_new0(struct tar_reader, 1);
    reader->archive = archive;
    reader->document = document;
    return reader;
}

/* Removes empty and "." components, but leaves what entry_check must refuse. */
static char *normal_path(const char *path)
{
    if (path == NULL || *path == '/' || strlen(path) > 2 * ENTRY_PATH_BYTES) return g_strdup(path);
    GString *normal = g_string_new(NULL);
    g_auto(GStrv) names = g_strsplit(path, "/", -1);
    for (char **name = names; *name != NULL; name++) {
        if (**name == '\0' || strcmp(*name, ".") == 0) continue;
        if (normal->len > 0) g_string_append_c(normal, '/');
        g_string_append(normal, *name);
    }
    return g_string_free(normal, false);
}

/* ENTRY_END for what is not saved. */
static enum entry_type type_of(struct archive_entry *header)
{
    if (archive_entry_hardlink(header) != NULL) return ENTRY_HARD_LINK;
    switch (archive_entry_filetype(header)) {
    case AE_IFREG: return ENTRY_FILE;
    case AE_IFDIR: return ENTRY_DIRECTORY;
    case AE_IFLNK: return ENTRY_SYMBOLIC_LINK;
    case AE_IFIFO: return ENTRY_FIFO;
    default: return ENTRY_END;
    }
}

struct entry tar_entry_attributes(struct archive_entry *header)
{
    struct entry entry = {
        .type = type_of(header),
        .mode = archive_entry_perm(header) & ENTRY_MODE_BITS,
        .mtime_ns = entry_time(archive_entry_mtime(header), archive_entry_mtime_nsec(header)),
    };
    if (entry.type == ENTRY_FILE) entry.size = (uint64_t)archive_entry_size(header);
    if (entry.type == ENTRY_SYMBOLIC_LINK) entry.mode = 0777;
    return entry;
}

static struct entry entry_of(struct archive_entry *header)
{
    struct entry entry = tar_entry_attributes(header);
    entry.path = normal_path(archive_entry_pathname(header));
    if (entry.type == ENTRY_HARD_LINK) entry.target = normal_path(archive_entry_hardlink(header));
    if (entry.type == ENTRY_SYMBOLIC_LINK) entry.target = g_strdup(archive_entry_symlink(header));
    return entry;
}

/* The archive's holes are reduced to whole blocks. */
static void find_runs(struct archive_entry *header, uint64_t size, GArray *runs)
{
    const uint64_t block_mask = ~(uint64_t)(ENTRY_BLOCK_BYTES - 1);
    g_array_set_size(runs, 0);
    if (archive_entry_sparse_reset(header) == 0) runs_extend(runs, RUN_NEW, size);
    la_int64_t offset, length;
    while (archive_entry_sparse_next(header, &offset, &length) == ARCHIVE_OK) {
        if (length == 0) continue;
        uint64_t end = (uint64_t)offset + (uint64_t)length + ENTRY_BLOCK_BYTES - 1;
        runs_extend(runs, RUN_HOLE, MIN((uint64_t)offset & block_mask, size));
        runs_extend(runs, RUN_NEW, MIN(end & block_mask, size));
    }
    runs_extend(runs, RUN_HOLE, size);
}

static bool is_skipped(const struct entry *entry)
{
    return entry->type == ENTRY_END ||
           (entry->type == ENTRY_DIRECTORY && g_strcmp0(entry->path, "") == 0);
}

static bool is_document(const char *path)
{
    return resembles_document(path) && path[DOCUMENT_NAME_BYTES] != '~';
}

static void unescape(char *path)
{
    if (!resembles_document(path) || is_document(path)) return;
    char *tilde = path + DOCUMENT_NAME_BYTES;
    memmove(tilde, tilde + 1, strlen(tilde));
}

static bool pass_document(struct tar_reader *reader, const struct entry *entry, GError **error)
{
    if (entry->type != ENTRY_FILE || entry->size == 0 || entry->path[DOCUMENT_NAME_BYTES] != '\0')
        return error_set(error, ERROR_INVALID,
                         "'%s' must be a file with the stored state; anything else of that name "
                         "needs a '~' after it",
                         UNPACKER_DOCUMENT_NAME);
    if (reader->document < 0)
        return error_set(error, ERROR_INVALID, "it has '%s' twice", UNPACKER_DOCUMENT_NAME);
    if (entry->size > sizeof document_bytes)
        return error_set(error, ERROR_TOO_LARGE, "'%s' has more than %zu bytes",
                         UNPACKER_DOCUMENT_NAME, sizeof document_bytes);
    size_t size = (size_t)entry->size;
    if (!tar_reader_read(reader, 0, document_bytes, size, error)) return false;
    if (!new_file_write_all(reader->document, document_bytes, size))
        return fail_errno(error, "write", UNPACKER_DOCUMENT_NAME);
    reader->document = -1;
    return true;
}

bool tar_reader_next(struct tar_reader *reader, struct entry *entry, GArray *runs, GError **error)
{
    struct archive_entry *header;
    for (;; reader->skipped_count++) {
        entry_clear(entry);
        if (reader->skipped_count > LIMIT_FILES_ENTRIES) return entry_fail_count(error);
        int result = archive_read_next_header(reader->archive, &header);
        /* libarchive also accepts an archive that ends between two entries, without its marker. */
        if (result == ARCHIVE_EOF)
            return archive_filter_bytes(reader->archive, 0) >
                       archive_read_header_position(reader->archive) ||
                   error_set(error, ERROR_INVALID, "cannot read the archive: its end is missing");
        /* There is a warning for each name that is not ASCII, which is then left as it is. */
        if (result != ARCHIVE_OK && result != ARCHIVE_WARN)
            return fail_reading(reader->archive, error);
        *entry = entry_of(header);
        reader->piece_start = reader->piece_end = 0;
        if (is_skipped(entry)) continue;
        if (!is_document(entry->path)) break;
        if (!pass_document(reader, entry, error)) return false;
    }
    unescape(entry->path);
    if (entry->type == ENTRY_HARD_LINK) unescape(entry->target);
    struct entry_totals alone = {0};
    if (!entry_totals_add(&alone, entry, 0, 0, error)) return false;
    find_runs(header, entry->size, runs);
    return true;
}

static bool next_piece(struct tar_reader *reader, GError **error)
{
    const void *piece;
    size_t size;
    la_int64_t offset;
    int result = archive_read_data_block(reader->archive, &piece, &size, &offset);
    if (result == ARCHIVE_EOF) {
        reader->piece_start = reader->piece_end = UINT64_MAX;
        return true;
    }
    if (result != ARCHIVE_OK) return fail_reading(reader->archive, error);
    if (offset < 0 || (uint64_t)offset < reader->piece_end)
        return error_set(error, ERROR_INVALID, "a sparse file in the archive is damaged");
    reader->piece = piece;
    reader->piece_start = (uint64_t)offset;
    reader->piece_end = reader->piece_start + size;
    return true;
}

bool tar_reader_read(struct tar_reader *reader, uint64_t offset, uint8_t *bytes, size_t size,
                     GError **error)
{
    for (uint64_t at = offset, end = offset + size; at < end;) {
        uint8_t *to = bytes + (at - offset);
        if (at >= reader->piece_end) {
            if (!next_piece(reader, error)) return false;
        } else if (at < reader->piece_start) {
            size_t count = (size_t)(MIN(end, reader->piece_start) - at);
            memset(to, 0, count);
            at += count;
        } else {
            size_t count = (size_t)(MIN(end, reader->piece_end) - at);
            memcpy(to, reader->piece + (at - reader->piece_start), count);
            at += count;
        }
    }
    return true;
}

/* ---------------------------------------------------------------- writing */

static bool fail_writing(struct archive *writer, GError **error)
{
    int number = archive_errno(writer);
    if (number == ENOSPC || number == EDQUOT)
        return error_set(error, ERROR_NO_SPACE, "cannot write the archive: %s", strerror(number));
    const char *why = archive_error_string(writer);
    return error_set(error, ERROR_FAILED, "cannot write the archive: %s",
                     why != NULL ? why : "unknown error");
}

struct archive *tar_writer_open(int descriptor, int level, GError **error)
{
    g_autofree char *options = g_strdup_printf("zstd:compression-level=%d", level);
    struct archive *writer = archive_write_new();
    int result = archive_write_set_format_pax(writer);
    if (result == ARCHIVE_OK) result = archive_write_add_filter_zstd(writer);
    if (result == ARCHIVE_OK) result = archive_write_set_options(writer, options);
    /* Without blocks there is no padding after the compressed data, which zstd would refuse. */
    if (result == ARCHIVE_OK) result = archive_write_set_bytes_per_block(writer, 0);
    if (result == ARCHIVE_OK) result = archive_write_open_fd(writer, descriptor);
    if (result == ARCHIVE_OK) return writer;
    fail_writing(writer, error);
    return NULL;
}

/* libarchive would shorten other paths; see findings/libarchive-sparse-long-path.sh. */
static bool may_be_sparse(const char *path)
{
    return g_str_is_ascii(path) || strlen(path) < USTAR_NAME_BYTES;
}

/* libarchive wants the parts that have data, and at least one. */
static void describe_holes(struct archive_entry *header, uint64_t size, const GArray *runs)
{
    uint64_t start = 0;
    EACH_ELEMENT (const struct run, run, runs) {
        if (run->kind != RUN_HOLE || run->size < HOLE_BYTES_MIN) continue;
        if (run->offset > start)
            archive_entry_sparse_add_entry(header, (la_int64_t)start,
                                           (la_int64_t)(run->offset - start));
        start = run->offset + run->size;
    }
    if (start > 0)
        archive_entry_sparse_add_entry(header, (la_int64_t)start, (la_int64_t)(size - start));
}

static bool write_header(struct archive *writer, struct archive_entry *header, GError **error)
{
    int result = archive_write_header(writer, header);
    archive_entry_free(header);
    /* There is a warning for each name that is not ASCII, which is then stored as it is. */
    if (result != ARCHIVE_OK && result != ARCHIVE_WARN) return fail_writing(writer, error);
    return true;
}

bool tar_writer_add_document(struct archive *writer, int document, GError **error)
{
    ssize_t size = read(document, document_bytes, sizeof document_bytes);
    if (size < 0) return fail_errno(error, "read", UNPACKER_DOCUMENT_NAME);
    if (size == 0) return true;
    struct archive_entry *header = archive_entry_new();
    archive_entry_copy_pathname(header, UNPACKER_DOCUMENT_NAME);
    archive_entry_set_filetype(header, AE_IFREG);
    archive_entry_set_perm(header, 0600);
    archive_entry_set_size(header, size);
    /* GNU tar warns about a time of 0. The present time would give one version many archives. */
    archive_entry_set_mtime(header, 1, 0);
    if (!write_header(writer, header, error)) return false;
    return tar_writer_write(writer, document_bytes, (size_t)size, error);
}

/* For g_free. */
static char *escape(const char *path)
{
    if (!resembles_document(path)) return g_strdup(path);
    return g_strconcat(UNPACKER_DOCUMENT_NAME "~", path + DOCUMENT_NAME_BYTES, NULL);
}

static struct archive_entry *header_of(const struct entry *entry)
{
    static const unsigned types[] = {[ENTRY_FILE] = AE_IFREG,
                                     [ENTRY_DIRECTORY] = AE_IFDIR,
                                     [ENTRY_SYMBOLIC_LINK] = AE_IFLNK,
                                     [ENTRY_HARD_LINK] = AE_IFREG,
                                     [ENTRY_FIFO] = AE_IFIFO};
    g_assert(entry->type != ENTRY_END && entry->type != ENTRY_REMOVED);
    struct archive_entry *header = archive_entry_new();
    archive_entry_copy_pathname(header, entry->path);
    archive_entry_set_filetype(header, types[entry->type]);
    archive_entry_set_perm(header, entry->mode);
    archive_entry_set_mtime(header, (time_t)(entry->mtime_ns / NS_PER_SECOND),
                            (long)(entry->mtime_ns % NS_PER_SECOND));
    archive_entry_set_size(header, (la_int64_t)entry->size);
    if (entry->type == ENTRY_SYMBOLIC_LINK) archive_entry_copy_symlink(header, entry->target);
    if (entry->type == ENTRY_HARD_LINK) archive_entry_copy_hardlink(header, entry->target);
    return header;
}

bool tar_writer_add(struct archive *writer, const struct entry *entry, const GArray *runs,
                    GError **error)
{
    g_autofree char *path = escape(entry->path), *target = escape(entry->target);
    struct entry escaped = *entry;
    escaped.path = path;
    if (entry->type == ENTRY_HARD_LINK) escaped.target = target;
    struct archive_entry *header = header_of(&escaped);
    if (may_be_sparse(path)) describe_holes(header, entry->size, runs);
    return write_header(writer, header, error);
}

bool tar_writer_add_plain(struct archive *writer, const struct entry *entry, GError **error)
{
    return write_header(writer, header_of(entry), error);
}

bool tar_writer_write(struct archive *writer, const void *bytes, size_t size, GError **error)
{
    if (archive_write_data(writer, bytes, size) != (la_ssize_t)size)
        return fail_writing(writer, error);
    return true;
}

bool tar_writer_close(struct archive *writer, GError **error)
{
    if (archive_write_close(writer) != ARCHIVE_OK) return fail_writing(writer, error);
    return true;
}
