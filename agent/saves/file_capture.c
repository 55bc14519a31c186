#include "agent/saves/file_capture.h"
#include "agent/saves/file_changes.h"
#include "agent/saves/file_index_internal.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/pack/compression.h"

#define COMPRESSION_LEVEL 1 /* a durable response waits for it */
#define REWRITE_BYTES (128 * 1024)

struct file_capture {
    struct file_changes changes;
    uint64_t parent_id;
    struct file_spool object;
    const struct capture_options *options; /* while that is being written */
};

void file_capture_free(struct file_capture *capture)
{
    if (capture == NULL) return;
    file_changes_clear(&capture->changes);
    file_spool_clear(&capture->object);
    g_free(capture);
}

bool file_capture_take(struct file_index *index, int directory,
                       const struct capture_options *options, struct file_capture **result,
                       GError **error)
{
    *result = NULL;
    bool differs = options->is_forced;
    if (index->needs_base && !differs) {
        /* Otherwise every stop of an idle child would copy all of its files. */
        if (!file_check(index, directory, options, &differs, error)) return false;
        if (!differs) return true;
    }
    struct file_capture *capture = g_new0(struct file_capture, 1);
    capture->parent_id = index->needs_base ? 0 : index->content_id;
    file_spool_init(&capture->object);
    bool done = file_changes_collect(index, directory, options, &capture->changes, error);
    if (done && (differs || capture->changes.files->len > 0)) *result = capture;
    else file_capture_free(capture);
    return done;
}

/* Errors are left in the sink. */
static void copy_spooled(const struct file_spool *spool, uint64_t offset, uint64_t size,
                         struct byte_sink *sink)
{
    g_autofree uint8_t *chunk = g_malloc((size_t)MIN(size, ENTRY_CHUNK_BYTES));
    for (uint64_t done = 0; done < size && sink->error == NULL; done += ENTRY_CHUNK_BYTES) {
        size_t count = (size_t)MIN(size - done, ENTRY_CHUNK_BYTES);
        if (file_spool_read(spool, offset + done, chunk, count, &sink->error))
            byte_sink_write(sink, chunk, count);
    }
}

static bool write_stream(const struct file_changes *changes, struct byte_sink *sink, GError **error)
{
    uint64_t offset = 0;
    entry_stream_write_start(sink);
    EACH_POINTER (const struct indexed_file, file, changes->files) {
        entry_write(sink, &file->entry);
        runs_write(sink, file->runs);
        uint64_t size = runs_content_bytes(file->runs);
        copy_spooled(&changes->spool, offset, size, sink);
        offset += size;
    }
    g_assert(offset == changes->spool.size);
    entry_write(sink, &(struct entry){.type = ENTRY_END});
    return byte_sink_flush(sink, error);
}

static bool write_object(void *data, const void *bytes, size_t size, GError **error)
{
    struct file_capture *capture = data;
    const struct capture_options *options = capture->options;
    if (options->cancelled != NULL && *options->cancelled)
        return error_set(error, ERROR_AGAIN, "the operation was cancelled");
    return file_spool_append(&capture->object, options->scratch, bytes, size, error);
}

/* A program that rewrites all of its files would otherwise have the leader make a new base of each
 * save. Small differences are merged many at a time, so they do not matter. */
static bool can_be_base(const struct file_changes *changes)
{
    uint64_t count = 0;
    if (changes->bytes < REWRITE_BYTES) return false;
    EACH_POINTER (const struct indexed_file, file, changes->files) {
        count += file->entry.type != ENTRY_REMOVED;
        EACH_ELEMENT (const struct run, run, file->runs)
            if (run->kind == RUN_OLD) return false;
    }
    return count == changes->totals.count;
}

bool file_capture_finish(struct file_capture *capture, const struct capture_options *options,
                         struct capture_object *object, GError **error)
{
    struct file_changes *changes = &capture->changes;
    g_assert(capture->object.size == 0);
    capture->options = options;
    struct compressor *compressor =
        compressor_new(COMPRESSION_LEVEL, changes->bytes + 1, write_object, capture);
    struct byte_sink sink = {.write = compressor_write, .data = compressor};
    bool done = write_stream(changes, &sink, error) && compressor_finish(compressor, error);
    compressor_free(compressor);
    file_spool_clear(&changes->spool);
    const struct entry_totals *totals = &changes->totals;
    *object = (struct capture_object){.spool = &capture->object,
                                      .parent_id = can_be_base(changes) ? 0 : capture->parent_id,
                                      .bytes = changes->bytes,
                                      .whole_bytes = totals->size_bytes + totals->names_bytes +
                                                     totals->count * ENTRY_OVERHEAD_BYTES,
                                      .size_bytes = totals->size_bytes};
    return done;
}

void file_capture_commit(struct file_capture *capture, struct file_index *index,
                         struct file_watch *watch, uint64_t content_id)
{
    file_index_commit(index, capture->changes.files, capture->changes.is_base, content_id);
    if (watch != NULL) file_watch_settle(watch);
    file_capture_free(capture);
}
