/* blobs.c — lists, sends and deletes blobs. They are pushed by objects/blob_push.c. */
#include "raft_fsm/store/blobs.h"
#include "http/api/handlers.h"
#include "http/api/objects/object_transfer.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/downloads.h"

static char *render(const struct state *state, const Brood__Blob *blob)
{
    Brood__Blob shown = *blob;
    MESSAGE_SET(&shown, used, state_uses_blob(state, blob->sha256));
    return json_encode_text(&shown.base, NULL);
}

void blobs_list(struct request *request)
{
    struct list list;
    if (!list_open(&list, request)) return;
    const struct state *state = request_read_lock(request);
    for (const Brood__Blob *blob = state_next_blob(state, list.after);
         blob != NULL && list_has_capacity(&list); blob = state_next_blob(state, blob->sha256))
        list_add(&list, blob->sha256, render(state, blob));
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

static void send_blob(struct request *request, const char *sum)
{
    const Brood__Blob *blob = state_blob(request_read_lock(request), sum);
    const struct object_name name =
        object_name_of(sum, BLOB_FILES_ID, blob != NULL ? blob->object_id : 0);
    request_read_unlock(request);
    if (blob != NULL) object_send_blob(request, &name);
    else response_problem(request, FAULT_NOT_FOUND, "", "blob %s not found", sum);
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
    if (spec->image != NULL && g_str_equal(spec->image->blob, sum)) return true;
    EACH_REPEATED (const Brood__Artifact, artifact, spec, artifacts)
        if (g_strcmp0(parameters_blob(spec, artifact, PARAMETERS_OF(child->rare)), sum) == 0)
            return true;
    return false;
}

/* A node's stolen credentials must not expose the programs of other nodes. */
void agents_blob(struct request *request)
{
    const char *node = request->arguments[0], *sum = request->arguments[1];
    const struct state *state = request_read_lock(request);
    const struct node_record *record = state_node(state, node);
    bool is_needed = record != NULL && state_node_downloads_blob(state, record, sum);
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    request_read_unlock(request);
    EACH_POINTER (const struct child_record, child, children) {
        if (is_needed) break;
        is_needed = names_blob(child, child->spec, sum) ||
                    names_blob(child, child_assigned_spec(child), sum);
    }
    if (is_needed) send_blob(request, sum);
    else response_problem(request, FAULT_NOT_FOUND, "", "no child on this node uses that blob");
}
