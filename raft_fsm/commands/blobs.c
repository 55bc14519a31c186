/* blobs.c — a blob is recorded once its object is stored, and kept while a spec uses it. */
#include "raft_fsm/store/blobs.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/object_settings.h"

bool check_put_blob(const struct state *state, const Brood__PutBlob *command,
                    struct apply_result *result)
{
    if (!sha256_check(command->sha256, "/sha256", &result->fault)) return false;
    result->created = state_blob(state, command->sha256) == NULL;
    if (result->created && !command->has_object_id)
        return fault_set(&result->fault, FAULT_NOT_FOUND, "",
                         "blob %s not found; send its content in the request body",
                         command->sha256);
    if (command->has_object_id &&
        !state_check_new_object(state, command->object_id, &result->fault))
        return false;
    if (!result->created) return true;
    if (g_tree_nnodes(state->blobs->records) < LIMIT_BLOBS) return true;
    return fault_set(&result->fault, FAULT_LIMIT, "",
                     "the cluster has reached the limit of %d blobs", LIMIT_BLOBS);
}

void apply_put_blob(struct state *state, const Brood__PutBlob *command, struct apply_result *result)
{
    if (!check_put_blob(state, command, result)) return;
    const Brood__Blob *old = state_blob(state, command->sha256);
    Brood__Blob blob = BROOD__BLOB__INIT;
    if (old != NULL) blob = *old;
    blob.sha256 = command->sha256;
    if (command->has_object_id) {
        if (old != NULL) files_record_object(state, old->sha256, BLOB_FILES_ID, old->object_id);
        files_record_object(state, command->sha256, BLOB_FILES_ID, command->object_id);
        MESSAGE_SET(&blob, object_id, command->object_id);
        MESSAGE_SET(&blob, size_bytes, command->size_bytes);
    }
    MESSAGE_SET(&blob, pushed_at, state->stamp_ms);
    MESSAGE_SET(&blob, create_index, old != NULL ? old->create_index : state->index);
    MESSAGE_SET(&blob, modify_index, state->index);
    blobs_insert(state->blobs, &blob);
    result->changed = true;
    state_add_event(state, BROOD__EVENT__TOPIC__BLOB, result->created ? "created" : "updated",
                    command->sha256, -1, -1, NULL);
}

bool check_delete_blob(const struct state *state, const Brood__DeleteBlob *command,
                       struct apply_result *result)
{
    const Brood__Blob *blob = state_blob(state, command->sha256);
    if (blob == NULL)
        return fault_set(&result->fault, FAULT_NOT_FOUND, "", "blob %.64s not found",
                         command->sha256);
    if (!check_condition(command->condition, blob->modify_index, &result->fault)) return false;
    if (!state_uses_blob(state, blob->sha256)) return true;
    return fault_set(
        &result->fault, FAULT_CONFLICT, "",
        "blob %.12s is in use by a running child's spec, by a key, or by a spec that is kept "
        "for rollback",
        blob->sha256);
}

void apply_delete_blob(struct state *state, const Brood__DeleteBlob *command,
                       struct apply_result *result)
{
    if (!check_delete_blob(state, command, result)) return;
    files_record_object(state, command->sha256, BLOB_FILES_ID,
                        state_blob(state, command->sha256)->object_id);
    blobs_remove(state->blobs, command->sha256);
    result->changed = true;
    state_add_event(state, BROOD__EVENT__TOPIC__BLOB, "removed", command->sha256, -1, -1, NULL);
}
