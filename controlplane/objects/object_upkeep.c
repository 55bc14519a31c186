#include "controlplane/objects/object_upkeep.h"
#include "controlplane/object_secrets.h"
#include "controlplane/objects/blob_expiry.h"
#include "controlplane/objects/object_batch.h"
#include "controlplane/objects/object_collection.h"
#include "controlplane/objects/object_migration.h"
#include "controlplane/objects/object_references.h"
#include "controlplane/objects/object_repair.h"
#include "controlplane/objects/object_review.h"
#include "controlplane/objects/old_versions.h"
#include "lib/base/clock.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/threads/background.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/sealed_secrets.h"

#define ROUND_MS 250
#define CONTACT_MS 1000 /* after this long without contact, a follower's state may be stale */
#define TEST_MS 60000   /* between two tests of a bucket, which sleeping keys would not notice */
#define RETEST_MS 2000  /* the same after a failure */

struct object_upkeep {
    struct object_store *store;
    struct object_repair *repair;
    struct object_collection *collection;
    struct object_migration migration;
    struct blob_expiry blob_expiry;
    struct old_versions old_versions;
    uint64_t index;     /* of the state whose changes have been followed */
    uint64_t pass_ms;   /* when the last pass began */
    uint64_t tested_ms; /* when the bucket was last tested */
    uint64_t review_ms; /* no review is tried before then */
    char *test_error;   /* or NULL */
    struct periodic *task;
};

/* The first leader may have had a secrets key that the operator has since withdrawn from all
 * servers. While nothing is encrypted with the object key, it is simply replaced. After a
 * recovery, a bucket may have objects that the state does not list yet. */
static void replace_lost_key(struct object_store *store)
{
    const struct state *state = shared_state_read(store->plane->state);
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    const char *sealed_with = settings != NULL ? settings->key->value->sealed_with : NULL;
    bool is_lost = sealed_with != NULL && state_knows_all_nodes(state) &&
                   state_server_with_unknown_keys(state, 0) == NULL && settings->bucket == NULL &&
                   !object_references_may_exist(state);
    for (size_t i = 0; is_lost && i < state_server_count(state); i++)
        is_lost = !server_has_key(state_server(state, i), sealed_with);
    message_autofree Brood__ObjectStoreSettings *next =
        is_lost ? message_copy(&settings->base) : NULL;
    shared_state_done(store->plane->state);
    if (next == NULL || store->options.secret_keys == NULL) return;
    if (secret_keys_line(store->options.secret_keys, next->key->value->sealed_with) != NULL) return;
    message_free(next->key);
    next->key = object_secret_new_key(store->options.secret_keys);
    if (next->key != NULL) store_propose_settings(store, *next);
}

/* While that is recorded, the nodes' copies may be all that can be read. A move ends it only by
 * finishing, because the bucket that is being left is not tested. */
static void record_failing(const struct object_upkeep *upkeep, const struct store_view *view)
{
    Brood__ObjectStoreSettings next = *view->settings;
    bool is_failing = upkeep->test_error != NULL;
    if (view->phase == STORE_COPYING)
        is_failing |=
            next.is_failing ||
            (view->previous != NULL && object_troubles_count_failing(upkeep->store->troubles) > 0);
    if (!view->status.leads || is_failing == next.is_failing) return;
    MESSAGE_SET(&next, is_failing, is_failing);
    store_propose_settings(upkeep->store, next);
}

static void watch_bucket(struct object_upkeep *upkeep, const struct store_view *view)
{
    struct object_store *store = upkeep->store;
    bool is_suspect = store->suspects_bucket || upkeep->test_error != NULL ||
                      (view->status.leads && view->settings->is_failing);
    bool is_watched = view->bucket != NULL && (view->status.leads || is_suspect);
    if (is_watched && clock_boot_ms() - upkeep->tested_ms < (is_suspect ? RETEST_MS : TEST_MS))
        return;
    g_clear_pointer(&upkeep->test_error, g_free);
    if (is_watched) {
        g_autoptr(GError) error = NULL;
        store->suspects_bucket = false;
        if (!bucket_test(view->bucket, &error)) upkeep->test_error = g_strdup(error->message);
        upkeep->tested_ms = clock_boot_ms();
    }
    record_failing(upkeep, view);
}

static void publish_bucket_error(struct object_upkeep *upkeep)
{
    server_status_set_bucket_failing(upkeep->store->plane->status, upkeep->test_error != NULL);
    LOCK_SCOPE(&upkeep->store->mutex);
    g_free(upkeep->store->bucket_error);
    upkeep->store->bucket_error =
        g_strdup(upkeep->test_error != NULL ? upkeep->test_error : upkeep->migration.error);
}

static void run_round(struct object_upkeep *upkeep, const struct store_view *view)
{
    struct object_store *store = upkeep->store;
    g_autoptr(GArray) added = object_batch_new();
    g_autoptr(GArray) released = object_batch_new();
    const struct state *state = shared_state_read(store->plane->state);
    bool is_whole = object_references_follow(state, &upkeep->index, added, released);
    uint64_t purge_index = state_purge_index(state);
    shared_state_done(store->plane->state);
    if (!is_whole || clock_boot_ms() - upkeep->pass_ms >= store->options.pass_ms) {
        upkeep->pass_ms = clock_boot_ms();
        object_repair_begin_pass(upkeep->repair);
        object_collection_begin_pass(upkeep->collection);
    }
    /* A loss ends with its object, as when a blob is pushed again. */
    EACH_ELEMENT (const struct object_name, name, released)
        object_troubles_record(store->troubles, name, NULL, clock_boot_ms());
    watch_bucket(upkeep, view);
    publish_bucket_error(upkeep);
    bool is_complete = object_repair_step(upkeep->repair, view, is_whole ? added : NULL);
    bool is_leaving_disks = view->uses_disks && view->bucket != NULL;
    bool is_disk_complete = view->uses_disks ? is_complete && !is_leaving_disks : true;
    store->complete_index = is_disk_complete ? view->index : 0;
    object_migration_step(&upkeep->migration, store, view, is_complete);
    object_collection_step(upkeep->collection, view, is_whole ? released : NULL, purge_index);
    blob_expiry_step(&upkeep->blob_expiry, store, view);
    old_versions_step(&upkeep->old_versions, store, view);
}

/* Until then, repair would take the versions that a backup does not contain for lost. */
static void review_store(struct object_upkeep *upkeep, const struct store_view *view)
{
    if (!view->status.leads || clock_boot_ms() < upkeep->review_ms) return;
    g_autoptr(GError) error = NULL;
    if (object_review_run(upkeep->store, view, &error) || upkeep->store->closed) return;
    g_warning("cannot examine the store of saved files, will retry: %s", error->message);
    upkeep->review_ms = clock_boot_ms() + RETEST_MS;
    upkeep->store->suspects_bucket = true;
    watch_bucket(upkeep, view);
    publish_bucket_error(upkeep);
}

static void run(void *data)
{
    struct object_upkeep *upkeep = data;
    struct server_status status;
    server_status_get(upkeep->store->plane->status, &status);
    if (status.failed || !server_status_is_current(&status) || status.last_contact_ms >= CONTACT_MS)
        return;
    g_autoptr(store_view_scope) view = store_view_new(upkeep->store, NULL);
    if (view != NULL && !view->is_reviewed) review_store(upkeep, view);
    else if (view != NULL) run_round(upkeep, view);
    else if (status.leads) replace_lost_key(upkeep->store);
}

struct object_upkeep *object_upkeep_open(struct object_store *store)
{
    struct object_upkeep *upkeep = g_new0(struct object_upkeep, 1);
    upkeep->store = store;
    upkeep->repair = object_repair_new(store);
    upkeep->collection = object_collection_new(store);
    upkeep->pass_ms = upkeep->tested_ms = clock_boot_ms();
    upkeep->task = periodic_start("objects", ROUND_MS, run, upkeep, NULL);
    return upkeep;
}

void object_upkeep_close(struct object_upkeep *upkeep)
{
    periodic_stop(upkeep->task);
    object_repair_free(upkeep->repair);
    object_collection_free(upkeep->collection);
    object_migration_clear(&upkeep->migration);
    blob_expiry_clear(&upkeep->blob_expiry);
    old_versions_clear(&upkeep->old_versions);
    g_free(upkeep->test_error);
    g_free(upkeep);
}
