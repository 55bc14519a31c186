#include "controlplane/objects/object_migration.h"
#include "controlplane/objects/object_batch.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include <inttypes.h>

#define RETRY_MS 2000
#define GIVE_UP_MS (15 * 60 * 1000) /* a bucket that is gone for good cannot be emptied */

void object_migration_clear(struct object_migration *migration)
{
    g_free(migration->cursor);
    g_free(migration->error);
    *migration = (struct object_migration){0};
}

/* ------------------------------------------------------------------ copying */

static bool has_majority_copied(struct object_store *store, const struct store_view *view)
{
    g_autofree char *path = g_strdup_printf(OBJECT_PATH "?min_index=%" PRIu64, view->index);
    size_t complete = view->self_counts;
    EACH_IN (const struct store_server, peer, view->peers, view->peer_count)
        if (complete < view->majority && peer->counts)
            complete += object_http_ask_server(store->http, peer->http, path, NULL, NULL, NULL);
    return complete >= view->majority;
}

static void end_copying(struct object_store *store, const struct store_view *view)
{
    if (!view->knows_all_versions) return; /* those that are adopted have to be copied too */
    if (view->bucket == NULL && !has_majority_copied(store, view)) return;
    Brood__ObjectStoreSettings next = *view->settings;
    MESSAGE_SET(&next, migrating, false);
    /* Two URLs can lead to the same bucket, and no test can rule that out, because servers cache.
     */
    if (view->bucket != NULL) next.previous = NULL;
    store_propose_settings(store, next);
}

/* ------------------------------------------------------------------ emptying */

/* Deletes one page. Returns true once nothing more is to be deleted. */
static bool empty_page(struct object_migration *migration, struct object_store *store,
                       const struct store_view *view, GError **error)
{
    g_autoptr(GArray) names = object_batch_new();
    g_autofree char *cursor = g_strdup(migration->cursor);
    if (!bucket_list(view->previous, &cursor, names, error)) return false;
    /* Another leader may have finished, and the bucket may be in use again. */
    if (!store_confirm_view(store, view, error)) return false;
    if (!bucket_delete(view->previous, names, error)) return false;
    g_free(migration->cursor);
    migration->cursor = g_steal_pointer(&cursor);
    return migration->cursor == NULL;
}

static void continue_emptying(struct object_migration *migration, struct object_store *store,
                              const struct store_view *view)
{
    g_autoptr(GError) error = NULL;
    bool is_over = !view->owns_bucket;
    if (!is_over) is_over = empty_page(migration, store, view, &error);
    uint64_t now_ms = clock_boot_ms();
    g_clear_pointer(&migration->error, g_free);
    if (error == NULL) {
        migration->failing_since_ms = 0;
    } else {
        if (migration->failing_since_ms == 0) migration->failing_since_ms = now_ms;
        else
            migration->error =
                g_strconcat("cannot empty the previous store: ", error->message, NULL);
        migration->retry_ms = now_ms + RETRY_MS;
        is_over = now_ms - migration->failing_since_ms >= GIVE_UP_MS;
        if (is_over) g_warning("leaving objects in the previous store: %s", error->message);
    }
    if (!is_over) return;
    Brood__ObjectStoreSettings next = *view->settings;
    next.previous = NULL;
    store_propose_settings(store, next);
}

void object_migration_step(struct object_migration *migration, struct object_store *store,
                           const struct store_view *view, bool is_complete)
{
    bool is_emptying = view->status.leads && view->phase == STORE_EMPTYING;
    if (!is_emptying) object_migration_clear(migration);
    if (is_emptying && clock_boot_ms() >= migration->retry_ms)
        continue_emptying(migration, store, view);
    if (view->status.leads && view->phase == STORE_COPYING && is_complete) end_copying(store, view);
}
