#include "lib/pack/compression.h"
#include "lib/base/error.h"
#include "lib/model/limits.h"
#include "lib/pack/unpacker.h"
#include <zstd.h>

#define WINDOW_LOG_MIN 14
#define WINDOW_LOG_MAX 20 /* a merge has a window for each link */

struct compressor {
    ZSTD_CCtx *context;
    bool (*write)(void *data, const void *bytes, size_t size, GError **error);
    void *data;
};

struct compressor *compressor_new(int level, uint64_t expected_bytes,
                                  bool (*write)(void *data, const void *bytes, size_t size,
                                                GError **error),
                                  void *data)
{
    struct compressor *compressor = g_new(struct compressor, 1);
    *compressor = (struct compressor){ZSTD_createCCtx(), write, data};
    g_assert(compressor->context != NULL);
    int window_log = WINDOW_LOG_MIN;
    while (window_log < WINDOW_LOG_MAX &&
           (expected_bytes == 0 || expected_bytes >> window_log != 0))
        window_log++;
    ZSTD_CCtx_setParameter(compressor->context, ZSTD_c_compressionLevel, level);
    ZSTD_CCtx_setParameter(compressor->context, ZSTD_c_windowLog, window_log);
    ZSTD_CCtx_setParameter(compressor->context, ZSTD_c_checksumFlag, 1);
    return compressor;
}

static bool compress(struct compressor *compressor, ZSTD_inBuffer input,
                     ZSTD_EndDirective directive, GError **error)
{
    uint8_t buffer[UNPACKER_PIECE_BYTES];
    size_t pending;
    do {
        ZSTD_outBuffer output = {.dst = buffer, .size = sizeof buffer};
        pending = ZSTD_compressStream2(compressor->context, &output, &input, directive);
        if (ZSTD_isError(pending))
            return error_set(error, ERROR_FAILED, "cannot compress the files: %s",
                             ZSTD_getErrorName(pending));
        if (output.pos > 0 && !compressor->write(compressor->data, buffer, output.pos, error))
            return false;
    } while (input.pos < input.size || (directive == ZSTD_e_end && pending > 0));
    return true;
}

bool compressor_write(void *compressor, const void *bytes, size_t size, GError **error)
{
    return compress(compressor, (ZSTD_inBuffer){.src = bytes, .size = size}, ZSTD_e_continue,
                    error);
}

bool compressor_finish(struct compressor *compressor, GError **error)
{
    return compress(compressor, (ZSTD_inBuffer){.src = ""}, ZSTD_e_end, error);
}

void compressor_free(struct compressor *compressor)
{
    ZSTD_freeCCtx(compressor->context);
    g_free(compressor);
}

struct decompressor {
    ZSTD_DCtx *context;
    ssize_t (*read)(void *data, void *bytes, size_t size, GError **error);
    void *data;
    ZSTD_inBuffer input;
    uint64_t produced_bytes;
    bool is_complete; /* the frame has ended, with the right checksum */
    uint8_t buffer[UNPACKER_PIECE_BYTES];
};

struct decompressor *
decompressor_new(ssize_t (*read)(void *data, void *bytes, size_t size, GError **error), void *data)
{
    struct decompressor *decompressor = g_new0(struct decompressor, 1);
    decompressor->context = ZSTD_createDCtx();
    g_assert(decompressor->context != NULL);
    ZSTD_DCtx_setParameter(decompressor->context, ZSTD_d_windowLogMax, WINDOW_LOG_MAX + 1);
    decompressor->read = read;
    decompressor->data = data;
    return decompressor;
}

ssize_t decompressor_read(void *data, void *bytes, size_t size, GError **error)
{
    struct decompressor *state = data;
    ZSTD_outBuffer output = {.dst = bytes, .size = size};
    while (!state->is_complete) {
        size_t result = ZSTD_decompressStream(state->context, &output, &state->input);
        state->produced_bytes += output.pos;
        if (ZSTD_isError(result) || state->produced_bytes > 2 * LIMIT_FILES_BYTES) {
            error_set(error, ERROR_INVALID, "%s",
                      ZSTD_isError(result) ? ZSTD_getErrorName(result) : "the data is too long");
            return -1;
        }
        state->is_complete = result == 0;
        if (output.pos > 0 || state->is_complete) break;
        if (state->input.pos < state->input.size) continue;
        ssize_t count = state->read(state->data, state->buffer, sizeof state->buffer, error);
        if (count == 0) error_set(error, ERROR_INVALID, "the data is truncated");
        if (count <= 0) return -1;
        state->input = (ZSTD_inBuffer){.src = state->buffer, .size = (size_t)count};
    }
    return (ssize_t)output.pos;
}
