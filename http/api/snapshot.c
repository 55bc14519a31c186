/* snapshot.c — downloads a snapshot of the whole state. The file is encoded while it is sent, so it
 * is never in memory as a whole, and other requests are served between its pieces. */
#include "controlplane/objects/object_pins.h"
#include "controlplane/objects/object_store.h"
#include "controlplane/recovery_key.h"
#include "http/api/handlers.h"
#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "raft_fsm/snapshot/snapshot_file.h"

#include <string.h>

#define PIECE_BYTES ((size_t)16 * 1024) /* other requests wait while a piece is encoded */

struct download {
    struct snapshot_file *file;
    GByteArray *piece;
    size_t sent; /* of the piece */
    bool over;
    struct object_pins *pins; /* NULL: the client wants no objects */
    uint64_t holder, index;
};

/* The client learns the index only from the whole file. */
static bool renew_pin(const struct download *download, uint64_t duration_ms)
{
    return download->pins == NULL ||
           object_pins_renew(download->pins, download->holder, download->index, duration_ms,
                             clock_boot_ms());
}

static void encode_piece(struct download *download)
{
    g_byte_array_set_size(download->piece, 0);
    download->sent = 0;
    download->over = !snapshot_file_write(download->file, download->piece, PIECE_BYTES);
    renew_pin(download, OBJECT_PIN_MS);
    if (download->over && download->pins != NULL)
        object_pins_narrow(download->pins, download->holder, download->index,
                           snapshot_file_take_object_ids(download->file));
}

static ssize_t read_snapshot(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct download *download = request->data;
    (void)position;

    if (request->disconnected || request->thread->closing) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (download->sent == download->piece->len) {
        if (download->over) return MHD_CONTENT_READER_END_OF_STREAM;
        encode_piece(download);
    }
    size_t size = MIN(size_max, download->piece->len - download->sent);
    memcpy(out, download->piece->data + download->sent, size);
    download->sent += size;
    return (ssize_t)size;
}

static void free_download(void *data)
{
    struct download *download = data;
    if (!download->over) renew_pin(download, 0);
    snapshot_file_free(download->file);
    g_byte_array_unref(download->piece);
    g_free(download);
}

/* False after responding with a problem. A secret may be a credential for anything, this cluster
 * included, so the right `backup` alone never yields one. */
static bool may_show_secrets(struct request *request, bool requested)
{
    const Brood__Token *token = request->caller.rules;
    if (!token_allows_all(token, BROOD__RULE__RIGHT__ADMIN)) {
        struct fault fault;
        token_lacks(token, BROOD__RULE__RIGHT__ADMIN,
                    "a snapshot that contains unencrypted secrets", NULL, &fault);
        return auth_refuse(request, &fault);
    }
    if (requested) return true;
    return response_problem(request, FAULT_CONFLICT, "/plain_secrets",
                            "the snapshot would expose unencrypted secrets that were set without "
                            "--secrets-key-file; give the servers a key and run 'brood secret "
                            "reseal', or save the snapshot anyway with --plain-secrets or "
                            "?plain_secrets");
}

void snapshot_get(struct request *request)
{
    const struct http_options *options = &request->thread->server->options;
    struct snapshot_origin origin = {
        .version = options->version, .server_id = options->server_id, .at_ms = clock_wall_ms()};
    bool plain_secrets = false;
    if (!request_flag(request, "plain_secrets", &plain_secrets)) return;
    uint64_t holder = OBJECT_PIN_OWN_HOLDER;
    if (!request_number(request, "holder", OBJECT_PIN_OWN_HOLDER + 1, UINT32_MAX, &holder)) return;

    const struct state *state = request_read_lock(request);
    struct snapshot *snapshot = snapshot_take(state);
    uint64_t index = state_index(state);
    request_read_unlock(request);
    if (snapshot_has_plain_secrets(snapshot) && !may_show_secrets(request, plain_secrets)) {
        snapshot_free(snapshot);
        return;
    }
    g_autoptr(GBytes) keys =
        recovery_key_wrap(snapshot_recovery_key(snapshot), options->secret_keys);
    origin.wrapped_keys = keys;
    struct download *download = g_new0(struct download, 1);
    download->file = snapshot_file_new(snapshot, &origin);
    download->piece = g_byte_array_sized_new(PIECE_BYTES * 2);
    request_set_data(request, download, free_download);
    download->holder = holder;
    download->index = index;
    if (holder != OBJECT_PIN_OWN_HOLDER)
        download->pins = object_store_pins(request->thread->server->objects);
    if (!renew_pin(download, OBJECT_PIN_MS)) {
        response_problem(request, FAULT_CONFLICT, "", "too many backups are in progress");
        return;
    }
    request_hold_response(request, UINT64_MAX); /* it keeps a whole version of the state alive */
    response_stream(request, "application/octet-stream", PIECE_BYTES, read_snapshot);
    MHD_add_response_header(request->response.handle, MHD_HTTP_HEADER_CONTENT_DISPOSITION,
                            "attachment; filename=\"brood.snapshot\"");
}
