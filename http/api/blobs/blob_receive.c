/* blob_receive.c — the body of PUT /v1/blobs/{sum} goes to this server's disk. The request is
 * then forwarded to the leader without its body (blob_replicate.c). */
#include "http/api/handlers.h"
#include "http/handling/request_flow.h"
#include "http/handling/transfer_body.h"
#include "lib/client/summed_file.h"
#include "lib/model/limits.h"
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

struct upload {
    struct inbound inbound;
    uint64_t size, reserved;
    /* Used by the step, in its thread: */
    bool dry_run;
    char *part;
    struct summed_file *file;
};

static void drop_part(struct upload *upload)
{
    g_clear_pointer(&upload->file, summed_file_close);
    if (upload->part != NULL) unlink(upload->part);
    g_clear_pointer(&upload->part, g_free);
    blob_store_unreserve(upload->inbound.transfer.store, upload->reserved);
    upload->reserved = 0;
}

static void upload_clear(void *data)
{
    struct upload *upload = data;
    drop_part(upload);
    inbound_clear(&upload->inbound);
}

static void commit_upload(struct upload *upload, GError **error)
{
    struct transfer *transfer = &upload->inbound.transfer;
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

static void write_buffer(void *data, const GByteArray *bytes, bool is_last)
{
    struct upload *upload = data;
    g_autoptr(GError) error = NULL;
    if (upload->part == NULL) {
        upload->part = blob_store_temp_path(upload->inbound.transfer.store);
        upload->file = summed_file_open(upload->part, O_RDWR | O_CREAT | O_EXCL, &error);
    }
    for (size_t at = 0; error == NULL && at < bytes->len; at += BLOB_PIECE_BYTES) {
        if (blob_store_should_throttle(upload->inbound.transfer.store)) g_usleep(BLOB_PAUSE_US);
        summed_file_append(upload->file, bytes->data + at, MIN(bytes->len - at, BLOB_PIECE_BYTES),
                           &error);
    }
    if (error == NULL && is_last) commit_upload(upload, &error);
    if (error != NULL)
        fault_set(&upload->inbound.transfer.fault, FAULT_UNAVAILABLE, "", "%s", error->message);
    if (error != NULL || is_last) drop_part(upload);
}

static void on_received(struct request *request)
{
    const struct upload *upload = request->data;
    request->upload.stored_bytes = upload->size;
    request_clear_data(request);
    request_dispatch(request);
}

bool blobs_receive(struct request *request, struct fault *fault)
{
    uint64_t size;
    if (!inbound_read_size(request, LIMIT_ARTIFACT_BYTES, &size, fault)) return false;
    if (size == 0) return true;
    struct upload *upload =
        transfer_begin(request, BLOB_RECEIVE, request->arguments[0], sizeof *upload, fault);
    if (upload == NULL) return false;
    if (!target_flag(&request->target, "dry_run", &upload->dry_run, fault)) return false;
    if (!blob_store_reserve(upload->inbound.transfer.store, upload->inbound.transfer.sum, size,
                            fault))
        return false;
    upload->size = upload->reserved = size;
    upload->inbound.write = write_buffer;
    upload->inbound.received = on_received;
    upload->inbound.transfer.clear = upload_clear;
    inbound_begin(request);
    return true;
}
