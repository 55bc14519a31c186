/* agent_objects.c — an agent saves a child's files, and fetches them for a restore. */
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
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/files.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"

/* ------------------------------------------------------------------ saving */

struct save {
    struct inbound inbound;
    Brood__CommitSave commit; /* borrows from the request */
    struct object_upload *upload;
};

static void save_clear(void *data)
{
    struct save *save = data;
    object_upload_close(save->upload);
    inbound_clear(&save->inbound);
}

static void write_object(void *data, const GByteArray *bytes, bool is_last)
{
    struct save *save = data;
    g_autoptr(GError) error = NULL;
    object_upload_write(save->upload, bytes->data, bytes->len, &error);
    if (error == NULL && is_last) object_upload_finish(save->upload, &error);
    if (error == NULL) return;
    enum fault_code code = error_is(error, ERROR_TOO_LARGE) ? FAULT_TOO_LARGE : FAULT_UNAVAILABLE;
    fault_set(&save->inbound.transfer.fault, code, "", "%s", error->message);
    g_clear_pointer(&save->upload, object_upload_close);
}

static void on_committed(struct request *request, struct apply_result *result)
{
    const struct save *save = request->data;
    object_upload_end_turn(save->upload);
    response_message(request, MHD_HTTP_OK, &result->save->base);
}

void agents_save(struct request *request)
{
    struct save *save = request->data;
    if (!auth_check_again(request)) return; /* a body takes time */
    if (save->commit.has_difference_id) save->commit.difference_id = object_upload_id(save->upload);
    else save->commit.base_id = object_upload_id(save->upload);
    request_write(request, COMMAND(COMMIT_SAVE, .commit_save = &save->commit), on_committed);
}

static bool read_required(const struct request *request, const char *name, uint64_t max,
                          uint64_t *value, struct fault *fault)
{
    g_autofree char *field = g_strconcat("/", name, NULL);
    if (request_parameter(request, name) == NULL)
        return fault_set(fault, FAULT_INVALID, field, "query parameter '%s' is required", name);
    return target_number(&request->target, name, 0, max, value, fault);
}

static bool read_commit(struct request *request, Brood__CommitSave *commit, struct fault *fault)
{
    const struct target *target = &request->target;
    bool is_final = false;
    commit->node = (char *)request->arguments[0];
    commit->name = (char *)request->arguments[1];
    if (!name_is_valid(commit->node))
        return fault_set(fault, FAULT_INVALID, "/name", "the node's name is invalid");
    if (!child_name_is_valid(commit->name))
        return fault_set(fault, FAULT_INVALID, "/child", "the child's name is invalid");
    if (!read_required(request, "files_id", LIMIT_INDEX, &commit->files_id, fault)) return false;
    if (!read_required(request, "copy_epoch", LIMIT_INDEX, &commit->copy_epoch, fault))
        return false;
    if (!read_required(request, "after", INT64_MAX, &commit->after, fault)) return false;
    if (!read_required(request, "size_bytes", LIMIT_FILES_BYTES, &commit->size_bytes, fault))
        return false;
    if (!target_number(target, "base_id", 1, INT64_MAX, &commit->base_id, fault)) return false;
    if (!target_flag(target, "final", &is_final, fault)) return false;
    if (!target_number(target, "epoch", 0, LIMIT_INDEX, &commit->epoch, fault)) return false;
    commit->has_epoch = commit->epoch != 0;
    commit->has_difference_id = commit->base_id != 0;
    if (is_final) MESSAGE_SET(commit, is_final, true);
    return true;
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
    if (commit->has_difference_id) MESSAGE_SET(&version, base_id, commit->base_id);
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

static bool begin_save(struct request *request, const Brood__CommitSave *commit,
                       const Brood__FilesCopy *copy, struct fault *fault)
{
    struct save *save = transfer_begin(request, OBJECT_RECEIVE, sizeof *save, fault);
    if (save == NULL) return false;
    g_autoptr(GError) error = NULL;
    save->inbound.transfer.clear = save_clear;
    save->inbound.write = write_object;
    save->inbound.received = agents_save;
    save->commit = *commit;
    save->upload = object_upload_open(request->thread->server->objects, copy, &error);
    if (save->upload == NULL) return fault_set(fault, FAULT_UNAVAILABLE, "", "%s", error->message);
    inbound_begin(request);
    return true;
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
    Brood__CommitSave commit = BROOD__COMMIT_SAVE__INIT;
    uint64_t size;
    if (!read_commit(request, &commit, fault)) return false;
    if (!target_flag(&request->target, "dry_run", &request->dry_run, fault)) return false;
    if (!target_flag(&request->target, "redirect", &request->redirect, fault)) return false;
    if (!inbound_read_size(request, OBJECT_BYTES_MAX, &size, fault)) return false;
    if (size == 0 && !request->dry_run)
        return fault_set(fault, FAULT_INVALID, "", "the request has no body");
    if (!http_thread_status(request->thread)->leads) return redirect_to_leader(request, fault);

    const struct state *state = request_read_lock(request);
    message_autofree Brood__SaveResponse *verdict = files_check_save(state, &commit);
    message_autofree Brood__FilesCopy *copy = describe_copy(state, &commit);
    bool is_reviewed = state_has_reviewed_store(state);
    request_read_unlock(request);
    if (!is_reviewed) return fault_set(fault, FAULT_UNAVAILABLE, "", REASON_STORE_UNREVIEWED);
    if (verdict == NULL && !request->dry_run) return begin_save(request, &commit, copy, fault);
    /* A deposed leader would call a copy fenced only because it has never heard of it. */
    if (commit.copy_epoch > request->response.shown_index)
        return fault_set(fault, FAULT_UNAVAILABLE, "/copy_epoch",
                         "this server has not reached index %" G_GUINT64_FORMAT " yet",
                         commit.copy_epoch);
    if (verdict == NULL) verdict = message_new(&brood__save_response__descriptor);
    request->upload.refused = true; /* which drops the body */
    response_message(request, MHD_HTTP_OK, &verdict->base);
    return true;
}

/* ------------------------------------------------------------------ restoring */

/* A node's stolen credentials must not expose the files of other nodes' children. */
void agents_object(struct request *request)
{
    const char *node = request->arguments[0], *child = request->arguments[1];
    uint64_t files_id = 0, id = 0;
    struct fault fault;
    bool is_valid = read_required(request, "files_id", LIMIT_INDEX, &files_id, &fault);
    if (is_valid) is_valid = read_required(request, "object", INT64_MAX, &id, &fault);
    if (!is_valid) {
        response_fault(request, &fault);
        return;
    }
    bool may_read = files_may_read(request_read_lock(request), node, child, files_id, id);
    request_read_unlock(request);
    const struct object_name name = object_name_of(child, files_id, id);
    if (may_read) object_send_plain(request, &name);
    else
        response_problem(request, FAULT_NOT_FOUND, "",
                         "no child on this node has a version with that object");
}
