#include "controlplane/blobs/blob_upkeep.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/base/threads/background.h"
#include "raft_fsm/store/blobs.h"
#include <stdatomic.h>

#define ROUND_MS 1000
#define CONTACT_MS 1000 /* after this long without contact, a follower's state may be stale */
#define RETRY_MS 10000

struct blob_upkeep {
    struct blob_store *store;
    struct controlplane *plane;
    uint64_t grace_ms;
    GHashTable *unused; /* a blob's modify_index, as text → since when */
    GHashTable *logged; /* sums of the blobs whose failed copy was logged, until none is missing */
    uint64_t retry_ms;  /* no copying before then */
    atomic_uint missing;
    struct periodic *task;
};

/* The removal is rejected if the blob has meanwhile been pushed again or referenced. */
static void propose_removal(struct blob_upkeep *upkeep, const Brood__Blob *blob)
{
    Brood__Condition unchanged = BROOD__CONDITION__INIT;
    Brood__DeleteBlob removal = BROOD__DELETE_BLOB__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    MESSAGE_SET(&unchanged, modify_index, blob->modify_index);
    removal.sha256 = blob->sha256;
    removal.condition = &unchanged;
    command.kind_case = BROOD__COMMAND__KIND_DELETE_BLOB;
    command.delete_blob = &removal;
    proposals_submit_detached(upkeep->plane->proposals, &command);
}

/* Replaces `*blob` (NULL at first) by a copy of the next one, with `used`. */
static bool next_blob(struct blob_upkeep *upkeep, Brood__Blob **blob)
{
    message_autofree Brood__Blob *last = *blob;
    const struct state *state = shared_state_read(upkeep->plane->state);
    const Brood__Blob *next = state_next_blob(state, last != NULL ? last->sha256 : NULL);
    *blob = next != NULL ? message_copy(&next->base) : NULL;
    if (next != NULL) (*blob)->used = state_uses_blob(state, next->sha256);
    shared_state_done(upkeep->plane->state);
    return *blob != NULL;
}

static bool copy(struct blob_upkeep *upkeep, const Brood__Blob *blob, uint64_t leader_id)
{
    struct blob_copy wanted = {blob->sha256, blob->size_bytes, leader_id, blob->modify_index};
    struct fault fault;
    if (blob_store_fetch(upkeep->store, &wanted, &fault)) return true;
    if (g_hash_table_add(upkeep->logged, g_strdup(blob->sha256))) g_message("%s", fault.detail);
    return false;
}

/* Records since when the blob has been neither referenced nor pushed, and returns whether the grace
 * period has passed. Each server measures that with its own clock, from its start. `before` is the
 * previous round's table. */
static bool has_expired(struct blob_upkeep *upkeep, GHashTable *before, const Brood__Blob *blob)
{
    if (blob->used) return false;
    char *push = g_strdup_printf("%" G_GUINT64_FORMAT, blob->modify_index);
    const uint64_t *known_ms = g_hash_table_lookup(before, push);
    uint64_t now_ms = clock_boot_ms(), since_ms = known_ms != NULL ? *known_ms : now_ms;
    g_hash_table_insert(upkeep->unused, push, g_memdup2(&since_ms, sizeof since_ms));
    return now_ms - since_ms >= upkeep->grace_ms;
}

static GHashTable *unused_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

static void run_round(struct blob_upkeep *upkeep, const struct server_status *status)
{
    bool copies = clock_boot_ms() >= upkeep->retry_ms;
    unsigned missing = 0;
    g_autoptr(GHashTable) before = upkeep->unused;
    upkeep->unused = unused_new();
    blob_store_should_throttle(
        upkeep->store); /* so that the next transfer is evaluated by recent commands */
    blob_store_sweep(upkeep->store);
    for (Brood__Blob *blob = NULL; next_blob(upkeep, &blob);)
        /* Not during a push, which would have to begin again: see check_put_blob. */
        if (has_expired(upkeep, before, blob) && status->leads &&
            !blob_store_has_transfers(upkeep->store, BLOB_COPY))
            propose_removal(upkeep, blob);
        else if (!blob_store_has(upkeep->store, blob->sha256))
            missing += !copies || !copy(upkeep, blob, status->leader_id);
    upkeep->missing = missing;
    if (missing == 0) g_hash_table_remove_all(upkeep->logged);
    if (copies && missing > 0) upkeep->retry_ms = clock_boot_ms() + RETRY_MS;
}

static void run(void *data)
{
    struct blob_upkeep *upkeep = data;
    struct server_status status;
    server_status_get(upkeep->plane->status, &status);
    bool follows = status.leader_id != 0 && status.leader_id != status.id &&
                   status.last_contact_ms < CONTACT_MS;
    if (!status.failed && (status.leads || follows)) run_round(upkeep, &status);
}

struct blob_upkeep *blob_upkeep_open(struct blob_store *store, struct controlplane *plane,
                                     uint64_t grace_ms)
{
    struct blob_upkeep *upkeep = g_new0(struct blob_upkeep, 1);
    upkeep->store = store;
    upkeep->plane = plane;
    upkeep->grace_ms = grace_ms;
    upkeep->unused = unused_new();
    upkeep->logged = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    upkeep->task = periodic_start("blobs", ROUND_MS, run, upkeep, NULL);
    return upkeep;
}

void blob_upkeep_close(struct blob_upkeep *upkeep)
{
    periodic_stop(upkeep->task);
    g_hash_table_unref(upkeep->unused);
    g_hash_table_unref(upkeep->logged);
    g_free(upkeep);
}

unsigned blob_upkeep_missing(const struct blob_upkeep *upkeep)
{
    return upkeep->missing;
}
