/* blob_receive.c — the body of PUT /v1/blobs/{sum} goes to this server's disk: one buffer fills
 * while the other is written. The request is then forwarded to the leader without its body
 * (blob_replicate.c). */
#include "http/api/blobs/blob_transfer.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/request_input.h"
#include "http/response.h"
#include "lib/client/summed_file.h"
#include "lib/model/limits.h"
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#define BUFFER_BYTES (480u * 1024) /* plus one more read, still below a power of two */

struct upload {
    struct transfer transfer;
    uint64_t size, reserved;
    GByteArray *filling;
    bool ended; /* the whole body has arrived */
    /* Used by the step, in its thread: */
    GByteArray *writing;
    bool is_last, dry_run;
    char *part;
    struct summed_file *file;
};

static void drop_part(struct upload *upload)
{
    g_clear_pointer(&upload->file, summed_file_close);
    if (upload->part != NULL) unlink(upload->part);
    g_clear_pointer(&upload->part, g_free);
    blob_store_unreserve(upload->transfer.store, upload->reserved);
    upload->reserved = 0;
}

static void upload_clear(void *data)
{
    struct upload *upload = data;
    drop_part(upload);
    g_byte_array_unref(upload->filling);
    g_byte_array_unref(upload->writing);
}

static void commit_upload(struct upload *upload, GError **error)
{
    struct transfer *transfer = &upload->transfer;
    const char *sum = summed_file_sum(upload->file);
    if (strcmp(sum, transfer->sum) != 0) {
        fault_set(&transfer->fault, FAULT_INVALID, "/sha256",
                  "checksum mismatch: the SHA-256 of the body is %s", sum);
        return;
    }
    if (upload->dry_run) return;
    if (summed_file_sync(upload->file, error))
        blob_store_commit(transfer->store, upload->part, sum, upload->size, error);
}

/* After a failure the rest is read and dropped, so that the client receives the response. */
static void write_buffer(void *data)
{
    struct upload *upload = data;
    g_autoptr(GError) error = NULL;
    if (upload->transfer.fault.code != FAULT_NONE) return;
    if (upload->part == NULL) {
        upload->part = blob_store_temp_path(upload->transfer.store);
        upload->file = summed_file_open(upload->part, O_RDWR | O_CREAT | O_EXCL, &error);
    }
    const GByteArray *bytes = upload->writing;
    for (size_t at = 0; error == NULL && at < bytes->len; at += BLOB_PIECE_BYTES) {
        if (blob_store_should_throttle(upload->transfer.store)) g_usleep(BLOB_PAUSE_US);
        summed_file_append(upload->file, bytes->data + at, MIN(bytes->len - at, BLOB_PIECE_BYTES),
                           &error);
    }
    if (error == NULL && upload->is_last) commit_upload(upload, &error);
    if (error != NULL)
        fault_set(&upload->transfer.fault, FAULT_UNAVAILABLE, "", "%s", error->message);
    if (error != NULL || upload->is_last) drop_part(upload);
}

static void on_written(struct request *request, struct operation *operation);

static void advance(struct request *request)
{
    struct upload *upload = request->data;
    if (!upload->ended && upload->filling->len < BUFFER_BYTES) return;
    if (request->wait.operation != NULL) {
        request_suspend(request); /* until the disk has caught up */
        return;
    }
    GByteArray *full = upload->filling;
    upload->filling = g_byte_array_set_size(upload->writing, 0);
    upload->writing = full;
    upload->is_last = upload->ended;
    transfer_step(request, write_buffer, on_written);
    if (!upload->ended) request_resume(request);
}

static void on_written(struct request *request, struct operation *operation)
{
    struct upload *upload = request->data;
    (void)operation;
    if (!upload->is_last) {
        advance(request);
    } else if (upload->transfer.fault.code != FAULT_NONE) {
        response_fault(request, &upload->transfer.fault);
    } else {
        request->upload.stored_bytes = upload->size;
        request_clear_data(request);
        request_dispatch(request);
    }
}

static void receive_chunk(struct request *request, const char *bytes, size_t size)
{
    struct upload *upload = request->data;
    if (size > 0) g_byte_array_append(upload->filling, (const guint8 *)bytes, (guint)size);
    upload->ended = size == 0;
    advance(request);
}

bool blobs_receive(struct request *request, struct fault *fault)
{
    const char *length = request_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    uint64_t size = length != NULL ? g_ascii_strtoull(length, NULL, 10) : 0;
    if (request_header(request, MHD_HTTP_HEADER_TRANSFER_ENCODING) != NULL)
        return fault_set(
            fault, FAULT_INVALID, "",
            "a blob upload requires Content-Length; chunked encoding is not supported");
    if (size > LIMIT_ARTIFACT_BYTES)
        return fault_set(fault, FAULT_TOO_LARGE, "",
                         "the blob exceeds the limit of %" G_GUINT64_FORMAT " bytes",
                         LIMIT_ARTIFACT_BYTES);
    if (size == 0) return true;
    struct upload *upload =
        transfer_begin(request, BLOB_RECEIVE, request->arguments[0], sizeof *upload, fault);
    if (upload == NULL) return false;
    if (!target_flag(&request->target, "dry_run", &upload->dry_run, fault)) return false;
    if (!blob_store_reserve(upload->transfer.store, upload->transfer.sum, size, fault))
        return false;
    upload->size = upload->reserved = size;
    upload->filling = g_byte_array_new();
    upload->writing = g_byte_array_new();
    upload->transfer.clear = upload_clear;
    request->upload.sink = receive_chunk;
    return true;
}
