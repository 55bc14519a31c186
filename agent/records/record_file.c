#include "agent/records/record_file.h"
#include "lib/base/compare.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/hash.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC 0x32526462u           /* "bdR2" */
#define RECORD_BYTES_MAX (1u << 22) /* of one record */
#define OLD_BYTES_MAX (1u << 20)    /* compact when this much, and most of the file, is obsolete */
#define NAME_SIZE_MAX 256u          /* with its zero */
#define ALIGNMENT 8u                /* of each record: a mark never crosses a page */

struct record_file {
    char *path;
    int fd;
    size_t size;    /* the end of the last intact record */
    size_t live;    /* bytes in the newest records */
    size_t old_max; /* obsolete bytes that trigger the next compaction */
    bool syncs_compactions;
    GTree *places; /* name → struct place, of those that have a record */
};

/* Of a name's newest record. */
struct place {
    size_t at, size; /* with its header */
};

/* Followed by the name with its zero, the bytes, and zeroes up to ALIGNMENT. */
struct header {
    uint32_t magic;
    uint32_t name_size;
    uint32_t size; /* of the bytes */
    uint32_t mark; /* changed in place, and not in the hash */
    uint64_t hash; /* of name and bytes */
};

static size_t size_in_file(const struct header *header)
{
    return (sizeof *header + header->name_size + header->size + ALIGNMENT - 1) / ALIGNMENT *
           ALIGNMENT;
}

static bool ensure_open(struct record_file *file, GError **error)
{
    if (file->fd < 0) file->fd = open(file->path, O_RDWR | O_CLOEXEC);
    if (file->fd >= 0) return true;
    return fail_errno(error, "open", file->path);
}

/* Notes where the newest record of `name` is. `size` 0: there is none. */
static void set_place(struct record_file *file, const char *name, size_t at, size_t size)
{
    const struct place *before = g_tree_lookup(file->places, name), place = {at, size};
    file->live += size;
    if (before != NULL) file->live -= before->size;
    if (size == 0) g_tree_remove(file->places, name);
    else g_tree_replace(file->places, g_strdup(name), g_memdup2(&place, sizeof place));
}

/* ---------------------------------------------------------------- reading */

/* Parses the record at the start of `text`. Returns its size in the file; 0 if it is not intact. */
static size_t parse(const uint8_t *text, size_t size, struct record *record)
{
    struct header header;
    if (size < sizeof header) return 0;
    memcpy(&header, text, sizeof header);
    if (header.magic != MAGIC || header.name_size == 0 || header.name_size > NAME_SIZE_MAX ||
        header.size == 0 || header.size > RECORD_BYTES_MAX)
        return 0;
    const uint8_t *name = text + sizeof header;
    if (size < size_in_file(&header) || name[header.name_size - 1] != '\0' ||
        hash_bytes(HASH_INIT, name, header.name_size + header.size) != header.hash)
        return 0;
    *record =
        (struct record){(const char *)name, name + header.name_size, header.size, header.mark};
    return size_in_file(&header);
}

/* Notes the records in `text`, the file's contents, up to the first that is not intact. */
static void scan(struct record_file *file, const uint8_t *text, size_t size)
{
    struct record record;
    file->size = 0;
    for (size_t step; (step = parse(text + file->size, size - file->size, &record)) > 0;) {
        set_place(file, record.name, file->size, record.mark == RECORD_GONE ? 0 : step);
        file->size += step;
    }
    file->old_max = OLD_BYTES_MAX;
}

static bool read_place(struct record_file *file, const char *name, const struct place *place,
                       uint8_t *text, struct record *record, GError **error)
{
    if (!ensure_open(file, error)) return false;
    ssize_t size = pread(file->fd, text, place->size, (off_t)place->at);
    if (size < 0) return fail_errno(error, "read", file->path);
    size_t parsed = parse(text, (size_t)size, record);
    if (parsed > 0 && parsed == place->size && strcmp(record->name, name) == 0) return true;
    return error_set(error, ERROR_FAILED,
                     "cannot read '%s': the file was modified by another program", file->path);
}

/* The newest records, sorted by name, as they are in the file: `file->live` bytes. NULL on error.
 */
static uint8_t *read_live(struct record_file *file, GError **error)
{
    g_autofree uint8_t *text = g_malloc(file->live + 1);
    size_t at = 0;
    for (GTreeNode *node = g_tree_node_first(file->places); node != NULL;
         node = g_tree_node_next(node)) {
        const struct place *place = g_tree_node_value(node);
        struct record record;
        if (!read_place(file, g_tree_node_key(node), place, text + at, &record, error)) return NULL;
        at += place->size;
    }
    return g_steal_pointer(&text);
}

bool record_file_each(struct record_file *file, record_file_visit *visit, void *data,
                      GError **error)
{
    g_autofree uint8_t *text = read_live(file, error);
    if (text == NULL) return false;
    struct record record;
    for (size_t at = 0, step; (step = parse(text + at, file->live - at, &record)) > 0; at += step)
        visit(&record, data);
    return true;
}

bool record_file_find(struct record_file *file, const char *name, record_file_visit *visit,
                      void *data, GError **error)
{
    const struct place *place = g_tree_lookup(file->places, name);
    if (place == NULL) return true;
    g_autofree uint8_t *text = g_malloc(place->size);
    struct record record;
    if (!read_place(file, name, place, text, &record, error)) return false;
    visit(&record, data);
    return true;
}

/* ---------------------------------------------------------------- writing */

void record_file_sync_compactions(struct record_file *file)
{
    file->syncs_compactions = true;
}

/* Returns whether the path names the new file, which it may even if the flush has failed. */
static bool replace_file(const struct record_file *file, const uint8_t *text)
{
    if (!file->syncs_compactions) return small_file_replace(file->path, text, file->live, NULL);
    if (new_file_replace(file->path, text, file->live, NULL)) return true;
    struct stat status;
    return fstat(file->fd, &status) == 0 && status.st_nlink == 0;
}

/* A failure costs only space, and is not repeated before the file has grown some more. */
static void compact_if_due(struct record_file *file)
{
    size_t old = file->size - file->live;
    if (old <= file->old_max || old <= file->live) return;
    file->old_max = old + OLD_BYTES_MAX;
    g_autofree uint8_t *text = read_live(file, NULL);
    if (text == NULL) return;
    if (!replace_file(file, text)) return;
    close(file->fd);
    file->fd = -1;
    scan(file, text, file->live);
}

static bool write_at(struct record_file *file, size_t at, const void *bytes, size_t size,
                     GError **error)
{
    if (!ensure_open(file, error)) return false;
    ssize_t written = pwrite(file->fd, bytes, size, (off_t)at);
    if (written == (ssize_t)size) return true;
    if (written >= 0) errno = ENOSPC;
    fail_errno(error, "write", file->path);
    /* If this fails too, the next record overwrites the torn one. */
    if (written > 0) {
        if (ftruncate(file->fd, (off_t)file->size) != 0)
            g_prefix_error(error,
                           "a write failed, and the partly written record cannot be removed: ");
    }
    return false;
}

bool record_file_append(struct record_file *file, const char *name, const uint8_t *bytes,
                        size_t size, GError **error)
{
    if (size == 0 || size > RECORD_BYTES_MAX || strlen(name) >= NAME_SIZE_MAX) {
        errno = EINVAL; /* parse would stop at it, and lose all that follows */
        return fail_errno(error, "write an empty or oversized record to", file->path);
    }
    struct header header = {
        .magic = MAGIC, .name_size = (uint32_t)strlen(name) + 1, .size = (uint32_t)size};
    header.hash = hash_bytes(hash_bytes(HASH_INIT, name, header.name_size), bytes, size);
    size_t total = size_in_file(&header);
    g_autofree uint8_t *text = g_malloc0(total);
    memcpy(text, &header, sizeof header);
    memcpy(text + sizeof header, name, header.name_size);
    memcpy(text + sizeof header + header.name_size, bytes, size);
    if (!write_at(file, file->size, text, total, error)) return false;
    set_place(file, name, file->size, total);
    file->size += total;
    compact_if_due(file);
    return true;
}

bool record_file_mark(struct record_file *file, const char *name, uint32_t mark, GError **error)
{
    const struct place *place = g_tree_lookup(file->places, name);
    if (place == NULL) return true;
    if (!write_at(file, place->at + offsetof(struct header, mark), &mark, sizeof mark, error))
        return false;
    if (mark == RECORD_GONE) set_place(file, name, 0, 0);
    compact_if_due(file);
    return true;
}

/* An unreadable file must not count as empty: its records keep fencing tokens from repeating. */
static bool load(struct record_file *file, GError **error)
{
    file->fd = open(file->path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file->fd < 0) return fail_errno(error, "open", file->path);
    g_autofree char *text = NULL;
    gsize size = 0;
    if (!g_file_get_contents(file->path, &text, &size, error)) return false;
    scan(file, (const uint8_t *)text, size);
    if (file->size == size) return true;
    if (ftruncate(file->fd, (off_t)file->size) == 0) return true;
    return fail_errno(error, "truncate", file->path);
}

struct record_file *record_file_open(const char *path, GError **error)
{
    struct record_file *file = g_new0(struct record_file, 1);
    file->path = g_strdup(path);
    file->places = g_tree_new_full(compare_keys, NULL, g_free, g_free);
    if (load(file, error)) return file;
    record_file_close(file);
    return NULL;
}

void record_file_close(struct record_file *file)
{
    if (file == NULL) return;
    if (file->fd >= 0) close(file->fd);
    g_tree_destroy(file->places);
    g_free(file->path);
    g_free(file);
}
