/* blob_push.c — the leader stores the body of PUT /v1/blobs/{sum} as an object, and then enters the
 * blob into the state. A request without a body succeeds if the store still has the content. */
#include "http/api/handlers.h"
#include "http/api/objects/object_transfer.h"
#include "http/auth/auth.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "http/handling/request_write.h"
#include "http/handling/transfer_body.h"
#include "lib/base/error.h"
#include "lib/base/hex.h"
#include "lib/base/message.h"
#include "lib/model/spec/artifact.h"
#include "raft_fsm/store/blobs.h"
#include <gnutls/crypto.h>
#include <inttypes.h>

struct push {
    struct inbound inbound;
    struct object_store *store;
    struct object_name name;      /* its `child` is the checksum */
    uint64_t size;                /* of the body so far */
    uint64_t room_bytes;          /* see find_room */
    gnutls_hash_hd_t checksum;    /* likewise; NULL: there is no body */
    struct object_upload *upload; /* NULL in a dry run */
};

static void push_clear(void *data)
{
    struct push *push = data;
    object_upload_close(push->upload);
    if (push->checksum != NULL) gnutls_hash_deinit(push->checksum, NULL);
    inbound_clear(&push->inbound);
}

static struct push *push_begin(struct request *request, struct fault *fault)
{
    if (!sha256_check(request->arguments[0], "/sha256", fault)) return NULL;
    struct push *push = transfer_begin(request, BLOB_RECEIVE, sizeof *push, fault);
    if (push == NULL) return NULL;
    push->inbound.transfer.clear = push_clear;
    push->inbound.transfer.is_background = true;
    push->store = request->thread->server->objects;
    push->name = object_name_of(request->arguments[0], BLOB_FILES_ID, 0);
    return push;
}

static void on_entered(struct request *request, struct apply_result *result)
{
    if (request->dry_run)
        response_action(request, MHD_HTTP_OK, result->created ? "create" : "none");
    else blobs_respond(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK);
}

static void enter(struct request *request)
{
    struct push *push = request->data;
    Brood__PutBlob put = BROOD__PUT_BLOB__INIT;
    put.sha256 = push->name.child;
    put.size_bytes = push->size;
    if (push->size > 0)
        MESSAGE_SET(&put, object_id, request->dry_run ? INT64_MAX : object_upload_id(push->upload));
    request_write(request, COMMAND(PUT_BLOB, .put_blob = &put), on_entered);
}

/* ------------------------------------------------------------------ without a body */

static void verify_object(void *data)
{
    struct push *push = data;
    g_autoptr(GError) error = NULL;
    object_close(object_store_read(push->store, &push->name, &error));
    if (error != NULL)
        fault_set(&push->inbound.transfer.fault, FAULT_NOT_FOUND, "",
                  "%s; send the blob's content in the request body", error->message);
}

void blobs_put(struct request *request)
{
    struct fault fault;
    struct push *push = push_begin(request, &fault);
    if (push == NULL) {
        response_fault(request, &fault);
        return;
    }
    const Brood__Blob *known = state_blob(request_read_lock(request), push->name.child);
    if (known != NULL) push->name.id = known->object_id;
    request_read_unlock(request);
    if (known != NULL) transfer_try(request, verify_object, enter);
    else enter(request); /* the command says what is missing */
}

/* ------------------------------------------------------------------ with a body */

/* The size that the body may have under the servers' --blob-store-size. */
static uint64_t find_room(struct request *request)
{
    uint64_t max_bytes = request->thread->server->options.blob_bytes_max;
    const struct state *state = request_read_lock(request);
    const Brood__Blob *known = state_blob(state, request->arguments[0]);
    uint64_t bytes = max_bytes - MIN(max_bytes, state_blob_bytes(state));
    if (known != NULL) bytes = MAX(bytes, known->size_bytes);
    request_read_unlock(request);
    return bytes;
}

static bool check_size(uint64_t size, uint64_t room_bytes, struct fault *fault)
{
    if (size > LIMIT_ARTIFACT_BYTES)
        return fault_set(fault, FAULT_TOO_LARGE, "",
                         "the upload exceeds the limit of %" PRIu64 " bytes", LIMIT_ARTIFACT_BYTES);
    if (size <= room_bytes) return true;
    return fault_set(fault, FAULT_LIMIT, "",
                     "there is no space for %" PRIu64 " more bytes under the servers' "
                     "--blob-store-size; 'brood artifact ls' shows which blobs can be deleted",
                     size);
}

static bool check_content(struct push *push, struct fault *fault)
{
    uint8_t digest[SHA256_DIGITS / 2];
    char sum[SHA256_DIGITS + 1];
    gnutls_hash_output(push->checksum, digest);
    if (g_str_equal(hex_encode(sum, digest, sizeof digest), push->name.child)) return true;
    return fault_set(fault, FAULT_INVALID, "/sha256",
                     "checksum mismatch: the SHA-256 of the body is %s", sum);
}

static bool store_bytes(struct push *push, const GByteArray *bytes, bool is_last,
                        struct fault *fault)
{
    push->size += bytes->len;
    gnutls_hash(push->checksum, bytes->data, bytes->len);
    if (!check_size(push->size, push->room_bytes, fault)) return false;
    if (is_last && !check_content(push, fault)) return false;
    if (push->upload == NULL) return true;
    g_autoptr(GError) error = NULL;
    object_upload_write(push->upload, bytes->data, bytes->len, &error);
    if (error == NULL && is_last) object_upload_finish(push->upload, &error);
    if (error == NULL) return true;
    /* That includes a full disk, on which old backups may be about to give way. */
    return fault_set(fault, FAULT_UNAVAILABLE, "", "cannot store the blob: %s", error->message);
}

static void write_content(void *data, const GByteArray *bytes, bool is_last)
{
    struct push *push = data;
    if (!store_bytes(push, bytes, is_last, &push->inbound.transfer.fault))
        g_clear_pointer(&push->upload, object_upload_close);
}

static void on_received(struct request *request)
{
    const struct push *push = request->data;
    struct fault fault;
    if (!auth_check_again(request)) return; /* a body takes time */
    if (check_size(push->size, find_room(request), &fault)) enter(request);
    else response_fault(request, &fault);
}

/* A follower relays the body in chunks, so its size may be unknown until its end. */
bool blobs_receive(struct request *request, struct fault *fault)
{
    const char *length = request_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    uint64_t size = length != NULL ? g_ascii_strtoull(length, NULL, 10) : 0;
    if (size == 0 && request_header(request, MHD_HTTP_HEADER_TRANSFER_ENCODING) == NULL)
        return true;
    uint64_t room_bytes = find_room(request);
    if (!check_size(size, room_bytes, fault)) return false;
    if (!target_flag(&request->target, "dry_run", &request->dry_run, fault)) return false;
    if (!target_flag(&request->target, "redirect", &request->redirect, fault)) return false;
    if (forward_unless_leader(request)) return true;
    struct push *push = push_begin(request, fault);
    if (push == NULL) return false;
    g_autoptr(GError) error = NULL;
    if (!request->dry_run)
        push->upload = object_upload_open_blob(push->store, push->name.child, &error);
    if (error != NULL) return object_fault_set(fault, error);
    if (gnutls_hash_init(&push->checksum, GNUTLS_DIG_SHA256) != 0) abort(); /* out of memory */
    push->room_bytes = room_bytes;
    push->inbound.write = write_content;
    push->inbound.received = on_received;
    inbound_begin(request);
    return true;
}
