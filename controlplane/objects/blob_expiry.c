#include "controlplane/objects/blob_expiry.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "raft_fsm/store/blobs.h"

#define CHECK_MS 1000

struct unused_blob {
    uint64_t modify_index; /* the key, which changes with each push */
    uint64_t since_ms;
};

void blob_expiry_clear(struct blob_expiry *expiry)
{
    g_clear_pointer(&expiry->unused, g_hash_table_unref);
}

/* The removal is rejected if the blob has meanwhile been pushed again or referenced. */
static void propose_removal(struct object_store *store, const Brood__Blob *blob)
{
    Brood__Condition unchanged = BROOD__CONDITION__INIT;
    Brood__DeleteBlob removal = BROOD__DELETE_BLOB__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    MESSAGE_SET(&unchanged, modify_index, blob->modify_index);
    removal.sha256 = blob->sha256;
    removal.condition = &unchanged;
    command.kind_case = BROOD__COMMAND__KIND_DELETE_BLOB;
    command.delete_blob = &removal;
    proposals_submit_detached(store->plane->proposals, &command);
}

/* Replaces `*blob` (NULL at first) by a copy of the next one, with `used`. */
static bool next_blob(struct object_store *store, Brood__Blob **blob)
{
    message_autofree Brood__Blob *last = *blob;
    const struct state *state = shared_state_read(store->plane->state);
    const Brood__Blob *next = state_next_blob(state, last != NULL ? last->sha256 : NULL);
    *blob = next != NULL ? message_copy(&next->base) : NULL;
    if (next != NULL) (*blob)->used = state_uses_blob(state, next->sha256);
    shared_state_done(store->plane->state);
    return *blob != NULL;
}

void blob_expiry_step(struct blob_expiry *expiry, struct object_store *store,
                      const struct store_view *view)
{
    uint64_t now_ms = clock_boot_ms();
    if (now_ms - expiry->checked_ms < CHECK_MS) return;
    expiry->checked_ms = now_ms;
    g_autoptr(GHashTable) before = expiry->unused;
    expiry->unused = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
    for (Brood__Blob *blob = NULL; next_blob(store, &blob);) {
        if (blob->used) continue;
        const struct unused_blob *known =
            before != NULL ? g_hash_table_lookup(before, &blob->modify_index) : NULL;
        const struct unused_blob unused = {blob->modify_index,
                                           known != NULL ? known->since_ms : now_ms};
        g_hash_table_add(expiry->unused, g_memdup2(&unused, sizeof unused));
        if (view->status.leads && now_ms - unused.since_ms >= store->options.blob_grace_ms)
            propose_removal(store, blob);
    }
}
