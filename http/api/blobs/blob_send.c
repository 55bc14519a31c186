/* blob_send.c — the bytes of a blob, from this server's disk to a node, another server or a backup.
 */
#include "http/api/blobs/blob_transfer.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/request_input.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "lib/model/spec/parameters.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

struct stream {
    struct transfer transfer;
    int file;
    uint64_t size, start;
    /* A piece that a step reads, because it was not in the page cache or is throttled. */
    char *piece;
    uint64_t piece_at;
    ssize_t piece_size; /* 0: there is none; -1: it could not be read */
};

static void stream_clear(void *data)
{
    struct stream *stream = data;
    if (stream->file >= 0) close(stream->file);
    g_free(stream->piece);
}

static void read_piece(void *data)
{
    struct stream *stream = data;
    if (blob_store_should_throttle(stream->transfer.store)) g_usleep(BLOB_PAUSE_US);
    if (stream->piece == NULL) stream->piece = g_malloc(BLOB_PIECE_BYTES);
    ssize_t size = pread(stream->file, stream->piece, BLOB_PIECE_BYTES, (off_t)stream->piece_at);
    stream->piece_size = size > 0 ? size : -1;
}

static void on_piece(struct request *request, struct operation *operation)
{
    (void)operation;
    request_resume(request);
}

static ssize_t read_content(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct stream *stream = request->data;
    uint64_t at = stream->start + position;
    if (request->disconnected || request->thread->closing) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (request->wait.operation != NULL) return 0;
    if (stream->piece_size < 0) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (stream->piece_size > 0 && stream->piece_at == at) {
        size_t size = MIN(size_max, (size_t)stream->piece_size);
        memcpy(out, stream->piece, size);
        return (ssize_t)size;
    }
    if (!blob_store_should_throttle(stream->transfer.store)) {
        ssize_t size =
            preadv2(stream->file, &(struct iovec){out, size_max}, 1, (off_t)at, RWF_NOWAIT);
        if (size > 0) return size;
    }
    stream->piece_at = at;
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

static void on_opened(struct request *request, struct operation *operation)
{
    struct stream *stream = request->data;
    (void)operation;
    if (stream->transfer.fault.code != FAULT_NONE) {
        response_fault(request, &stream->transfer.fault);
        return;
    }
    stream->start = range_start(request_header(request, MHD_HTTP_HEADER_RANGE), stream->size);
    struct MHD_Response *response = MHD_create_response_from_callback(
        stream->size - stream->start, BLOB_PIECE_BYTES, read_content, request, NULL);
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
    if (stream->start > 0) {
        g_autofree char *range =
            g_strdup_printf("bytes %" G_GUINT64_FORMAT "-%" G_GUINT64_FORMAT "/%" G_GUINT64_FORMAT,
                            stream->start, stream->size - 1, stream->size);
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_RANGE, range);
    }
    response_add_headers(request, response);
    request->response.streaming = !request->head;
    request_respond(request, stream->start > 0 ? MHD_HTTP_PARTIAL_CONTENT : MHD_HTTP_OK, response);
}

static void open_file(void *data)
{
    struct stream *stream = data;
    struct transfer *transfer = data;
    g_autofree char *path = blob_store_path(transfer->store, transfer->sum);
    struct stat status;
    if (blob_store_is_damaged(transfer->store, transfer->sum)) {
        fault_set(&transfer->fault, FAULT_NOT_FOUND, "", "blob %s is damaged on this server",
                  transfer->sum);
        return;
    }
    transfer->clear = stream_clear;
    stream->file = open(path, O_RDONLY | O_CLOEXEC);
    if (stream->file >= 0 && fstat(stream->file, &status) == 0)
        stream->size = (uint64_t)status.st_size;
    else if (errno == ENOENT)
        fault_set(&transfer->fault, FAULT_NOT_FOUND, "", "blob %s not found on this server",
                  transfer->sum);
    else
        fault_set(&transfer->fault, FAULT_UNAVAILABLE, "", "cannot open the blob: %s",
                  g_strerror(errno));
}

static void send_blob(struct request *request, const char *sum)
{
    struct fault fault;
    if (transfer_begin(request, BLOB_SEND, sum, sizeof(struct stream), &fault) == NULL)
        response_fault(request, &fault);
    else transfer_step(request, open_file, on_opened);
}

void blobs_content(struct request *request)
{
    send_blob(request, request->arguments[0]);
}

static bool names_blob(const struct child_record *child, const struct spec *stored, const char *sum)
{
    if (child->rare->n_parameters == 0)
        return stored->blobs != NULL && g_strv_contains((const char *const *)stored->blobs, sum);
    message_autofree Brood__ChildSpec *spec = spec_unpack(stored);
    EACH_REPEATED (const Brood__Artifact, artifact, spec, artifacts)
        if (g_strcmp0(parameters_blob(spec, artifact, PARAMETERS_OF(child->rare)), sum) == 0)
            return true;
    return false;
}

/* A node's stolen credentials must not expose the programs of other nodes. */
void agents_blob(struct request *request)
{
    const char *node = request->arguments[0], *sum = request->arguments[1];
    g_autoptr(GPtrArray) children = state_assigned(request_read_lock(request), node, 0);
    request_read_unlock(request);
    EACH_POINTER (const struct child_record, child, children) {
        if (!names_blob(child, child->spec, sum) &&
            !names_blob(child, child_assigned_spec(child), sum))
            continue;
        send_blob(request, sum);
        return;
    }
    response_problem(request, FAULT_NOT_FOUND, "", "no child on this node uses that blob");
}
