/* blobs.c — a blob is recorded once the servers have its file, and kept while a spec uses it. */
#include "raft_fsm/store/blobs.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "raft_fsm/commands/handlers.h"

bool check_put_blob(const struct state *state, const Brood__PutBlob *command,
                    struct apply_result *result)
{
    if (!sha256_check(command->sha256, "/sha256", &result->fault)) return false;
    result->created = state_blob(state, command->sha256) == NULL;
    if (!result->created) return true;
    /* The removed blob may have been this one, in which case the servers are deleting its files. */
    if (command->asked_index < state->blobs->removed_index) {
        return fault_set(&result->fault, FAULT_UNAVAILABLE, "",
                         "this blob may have been deleted during the upload: push it again");
    }
    if (g_tree_nnodes(state->blobs->records) < LIMIT_BLOBS) return true;
    return fault_set(&result->fault, FAULT_LIMIT, "",
                     "the cluster has reached the limit of %d blobs", LIMIT_BLOBS);
}

void apply_put_blob(struct state *state, const Brood__PutBlob *command, struct apply_result *result)
{
    if (!check_put_blob(state, command, result)) return;
    const Brood__Blob *old = state_blob(state, command->sha256);
    Brood__Blob blob = BROOD__BLOB__INIT;
    blob.sha256 = command->sha256;
    MESSAGE_SET(&blob, size_bytes, command->size_bytes);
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
    g_tree_remove(state->blobs->records, command->sha256);
    state->blobs->removed_index = state->index;
    result->changed = true;
    state_add_event(state, BROOD__EVENT__TOPIC__BLOB, "removed", command->sha256, -1, -1, NULL);
}
