#include "agent/record_file.h"
#include "agent/store.h"
#include "base/compare.h"
#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#define MAGIC 0x32526462u           /* "bdR2" */
#define RECORD_BYTES_MAX (1u << 22) /* of one */
#define OLD_BYTES_MAX (1u << 20)    /* rewrite when so much, and most of the file, is old */
#define NAME_SIZE_MAX 256u          /* with its zero */
#define ALIGNMENT 8u                /* of each record: a mark never crosses a page */
#define GONE UINT32_MAX             /* a mark: the name has no record any more */

struct record_file {
    char *path;
    int fd;
    size_t size;        /* up to where it can be read; what follows is overwritten */
    size_t live;        /* of the newest records in it */
    size_t old_max;     /* it is rewritten once more than this is old */
    GHashTable *places; /* name → struct place, of those that have a record */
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

static uint64_t hash_bytes(const void *bytes, size_t size)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < size; i++)
        hash = (hash ^ ((const uint8_t *)bytes)[i]) * UINT64_C(0x100000001b3);
    return hash;
}

static bool fail(GError **error, const char *what, const char *path)
{
    int saved = errno;
    g_set_error(error, G_FILE_ERROR, (gint)g_file_error_from_errno(saved), "%s '%s': %s", what,
                path, g_strerror(saved));
    return false;
}

static size_t size_in_file(size_t name_size, size_t size)
{
    return (sizeof(struct header) + name_size + size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
}

static void append_record(GByteArray *text, const char *name, const void *bytes, size_t size,
                          uint32_t mark)
{
    static const guint8 zeroes[ALIGNMENT];
    struct header header = {.magic = MAGIC,
                            .name_size = (uint32_t)strlen(name) + 1,
                            .size = (uint32_t)size,
                            .mark = mark};
    guint begin = text->len;
    g_byte_array_append(text, (const guint8 *)&header, sizeof header);
    g_byte_array_append(text, (const guint8 *)name, header.name_size);
    g_byte_array_append(text, bytes, (guint)size);
    header.hash = hash_bytes(text->data + begin + sizeof header, header.name_size + size);
    memcpy(text->data + begin, &header, sizeof header);
    size_t whole = size_in_file(header.name_size, size);
    g_byte_array_append(text, zeroes, (guint)(whole - (text->len - begin)));
}

static bool ensure_open(struct record_file *file, GError **error)
{
    if (file->fd < 0) file->fd = open(file->path, O_RDWR | O_CLOEXEC);
    return file->fd >= 0 || fail(error, "open", file->path);
}

/* ---------------------------------------------------------------- reading */

struct found {
    const uint8_t *bytes;
    size_t size, at;
    uint32_t mark;
};

/* The record at `*at`, which moves on; false when there is no whole one. */
static bool read_record(const char *text, size_t size, size_t *at, const char **name,
                        struct found *found)
{
    struct header header;
    if (size - *at < sizeof header) return false;
    memcpy(&header, text + *at, sizeof header);
    if (header.magic != MAGIC || header.name_size == 0 || header.name_size > NAME_SIZE_MAX ||
        header.size == 0 || header.size > RECORD_BYTES_MAX)
        return false;
    size_t whole = size_in_file(header.name_size, header.size);
    const char *begin = text + *at + sizeof header;
    if (size - *at < whole || begin[header.name_size - 1] != '\0' ||
        hash_bytes(begin, header.name_size + (size_t)header.size) != header.hash)
        return false;
    *name = begin;
    *found =
        (struct found){(const uint8_t *)begin + header.name_size, header.size, *at, header.mark};
    *at += whole;
    return true;
}

/* name → struct found, both in `text` but for the struct; `*end`: up to where it can be read. */
static GTree *index_records(const char *text, size_t size, size_t *end)
{
    GTree *index = g_tree_new_full(compare_keys, NULL, NULL, g_free);
    const char *name;
    struct found found;
    *end = 0;
    while (read_record(text, size, end, &name, &found))
        if (found.mark == GONE) g_tree_remove(index, name);
        else g_tree_replace(index, (gpointer)(uintptr_t)name, g_memdup2(&found, sizeof found));
    return index;
}

static bool read_whole(const struct record_file *file, char **text, GTree **index, GError **error)
{
    gsize size = 0;
    size_t end;
    if (!g_file_get_contents(file->path, text, &size, error)) return false;
    *index = index_records(*text, MIN(size, file->size), &end);
    if (end == file->size) return true;
    g_tree_destroy(g_steal_pointer(index));
    g_clear_pointer(text, g_free);
    g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_IO, "read '%s': others have changed it",
                file->path);
    return false;
}

struct visit {
    record_file_visit *visit;
    void *data;
};

static gboolean visit_one(gpointer name, gpointer value, gpointer data)
{
    const struct found *found = value;
    const struct visit *visit = data;
    visit->visit(name, found->bytes, found->size, found->mark, visit->data);
    return FALSE;
}

bool record_file_each(struct record_file *file, record_file_visit *visit, void *data,
                      GError **error)
{
    g_autofree char *text = NULL;
    GTree *index = NULL;
    struct visit each = {visit, data};
    if (!read_whole(file, &text, &index, error)) return false;
    g_tree_foreach(index, visit_one, &each);
    g_tree_destroy(index);
    return true;
}

uint8_t *record_file_read(struct record_file *file, const char *name, size_t *size, GError **error)
{
    const struct place *place = g_hash_table_lookup(file->places, name);
    if (place == NULL || !ensure_open(file, error)) return NULL;
    g_autofree char *text = g_malloc(place->size);
    ssize_t count = pread(file->fd, text, place->size, (off_t)place->at);
    if (count < 0) {
        fail(error, "read", file->path);
        return NULL;
    }
    const char *found_name;
    struct found found;
    size_t at = 0;
    if (!read_record(text, (size_t)count, &at, &found_name, &found) ||
        strcmp(found_name, name) != 0) {
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_IO, "read '%s': others have changed it",
                    file->path);
        return NULL;
    }
    *size = found.size;
    return g_memdup2(found.bytes, found.size);
}

/* ---------------------------------------------------------------- writing */

static GHashTable *places_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

static void take_place(GHashTable *places, const char *name, size_t at, size_t size)
{
    struct place *place = g_new(struct place, 1);
    *place = (struct place){at, size};
    g_hash_table_replace(places, g_strdup(name), place);
}

struct anew {
    GByteArray *text;
    GHashTable *places;
};

static void add_live(const char *name, const uint8_t *bytes, size_t size, uint32_t mark, void *data)
{
    struct anew *anew = data;
    size_t at = anew->text->len;
    append_record(anew->text, name, bytes, size, mark);
    take_place(anew->places, name, at, anew->text->len - at);
}

/* Writes the newest records alone, beside the old ones, which stay until all of that has worked. A
 * failure costs nothing but space. */
static void rewrite(struct record_file *file)
{
    struct anew anew = {g_byte_array_new(), places_new()};
    file->old_max = file->size - file->live + OLD_BYTES_MAX; /* when it does not work now */
    if (record_file_each(file, add_live, &anew, NULL) &&
        store_write_file(file->path, anew.text->data, anew.text->len, NULL)) {
        if (file->fd >= 0) close(file->fd); /* of a file that nobody will find any more */
        file->fd = -1;                      /* opened again when it is needed */
        file->size = file->live = anew.text->len;
        file->old_max = OLD_BYTES_MAX;
        g_hash_table_destroy(file->places);
        file->places = g_steal_pointer(&anew.places);
    }
    g_byte_array_free(anew.text, TRUE);
    if (anew.places != NULL) g_hash_table_destroy(anew.places);
}

static void rewrite_when_old(struct record_file *file)
{
    if (file->size - file->live > file->old_max && file->size > 2 * file->live) rewrite(file);
}

bool record_file_append(struct record_file *file, const char *name, const uint8_t *bytes,
                        size_t size, GError **error)
{
    if (size == 0 || size > RECORD_BYTES_MAX || strlen(name) >= NAME_SIZE_MAX) {
        errno = EINVAL; /* nobody could read it, nor what comes after it */
        return fail(error, "write a record of that size to", file->path);
    }
    if (!ensure_open(file, error)) return false;
    g_autoptr(GByteArray) text = g_byte_array_new();
    append_record(text, name, bytes, size, 0);
    ssize_t written = pwrite(file->fd, text->data, text->len, (off_t)file->size);
    if (written != (ssize_t)text->len) {
        if (written >= 0) errno = ENOSPC;
        fail(error, "write", file->path);
        /* What remains of it when it cannot be cut is overwritten by the next one. */
        if (written > 0 && ftruncate(file->fd, (off_t)file->size) != 0)
            g_prefix_error(error, "and cannot be cut either: ");
        return false;
    }
    const struct place *before = g_hash_table_lookup(file->places, name);
    file->live += text->len - (before != NULL ? before->size : 0);
    take_place(file->places, name, file->size, text->len);
    file->size += text->len;
    rewrite_when_old(file);
    return true;
}

static bool write_mark(struct record_file *file, const char *name, uint32_t mark, GError **error)
{
    const struct place *place = g_hash_table_lookup(file->places, name);
    if (!ensure_open(file, error)) return false;
    off_t at = (off_t)(place->at + offsetof(struct header, mark));
    ssize_t written = pwrite(file->fd, &mark, sizeof mark, at);
    if (written == (ssize_t)sizeof mark) return true;
    if (written >= 0) errno = EIO;
    return fail(error, "change", file->path);
}

bool record_file_mark(struct record_file *file, const char *name, uint32_t mark, GError **error)
{
    g_assert(mark != GONE);
    return !g_hash_table_contains(file->places, name) || write_mark(file, name, mark, error);
}

bool record_file_forget(struct record_file *file, const char *name, GError **error)
{
    const struct place *place = g_hash_table_lookup(file->places, name);
    if (place == NULL) return true;
    if (!write_mark(file, name, GONE, error)) return false;
    file->live -= place->size;
    g_hash_table_remove(file->places, name);
    rewrite_when_old(file);
    return true;
}

static gboolean note_found(gpointer name, gpointer value, gpointer data)
{
    const struct found *found = value;
    struct record_file *file = data;
    size_t size = size_in_file(strlen(name) + 1, found->size);
    take_place(file->places, name, found->at, size);
    file->live += size;
    return FALSE;
}

/* A file that cannot be read is not an empty one: its records keep tokens from coming twice. */
static bool read_first(struct record_file *file, GError **error)
{
    g_autofree char *text = NULL;
    gsize size = 0;
    if (!g_file_get_contents(file->path, &text, &size, error)) return false;
    GTree *index = index_records(text, size, &file->size);
    g_tree_foreach(index, note_found, file);
    g_tree_destroy(index);
    if (file->size < size && ftruncate(file->fd, (off_t)file->size) != 0)
        return fail(error, "cut", file->path);
    return true;
}

struct record_file *record_file_open(const char *path, GError **error)
{
    struct record_file *file = g_new0(struct record_file, 1);
    file->path = g_strdup(path);
    file->old_max = OLD_BYTES_MAX;
    file->places = places_new();
    file->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file->fd < 0) fail(error, "open", path);
    if (file->fd >= 0 && read_first(file, error)) return file;
    record_file_close(file);
    return NULL;
}

void record_file_close(struct record_file *file)
{
    if (file == NULL) return;
    if (file->fd >= 0) close(file->fd);
    g_hash_table_destroy(file->places);
    g_free(file->path);
    g_free(file);
}
