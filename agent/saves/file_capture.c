#include "agent/saves/file_capture.h"
#include "agent/saves/file_changes.h"
#include "agent/saves/file_index_internal.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/pack/unpacker.h"
#include <unistd.h>
#include <zstd.h>

#define DIFFERENCE_LEVEL 1 /* of zstd; a durable response waits for it */

struct file_capture {
    struct file_changes changes;
    uint64_t base_id; /* 0 for a base */
    int object;       /* -1 until it is finished */
};

void file_capture_free(struct file_capture *capture)
{
    if (capture == NULL) return;
    file_index_free(capture->changes.next);
    file_spool_clear(&capture->changes.spool);
    if (capture->object >= 0) close(capture->object);
    g_free(capture);
}

/* ---------------------------------------------------------------- under the freeze */

/* Keeps what a capture that found no difference has learnt about the files' times and mappings. */
static void copy_trust(struct file_index *index, const struct file_index *next)
{
    guint position = 0;
    EACH_ELEMENT (struct indexed_file, file, index->files) {
        if (file->entry.type != ENTRY_FILE) continue;
        const struct indexed_file *same;
        do {
            g_assert(position < next->files->len);
            same = &g_array_index(next->files, struct indexed_file, position);
            position++;
        } while (same->entry.type != ENTRY_FILE);
        file->trust = same->trust;
        file->inode = same->inode;
        file->ctime_ns = same->ctime_ns;
    }
}

bool file_capture_take(struct file_index *index, int directory,
                       const struct capture_options *options, struct file_capture **result,
                       GError **error)
{
    *result = NULL;
    bool is_base = file_index_needs_base(index);
    if (is_base && !options->is_forced) {
        /* Otherwise every stop of an idle child would copy all of its files. */
        bool differs;
        if (!file_check(index, directory, options, &differs, error)) return false;
        if (!differs) return true;
    }
    struct file_capture *capture = g_new(struct file_capture, 1);
    *capture = (struct file_capture){.changes = {.is_base = is_base, .next = file_index_new()},
                                     .base_id = is_base ? 0 : index->base_id,
                                     .object = -1};
    struct file_changes *changes = &capture->changes;
    file_spool_init(&changes->spool);
    changes->next->spent_bytes = is_base ? 0 : index->spent_bytes;
    bool done = file_changes_collect(index, directory, options, changes, error);
    if (done && (changes->differs || options->is_forced)) {
        *result = capture;
        return true;
    }
    if (done) copy_trust(index, changes->next);
    file_capture_free(capture);
    return done;
}

/* ---------------------------------------------------------------- the stream of changes */

static void find_runs(const struct indexed_file *file, GArray *runs)
{
    g_array_set_size(runs, 0);
    for (size_t i = 0, count = entry_blocks(&file->entry); i < count; i++) {
        enum run_kind kind = (file->blocks[i] & BLOCK_IS_NEW) != 0 ? RUN_NEW : RUN_OLD;
        if (file->blocks[i] == BLOCK_HOLE) kind = RUN_HOLE;
        runs_extend(runs, kind, MIN((uint64_t)(i + 1) * ENTRY_BLOCK_BYTES, file->entry.size));
    }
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
    g_autoptr(GArray) runs = g_array_new(false, false, sizeof(struct run));
    uint64_t offset = 0;
    entry_stream_write_start(sink);
    EACH_ELEMENT (const struct indexed_file, file, changes->next->files) {
        if (!file->entry.is_changed) continue;
        find_runs(file, runs);
        entry_write(sink, &file->entry);
        runs_write(sink, runs);
        uint64_t size = 0;
        EACH_ELEMENT (const struct run, run, runs)
            if (run->kind == RUN_NEW) size += run->size;
        copy_spooled(&changes->spool, offset, size, sink);
        offset += size;
    }
    g_assert(offset == changes->spool.size);
    entry_write(sink, &(struct entry){.type = ENTRY_END});
    return byte_sink_flush(sink, error);
}

/* ---------------------------------------------------------------- objects */

struct encoder {
    const struct capture_options *options;
    int object;
    struct unpacker *unpacker; /* for a base */
    ZSTD_CCtx *context;        /* for a difference */
};

static bool compress(struct encoder *encoder, ZSTD_inBuffer input, ZSTD_EndDirective directive,
                     GError **error)
{
    uint8_t buffer[BYTE_STREAM_BUFFER_BYTES];
    size_t pending;
    do {
        ZSTD_outBuffer output = {.dst = buffer, .size = sizeof buffer};
        pending = ZSTD_compressStream2(encoder->context, &output, &input, directive);
        if (ZSTD_isError(pending))
            return error_set(error, ERROR_FAILED, "cannot compress the difference: %s",
                             ZSTD_getErrorName(pending));
        if (!new_file_write_all(encoder->object, buffer, output.pos))
            return fail_errno(error, "write a file in", encoder->options->scratch);
    } while (input.pos < input.size || (directive == ZSTD_e_end && pending > 0));
    return true;
}

/* The size of the object is not known in advance, so the disk is watched while it grows. */
static bool encode(void *data, const void *bytes, size_t size, GError **error)
{
    struct encoder *encoder = data;
    if (encoder->options->cancelled != NULL && *encoder->options->cancelled)
        return error_set(error, ERROR_AGAIN, "the operation was cancelled");
    if (!disk_check_reserve(encoder->object, size, error)) return false;
    if (encoder->unpacker != NULL) return unpacker_write(encoder->unpacker, bytes, size, error);
    return compress(encoder, (ZSTD_inBuffer){.src = bytes, .size = size}, ZSTD_e_continue, error);
}

static bool write_difference(const struct file_changes *changes, struct encoder *encoder,
                             GError **error)
{
    encoder->context = ZSTD_createCCtx();
    if (encoder->context == NULL) return error_set(error, ERROR_FAILED, "out of memory");
    ZSTD_CCtx_setParameter(encoder->context, ZSTD_c_compressionLevel, DIFFERENCE_LEVEL);
    ZSTD_CCtx_setParameter(encoder->context, ZSTD_c_checksumFlag, 1);
    struct byte_sink sink = {.write = encode, .data = encoder};
    bool done = write_stream(changes, &sink, error);
    if (done) done = compress(encoder, (ZSTD_inBuffer){.src = ""}, ZSTD_e_end, error);
    ZSTD_freeCCtx(encoder->context);
    return done;
}

static bool write_base(const struct file_changes *changes, struct encoder *encoder, GError **error)
{
    struct unpacker_options options = {.program = encoder->options->unpacker,
                                       .mode = UNPACKER_PACK,
                                       .input = UNPACKER_CALLER,
                                       .difference = -1,
                                       .output = encoder->object,
                                       .max_bytes = file_index_size_bytes(changes->next),
                                       .cancelled = encoder->options->cancelled};
    encoder->unpacker = unpacker_start(&options, error);
    if (encoder->unpacker == NULL) return false;
    struct byte_sink sink = {.write = encode, .data = encoder};
    bool done = write_stream(changes, &sink, error);
    if (done) done = unpacker_finish(encoder->unpacker, NULL, error);
    unpacker_free(encoder->unpacker);
    return done;
}

/* What the index describes has become the base. */
static void forget_changes(struct file_index *index)
{
    EACH_ELEMENT (struct indexed_file, file, index->files) {
        file->entry.is_changed = false;
        for (size_t i = 0, count = entry_blocks(&file->entry); i < count; i++)
            file->blocks[i] &= ~BLOCK_IS_NEW;
    }
}

bool file_capture_finish(struct file_capture *capture, const struct capture_options *options,
                         struct capture_object *object, GError **error)
{
    struct file_changes *changes = &capture->changes;
    g_assert(capture->object < 0);
    uint64_t cost = file_index_difference_cost(changes->next);
    capture->object = scratch_file_open(options->scratch, cost, error);
    if (capture->object < 0) return false;
    struct encoder encoder = {.options = options, .object = capture->object};
    if (changes->is_base) {
        if (!write_base(changes, &encoder, error)) return false;
        forget_changes(changes->next);
    } else {
        if (!write_difference(changes, &encoder, error)) return false;
        changes->next->spent_bytes += cost;
    }
    file_spool_clear(&changes->spool);
    off_t size = lseek(capture->object, 0, SEEK_END);
    if (size < 0 || lseek(capture->object, 0, SEEK_SET) != 0)
        return fail_errno(error, "read a file in", options->scratch);
    *object = (struct capture_object){.descriptor = capture->object,
                                      .object_bytes = (uint64_t)size,
                                      .size_bytes = file_index_size_bytes(changes->next),
                                      .base_id = capture->base_id};
    return true;
}

struct file_index *file_capture_commit(struct file_capture *capture,
                                       const Brood__FilesVersion *version)
{
    g_assert(capture->object >= 0);
    struct file_index *index = g_steal_pointer(&capture->changes.next);
    /* The ids come from a server. If it names another base, no difference can be made from that. */
    if (!capture->changes.is_base && version->base_id != capture->base_id)
        index->spent_bytes = SPENT_ALL;
    file_index_set_version(index, version);
    file_capture_free(capture);
    return index;
}
