#include "controlplane/objects/object_collection.h"
#include "controlplane/objects/object_batch.h"
#include "controlplane/objects/object_bundle.h"
#include "controlplane/objects/object_merges.h"
#include "controlplane/objects/object_references.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"

#define DELAY_MS 5000 /* in which a reader can open the objects of the version that it has seen */
/* Small S3 servers acknowledge an object that the kernel has yet to write back. What it replaces
 * must outlast that, because a loss of power may keep the deletion. */
#define BUCKET_DELAY_MS 45000
#define DOOMED_MAX 100000                  /* in each place; the next pass finds the others */
#define PASS_DOOMED_MAX 10000              /* a pass pauses while so many are waiting */
#define STEP_MS 1000                       /* of deleting */
#define RELIST_MS 2000                     /* after a pass or a deletion has missed purged files */
#define ORPHANS_MS 60000                   /* between two passes that failed uploads cause */
#define BUNDLE_MS (MERGE_DELAY_MS + 60000) /* by then, merges have released most of its objects */

struct doomed {
    struct object_name name;
    uint64_t due_ms;
    bool is_erased; /* it has some of the files of a child or key that no longer exists */
};

/* A bundle that may have objects which are not needed. */
struct bundle {
    uint64_t id;
    uint64_t unpack_ms; /* from then on, the others do not keep it */
    uint64_t delete_ms; /* not 0: nothing needs it any more, and it is doomed until then */
    bool is_committed;  /* an object of it has been committed, so none will be committed later */
    bool is_due;        /* it is in `due_bundles` */
    bool has_erased;    /* as in struct doomed */
};

struct place {
    GQueue doomed;       /* by due time */
    GHashTable *bundles; /* id → struct bundle */
    GQueue due_bundles;  /* those to examine */
    GQueue pinned;       /* struct doomed that were due, and wait for the end of a pin */
    bool is_in_pass;
    char *cursor;
    size_t erased_count;   /* in `doomed` and `pinned` */
    uint64_t erased_index; /* see object_store_erased_index */
    uint64_t relist_ms;    /* not 0: erased files may have been missed, so a pass begins then */
};

struct object_collection {
    struct object_store *store;
    const struct store_view *view; /* during a step */
    struct place places[OBJECT_PLACES];
    bool used_disks, tended_bucket;   /* at the last step */
    uint64_t since_index;             /* likewise */
    uint64_t orphans_ms;              /* failed uploads cause no pass before then */
    uint64_t sweep_index, bundles_ms; /* when all bundles were last made due */
    uint64_t purge_index;             /* the last one that has been followed */
    bool has_undecided;  /* a pass has found such objects since since_index was last raised */
    bool should_advance; /* since_index, because a pass has begun */
    bool has_failed;     /* to delete from the bucket, in this step */
};

enum object_fate object_fate_of(const struct state *state, const struct object_name *name,
                                enum object_place place, bool is_dead)
{
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    /* Even a rehearsal may delete what it has written and released itself. */
    bool is_own = is_dead && name->id >> OBJECT_INDEX_SHIFT >= state_era(state).index;
    bool may_delete = place == PLACE_BUCKET && !is_own ? state_owns_bucket(state)
                                                       : state_knows_all_versions(state);
    if (settings == NULL || !may_delete) return FATE_KEEP;
    if (name->id >> OBJECT_INDEX_SHIFT > state_index(state)) return FATE_KEEP;
    bool is_needed_here = place == PLACE_BUCKET || object_settings_use_disks(settings);
    if (is_needed_here && object_is_referenced(state, name)) return FATE_KEEP;
    return is_dead || !state_accepts_object(state, name->id) ? FATE_DELETE : FATE_UNDECIDED;
}

struct object_collection *object_collection_new(struct object_store *store)
{
    struct object_collection *collection = g_new0(struct object_collection, 1);
    collection->store = store;
    EACH_IN (struct place, place, collection->places, OBJECT_PLACES)
        place->bundles = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, g_free);
    return collection;
}

static void place_clear(struct place *place)
{
    g_queue_clear_full(&place->doomed, g_free);
    g_queue_clear(&place->due_bundles);
    g_hash_table_remove_all(place->bundles);
    g_queue_clear_full(&place->pinned, g_free);
    g_clear_pointer(&place->cursor, g_free);
    place->is_in_pass = false;
    place->erased_count = place->erased_index = place->relist_ms = 0;
}

void object_collection_free(struct object_collection *collection)
{
    EACH_IN (struct place, place, collection->places, OBJECT_PLACES) {
        place_clear(place);
        g_hash_table_unref(place->bundles);
    }
    g_free(collection);
}

static void begin_listings(struct object_collection *collection)
{
    EACH_IN (struct place, place, collection->places, OBJECT_PLACES)
        place->is_in_pass = true;
}

void object_collection_begin_pass(struct object_collection *collection)
{
    begin_listings(collection);
    collection->should_advance = true;
}

static enum object_fate fate_of(const struct object_collection *collection,
                                const struct object_name *name, enum object_place place,
                                bool is_dead)
{
    struct shared_state *shared = collection->store->plane->state;
    enum object_fate fate = object_fate_of(shared_state_read(shared), name, place, is_dead);
    shared_state_done(shared);
    if (fate != FATE_DELETE) return fate;
    return object_pins_cover(collection->store->pins, name->id, clock_boot_ms()) ? FATE_PINNED
                                                                                 : FATE_DELETE;
}

/* ------------------------------------------------------------------ finding */

static bool is_erased(const struct object_collection *collection, const struct object_name *name)
{
    if (object_is_bundle(name) || name->files_id == BLOB_FILES_ID) return false;
    struct shared_state *shared = collection->store->plane->state;
    struct files_owner owner;
    bool exists = state_find_files(shared_state_read(shared), name->child, name->files_id, &owner);
    shared_state_done(shared);
    return !exists;
}

/* Call when something may stay in the place that should have gone. A purge cannot wait for the next
 * regular pass. */
static void record_miss(struct object_collection *collection, enum object_place which)
{
    struct place *place = &collection->places[which];
    if (place->erased_index < collection->purge_index && place->relist_ms == 0)
        place->relist_ms = clock_boot_ms() + RELIST_MS;
}

static void record_undecided(struct object_collection *collection, enum object_place place,
                             const struct object_name *name)
{
    collection->has_undecided = true;
    if (name->id >> OBJECT_INDEX_SHIFT >= collection->purge_index || !is_erased(collection, name))
        return;
    collection->should_advance |= collection->places[place].erased_index < collection->purge_index;
    record_miss(collection, place);
}

static void queue_doomed(struct object_collection *collection, enum object_place which,
                         const struct doomed *doomed)
{
    struct place *place = &collection->places[which];
    if (place->doomed.length >= DOOMED_MAX) {
        if (doomed->is_erased) record_miss(collection, which);
        return;
    }
    place->erased_count += doomed->is_erased;
    if (doomed->due_ms == 0) g_queue_push_head(&place->doomed, g_memdup2(doomed, sizeof *doomed));
    else g_queue_push_tail(&place->doomed, g_memdup2(doomed, sizeof *doomed));
}

static uint64_t usual_due_ms(const struct object_collection *collection)
{
    uint64_t delay_ms = collection->view->bucket != NULL ? BUCKET_DELAY_MS : DELAY_MS;
    return clock_boot_ms() + MIN(delay_ms, collection->store->options.pass_ms);
}

/* Nothing replaces erased files, so they need no delay. */
static void doom(struct object_collection *collection, enum object_place place,
                 const struct object_name *name)
{
    struct doomed doomed = {*name, .is_erased = is_erased(collection, name)};
    if (!doomed.is_erased) doomed.due_ms = usual_due_ms(collection);
    queue_doomed(collection, place, &doomed);
}

static void make_due(struct place *place, struct bundle *bundle)
{
    if (!bundle->is_due) g_queue_push_tail(&place->due_bundles, bundle);
    bundle->is_due = true;
}

static void suspect_bundle(struct place *place, uint64_t id, bool is_committed)
{
    struct bundle *bundle = g_hash_table_lookup(place->bundles, &id);
    if (bundle == NULL) {
        bundle = g_new(struct bundle, 1);
        *bundle = (struct bundle){.id = id, .unpack_ms = clock_boot_ms() + BUNDLE_MS};
        g_hash_table_insert(place->bundles, &bundle->id, bundle);
    }
    bundle->is_committed |= is_committed;
    make_due(place, bundle);
}

/* An object of erased files may have been released long before, so any bundle may have one. */
static void follow_erasures(struct object_collection *collection, bool is_purge)
{
    struct shared_state *shared = collection->store->plane->state;
    uint64_t now_ms = clock_boot_ms(), sweep_index = state_sweep_index(shared_state_read(shared));
    shared_state_done(shared);
    bool has_erased = is_purge || sweep_index != collection->sweep_index;
    if (!is_purge && now_ms < collection->bundles_ms + (has_erased ? DELAY_MS : ORPHANS_MS)) return;
    collection->sweep_index = sweep_index;
    collection->bundles_ms = now_ms;
    EACH_IN (struct place, place, collection->places, OBJECT_PLACES)
        EACH_HASH_VALUE (struct bundle, bundle, place->bundles)
            if (has_erased || now_ms >= bundle->unpack_ms) make_due(place, bundle);
}

static void mark_erased(struct object_collection *collection, struct place *place, GQueue *queue)
{
    for (GList *at = queue->head, *next; at != NULL; at = next) {
        struct doomed *doomed = at->data;
        next = at->next;
        if (doomed->is_erased || !is_erased(collection, &doomed->name)) continue;
        doomed->is_erased = true;
        doomed->due_ms = 0;
        place->erased_count += 1;
        g_queue_unlink(queue, at);
        g_queue_push_head_link(queue, at);
    }
}

/* Earlier objects of the purged files may still be waiting. Without `is_listed`, only a pass finds
 * the others, and one that is in progress may be beyond them. */
static void follow_purge(struct object_collection *collection, bool is_listed)
{
    EACH_IN (struct place, place, collection->places, OBJECT_PLACES) {
        mark_erased(collection, place, &place->doomed);
        mark_erased(collection, place, &place->pinned);
        if (!is_listed) g_clear_pointer(&place->cursor, g_free);
    }
}

/* A pass that fails is given up until the next one. */
static void continue_pass(struct object_collection *collection, enum object_place which)
{
    struct place *place = &collection->places[which];
    if (!place->is_in_pass && place->relist_ms != 0 && clock_boot_ms() >= place->relist_ms) {
        place->is_in_pass = true;
        place->relist_ms = 0;
    }
    if (!place->is_in_pass || place->doomed.length >= PASS_DOOMED_MAX) return;
    g_autoptr(GArray) names = object_batch_new();
    g_autoptr(GError) error = NULL;
    if (which == PLACE_BUCKET) bucket_list(collection->view->bucket, &place->cursor, names, &error);
    else object_disk_list(collection->store->disk, &place->cursor, names, &error);
    if (error != NULL) {
        if (!collection->store->closed) g_warning("cannot collect objects: %s", error->message);
        g_clear_pointer(&place->cursor, g_free);
        record_miss(collection, which);
    }
    place->is_in_pass = place->cursor != NULL;
    EACH_ELEMENT (const struct object_name, name, names) {
        if (object_is_bundle(name)) {
            suspect_bundle(place, name->id, false);
            continue;
        }
        enum object_fate fate = fate_of(collection, name, which, false);
        if (fate == FATE_DELETE || fate == FATE_PINNED) doom(collection, which, name);
        if (fate == FATE_UNDECIDED) record_undecided(collection, which, name);
    }
}

/* Makes the objects of failed uploads collectable. An idle cluster has none, and writes nothing.
 * While objects are being moved, since_index also says which ones are in the new store. */
static void advance_since_index(struct object_collection *collection)
{
    struct object_store *store = collection->store;
    const struct store_view *view = collection->view;
    if (!view->status.leads || view->phase == STORE_COPYING) return;
    if (!store->has_uploaded && !collection->has_undecided) return;
    Brood__ObjectStoreSettings next = *view->settings;
    g_mutex_lock(&store->mutex);
    uint64_t oldest_id = store_oldest_upload(store);
    next.since_index = oldest_id != 0 ? oldest_id >> OBJECT_INDEX_SHIFT : view->index;
    store->has_uploaded = store->last_id >> OBJECT_INDEX_SHIFT >= next.since_index;
    g_mutex_unlock(&store->mutex);
    MESSAGE_SET(&next, unread_index, MAX(view->settings->unread_index, store->unread_index));
    collection->has_undecided = false;
    store_propose_settings(store, next);
}

/* An agent repeats a save that fails, and each attempt may leave a whole base on the disks. That
 * cannot wait for the next pass. */
static void follow_orphans(struct object_collection *collection)
{
    struct object_store *store = collection->store;
    if (collection->since_index != collection->view->settings->since_index)
        begin_listings(collection);
    collection->since_index = collection->view->settings->since_index;
    if (!store->has_orphans || clock_boot_ms() < collection->orphans_ms) return;
    store->has_orphans = false;
    collection->orphans_ms = clock_boot_ms() + ORPHANS_MS;
    collection->has_undecided = collection->should_advance = true;
}

/* ------------------------------------------------------------------ deleting */

/* They were due already, so they go to the front. Those that are still pinned return. */
static void reconsider_pinned(struct object_collection *collection)
{
    if (!object_pins_have_shrunk(collection->store->pins, clock_boot_ms())) return;
    EACH_IN (struct place, place, collection->places, OBJECT_PLACES)
        while (place->pinned.length > 0)
            g_queue_push_head(&place->doomed, g_queue_pop_tail(&place->pinned));
}

/* The fate is decided again, because the disks may have been selected again meanwhile. */
static GArray *take_due(struct object_collection *collection, enum object_place place)
{
    GQueue *queue = &collection->places[place].doomed;
    GQueue *pinned = &collection->places[place].pinned;
    GArray *names = object_batch_new();
    uint64_t now_ms = clock_boot_ms();
    while (names->len < OBJECT_BATCH_NAMES && queue->length > 0) {
        if (((const struct doomed *)g_queue_peek_head(queue))->due_ms > now_ms) break;
        g_autofree struct doomed *doomed = g_queue_pop_head(queue);
        enum object_fate fate = fate_of(collection, &doomed->name, place, true);
        if (fate == FATE_DELETE) g_array_append_val(names, doomed->name);
        if (fate == FATE_DELETE && (doomed->name.id & OBJECT_BUNDLED) != 0)
            suspect_bundle(&collection->places[place], doomed->name.id, true);
        if (fate == FATE_PINNED && pinned->length < DOOMED_MAX)
            g_queue_push_tail(pinned, g_steal_pointer(&doomed));
        else collection->places[place].erased_count -= doomed->is_erased;
    }
    return names;
}

static void delete_due(struct object_collection *collection, enum object_place place)
{
    struct object_store *store = collection->store;
    uint64_t end_ms = clock_boot_ms() + STEP_MS;
    collection->has_failed = false;
    while (!collection->has_failed && clock_boot_ms() < end_ms) {
        g_autoptr(GArray) names = take_due(collection, place);
        if (names->len == 0) return;
        if (place == PLACE_BUCKET) {
            collection->has_failed = !bucket_delete(collection->view->bucket, names, NULL);
            continue;
        }
        EACH_ELEMENT (const struct object_name, name, names)
            object_disk_delete(store->disk, name);
    }
    if (!collection->has_failed) return;
    store->suspects_bucket = true;
    record_miss(collection, place);
}

/* ------------------------------------------------------------------ bundles */

/* The leader usually has a bucket's bundle on its disk too. */
static struct object_file *open_bundle(const struct object_collection *collection,
                                       enum object_place place, uint64_t id, GError **error)
{
    const struct object_name name = object_bundle_name(id);
    struct object_file *file =
        object_disk_read(collection->store->disk, &name, place == PLACE_DISK ? error : NULL);
    if (file != NULL || place == PLACE_DISK) return file;
    return store_get_bundle(collection->store, collection->view, collection->view->bucket, id,
                            error);
}

/* Without its index, only the state tells which objects of a bundle are needed. */
static void list_referenced(const struct object_collection *collection, uint64_t id, GArray *names)
{
    struct shared_state *shared = collection->store->plane->state;
    g_autofree char *cursor = NULL;
    do {
        g_autoptr(GArray) page = object_batch_new();
        object_references_list(shared_state_read(shared), &cursor, page);
        shared_state_done(shared);
        EACH_ELEMENT (const struct object_name, name, page)
            if (name->id == id) g_array_append_val(names, *name);
    } while (cursor != NULL);
}

/* A good copy is stored, wherever it is found. If there is none, that is a failure unless the
 * bundle `has_erased` files, which a damaged object must not preserve. */
static bool unpack(const struct object_collection *collection, enum object_place place,
                   const struct object_name *name, bool has_erased)
{
    struct object_store *store = collection->store;
    g_autoptr(GError) error = NULL;
    struct object *object = store_find(store, collection->view, name, true, &error);
    if (object == NULL) return error == NULL && has_erased;
    g_autoptr(object_file_scope) file = NULL;
    /* It frees space, so it may take what saves must leave. */
    uint64_t reserve_bytes = collection->view->status.disk.reserve_bytes;
    bool is_stored = false;
    if (place == PLACE_BUCKET)
        is_stored = bucket_put(collection->view->bucket, name, object->file, NULL);
    else if ((file = object_disk_create(store->disk, reserve_bytes, NULL)) != NULL)
        is_stored = object_file_copy(file, object->file, 0, object->file->size, NULL) &&
                    object_disk_keep(store->disk, file, name, NULL);
    object_close(object);
    return is_stored;
}

/* Stores the `needed` objects singly, and deletes the bundle. `has_others`: not all of its objects
 * are of erased files. Returns whether it can be forgotten. */
static bool dissolve_bundle(struct object_collection *collection, enum object_place place,
                            struct bundle *bundle, const GArray *needed, bool has_others)
{
    bool has_erased = bundle->has_erased;
    const struct object_name own = object_bundle_name(bundle->id);
    g_autoptr(GError) error = NULL;
    /* A move copies the objects of the disks' bundles singly, and those must not be overwritten. */
    if (place == PLACE_BUCKET && needed->len > 0 &&
        !bucket_get(collection->view->bucket, &own, 1, NULL, &error))
        return error_is(error, ERROR_NOT_FOUND);
    EACH_ELEMENT (const struct object_name, name, needed)
        if (fate_of(collection, name, place, true) == FATE_KEEP &&
            !unpack(collection, place, name, has_erased))
            return false;
    object_disk_delete(collection->store->disk, &own); /* reading it may have put it there */
    if (place == PLACE_DISK) return true;
    /* The other children's objects, and what has replaced them, must be flushed first. */
    const struct doomed doomed = {own, has_others ? usual_due_ms(collection) : 0, has_erased};
    queue_doomed(collection, place, &doomed);
    bundle->delete_ms = MAX(doomed.due_ms, 1);
    bundle->has_erased = false; /* the queue counts it now */
    return false;
}

/* Likewise. */
static bool examine_bundle(struct object_collection *collection, enum object_place place,
                           struct bundle *bundle)
{
    if (bundle->delete_ms != 0) return clock_boot_ms() >= bundle->delete_ms;
    const struct object_name own = object_bundle_name(bundle->id);
    enum object_fate own_fate = fate_of(collection, &own, place, true);
    if (own_fate == FATE_PINNED) record_miss(collection, place);
    if (own_fate != FATE_DELETE) return own_fate == FATE_KEEP;
    g_autoptr(GError) error = NULL;
    g_autoptr(GArray) names = object_batch_new(), needed = object_batch_new();
    g_autoptr(object_file_scope) file = open_bundle(collection, place, bundle->id, &error);
    if (file == NULL || !object_bundle_list(file, names, &error)) {
        if (error_is(error, ERROR_NOT_FOUND)) return true;
        if (!error_is(error, ERROR_DAMAGED)) {
            record_miss(collection, place);
            return false;
        }
        /* One that must stay is examined again by the next pass. */
        bool is_decided = fate_of(collection, &own, place, bundle->is_committed) == FATE_DELETE;
        collection->has_undecided |= !is_decided;
        if (!is_decided) return true;
        list_referenced(collection, bundle->id, needed);
        dissolve_bundle(collection, place, bundle, needed, true);
        return true;
    }
    /* On the disk of a leader that uses a bucket, it only saves downloads. */
    bool is_cached = place == PLACE_DISK && !collection->view->uses_disks;
    bool is_old = clock_boot_ms() >= bundle->unpack_ms, has_others = false;
    EACH_ELEMENT (const struct object_name, name, names) {
        if (!bundle->is_committed)
            bundle->is_committed = store_is_referenced(collection->store, name);
        if (is_erased(collection, name)) bundle->has_erased = true;
        else has_others = true;
    }
    EACH_ELEMENT (const struct object_name, name, names) {
        enum object_fate fate = fate_of(collection, name, place, bundle->is_committed);
        if (fate == FATE_UNDECIDED) record_undecided(collection, place, name);
        if (fate == FATE_UNDECIDED || fate == FATE_PINNED) return fate == FATE_UNDECIDED;
        if (fate == FATE_KEEP || (is_cached && store_is_referenced(collection->store, name)))
            g_array_append_val(needed, *name);
    }
    if (needed->len > 0 && !is_old && !bundle->has_erased) return false;
    return dissolve_bundle(collection, place, bundle, needed, has_others);
}

static void examine_bundles(struct object_collection *collection, enum object_place which)
{
    struct place *place = &collection->places[which];
    uint64_t end_ms = clock_boot_ms() + STEP_MS;
    while (place->due_bundles.length > 0 && !collection->has_failed && clock_boot_ms() < end_ms) {
        struct bundle *bundle = g_queue_pop_head(&place->due_bundles);
        bundle->is_due = false;
        if (examine_bundle(collection, which, bundle))
            g_hash_table_remove(place->bundles, &bundle->id);
        else if (bundle->has_erased) record_miss(collection, which);
    }
}

static void confirm_erasure(struct object_collection *collection, struct place *place)
{
    if (!place->is_in_pass && place->relist_ms == 0 && place->erased_count == 0 &&
        place->due_bundles.length == 0)
        place->erased_index = collection->purge_index;
}

void object_collection_step(struct object_collection *collection, const struct store_view *view,
                            const GArray *released, uint64_t purge_index)
{
    bool tends_bucket = view->bucket != NULL && view->status.leads;
    collection->view = view;
    follow_orphans(collection);
    bool is_purge = purge_index != collection->purge_index;
    collection->purge_index = purge_index;
    if (is_purge) follow_purge(collection, released != NULL);
    follow_erasures(collection, is_purge);
    if (!tends_bucket) place_clear(&collection->places[PLACE_BUCKET]);
    /* The previous leader has taken with it what it was about to delete. */
    if (tends_bucket && !collection->tended_bucket)
        collection->places[PLACE_BUCKET].is_in_pass = true;
    collection->tended_bucket = tends_bucket;
    if (collection->used_disks && !view->uses_disks) {
        place_clear(&collection->places[PLACE_DISK]);
        collection->places[PLACE_DISK].is_in_pass = true;
    }
    collection->used_disks = view->uses_disks;
    for (guint i = 0; released != NULL && i < released->len; i++) {
        const struct object_name *name = &g_array_index(released, struct object_name, i);
        if (view->uses_disks || (name->id & OBJECT_BUNDLED) != 0)
            doom(collection, PLACE_DISK, name);
        if (tends_bucket) doom(collection, PLACE_BUCKET, name);
    }
    if (collection->should_advance) advance_since_index(collection);
    collection->should_advance = false;
    reconsider_pinned(collection);
    for (enum object_place place = 0; place < OBJECT_PLACES; place++) {
        continue_pass(collection, place);
        delete_due(collection, place);
        examine_bundles(collection, place);
        if (place == PLACE_DISK || tends_bucket)
            confirm_erasure(collection, &collection->places[place]);
    }
    collection->store->disk_erased_index = collection->places[PLACE_DISK].erased_index;
    collection->store->bucket_erased_index = collection->places[PLACE_BUCKET].erased_index;
}
