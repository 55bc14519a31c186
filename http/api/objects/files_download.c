/* files_download.c — sends one version of a child's data as an archive. Its size is not known in
 * advance, so after a failure the connection is closed without the last chunk. */
#include "http/api/handlers.h"
#include "http/api/objects/archive_transfer.h"
#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include <string.h>

struct download {
    struct archive_transfer transfer;
    char piece[TRANSFER_PIECE_BYTES];
    size_t size, sent; /* of the piece */
    bool is_last;
};

static void read_piece(void *data)
{
    struct download *download = data;
    download->size = download->sent = 0;
    while (download->size < sizeof download->piece && !download->is_last) {
        g_autoptr(GError) error = NULL;
        ssize_t count =
            version_archive_read(download->transfer.archive, download->piece + download->size,
                                 sizeof download->piece - download->size, &error);
        if (count < 0) {
            archive_transfer_fail(&download->transfer, error);
            return;
        }
        download->size += (size_t)count;
        download->is_last = count == 0;
    }
}

static void on_piece(struct request *request, struct operation *operation)
{
    const struct transfer *transfer = request->data;
    (void)operation;
    if (transfer->fault.code != FAULT_NONE)
        g_warning("a download was aborted: %s", transfer->fault.detail);
    request_resume(request);
}

static ssize_t read_content(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct download *download = request->data;
    const struct transfer *transfer = request->data;
    (void)position;
    if (request->disconnected || request->thread->closing) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (request->wait.operation == NULL) {
        if (transfer->fault.code != FAULT_NONE) return MHD_CONTENT_READER_END_WITH_ERROR;
        size_t size = MIN(size_max, download->size - download->sent);
        memcpy(out, download->piece + download->sent, size);
        download->sent += size;
        if (size > 0) return (ssize_t)size;
        if (download->is_last) return MHD_CONTENT_READER_END_OF_STREAM;
        transfer_step(request, read_piece, on_piece);
    }
    request_suspend(request);
    return 0;
}

/* The first piece precedes the status, so that most failures get a problem document. */
static void read_first_piece(void *data)
{
    const struct transfer *transfer = data;
    archive_transfer_load(data);
    if (transfer->fault.code == FAULT_NONE) read_piece(data);
}

static void on_first_piece(struct request *request)
{
    const struct download *download = request->data;
    if (!auth_check_again(request)) return;
    request->response.etag = download->transfer.version.number;
    response_stream(request, "application/zstd", sizeof download->piece, read_content);
}

static void on_selected(struct request *request)
{
    transfer_try(request, read_first_piece, on_first_piece);
}

void files_get(struct request *request)
{
    uint64_t number = 0;
    struct fault fault;
    if (!request_number(request, "version", 1, INT64_MAX, &number)) return;
    if (archive_transfer_begin(request, sizeof(struct download), archive_transfer_clear, &fault) ==
        NULL)
        response_fault(request, &fault);
    else archive_transfer_select(request, request->arguments[0], number, on_selected);
}
