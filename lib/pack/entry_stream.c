#include "lib/pack/entry_stream.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/little_endian.h"
#include "lib/model/limits.h"
#include <limits.h>
#include <string.h>

#define MAGIC "brood-e2"
#define MAGIC_BYTES (sizeof MAGIC - 1)
#define HEADER_BYTES 23
#define NS_PER_SECOND 1000000000
#define SECONDS_MAX ((INT64_C(1) << 33) - 1) /* the most that a tar header holds */

/* ---------------------------------------------------------------- entries */

void entry_clear(struct entry *entry)
{
    g_free(entry->path);
    g_free(entry->target);
    *entry = (struct entry){.type = ENTRY_END};
}

struct entry entry_copy(const struct entry *entry)
{
    struct entry copy = *entry;
    copy.path = g_strdup(entry->path);
    copy.target = g_strdup(entry->target);
    return copy;
}

static uint64_t blocks_of(uint64_t bytes)
{
    return (bytes + ENTRY_BLOCK_BYTES - 1) / ENTRY_BLOCK_BYTES;
}

uint64_t entry_blocks(const struct entry *entry)
{
    return blocks_of(entry->size);
}

uint64_t entry_time(int64_t seconds, int64_t nanoseconds)
{
    if (seconds < 0) return 0;
    return (uint64_t)(MIN(seconds, SECONDS_MAX) * NS_PER_SECOND +
                      CLAMP(nanoseconds, 0, NS_PER_SECOND - 1));
}

/* The end of a path comes first, then the end of a name. */
static int rank_of(char byte)
{
    if (byte == '\0') return 0;
    return byte == '/' ? 1 : 2 + (uint8_t)byte;
}

int entry_path_compare(const char *first, const char *second)
{
    size_t same = 0;
    while (first[same] != '\0' && first[same] == second[same])
        same++;
    return rank_of(first[same]) - rank_of(second[same]);
}

int entry_path_order(const void *first, const void *second, G_GNUC_UNUSED void *unused)
{
    return entry_path_compare(first, second);
}

struct printable printable(const char *bytes)
{
    struct printable result;
    g_strlcpy(result.text, bytes, sizeof result.text);
    const char *invalid;
    while (!g_utf8_validate(result.text, -1, &invalid))
        result.text[invalid - result.text] = '?';
    for (char *at = result.text; *at != '\0'; at++)
        if (g_ascii_iscntrl(*at)) *at = '?';
    return result;
}

static bool check_path(const char *path, GError **error)
{
    if (strlen(path) > ENTRY_PATH_BYTES)
        return error_set(error, ERROR_TOO_LARGE, "the path '%s' is longer than %d bytes",
                         printable(path).text, ENTRY_PATH_BYTES);
    for (const char *name = path;; name++) {
        size_t size = strcspn(name, "/");
        if (size <= 2 && strspn(name, ".") == size)
            return error_set(error, ERROR_INVALID, "the path '%s' is not inside the directory",
                             printable(path).text);
        if (size > NAME_MAX)
            return error_set(error, ERROR_TOO_LARGE, "a name in '%s' is longer than %d bytes",
                             printable(path).text, NAME_MAX);
        name += size;
        if (*name == '\0') return true;
    }
}

bool entry_check(const struct entry *entry, GError **error)
{
    if (entry->path == NULL) return error_set(error, ERROR_INVALID, "an entry has no path");
    if (!check_path(entry->path, error)) return false;
    bool is_link = entry->type == ENTRY_SYMBOLIC_LINK || entry->type == ENTRY_HARD_LINK;
    const char *wrong = NULL;
    if (entry->type > ENTRY_REMOVED) wrong = "type";
    else if ((entry->mode & ~ENTRY_MODE_BITS) != 0) wrong = "mode";
    else if (entry->mtime_ns > entry_time(SECONDS_MAX, NS_PER_SECOND)) wrong = "time";
    else if (entry->type != ENTRY_FILE && entry->size != 0) wrong = "size";
    else if (is_link != (entry->target != NULL)) wrong = "target";
    else if (is_link && (*entry->target == '\0' || strlen(entry->target) > ENTRY_PATH_BYTES))
        wrong = "target";
    if (wrong == NULL) return true;
    return error_set(error, ERROR_INVALID, "'%s' has an invalid %s", printable(entry->path).text,
                     wrong);
}

void runs_extend(GArray *runs, enum run_kind kind, uint64_t end)
{
    struct run *last = runs->len > 0 ? &g_array_index(runs, struct run, runs->len - 1) : NULL;
    uint64_t start = last != NULL ? last->offset + last->size : 0;
    if (end <= start) return;
    if (last != NULL && last->kind == kind) {
        last->size = end - last->offset;
    } else {
        struct run run = {.kind = kind, .offset = start, .size = end - start};
        g_array_append_val(runs, run);
    }
}

uint64_t runs_content_bytes(const GArray *runs)
{
    uint64_t bytes = 0;
    EACH_ELEMENT (const struct run, run, runs)
        if (run->kind == RUN_NEW) bytes += run->size;
    return bytes;
}

/* ---------------------------------------------------------------- writing */

void entry_stream_write_start(struct byte_sink *sink)
{
    byte_sink_write(sink, MAGIC, MAGIC_BYTES);
}

void entry_write(struct byte_sink *sink, const struct entry *entry)
{
    size_t path_size = entry->path != NULL ? strlen(entry->path) : 0;
    size_t target_size = entry->target != NULL ? strlen(entry->target) : 0;
    uint8_t header[HEADER_BYTES] = {(uint8_t)entry->type};
    little_endian_put(header + 1, entry->mode, 2);
    little_endian_put(header + 3, entry->mtime_ns, 8);
    little_endian_put(header + 11, entry->size, 8);
    little_endian_put(header + 19, path_size, 2);
    little_endian_put(header + 21, target_size, 2);
    byte_sink_write(sink, header, sizeof header);
    byte_sink_write(sink, entry->path, path_size);
    byte_sink_write(sink, entry->target, target_size);
}

void runs_write(struct byte_sink *sink, const GArray *runs)
{
    EACH_ELEMENT (const struct run, run, runs) {
        byte_sink_number(sink, 1, run->kind);
        byte_sink_number(sink, 4, blocks_of(run->size));
    }
}

/* ---------------------------------------------------------------- reading */

bool entry_stream_read_start(struct byte_source *source, GError **error)
{
    char magic[MAGIC_BYTES];
    if (!byte_source_read(source, magic, sizeof magic, error)) return false;
    if (memcmp(magic, MAGIC, sizeof magic) != 0)
        return error_set(error, ERROR_INVALID, "the data has an unknown format");
    return true;
}

/* Leaves `*text` NULL if `size` is 0. */
static bool read_text(struct byte_source *source, size_t size, char **text, GError **error)
{
    if (size == 0) return true;
    *text = g_malloc0(size + 1);
    if (!byte_source_read(source, *text, size, error)) return false;
    if (strlen(*text) != size) return error_set(error, ERROR_INVALID, "a path contains a NUL byte");
    return true;
}

bool entry_read(struct byte_source *source, struct entry *entry, GError **error)
{
    uint8_t header[HEADER_BYTES];
    entry_clear(entry);
    if (!byte_source_read(source, header, sizeof header, error)) return false;
    if (header[0] == ENTRY_END) return true;
    *entry = (struct entry){.type = header[0],
                            .mode = (unsigned)little_endian_get(header + 1, 2),
                            .mtime_ns = little_endian_get(header + 3, 8),
                            .size = little_endian_get(header + 11, 8)};
    if (entry->size > LIMIT_FILES_LENGTH_BYTES)
        return error_set(error, ERROR_INVALID, "an entry has an invalid size");
    if (!read_text(source, (size_t)little_endian_get(header + 19, 2), &entry->path, error))
        return false;
    if (!read_text(source, (size_t)little_endian_get(header + 21, 2), &entry->target, error))
        return false;
    return entry_check(entry, error);
}

bool runs_read(struct byte_source *source, const struct entry *entry, GArray *runs, GError **error)
{
    g_array_set_size(runs, 0);
    for (uint64_t done = 0, total = entry_blocks(entry); done < total;) {
        uint64_t kind, blocks;
        if (!byte_source_number(source, 1, &kind, error)) return false;
        if (!byte_source_number(source, 4, &blocks, error)) return false;
        if (kind > RUN_OLD || blocks == 0 || blocks > total - done)
            return error_set(error, ERROR_INVALID, "'%s' has an invalid list of blocks",
                             printable(entry->path).text);
        done += blocks;
        runs_extend(runs, (enum run_kind)kind, MIN(done * ENTRY_BLOCK_BYTES, entry->size));
    }
    return true;
}
