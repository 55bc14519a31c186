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
};

struct object_repair *object_repair_new(struct object_store *store)
{
    struct object_repair *repair = g_new0(struct object_repair, 1);
    repair->store = store;
    repair->share = (unsigned)g_random_int_range(0, SCRUB_SHARES); /* restarts must not skip any */
    return repair;
}

void object_repair_free(struct object_repair *repair)
{
    g_free(repair->cursor);
    g_free(repair);
}

void object_repair_begin_pass(struct object_repair *repair)
{
    if (repair->walk != WALK_DONE) return;
    repair->walk = WALK_REPEATED;
    repair->share = (repair->share + 1) % SCRUB_SHARES;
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

/* Without a duty, it only finds out whether a lost object has returned. */
static void repair_object(const struct object_name *name, void *data)
{
    const struct object_repair *repair = data;
    struct object_store *store = repair->store;
    g_autoptr(GError) error = NULL;
    bool is_wanted = store_is_referenced(store, name);
    if (is_wanted && repair->duty == DUTY_BUCKET)
        is_wanted = !store_bucket_has(store, repair->view, name, &error);
    if (is_wanted && error == NULL) copy_object(repair, name, &error);
    object_troubles_record(store->troubles, name, error, clock_boot_ms());
}

static bool needs_attention(const struct object_repair *repair, const struct object_name *name)
{
    if (repair->duty == DUTY_BUCKET) return !is_already_in_bucket(repair, name);
    return !object_disk_has(repair->store->disk, name);
}

static bool is_due_for_scrub(const struct object_repair *repair, const struct object_name *name)
{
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
        object_batch_run(batch, repair_object, repair);
        g_array_set_size(batch, 0);
    }
    return true;
}

static void restart_walk(struct object_repair *repair)
{
    repair->walk = WALK_FIRST;
    g_clear_pointer(&repair->cursor, g_free);
}

static void continue_walk(struct object_repair *repair)
{
    struct shared_state *shared = repair->store->plane->state;
    uint64_t end_ms = clock_boot_ms() + STEP_MS;
    while (repair->walk != WALK_DONE && clock_boot_ms() < end_ms && !is_overwhelmed(repair)) {
        g_autoptr(GArray) names = object_batch_new();
        object_references_list(shared_state_read(shared), &repair->cursor, names);
        shared_state_done(shared);
        if (!repair_objects(repair, names, true)) restart_walk(repair);
        else if (repair->cursor == NULL) repair->walk = WALK_DONE;
    }
}

static void follow_duty(struct object_repair *repair, const struct store_view *view)
{
    bool is_moving = view->phase == STORE_COPYING;
    uint64_t move_index = is_moving ? view->settings->since_index : 0;
    enum duty duty = DUTY_NONE;
    if (view->bucket == NULL) duty = DUTY_DISK;
    else if (is_moving && view->status.leads) duty = DUTY_BUCKET;
    if (duty != repair->duty || (is_moving && move_index != repair->move_index))
        restart_walk(repair);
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
    object_batch_run(due, repair_object, repair);
    if (repair->duty == DUTY_NONE) return view->phase != STORE_COPYING;
    if (added == NULL || !repair_objects(repair, added, false)) restart_walk(repair);
    continue_walk(repair);
    return repair->walk != WALK_FIRST && object_troubles_count_failing(troubles) == 0;
}
