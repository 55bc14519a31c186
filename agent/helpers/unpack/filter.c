#include "agent/helpers/unpack/filter.h"
#include "agent/helpers/unpack/confine.h"
#include "agent/helpers/unpack/tar_entries.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/model/limits.h"
#include "lib/pack/entry_rules.h"
#include "lib/pack/unpacker.h"
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

/* The current entry of one input; ENTRY_END after the last, or if there is no such input. */
struct cursor {
    struct entry entry;
    GArray *runs;
};

/* Every mode merges an archive with a stream of changes, of which one may be absent. */
struct filter {
    struct tar_reader *archive;
    struct byte_source changes;
    struct cursor old, new; /* in the archive, and in the changes */
    struct archive *writer; /* NULL if the output is `stream` */
    struct byte_sink stream;
    struct entry_tree tree; /* of the output */
    uint64_t repeated_count;
};

/* ---------------------------------------------------------------- bytes */

static ssize_t read_descriptor(void *data, void *bytes, size_t size, GError **error)
{
    ssize_t count = read(GPOINTER_TO_INT(data), bytes, size);
    if (count < 0) error_set(error, ERROR_FAILED, "cannot read the input: %s", strerror(errno));
    return count;
}

static bool write_output(G_GNUC_UNUSED void *data, const void *bytes, size_t size, GError **error)
{
    if (new_file_write_all(STDOUT_FILENO, bytes, size)) return true;
    return fail_errno(error, "write to", "stdout");
}

struct decompression {
    ZSTD_DStream *stream;
    ZSTD_inBuffer input;
    bool is_complete; /* the frame has ended, with the right checksum */
    uint8_t buffer[ENTRY_CHUNK_BYTES];
};

static ssize_t read_difference(void *data, void *bytes, size_t size, GError **error)
{
    struct decompression *state = data;
    ZSTD_outBuffer output = {.dst = bytes, .size = size};
    while (!state->is_complete) {
        size_t result = ZSTD_decompressStream(state->stream, &output, &state->input);
        if (ZSTD_isError(result)) {
            error_set(error, ERROR_INVALID, "%s", ZSTD_getErrorName(result));
            return -1;
        }
        state->is_complete = result == 0;
        if (output.pos > 0 || state->is_complete) break;
        if (state->input.pos < state->input.size) continue;
        ssize_t count = read_descriptor(GINT_TO_POINTER(UNPACKER_DIFFERENCE_FILENO), state->buffer,
                                        sizeof state->buffer, error);
        if (count == 0) error_set(error, ERROR_INVALID, "the data is truncated");
        if (count <= 0) return -1;
        state->input = (ZSTD_inBuffer){.src = state->buffer, .size = (size_t)count};
    }
    return (ssize_t)output.pos;
}

/* ---------------------------------------------------------------- the output */

static bool write_header(struct filter *filter, const struct entry *entry, const GArray *runs,
                         GError **error)
{
    if (!entry_tree_add(&filter->tree, entry, error)) return false;
    if (filter->writer == NULL) {
        entry_write(&filter->stream, entry);
        runs_write(&filter->stream, runs);
        return true;
    }
    if (entry->type == ENTRY_REMOVED) return true;
    return tar_writer_add(filter->writer, entry, runs, error);
}

/* An archive that somebody has uploaded need not list its directories. */
static bool write_missing_parents(struct filter *filter, const struct entry *entry, GError **error)
{
    g_autoptr(GArray) no_runs = g_array_new(false, false, sizeof(struct run));
    for (const char *slash = entry->path; (slash = strchr(slash, '/')) != NULL; slash++) {
        g_autofree char *path = g_strndup(entry->path, (size_t)(slash - entry->path));
        if (entry_tree_type(&filter->tree, path) != ENTRY_END) continue;
        struct entry parent = {
            .type = ENTRY_DIRECTORY, .mode = 0755, .mtime_ns = entry->mtime_ns, .path = path};
        if (!write_header(filter, &parent, no_runs, error)) return false;
    }
    return true;
}

static bool copy_run(struct filter *filter, const struct run *run, GError **error)
{
    static uint8_t zeros[ENTRY_CHUNK_BYTES], buffer[ENTRY_CHUNK_BYTES];
    if (run->kind == RUN_HOLE && filter->writer == NULL) return true;
    const uint8_t *bytes = run->kind == RUN_HOLE ? zeros : buffer;
    for (uint64_t done = 0; done < run->size; done += sizeof buffer) {
        size_t size = (size_t)MIN(sizeof buffer, run->size - done);
        bool ok = true;
        if (run->kind == RUN_NEW) ok = byte_source_read(&filter->changes, buffer, size, error);
        else if (run->kind == RUN_OLD)
            ok = tar_reader_read(filter->archive, run->offset + done, buffer, size, error);
        if (!ok) return false;
        if (filter->writer == NULL) byte_sink_write(&filter->stream, bytes, size);
        else if (!tar_writer_write(filter->writer, bytes, size, error)) return false;
    }
    return true;
}

/* `old_size` is the size of the archive's file of the same path, or 0. */
static bool write_entry(struct filter *filter, const struct cursor *cursor, uint64_t old_size,
                        GError **error)
{
    const struct entry *entry = &cursor->entry;
    if (entry->type == ENTRY_DIRECTORY &&
        entry_tree_type(&filter->tree, entry->path) == ENTRY_DIRECTORY) {
        /* It is listed after its contents. */
        if (filter->repeated_count == LIMIT_FILES_ENTRIES) return entry_fail_count(error);
        filter->repeated_count++;
        return true;
    }
    if (entry->type != ENTRY_REMOVED) {
        if (!write_missing_parents(filter, entry, error)) return false;
    }
    if (!write_header(filter, entry, cursor->runs, error)) return false;
    EACH_ELEMENT (const struct run, run, cursor->runs) {
        if (run->kind == RUN_OLD && run->offset + run->size > old_size)
            return error_set(error, ERROR_INVALID, "the difference of '%s' does not fit its base",
                             printable(entry->path).text);
        if (!copy_run(filter, run, error)) return false;
    }
    return true;
}

/* ---------------------------------------------------------------- merging */

static bool check_order(const char *previous, const struct entry *entry, GError **error)
{
    if (previous == NULL || entry->type == ENTRY_END ||
        entry_path_compare(previous, entry->path) < 0)
        return true;
    return error_set(error, ERROR_INVALID, "'%s' is out of order", printable(entry->path).text);
}

/* An archive may be in any order, unless changes are merged into it. */
static bool next_old(struct filter *filter, GError **error)
{
    struct cursor *old = &filter->old;
    g_autofree char *previous = g_steal_pointer(&old->entry.path);
    if (filter->archive == NULL) return true;
    if (!tar_reader_next(filter->archive, &old->entry, old->runs, error)) return false;
    return filter->changes.read == NULL || check_order(previous, &old->entry, error);
}

static bool next_new(struct filter *filter, GError **error)
{
    struct cursor *new = &filter->new;
    g_autofree char *previous = g_steal_pointer(&new->entry.path);
    if (!entry_read(&filter->changes, &new->entry, error)) return false;
    if (new->entry.type == ENTRY_END) return byte_source_expect_end(&filter->changes, error);
    new->entry.is_changed = true;
    if (!check_order(previous, &new->entry, error)) return false;
    return runs_read(&filter->changes, &new->entry, new->runs, error);
}

static bool merge_one(struct filter *filter, GError **error)
{
    const struct entry *old = &filter->old.entry, *new = &filter->new.entry;
    int order = old->type == ENTRY_END ? 1 : -1;
    if (old->type != ENTRY_END && new->type != ENTRY_END)
        order = entry_path_compare(old->path, new->path);
    const struct cursor *winner = order < 0 ? &filter->old : &filter->new;
    if (!write_entry(filter, winner, order <= 0 ? old->size : 0, error)) return false;
    if (order <= 0) {
        if (!next_old(filter, error)) return false;
    }
    if (order >= 0) return next_new(filter, error);
    return true;
}

static bool merge(struct filter *filter, GError **error)
{
    if (filter->changes.read != NULL) {
        if (!entry_stream_read_start(&filter->changes, error)) return false;
        if (!next_new(filter, error)) return false;
    }
    if (!next_old(filter, error)) return false;
    if (filter->writer == NULL) entry_stream_write_start(&filter->stream);
    while (filter->old.entry.type != ENTRY_END || filter->new.entry.type != ENTRY_END)
        if (!merge_one(filter, error)) return false;
    if (filter->writer != NULL) return tar_writer_close(filter->writer, error);
    entry_write(&filter->stream, &(struct entry){.type = ENTRY_END});
    return byte_sink_flush(&filter->stream, error);
}

/* ---------------------------------------------------------------- the process */

static bool run(struct filter *filter, enum unpacker_mode mode, bool has_difference, GError **error)
{
    static struct decompression decompression;
    if (mode == UNPACKER_PACK) {
        filter->changes.read = read_descriptor;
        filter->changes.data = GINT_TO_POINTER(STDIN_FILENO);
    } else {
        filter->archive = tar_reader_open(STDIN_FILENO, error);
        if (filter->archive == NULL) return false;
    }
    if (has_difference) {
        decompression.stream = ZSTD_createDStream();
        if (decompression.stream == NULL) return error_set(error, ERROR_FAILED, "out of memory");
        filter->changes.read = read_difference;
        filter->changes.data = &decompression;
    }
    if (mode != UNPACKER_READ) {
        filter->writer = tar_writer_open(STDOUT_FILENO, error);
        if (filter->writer == NULL) return false;
    }
    return merge(filter, error);
}

static int exit_status_of(const GError *error)
{
    if (error_is(error, ERROR_INVALID)) return EINVAL;
    if (error_is(error, ERROR_TOO_LARGE)) return EFBIG;
    return error_is(error, ERROR_NO_SPACE) ? ENOSPC : 1;
}

/* Uses _exit, because exit handlers may need files that are no longer accessible. */
void filter_run(int count, char **arguments)
{
    enum unpacker_mode mode = UNPACKER_PACK;
    while (mode <= UNPACKER_REWRITE && strcmp(arguments[0], unpacker_mode_name(mode)) != 0)
        mode++;
    bool has_difference = count == 3 && strcmp(arguments[2], "difference") == 0;
    if (mode > UNPACKER_REWRITE || count != (has_difference ? 3 : 2)) {
        fputs("usage: brood-unpack --filter pack|read|rewrite MAX_BYTES [difference]\n", stderr);
        _exit(2);
    }
    confine_to_descriptors(UNPACKER_DIFFERENCE_FILENO);

    static struct filter filter;
    filter.stream.write = write_output;
    filter.old.runs = g_array_new(false, false, sizeof(struct run));
    filter.new.runs = g_array_new(false, false, sizeof(struct run));
    entry_tree_init(&filter.tree, strtoull(arguments[1], NULL, 10));
    GError *error = NULL;
    if (!run(&filter, mode, has_difference, &error)) {
        fprintf(stderr, "%s\n", error->message);
        _exit(exit_status_of(error));
    }
    fprintf(stderr, "%" PRIu64 "\n", filter.tree.totals.size_bytes);
    _exit(0);
}
