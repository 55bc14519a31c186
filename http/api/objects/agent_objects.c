/* agent_objects.c — an agent saves the files of children, and fetches them for a restore.
 *
 * The body of a save is a line with a CommitSaves in JSON, and then the objects in that order. */
#include "http/api/handlers.h"
#include "http/api/objects/object_transfer.h"
#include "http/auth/auth.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "http/handling/request_write.h"
#include "http/handling/transfer_body.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/files.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"

/* ------------------------------------------------------------------ saving */

struct saves {
    struct inbound inbound;
    struct controlplane *plane;
    struct object_store *store;
    char *node;
    uint64_t body_bytes;
    bool is_dry_run;
    Brood__CommitSaves *all;         /* NULL until its line has arrived */
    Brood__SaveResponses *responses; /* those of the saves that may be committed are still NULL */
    struct object_upload *upload;    /* of these saves; NULL if there are none */
    size_t position, part_count;     /* of the next save, and of the parts that have begun */
    uint64_t left_bytes;             /* of the object that is arriving */
};

static void saves_clear(void *data)
{
    struct saves *saves = data;
    object_upload_close(saves->upload);
    message_free(saves->all);
    message_free(saves->responses);
    g_free(saves->node);
    inbound_clear(&saves->inbound);
}

static bool check_saves(const Brood__CommitSaves *all, uint64_t object_bytes, struct fault *fault)
{
    if (all->n_saves == 0 || all->n_saves > LIMIT_BUNDLE_SAVES)
        return fault_set(fault, FAULT_INVALID, "/saves", "a request has 1 to %d saves",
                         LIMIT_BUNDLE_SAVES);
    if (all->n_saves > 1 && object_bytes > LIMIT_BUNDLE_BYTES)
        return fault_set(fault, FAULT_TOO_LARGE, "/saves",
                         "the objects of several saves exceed %u bytes", LIMIT_BUNDLE_BYTES);
    EACH_REPEATED (const Brood__CommitSave, save, all, saves) {
        if (save->name == NULL || !child_name_is_valid(save->name))
            return fault_set(fault, FAULT_INVALID, "/saves", "a child's name is invalid");
        if (MAX(MAX(save->files_id, save->copy_epoch), save->epoch) > LIMIT_INDEX ||
            save->size_bytes > LIMIT_FILES_BYTES ||
            MAX(save->bytes, save->whole_bytes) > 2 * LIMIT_FILES_BYTES)
            return fault_set(fault, FAULT_INVALID, "/saves", "a number is out of range");
        if (save->object_bytes > object_bytes)
            return fault_set(fault, FAULT_INVALID, "/saves", "the body lacks an object");
        object_bytes -= save->object_bytes;
    }
    return object_bytes == 0 ||
           fault_set(fault, FAULT_INVALID, "/saves", "the body continues after the objects");
}

/* What a recovered cluster needs to adopt the version. With the read lock; for message_free. */
static Brood__FilesCopy *describe_copy(const struct state *state, const Brood__CommitSave *commit)
{
    uint64_t epoch = commit->epoch;
    Brood__FilesVersion version = BROOD__FILES_VERSION__INIT;
    Brood__FilesCopy copy = BROOD__FILES_COPY__INIT;
    version.number = commit->after + 1;
    version.saved_at = clock_wall_ms();
    version.size_bytes = commit->size_bytes;
    Brood__ChainLink own = BROOD__CHAIN_LINK__INIT, *link = &own;
    own.parent_id = commit->parent_id;
    own.bytes = commit->bytes;
    own.whole_bytes = commit->whole_bytes;
    copy.links = &link;
    copy.n_links = 1;
    copy.name = commit->name;
    copy.files_id = commit->files_id;
    copy.copy_epoch = commit->copy_epoch;
    copy.version = &version;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, commit->name);
    if (child != NULL) {
        version.release = child_release_label(state, child).number;
        MESSAGE_BORROW(&copy, parameters, child->rare);
        if (child->rare->key_number != 0) MESSAGE_SET(&copy, key_number, child->rare->key_number);
        if (child->is_worker) MESSAGE_SET(&copy, key_index, child->create_index);
        if (epoch == 0) epoch = child->epoch;
    }
    if (epoch != 0) MESSAGE_SET(&copy, epoch, epoch);
    return message_copy(&copy.base);
}

/* Answers the saves that would be refused, and returns the headers of the others. */
static GPtrArray *judge_saves(struct saves *saves, const struct state *state)
{
    GPtrArray *copies = g_ptr_array_new_with_free_func(message_free);
    saves->responses = message_new(&brood__save_responses__descriptor);
    EACH_REPEATED (const Brood__CommitSave, save, saves->all, saves) {
        Brood__SaveResponse *response = NULL;
        /* A deposed leader would call a copy fenced only because it has never heard of it. */
        if (save->copy_epoch > state_index(state))
            response = files_defer_save("the server has not heard of this copy yet");
        else response = files_check_save(state, saves->node, save);
        if (response == NULL && saves->is_dry_run)
            response = message_new(&brood__save_response__descriptor);
        if (response == NULL) g_ptr_array_add(copies, describe_copy(state, save));
        MESSAGE_APPEND(saves->responses, responses, response);
    }
    return copies;
}

/* Returns the size of the line, with its end. */
static size_t begin_saves(struct saves *saves, const GByteArray *bytes, GError **error)
{
    struct fault *fault = &saves->inbound.transfer.fault;
    const uint8_t *end = bytes->len > 0 ? memchr(bytes->data, '\n', bytes->len) : NULL;
    size_t size = end != NULL ? (size_t)(end + 1 - bytes->data) : bytes->len;
    saves->all = (void *)json_decode_tolerant(&brood__commit_saves__descriptor,
                                              size > 0 ? (char *)bytes->data : "", size, fault);
    if (saves->all == NULL || !check_saves(saves->all, saves->body_bytes - size, fault))
        return size;
    g_autoptr(GPtrArray) copies = judge_saves(saves, shared_state_read(saves->plane->state));
    shared_state_done(saves->plane->state);
    if (copies->len > 0)
        saves->upload = object_upload_open_saves(saves->store, (Brood__FilesCopy **)copies->pdata,
                                                 copies->len, saves->body_bytes - size, error);
    return size;
}

/* The objects of the saves that have been answered are dropped. */
static bool write_objects(struct saves *saves, const uint8_t *bytes, size_t size, GError **error)
{
    while (size > 0) {
        if (saves->left_bytes == 0) {
            saves->left_bytes = saves->all->saves[saves->position]->object_bytes;
            bool is_wanted = saves->responses->responses[saves->position++] == NULL;
            if (is_wanted && saves->part_count++ > 0 && !object_upload_next(saves->upload, error))
                return false;
        }
        size_t part = (size_t)MIN(size, saves->left_bytes);
        if (saves->responses->responses[saves->position - 1] == NULL &&
            !object_upload_write(saves->upload, bytes, part, error))
            return false;
        saves->left_bytes -= part;
        bytes += part;
        size -= part;
    }
    return true;
}

static void write_body(void *data, const GByteArray *bytes, bool is_last)
{
    struct saves *saves = data;
    g_autoptr(GError) error = NULL;
    size_t start = saves->all == NULL ? begin_saves(saves, bytes, &error) : 0;
    if (saves->upload != NULL && bytes->len > start)
        write_objects(saves, bytes->data + start, bytes->len - start, &error);
    if (saves->upload != NULL && error == NULL && is_last)
        object_upload_finish(saves->upload, &error);
    if (error == NULL) return;
    enum fault_code code = error_is(error, ERROR_TOO_LARGE) ? FAULT_TOO_LARGE : FAULT_UNAVAILABLE;
    fault_set(&saves->inbound.transfer.fault, code, "", "%s", error->message);
    g_clear_pointer(&saves->upload, object_upload_close);
}

static void on_committed(struct request *request, struct apply_result *result)
{
    const struct saves *saves = request->data;
    object_upload_end_turn(saves->upload);
    size_t committed = 0;
    for (size_t i = 0; i < saves->all->n_saves; i++) {
        Brood__SaveResponse **response = &saves->responses->responses[i];
        if (*response != NULL) continue;
        /* A request that is repeated with its idempotency key has no result. */
        if (result->saves == NULL) *response = files_defer_save("the request was repeated");
        else *response = message_copy(&result->saves->responses[committed++]->base);
    }
    response_message(request, MHD_HTTP_OK, &saves->responses->base);
}

void agents_save(struct request *request)
{
    struct saves *saves = request->data;
    if (!auth_check_again(request)) return; /* a body takes time */
    if (saves->upload == NULL) {
        response_message(request, MHD_HTTP_OK, &saves->responses->base);
        return;
    }
    g_autoptr(GPtrArray) stored = g_ptr_array_new();
    for (size_t i = 0, position = 0; i < saves->all->n_saves; i++) {
        if (saves->responses->responses[i] != NULL) continue;
        const char *refusal = object_upload_refusal(saves->upload, position++);
        if (refusal != NULL) saves->responses->responses[i] = files_defer_save(refusal);
        else g_ptr_array_add(stored, saves->all->saves[i]);
    }
    Brood__CommitSaves commit = BROOD__COMMIT_SAVES__INIT;
    commit.node = saves->node;
    MESSAGE_SET(&commit, object_id, object_upload_id(saves->upload));
    MESSAGE_BORROW_ARRAY(&commit, saves, stored);
    request_write(request, COMMAND(COMMIT_SAVES, .commit_saves = &commit), on_committed);
}

/* The body is not kept, so the request cannot be forwarded. */
static bool redirect_to_leader(struct request *request, struct fault *fault)
{
    if (request->caller.proxied || request->forwarded)
        return fault_set(fault, FAULT_NO_LEADER, "", "only the leader accepts saves");
    request->redirect = request->upload.refused = true;
    if (forward_unless_leader(request)) return true;
    return fault_set(fault, FAULT_NO_LEADER, "", "this server has only just become the leader");
}

bool agents_receive_save(struct request *request, struct fault *fault)
{
    uint64_t size;
    if (!name_is_valid(request->arguments[0]))
        return fault_set(fault, FAULT_INVALID, "/name", "the node's name is invalid");
    if (!target_flag(&request->target, "dry_run", &request->dry_run, fault)) return false;
    if (!target_flag(&request->target, "redirect", &request->redirect, fault)) return false;
    if (!inbound_read_size(request, OBJECT_BYTES_MAX, &size, fault)) return false;
    if (size == 0) return fault_set(fault, FAULT_INVALID, "", "the request has no body");
    if (!http_thread_status(request->thread)->leads) return redirect_to_leader(request, fault);
    bool is_reviewed = state_has_reviewed_store(request_read_lock(request));
    request_read_unlock(request);
    if (!is_reviewed) return fault_set(fault, FAULT_UNAVAILABLE, "", REASON_STORE_UNREVIEWED);
    struct saves *saves = transfer_begin(request, OBJECT_RECEIVE, sizeof *saves, fault);
    if (saves == NULL) return false;
    saves->inbound.transfer.clear = saves_clear;
    saves->inbound.write = write_body;
    saves->inbound.received = agents_save;
    saves->plane = request->thread->plane;
    saves->store = request->thread->server->objects;
    saves->node = g_strdup(request->arguments[0]);
    saves->body_bytes = size;
    saves->is_dry_run = request->dry_run;
    inbound_begin(request);
    return true;
}

/* ------------------------------------------------------------------ restoring */

static bool read_required(const struct request *request, const char *name, uint64_t max,
                          uint64_t *value, struct fault *fault)
{
    g_autofree char *field = g_strconcat("/", name, NULL);
    if (request_parameter(request, name) == NULL)
        return fault_set(fault, FAULT_INVALID, field, "query parameter '%s' is required", name);
    return target_number(&request->target, name, 0, max, value, fault);
}

/* A node's stolen credentials must not expose the files of other nodes' children. */
void agents_object(struct request *request)
{
    const char *node = request->arguments[0], *child = request->arguments[1];
    uint64_t files_id = 0, id = 0;
    struct fault fault;
    bool is_valid = read_required(request, "files_id", LIMIT_INDEX, &files_id, &fault);
    if (is_valid) is_valid = read_required(request, "content_id", INT64_MAX, &id, &fault);
    if (!is_valid) {
        response_fault(request, &fault);
        return;
    }
    bool may_read = files_may_read(request_read_lock(request), node, child, files_id, id);
    request_read_unlock(request);
    if (may_read) object_send_chain(request, child, files_id, id);
    else
        response_problem(request, FAULT_NOT_FOUND, "",
                         "no child on this node has a version with that content");
}
