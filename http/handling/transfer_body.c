#include "http/handling/transfer_body.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include <string.h>

#define BUFFER_BYTES (480u * 1024) /* plus one more read, still below a power of two */

/* ------------------------------------------------------------------ receiving */

bool inbound_read_size(const struct request *request, uint64_t size_max, uint64_t *size,
                       struct fault *fault)
{
    const char *length = request_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    *size = length != NULL ? g_ascii_strtoull(length, NULL, 10) : 0;
    if (request_header(request, MHD_HTTP_HEADER_TRANSFER_ENCODING) != NULL)
        return fault_set(fault, FAULT_INVALID, "",
                         "an upload requires Content-Length; chunked encoding is not supported");
    if (*size <= size_max) return true;
    return fault_set(fault, FAULT_TOO_LARGE, "",
                     "the upload exceeds the limit of %" G_GUINT64_FORMAT " bytes", size_max);
}

/* After a failure the rest is read and dropped, so that the client receives the response. */
static void write_buffer(void *data)
{
    struct inbound *inbound = data;
    if (inbound->transfer.fault.code != FAULT_NONE) return;
    transfer_yield(&inbound->transfer, inbound->writing->len);
    inbound->write(inbound, inbound->writing, inbound->is_last);
}

static void on_written(struct request *request, struct operation *operation);

static void advance(struct request *request)
{
    struct inbound *inbound = request->data;
    if (!inbound->ended && inbound->filling->len < BUFFER_BYTES) return;
    if (request->wait.operation != NULL) {
        request_suspend(request); /* until the disk has caught up */
        return;
    }
    GByteArray *full = inbound->filling;
    inbound->filling = g_byte_array_set_size(inbound->writing, 0);
    inbound->writing = full;
    inbound->is_last = inbound->ended;
    transfer_step(request, write_buffer, on_written);
    if (!inbound->ended) request_resume(request);
}

static void on_written(struct request *request, struct operation *operation)
{
    struct inbound *inbound = request->data;
    (void)operation;
    if (!inbound->is_last) advance(request);
    else if (inbound->transfer.fault.code == FAULT_NONE) inbound->received(request);
    else response_fault(request, &inbound->transfer.fault);
}

static void receive_chunk(struct request *request, const char *bytes, size_t size)
{
    struct inbound *inbound = request->data;
    if (size > 0) g_byte_array_append(inbound->filling, (const guint8 *)bytes, (guint)size);
    inbound->ended = size == 0;
    advance(request);
}

void inbound_begin(struct request *request)
{
    struct inbound *inbound = request->data;
    inbound->filling = g_byte_array_new();
    inbound->writing = g_byte_array_new();
    request->upload.sink = receive_chunk;
}

void inbound_clear(struct inbound *inbound)
{
    g_clear_pointer(&inbound->filling, g_byte_array_unref);
    g_clear_pointer(&inbound->writing, g_byte_array_unref);
}

/* ------------------------------------------------------------------ sending */

static void read_piece(void *data)
{
    struct outbound *outbound = data;
    if (outbound->piece == NULL) outbound->piece = g_malloc(TRANSFER_PIECE_BYTES);
    transfer_yield(&outbound->transfer, TRANSFER_PIECE_BYTES);
    ssize_t size =
        outbound->read(outbound, outbound->piece, TRANSFER_PIECE_BYTES, outbound->piece_at);
    outbound->piece_size = size > 0 ? size : -1;
}

static void on_piece(struct request *request, struct operation *operation)
{
    (void)operation;
    request_resume(request);
}

static ssize_t read_content(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct outbound *outbound = request->data;
    uint64_t at = outbound->start + position;
    if (request->disconnected || request->thread->closing) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (request->wait.operation != NULL) return 0;
    if (outbound->piece_size < 0) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (outbound->piece_size > 0 && outbound->piece_at == at) {
        size_t size = MIN(size_max, (size_t)outbound->piece_size);
        memcpy(out, outbound->piece, size);
        return (ssize_t)size;
    }
    if (outbound->try_read != NULL && !transfer_should_yield(&outbound->transfer)) {
        ssize_t size = outbound->try_read(outbound, out, size_max, at);
        if (size > 0) return size;
    }
    outbound->piece_at = at;
    transfer_step(request, read_piece, on_piece);
    request_suspend(request);
    return 0;
}

/* N of "bytes=N-", by which a download is resumed. HTTP lets a server ignore any other range. */
static uint64_t range_start(const char *range, uint64_t size)
{
    static const char unit[] = "bytes=";
    char *end = NULL;
    if (range == NULL || !g_str_has_prefix(range, unit)) return 0;
    uint64_t start = g_ascii_strtoull(range + strlen(unit), &end, 10);
    return strcmp(end, "-") == 0 && start < size ? start : 0;
}

void outbound_respond(struct request *request)
{
    struct outbound *outbound = request->data;
    uint64_t start = range_start(request_header(request, MHD_HTTP_HEADER_RANGE), outbound->size);
    outbound->start = start;
    struct MHD_Response *response = MHD_create_response_from_callback(
        outbound->size - start, TRANSFER_PIECE_BYTES, read_content, request, NULL);
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
    if (start > 0) {
        g_autofree char *range =
            g_strdup_printf("bytes %" G_GUINT64_FORMAT "-%" G_GUINT64_FORMAT "/%" G_GUINT64_FORMAT,
                            start, outbound->size - 1, outbound->size);
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_RANGE, range);
    }
    response_add_headers(request, response);
    request->response.streaming = !request->head;
    response_send(request, start > 0 ? MHD_HTTP_PARTIAL_CONTENT : MHD_HTTP_OK, response);
}

void outbound_clear(struct outbound *outbound)
{
    g_clear_pointer(&outbound->piece, g_free);
}
