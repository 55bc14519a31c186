/* blobs.c — the records of blobs. Their content is transferred by http/api/blobs/. */
#include "raft_fsm/store/blobs.h"
#include "controlplane/blobs/blob_store.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"

static char *render(const struct state *state, const Brood__Blob *blob)
{
    Brood__Blob shown = *blob;
    MESSAGE_SET(&shown, used, state_uses_blob(state, blob->sha256));
    return json_encode_text(&shown.base, NULL);
}

void blobs_list(struct request *request)
{
    struct list list;
    bool missing = false;
    if (!request_flag(request, "missing", &missing)) return;
    if (!list_open(&list, request)) return;
    const struct state *state = request_read_lock(request);
    for (const Brood__Blob *blob = state_next_blob(state, list.after);
         blob != NULL && list_has_capacity(&list); blob = state_next_blob(state, blob->sha256)) {
        if (missing && blob_store_has(request->thread->server->blobs, blob->sha256)) continue;
        list_add(&list, blob->sha256, render(state, blob));
    }
    request_read_unlock(request);
    list_respond(&list);
}

void blobs_respond(struct request *request, unsigned status)
{
    const struct state *state = request_read_lock(request);
    const Brood__Blob *blob = state_blob(state, request->arguments[0]);
    char *text = blob != NULL ? render(state, blob) : NULL;
    request->response.etag = blob != NULL ? blob->modify_index : 0;
    request_read_unlock(request);
    if (text != NULL) response_json(request, status, text);
    else response_problem(request, FAULT_NOT_FOUND, "", "blob %s not found", request->arguments[0]);
}

void blobs_get(struct request *request)
{
    blobs_respond(request, MHD_HTTP_OK);
}

void blobs_delete(struct request *request)
{
    Brood__DeleteBlob command = BROOD__DELETE_BLOB__INIT;
    if (!request_check_empty(request)) return;
    if (!request_condition(request, &command.condition)) return;
    command.sha256 = (char *)request->arguments[0];
    request_write(request, COMMAND(DELETE_BLOB, .delete_blob = &command), response_deleted);
}
