#include "agent/helpers/unpack/filter.h"
#include "agent/helpers/unpack/confine.h"
#include "agent/helpers/unpack/tar_entries.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/model/limits.h"
#include "lib/pack/compression.h"
#include "lib/pack/entry_rules.h"
#include "lib/pack/unpacker.h"
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COMPRESSION_LEVEL 3

/* The archive, or one link of the chain. */
struct input {
    struct tar_reader *archive; /* NULL if it is `stream` */
    struct byte_source stream;
    /* Its current entry; ENTRY_END after the last. */
    struct entry entry;
    GArray *runs;
    guint run;               /* the first that may still be needed */
    uint64_t skipped_bytes;  /* the content of the runs before that */
    uint64_t consumed_bytes; /* of the entry's content in `stream` */
};

/* Content of the file that is being written. */
struct piece {
    uint64_t offset, size;
    struct input *input;
    uint64_t position; /* in the content of the input's entry */
};

struct filter {
    enum unpacker_mode mode;
    struct input *inputs; /* newest first */
    size_t input_count;
    /* For the current path: the inputs that have it, and what they add up to. */
    GPtrArray *matches;
    GArray *runs, *pieces;

    struct archive *writer; /* NULL if the output is `stream` */
    struct byte_sink stream;
    struct compressor *compressor; /* of `stream`; may be NULL */
    uint64_t stream_bytes;
    struct entry_tree tree; /* of the output, unless that is a difference */
    uint64_t repeated_count;
};

static uint8_t buffer[ENTRY_CHUNK_BYTES];

/* ---------------------------------------------------------------- the inputs */

static ssize_t read_link(void *data, void *bytes, size_t size, GError **error)
{
    uint32_t position = GPOINTER_TO_UINT(data);
    ssize_t count = write(STDIN_FILENO, &position, sizeof position);
    if (count >= 0) count = read(STDIN_FILENO, bytes, size);
    if (count < 0) error_set(error, ERROR_FAILED, "cannot read the input: %s", strerror(errno));
    return count;
}

/* Passes the content that later links have replaced. */
static bool skip_to(struct input *input, uint64_t position, GError **error)
{
    while (input->consumed_bytes < position) {
        size_t size = (size_t)MIN(sizeof buffer, position - input->consumed_bytes);
        if (!byte_source_read(&input->stream, buffer, size, error)) return false;
        input->consumed_bytes += size;
    }
    return true;
}

/* A base may be in any order, unless differences are merged into it. */
static bool next_entry(const struct filter *filter, struct input *input, GError **error)
{
    g_autofree char *previous = g_steal_pointer(&input->entry.path);
    if (input->archive == NULL && !skip_to(input, runs_content_bytes(input->runs), error))
        return false;
    input->consumed_bytes = input->skipped_bytes = input->run = 0;
    if (input->archive != NULL)
        return tar_reader_next(input->archive, &input->entry, input->runs, error);
    if (!entry_read(&input->stream, &input->entry, error)) return false;
    if (input->entry.type == ENTRY_END) return byte_source_expect_end(&input->stream, error);
    if (filter->input_count > 1 && previous != NULL &&
        entry_path_compare(previous, input->entry.path) >= 0)
        return error_set(error, ERROR_INVALID, "'%s' is out of order",
                         printable(input->entry.path).text);
    return runs_read(&input->stream, &input->entry, input->runs, error);
}

static bool open_input(const struct filter *filter, struct input *input, GError **error)
{
    input->runs = g_array_new(false, false, sizeof(struct run));
    if (filter->mode == UNPACKER_IMPORT) {
        input->archive = tar_reader_open(STDIN_FILENO, UNPACKER_DOCUMENT_FILENO, error);
        if (input->archive == NULL) return false;
    } else {
        input->stream.read = decompressor_read;
        input->stream.data = decompressor_new(read_link, GSIZE_TO_POINTER(input - filter->inputs));
        if (!entry_stream_read_start(&input->stream, error)) return false;
    }
    return next_entry(filter, input, error);
}

/* ---------------------------------------------------------------- the output */

static bool write_output(G_GNUC_UNUSED void *data, const void *bytes, size_t size, GError **error)
{
    if (new_file_write_all(STDOUT_FILENO, bytes, size)) return true;
    return fail_errno(error, "write to", "stdout");
}

static bool write_stream(void *data, const void *bytes, size_t size, GError **error)
{
    struct filter *filter = data;
    filter->stream_bytes += size;
    if (filter->compressor != NULL) return compressor_write(filter->compressor, bytes, size, error);
    return write_output(NULL, bytes, size, error);
}

static bool write_header(struct filter *filter, const struct entry *entry, const GArray *runs,
                         GError **error)
{
    if (filter->mode != UNPACKER_MERGE &&
        !entry_tree_add(&filter->tree, entry, runs_content_bytes(runs), error))
        return false;
    if (filter->writer != NULL) return tar_writer_add(filter->writer, entry, runs, error);
    entry_write(&filter->stream, entry);
    runs_write(&filter->stream, runs);
    return true;
}

/* An archive that somebody has uploaded need not list its directories. */
static bool write_missing_parents(struct filter *filter, const struct entry *entry, GError **error)
{
    g_autofree char *direct = g_path_get_dirname(entry->path);
    if (entry_tree_type(&filter->tree, direct) != ENTRY_END) return true;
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

/* Only an archive needs the zeros. */
static bool write_hole(const struct filter *filter, uint64_t size, GError **error)
{
    static uint8_t zeros[64 * ENTRY_CHUNK_BYTES];
    for (uint64_t done = 0; filter->writer != NULL && done < size; done += sizeof zeros)
        if (!tar_writer_write(filter->writer, zeros, (size_t)MIN(sizeof zeros, size - done), error))
            return false;
    return true;
}

static bool write_piece(struct filter *filter, const struct piece *piece, GError **error)
{
    struct input *input = piece->input;
    if (input->archive == NULL && !skip_to(input, piece->position, error)) return false;
    input->consumed_bytes += piece->size;
    for (uint64_t done = 0; done < piece->size; done += sizeof buffer) {
        size_t size = (size_t)MIN(sizeof buffer, piece->size - done);
        if (input->archive != NULL
                ? !tar_reader_read(input->archive, piece->offset + done, buffer, size, error)
                : !byte_source_read(&input->stream, buffer, size, error))
            return false;
        if (filter->writer == NULL) byte_sink_write(&filter->stream, buffer, size);
        else if (!tar_writer_write(filter->writer, buffer, size, error)) return false;
    }
    return true;
}

static bool write_entry(struct filter *filter, const struct entry *entry, GError **error)
{
    if (entry->type == ENTRY_REMOVED && filter->mode != UNPACKER_MERGE) return true;
    if (filter->mode == UNPACKER_IMPORT) {
        if (entry->type == ENTRY_DIRECTORY &&
            entry_tree_type(&filter->tree, entry->path) == ENTRY_DIRECTORY) {
            /* It is listed after its contents. */
            if (filter->repeated_count == LIMIT_FILES_ENTRIES) return entry_fail_count(error);
            filter->repeated_count++;
            return true;
        }
        if (!write_missing_parents(filter, entry, error)) return false;
    }
    if (!write_header(filter, entry, filter->runs, error)) return false;
    uint64_t end = 0;
    EACH_ELEMENT (const struct piece, piece, filter->pieces) {
        if (!write_hole(filter, piece->offset - end, error)) return false;
        if (!write_piece(filter, piece, error)) return false;
        end = piece->offset + piece->size;
    }
    return write_hole(filter, entry->size - end, error);
}

/* ---------------------------------------------------------------- merging */

/* Finds the content from `offset` to `end` in the match at `level`, or in the older ones. The
 * offsets of successive calls increase. */
static bool resolve(struct filter *filter, guint level, uint64_t offset, uint64_t end,
                    GError **error)
{
    struct input *input = level < filter->matches->len ? filter->matches->pdata[level] : NULL;
    if (input == NULL && filter->mode == UNPACKER_MERGE) {
        runs_extend(filter->runs, RUN_OLD, end);
        return true;
    }
    if (input == NULL || end > input->entry.size) {
        const struct input *newest = filter->matches->pdata[0];
        return error_set(error, ERROR_INVALID, "the difference of '%s' does not fit its parent",
                         printable(newest->entry.path).text);
    }
    while (offset < end) {
        const struct run *run = &g_array_index(input->runs, struct run, input->run);
        uint64_t stop = MIN(end, run->offset + run->size);
        if (stop <= offset) {
            input->skipped_bytes += run->kind == RUN_NEW ? run->size : 0;
            input->run++;
            continue;
        }
        if (run->kind != RUN_OLD) runs_extend(filter->runs, run->kind, stop);
        else if (!resolve(filter, level + 1, offset, stop, error)) return false;
        const struct piece piece = {offset, stop - offset, input,
                                    input->skipped_bytes + offset - run->offset};
        if (run->kind == RUN_NEW) g_array_append_val(filter->pieces, piece);
        offset = stop;
    }
    return true;
}

/* Selects the inputs that are at the first path. Returns false if all have ended. */
static bool find_matches(struct filter *filter)
{
    const char *first = NULL;
    g_ptr_array_set_size(filter->matches, 0);
    EACH_IN (struct input, input, filter->inputs, filter->input_count) {
        if (input->entry.type == ENTRY_END) continue;
        int order = first != NULL ? entry_path_compare(input->entry.path, first) : -1;
        if (order > 0) continue;
        if (order < 0) g_ptr_array_set_size(filter->matches, 0);
        g_ptr_array_add(filter->matches, input);
        first = input->entry.path;
    }
    return first != NULL;
}

static bool merge(struct filter *filter, GError **error)
{
    while (filter->stream.error == NULL && find_matches(filter)) {
        const struct input *newest = filter->matches->pdata[0];
        g_array_set_size(filter->runs, 0);
        g_array_set_size(filter->pieces, 0);
        if (!resolve(filter, 0, 0, newest->entry.size, error)) return false;
        if (!write_entry(filter, &newest->entry, error)) return false;
        EACH_POINTER (struct input, input, filter->matches)
            if (!next_entry(filter, input, error)) return false;
    }
    return true;
}

/* ---------------------------------------------------------------- the process */

static bool run(struct filter *filter, GError **error)
{
    EACH_IN (struct input, input, filter->inputs, filter->input_count)
        if (!open_input(filter, input, error)) return false;
    if (filter->mode == UNPACKER_EXPORT) {
        filter->writer = tar_writer_open(STDOUT_FILENO, COMPRESSION_LEVEL, error);
        if (filter->writer == NULL) return false;
        if (!tar_writer_add_document(filter->writer, UNPACKER_DOCUMENT_FILENO, error)) return false;
        return merge(filter, error) && tar_writer_close(filter->writer, error);
    }
    if (filter->mode != UNPACKER_READ)
        filter->compressor = compressor_new(COMPRESSION_LEVEL, 0, write_output, NULL);
    entry_stream_write_start(&filter->stream);
    if (!merge(filter, error)) return false;
    entry_write(&filter->stream, &(struct entry){.type = ENTRY_END});
    if (!byte_sink_flush(&filter->stream, error)) return false;
    return filter->compressor == NULL || compressor_finish(filter->compressor, error);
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
    static struct filter filter;
    while (filter.mode < UNPACKER_MODES &&
           strcmp(arguments[0], unpacker_mode_name(filter.mode)) != 0)
        filter.mode++;
    if (filter.mode == UNPACKER_MODES || count != 3) {
        fputs("usage: brood-unpack --filter import|export|read|rebase|merge MAX_BYTES LINKS\n",
              stderr);
        _exit(2);
    }
    bool has_archive = filter.mode == UNPACKER_IMPORT || filter.mode == UNPACKER_EXPORT;
    confine_to_descriptors(has_archive ? UNPACKER_DOCUMENT_FILENO : STDERR_FILENO);

    filter.input_count = filter.mode == UNPACKER_IMPORT ? 1 : strtoul(arguments[2], NULL, 10);
    filter.inputs = g_new0(struct input, filter.input_count);
    filter.matches = g_ptr_array_new();
    filter.runs = g_array_new(false, false, sizeof(struct run));
    filter.pieces = g_array_new(false, false, sizeof(struct piece));
    filter.stream.write = write_stream;
    filter.stream.data = &filter;
    entry_tree_init(&filter.tree, strtoull(arguments[1], NULL, 10));
    GError *error = NULL;
    if (!run(&filter, &error)) {
        fprintf(stderr, "%s\n", error->message);
        _exit(exit_status_of(error));
    }
    fprintf(stderr, "%" PRIu64 " %" PRIu64 "\n",
            filter.mode == UNPACKER_IMPORT ? filter.tree.totals.size_bytes : filter.stream_bytes,
            filter.tree.totals.count);
    _exit(0);
}
