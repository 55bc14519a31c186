#include "cli/manifest/source_archive.h"
#include "cli/manifest/source_tree.h"
#include "cli/output/progress.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/little_endian.h"
#include "lib/base/size_text.h"
#include "lib/model/limits.h"
#include "lib/pack/compression.h"
#include "lib/pack/unpack_rules.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <tar.h>
#include <unistd.h>

#define COMPRESSION_LEVEL 3
#define CHUNK_BYTES 65536
#define BLOCK_BYTES 512
#define GNU_LONG_NAME 'L'
#define GNU_LONG_LINK 'K'

/* The header of a .pyc file, from PEP 552. Without flags, it has its module's time. */
enum { PYC_FLAGS = 4, PYC_TIME = 8, PYC_HEADER_BYTES = 16 };
#define YEAR_1980 315532800    /* zip cannot store earlier times */
#define MODULE_TIMES (1 << 29) /* 17 years */

struct tar_header {
    char name[100], mode[8], uid[8], gid[8], size[12], time[12], sum[8], type, target[100];
    char magic[8], unused[247];
};
static_assert(sizeof(struct tar_header) == BLOCK_BYTES);

struct packing {
    const char *directory;
    struct compressor *compressor;
    GHashTable *module_times; /* by path, for each Python module whose compiled form is packed */
    struct progress progress;
    uint64_t done_bytes;
};

/* ---------------------------------------------------------------- the format of GNU tar */

static bool write_padding(struct packing *packing, uint64_t size, GError **error)
{
    static const char zeros[BLOCK_BYTES];
    return compressor_write(packing->compressor, zeros, -size % BLOCK_BYTES, error);
}

/* The digits fill the field, which needs no terminator. */
static void put_octal(char *field, size_t size, uint64_t value)
{
    for (size_t i = size; i-- > 0; value /= 8)
        field[i] = (char)('0' + value % 8);
}

struct member {
    char type;
    const char *name, *target;
    unsigned mode;
    uint64_t size, time;
};

static bool write_block(struct packing *packing, const struct member *member, GError **error)
{
    struct tar_header header = {.type = member->type, .magic = "ustar  "};
    memcpy(header.name, member->name, MIN(strlen(member->name), sizeof header.name));
    memcpy(header.target, member->target, MIN(strlen(member->target), sizeof header.target));
    put_octal(header.mode, sizeof header.mode - 1, member->mode);
    put_octal(header.uid, sizeof header.uid - 1, 0);
    put_octal(header.gid, sizeof header.gid - 1, 0);
    put_octal(header.size, sizeof header.size, member->size);
    put_octal(header.time, sizeof header.time - 1, member->time);
    memset(header.sum, ' ', sizeof header.sum);
    unsigned sum = 0;
    for (size_t i = 0; i < sizeof header; i++)
        sum += ((const uint8_t *)&header)[i];
    put_octal(header.sum, sizeof header.sum - 1, sum);
    return compressor_write(packing->compressor, &header, sizeof header, error);
}

static bool write_if_long(struct packing *packing, char type, const char *text, GError **error)
{
    size_t size = strlen(text) + 1;
    if (size <= G_SIZEOF_MEMBER(struct tar_header, name)) return true;
    struct member member = {.type = type, .name = "././@LongLink", .target = "", .size = size};
    if (!write_block(packing, &member, error)) return false;
    if (!compressor_write(packing->compressor, text, size, error)) return false;
    return write_padding(packing, size, error);
}

static bool write_header(struct packing *packing, const struct member *member, GError **error)
{
    if (!write_if_long(packing, GNU_LONG_LINK, member->target, error)) return false;
    if (!write_if_long(packing, GNU_LONG_NAME, member->name, error)) return false;
    return write_block(packing, member, error);
}

/* ---------------------------------------------------------------- compiled Python modules */

/* The source of a file in __pycache__, for g_free. NULL for any other file. */
static char *module_of(const char *path)
{
    g_autofree char *cache = g_path_get_dirname(path), *name = g_path_get_basename(cache);
    if (!g_str_has_suffix(path, ".pyc") || strcmp(name, "__pycache__") != 0) return NULL;
    const char *file = path + strlen(cache) + 1;
    return g_strdup_printf("%.*s%.*s.py", (int)(strlen(cache) - strlen(name)), path,
                           (int)strcspn(file, "."), file);
}

/* Python uses a compiled module only while its source has the time that it records. So both get a
 * time that follows from the content of the source. */
static void choose_module_times(struct packing *packing, const GPtrArray *entries)
{
    EACH_POINTER (const struct source_entry, entry, entries) {
        g_autofree char *module = module_of(entry->path), *text = NULL;
        if (module == NULL || g_hash_table_contains(packing->module_times, module)) continue;
        g_autofree char *path = g_build_filename(packing->directory, module, NULL);
        if (!g_file_test(path, G_FILE_TEST_IS_REGULAR)) continue;
        if (!g_file_get_contents(path, &text, NULL, NULL)) continue;
        unsigned time = YEAR_1980 + g_str_hash(text) % MODULE_TIMES;
        g_hash_table_insert(packing->module_times, g_steal_pointer(&module),
                            GUINT_TO_POINTER(time));
    }
}

/* `start` is the beginning of any file. A compiled module that is out of date stays so. */
static void restamp_if_compiled(const struct packing *packing, const char *path, uint8_t *start,
                                size_t size)
{
    g_autofree char *module = module_of(path);
    if (module == NULL || size < PYC_HEADER_BYTES || little_endian_get(start + PYC_FLAGS, 4) != 0)
        return;
    g_autofree char *whole = g_build_filename(packing->directory, module, NULL);
    struct stat source;
    bool is_current = stat(whole, &source) == 0 &&
                      little_endian_get(start + PYC_TIME, 4) == (uint32_t)source.st_mtime;
    unsigned time = GPOINTER_TO_UINT(g_hash_table_lookup(packing->module_times, module));
    little_endian_put(start + PYC_TIME, is_current ? time : 0, 4);
}

/* ---------------------------------------------------------------- entries */

static bool is_unchanged(const struct stat *listed, const struct stat *now)
{
    return listed->st_ino == now->st_ino && listed->st_size == now->st_size &&
           listed->st_mtim.tv_sec == now->st_mtim.tv_sec &&
           listed->st_mtim.tv_nsec == now->st_mtim.tv_nsec;
}

static bool fail_changed(const char *path, GError **error)
{
    return error_set(
        error, ERROR_AGAIN,
        "'%s' changed while it was being packed; try again, or list it in " SOURCE_IGNORE_FILE,
        path);
}

static bool write_content(struct packing *packing, const struct source_entry *entry,
                          const char *whole, GError **error)
{
    autoclose int file = open(whole, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (file < 0) return fail_errno(error, "read", whole);
    uint64_t size = (uint64_t)entry->status.st_size;
    uint8_t chunk[CHUNK_BYTES];
    for (uint64_t offset = 0; offset < size;) {
        ssize_t count = read(file, chunk, (size_t)MIN(sizeof chunk, size - offset));
        if (count < 0) return fail_errno(error, "read", whole);
        if (count == 0) return fail_changed(entry->path, error);
        if (offset == 0) restamp_if_compiled(packing, entry->path, chunk, (size_t)count);
        if (!compressor_write(packing->compressor, chunk, (size_t)count, error)) return false;
        offset += (uint64_t)count;
        progress_update(&packing->progress, packing->done_bytes + offset);
    }
    packing->done_bytes += size;
    struct stat status;
    if (fstat(file, &status) != 0) return fail_errno(error, "read", whole);
    if (!is_unchanged(&entry->status, &status)) return fail_changed(entry->path, error);
    return write_padding(packing, size, error);
}

static unsigned count_slashes(const char *path)
{
    unsigned count = 0;
    for (; *path != '\0'; path++)
        count += *path == '/';
    return count;
}

/* An absolute link into the directory becomes relative, since the directory moves. For g_free. */
static char *portable_target(const char *directory, const char *path, const char *target)
{
    size_t size = strlen(directory);
    if (strncmp(target, directory, size) != 0 || (target[size] != '/' && target[size] != '\0'))
        return g_strdup(target);
    GString *relative = g_string_new(NULL);
    for (unsigned i = count_slashes(path); i > 0; i--)
        g_string_append(relative, "../");
    const char *rest = target + size + strspn(target + size, "/");
    return g_string_free(g_string_append(relative, *rest != '\0' ? rest : "."), FALSE);
}

static bool write_entry(struct packing *packing, const struct source_entry *entry, GError **error)
{
    g_autofree char *whole = g_build_filename(packing->directory, entry->path, NULL);
    struct member member = {DIRTYPE, entry->path, "", 0755, 0, UNPACK_PRESENT_TIME};
    if (S_ISDIR(entry->status.st_mode)) return write_header(packing, &member, error);
    if (S_ISLNK(entry->status.st_mode)) {
        g_autofree char *written = g_file_read_link(whole, error);
        if (written == NULL) return false;
        g_autofree char *target = portable_target(packing->directory, entry->path, written);
        member.type = SYMTYPE;
        member.target = target;
        return write_header(packing, &member, error);
    }
    member.type = REGTYPE;
    member.size = (uint64_t)entry->status.st_size;
    if ((entry->status.st_mode & S_IXUSR) == 0) member.mode = 0644;
    member.time =
        GPOINTER_TO_UINT(g_hash_table_lookup(packing->module_times, entry->path)) ?: member.time;
    if (!write_header(packing, &member, error)) return false;
    return write_content(packing, entry, whole, error);
}

/* ---------------------------------------------------------------- the archive */

static bool append(void *file, const void *bytes, size_t size, GError **error)
{
    if (summed_file_size(file) + size <= LIMIT_ARTIFACT_BYTES)
        return summed_file_append(file, bytes, size, error);
    return error_set(error, ERROR_TOO_LARGE,
                     "its archive exceeds the limit of %s; list large files in " SOURCE_IGNORE_FILE,
                     size_text(LIMIT_ARTIFACT_BYTES).text);
}

static struct summed_file *open_temporary(GError **error)
{
    g_autofree char *path = NULL;
    autoclose int created = g_file_open_tmp("brood-source-XXXXXX", &path, error);
    if (created < 0) return NULL;
    struct summed_file *file = summed_file_open(path, O_RDWR, error);
    unlink(path);
    return file;
}

static bool write_entries(struct packing *packing, const GPtrArray *entries, GError **error)
{
    static const char end[2 * BLOCK_BYTES];
    choose_module_times(packing, entries);
    EACH_POINTER (const struct source_entry, entry, entries)
        if (!write_entry(packing, entry, error)) return false;
    if (!compressor_write(packing->compressor, end, sizeof end, error)) return false;
    return compressor_finish(packing->compressor, error);
}

/* The size as a node counts it. */
static uint64_t unpacked_bytes(const GPtrArray *entries)
{
    uint64_t bytes = 0;
    EACH_POINTER (const struct source_entry, entry, entries) {
        bytes += (uint64_t)(count_slashes(entry->path) + 2) * UNPACK_NAME_BYTES;
        if (S_ISREG(entry->status.st_mode)) bytes += (uint64_t)entry->status.st_size;
    }
    return bytes;
}

static bool check_size(uint64_t bytes, uint64_t archive_bytes, GError **error)
{
    uint64_t bytes_max = unpack_bytes_max(archive_bytes);
    if (bytes <= bytes_max) return true;
    return error_set(error, ERROR_TOO_LARGE,
                     "its files have %s, but a node unpacks at most %s from %s; list large files "
                     "in " SOURCE_IGNORE_FILE,
                     size_text(bytes).text, size_text(bytes_max).text,
                     bytes_max == LIMIT_UNPACK_BYTES ? "any archive" : "so small an archive");
}

struct summed_file *source_archive_pack(const char *directory, const GPtrArray *entries,
                                        const char *label, GError **error)
{
    uint64_t bytes = unpacked_bytes(entries);
    if (!check_size(bytes, LIMIT_ARTIFACT_BYTES, error)) return NULL;
    struct summed_file *file = open_temporary(error);
    if (file == NULL) return NULL;
    g_autoptr(GHashTable) times = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    struct packing packing = {.directory = directory,
                              .compressor = compressor_new(COMPRESSION_LEVEL, 0, append, file),
                              .module_times = times,
                              .progress = progress_begin(label, "packing", bytes)};
    bool is_packed = write_entries(&packing, entries, error);
    progress_end(&packing.progress, NULL);
    compressor_free(packing.compressor);
    if (is_packed && check_size(bytes, summed_file_size(file), error)) return file;
    summed_file_close(file);
    return NULL;
}
