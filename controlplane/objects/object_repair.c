#include "controlplane/objects/object_repair.h"
#include "controlplane/objects/object_batch.h"
#include "controlplane/objects/object_references.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/hash.h"

#define STEP_MS 200 /* of walking */
#define SCRUB_SHARES 24

enum duty { DUTY_NONE, DUTY_DISK, DUTY_BUCKET };

/* A walk over all versions, after which it is enough to follow the changes. */
enum walk {
    WALK_FIRST,    /* the store may lack any object */
    WALK_DONE,     /* whatever it lacks is among the troubles */
    WALK_REPEATED, /* the same, unless files have disappeared */
};

struct object_repair {
    struct object_store *store;
    const struct store_view *view; /* during a step */
    enum duty duty;
    uint64_t move_index; /* the settings' since_index, while objects are being moved; or 0 */
    enum walk walk;
    char *cursor;
    unsigned share; /* of the files that the current walk verifies */
    /* A walk over a bucket to which nothing is being moved begins with its listing. */
    struct {
        GArray *names;               /* NULL: it has not begun; sorted once it has ended */
        char *cursor;                /* NULL: it has ended */
        uint64_t index, since_index; /* of the state when it began */
    } listing;
};

struct object_repair *object_repair_new(struct object_store *store)
{
    struct object_repair *repair = g_new0(struct object_repair, 1);
    repair->store = store;
    repair->share = (unsigned)g_random_int_range(0, SCRUB_SHARES); /* restarts must not skip any */
    return repair;
}

static void set_walk(struct object_repair *repair, enum walk walk)
{
    repair->walk = walk;
    g_clear_pointer(&repair->cursor, g_free);
    g_clear_pointer(&repair->listing.cursor, g_free);
    g_clear_pointer(&repair->listing.names, g_array_unref);
}

void object_repair_free(struct object_repair *repair)
{
    set_walk(repair, WALK_DONE);
    g_free(repair);
}

void object_repair_begin_pass(struct object_repair *repair)
{
    if (repair->walk != WALK_DONE) return;
    repair->walk = WALK_REPEATED;
    repair->share = (repair->share + 1) % SCRUB_SHARES;
}

/* ------------------------------------------------------------------ the bucket's listing */

static bool uses_listing(const struct object_repair *repair)
{
    return repair->duty == DUTY_BUCKET && repair->move_index == 0;
}

static bool is_listing(const struct object_repair *repair)
{
    return uses_listing(repair) &&
           (repair->listing.names == NULL || repair->listing.cursor != NULL);
}

/* After a failure, the walk is given up until the next pass. */
static void list_page(struct object_repair *repair)
{
    if (repair->listing.names == NULL) {
        repair->listing.names = g_array_new(FALSE, FALSE, sizeof(uint64_t));
        repair->listing.index = repair->view->index;
        repair->listing.since_index = repair->view->settings->since_index;
    }
    g_autoptr(GArray) names = object_batch_new();
    if (!bucket_list(repair->view->bucket, &repair->listing.cursor, names, NULL)) {
        repair->store->suspects_bucket = true;
        set_walk(repair, WALK_DONE);
        return;
    }
    EACH_ELEMENT (const struct object_name, name, names) {
        uint64_t index = name->id >> OBJECT_INDEX_SHIFT;
        object_listing_add(repair->listing.names, name);
        /* An earlier leader's last uploads are read back only once since_index has passed them. */
        if (index >= repair->listing.since_index && index < repair->listing.index)
            repair->store->has_uploaded = true;
    }
    if (repair->listing.cursor == NULL) object_ids_sort(repair->listing.names);
}

/* An upload that was in progress may be absent too, so the object is then looked for. */
static bool is_unlisted(const struct object_repair *repair, const struct object_name *name)
{
    if (name->id >> OBJECT_INDEX_SHIFT >= repair->listing.index) return false;
    return !object_listing_has(repair->listing.names, name);
}

/* ------------------------------------------------------------------ one object */

static bool is_already_in_bucket(const struct object_repair *repair, const struct object_name *name)
{
    return name->id >> OBJECT_INDEX_SHIFT >= repair->view->settings->since_index;
}

static void copy_object(const struct object_repair *repair, const struct object_name *name,
                        GError **error)
{
    struct object *object = store_fetch(repair->store, repair->view, name, error);
    if (object == NULL) return;
    g_autoptr(GError) failure = NULL;
    if (repair->duty == DUTY_BUCKET) bucket_put(repair->view->bucket, name, object->file, &failure);
    else if (repair->duty == DUTY_DISK && object->file->temporary_path != NULL)
        object_disk_keep(repair->store->disk, object->file, name, &failure);
    /* Whatever its code, this failure does not mean that the object is lost. */
    if (failure != NULL) error_set(error, ERROR_FAILED, "%s", failure->message);
    object_close(object);
}

/* A bucket may have acknowledged an object and then lost its end. The header is enough only if
 * there is no other copy, which would be deleted. */
static bool bucket_has(const struct object_repair *repair, const struct object_name *name,
                       GError **error)
{
    struct object_store *store = repair->store;
    bool wants_content = repair->view->previous != NULL || object_disk_has(store->disk, name) ||
                         uses_listing(repair) || object_troubles_is_lost(store->troubles, name);
    return store_bucket_has(store, repair->view, name, wants_content, error);
}

/* Without a duty, it only finds out whether a lost object has returned. */
static void repair_object(const struct object_name *name, void *data, G_GNUC_UNUSED GError **stop)
{
    const struct object_repair *repair = data;
    struct object_store *store = repair->store;
    g_autoptr(GError) error = NULL;
    bool is_wanted = store_is_referenced(store, name);
    if (is_wanted && repair->duty == DUTY_BUCKET) is_wanted = !bucket_has(repair, name, &error);
    if (is_wanted && !repair->view->settings->migrating && repair->duty == DUTY_DISK &&
        !object_disk_has(store->disk, name))
        atomic_compare_exchange_strong(&store->lacking_ms, &(uint64_t){0}, clock_boot_ms());
    if (is_wanted && error == NULL) copy_object(repair, name, &error);
    store_record_attempt(store, repair->view, name, error);
}

static bool needs_attention(const struct object_repair *repair, const struct object_name *name)
{
    if (uses_listing(repair)) return is_unlisted(repair, name);
    if (repair->duty == DUTY_BUCKET) return !is_already_in_bucket(repair, name);
    return !object_disk_has(repair->store->disk, name);
}

/* Downloads cost money, so an object in a bucket is read only once. That finds those which the
 * bucket has acknowledged, and then not stored completely. */
static bool is_due_for_scrub(const struct object_repair *repair, const struct object_name *name)
{
    uint64_t index = name->id >> OBJECT_INDEX_SHIFT;
    uint64_t unread_index = MAX(repair->store->unread_index, repair->view->settings->unread_index);
    if (uses_listing(repair)) return index >= unread_index && index < repair->listing.since_index;
    return repair->duty == DUTY_DISK && repair->walk == WALK_REPEATED &&
           hash_bytes(HASH_INIT, &name->id, sizeof name->id) % SCRUB_SHARES == repair->share;
}

/* ------------------------------------------------------------------ all objects */

static bool is_overwhelmed(const struct object_repair *repair)
{
    return repair->store->closed ||
           object_troubles_count_failing(repair->store->troubles) >= OBJECT_TROUBLES_MAX;
}

/* Returns false if it has stopped before the end. */
static bool repair_objects(struct object_repair *repair, const GArray *names, bool scrubs)
{
    g_autoptr(GArray) batch = object_batch_new();
    for (guint i = 0; i < names->len; i++) {
        const struct object_name *name = &g_array_index(names, struct object_name, i);
        if (needs_attention(repair, name) || (scrubs && is_due_for_scrub(repair, name)))
            g_array_append_val(batch, *name);
        if (batch->len < OBJECT_BATCH_NAMES && i + 1 < names->len) continue;
        if (is_overwhelmed(repair)) return false;
        object_batch_run(batch, repair_object, repair, NULL);
        g_array_set_size(batch, 0);
    }
    return true;
}

/* Only the uploads from before since_index are known to have ended before this walk. */
static void end_walk(struct object_repair *repair)
{
    if (uses_listing(repair)) repair->store->unread_index = repair->listing.since_index;
    set_walk(repair, WALK_DONE);
}

static void continue_walk(struct object_repair *repair)
{
    struct shared_state *shared = repair->store->plane->state;
    uint64_t end_ms = clock_boot_ms() + STEP_MS;
    while (repair->walk != WALK_DONE && clock_boot_ms() < end_ms && !is_overwhelmed(repair)) {
        if (is_listing(repair)) {
            list_page(repair);
            continue;
        }
        g_autoptr(GArray) names = object_batch_new();
        object_references_list(shared_state_read(shared), &repair->cursor, names);
        shared_state_done(shared);
        if (!repair_objects(repair, names, true)) set_walk(repair, WALK_FIRST);
        else if (repair->cursor == NULL) end_walk(repair);
    }
}

static void follow_duty(struct object_repair *repair, const struct store_view *view)
{
    bool is_moving = view->phase == STORE_COPYING;
    uint64_t move_index = is_moving ? view->settings->since_index : 0;
    enum duty duty = DUTY_NONE;
    if (view->bucket == NULL) duty = DUTY_DISK;
    else if (view->status.leads) duty = DUTY_BUCKET;
    if (duty != repair->duty || move_index != repair->move_index) set_walk(repair, WALK_FIRST);
    if (duty != DUTY_DISK) repair->store->lacking_ms = 0;
    if (duty != repair->duty) object_troubles_drop_failing(repair->store->troubles);
    repair->duty = duty;
    repair->move_index = move_index;
}

bool object_repair_step(struct object_repair *repair, const struct store_view *view,
                        const GArray *added)
{
    struct object_troubles *troubles = repair->store->troubles;
    g_autoptr(GArray) due = object_batch_new();
    repair->view = view;
    follow_duty(repair, view);
    object_troubles_list_due(troubles, clock_boot_ms(), OBJECT_BATCH_NAMES, due);
    object_batch_run(due, repair_object, repair, NULL);
    if (repair->duty == DUTY_NONE) return view->phase != STORE_COPYING;
    if (!uses_listing(repair) && (added == NULL || !repair_objects(repair, added, false)))
        set_walk(repair, WALK_FIRST);
    continue_walk(repair);
    bool is_complete = repair->walk != WALK_FIRST && object_troubles_count_failing(troubles) == 0;
    if (is_complete) repair->store->lacking_ms = 0;
    return is_complete;
}
