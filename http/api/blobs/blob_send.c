/* blob_send.c — the bytes of a blob, from this server's disk to a node, another server or a backup.
 */
#include "http/api/handlers.h"
#include "http/core/response.h"
#include "http/handling/transfer_body.h"
#include "lib/base/message.h"
#include "lib/model/spec/parameters.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

struct stream {
    struct outbound outbound;
    int file;
};

static void stream_clear(void *data)
{
    struct stream *stream = data;
    if (stream->file >= 0) close(stream->file);
    outbound_clear(&stream->outbound);
}

static ssize_t read_piece(void *data, char *out, size_t size_max, uint64_t offset)
{
    const struct stream *stream = data;
    if (blob_store_should_throttle(stream->outbound.transfer.store)) g_usleep(BLOB_PAUSE_US);
    return pread(stream->file, out, size_max, (off_t)offset);
}

/* Succeeds if the piece is in the page cache, and is not throttled. */
static ssize_t try_read_piece(void *data, char *out, size_t size_max, uint64_t offset)
{
    const struct stream *stream = data;
    if (blob_store_should_throttle(stream->outbound.transfer.store)) return 0;
    ssize_t size =
        preadv2(stream->file, &(struct iovec){out, size_max}, 1, (off_t)offset, RWF_NOWAIT);
    return MAX(size, 0);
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
    stream->outbound.read = read_piece;
    stream->outbound.try_read = try_read_piece;
    stream->file = open(path, O_RDONLY | O_CLOEXEC);
    if (stream->file >= 0 && fstat(stream->file, &status) == 0)
        stream->outbound.size = (uint64_t)status.st_size;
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
    else transfer_try(request, open_file, outbound_respond);
}

void blobs_content(struct request *request)
{
    send_blob(request, request->arguments[0]);
}

static bool names_blob(const struct child_record *child, const struct spec *stored, const char *sum)
{
    if (child->rare->n_parameters == 0)
        return stored->rare->blobs != NULL &&
               g_strv_contains((const char *const *)stored->rare->blobs, sum);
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
