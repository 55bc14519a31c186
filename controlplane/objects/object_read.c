/* object_read.c — looks for a good copy of an object in each place that may have one. A copy is
 * verified as a whole before any of it is used, so that the next place can be tried instead. */
#include "controlplane/objects/object_bundle.h"
#include "controlplane/objects/object_store_internal.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/lock_scope.h"
#include "raft_fsm/commands/files.h"
#include <inttypes.h>

struct search {
    struct object_store *store;
    const struct store_view *view;
    const struct object_name *name;
    bool wants_content; /* and not only the header */
    GError *damage;     /* of the first copy that is damaged */
    GError *failure;    /* of the first place that may have a copy, but could not be read */
};

static void search_clear(struct search *search)
{
    g_clear_error(&search->damage);
    g_clear_error(&search->failure);
}

void object_close(struct object *object)
{
    if (object == NULL) return;
    object_reader_close(object->reader);
    object_file_close(object->file);
    g_free(object);
}

/* ------------------------------------------------------------------ one place */

static bool verify_content(const struct search *search, struct object_reader *reader,
                           GError **error)
{
    for (uint64_t offset = 0;; offset += OBJECT_RECORD_BYTES) {
        uint8_t byte; /* reading it authenticates its whole record */
        if (search->store->closed) return error_set(error, ERROR_AGAIN, "the server is stopping");
        ssize_t size = object_reader_read(reader, &byte, 1, offset, error);
        if (size <= 0) return size == 0;
    }
}

/* Takes ownership of `file`, or else of `error`, which says why `place` has not supplied one. */
static struct object *examine(struct search *search, const char *place, struct object_file *file,
                              GError *error)
{
    g_assert(file != NULL || error != NULL);
    struct object *object = g_new0(struct object, 1);
    object->file = file;
    if (error == NULL)
        object->reader =
            object_reader_open(file->descriptor, search->view->key, search->name, &error);
    if (error == NULL && search->wants_content) verify_content(search, object->reader, &error);
    if (error == NULL) return object;
    object_close(object);
    GError **kept = error_is(error, ERROR_DAMAGED) ? &search->damage : &search->failure;
    if (kept == &search->damage)
        g_warning("the copy of object %s in %s is damaged: %s", object_text_of(search->name).text,
                  place, error->message);
    if (*kept != NULL || error_is(error, ERROR_NOT_FOUND)) g_error_free(error);
    else g_propagate_prefixed_error(kept, error, "%s: ", place);
    return NULL;
}

static struct object_file *create_copy(const struct search *search, GError **error)
{
    enum object_purpose purpose = object_name_is_blob(search->name) ? FOR_PUSH : FOR_SAVE;
    return object_store_create_file(search->store, purpose, error);
}

static struct object *try_disk(struct search *search)
{
    GError *error = NULL;
    struct object_file *file = object_disk_read(search->store->disk, search->name, &error);
    return examine(search, search->view->self_label.text, file, error);
}

static struct object *try_peer(struct search *search, const struct store_server *peer)
{
    GError *error = NULL;
    g_autofree char *path =
        g_strconcat(OBJECT_PATH "/", object_text_of(search->name).text, "?local", NULL);
    struct object_file *file = create_copy(search, &error);
    if (file != NULL)
        object_http_ask_server(search->store->http, peer->http, path, NULL, file, &error);
    return examine(search, peer->label.text, file, error);
}

/* The leader keeps it on its disk, because the merges of the other children will need it too. */
struct object_file *store_get_bundle(struct object_store *store, const struct store_view *view,
                                     const struct bucket *bucket, uint64_t id, GError **error)
{
    const struct object_name name = object_bundle_name(id);
    g_autoptr(object_file_scope) bundle = object_store_create_file(store, FOR_SAVE, error);
    if (bundle == NULL || !bucket_get(bucket, &name, 0, bundle, error)) return NULL;
    g_autoptr(GArray) names = g_array_new(FALSE, FALSE, sizeof name);
    if (!object_bundle_list(bundle, names, error)) return NULL;
    if (view->status.leads && !object_disk_has(store->disk, &name))
        object_disk_keep(store->disk, bundle, &name, NULL);
    return g_steal_pointer(&bundle);
}

/* In the order of object_disk_read. */
static bool get_from_bucket(const struct search *search, const struct bucket *bucket,
                            struct object_file *file, GError **error)
{
    const struct object_name *name = search->name;
    uint64_t first_bytes = search->wants_content ? 0 : OBJECT_HEAD_BYTES_MAX;
    g_autoptr(GError) failure = NULL;
    if (bucket_get(bucket, name, first_bytes, file, &failure)) return true;
    if (error_is(failure, ERROR_NOT_FOUND) && (name->id & OBJECT_BUNDLED) != 0) {
        g_clear_error(&failure);
        g_autoptr(object_file_scope) bundle =
            store_get_bundle(search->store, search->view, bucket, name->id, &failure);
        if (bundle != NULL) return object_bundle_extract(bundle, name, file, error);
        if (error_is(failure, ERROR_NOT_FOUND))
            return bucket_get(bucket, name, first_bytes, file, error);
    }
    g_propagate_error(error, g_steal_pointer(&failure));
    return false;
}

static struct object *try_bucket(struct search *search, const struct bucket *bucket)
{
    GError *error = NULL;
    struct object_file *file = create_copy(search, &error);
    if (file != NULL) get_from_bucket(search, bucket, file, &error);
    if (error_is(error, ERROR_AGAIN)) search->store->suspects_bucket = true;
    return examine(search, "the bucket", file, error);
}

/* ------------------------------------------------------------------ all places */

/* The leader knows which servers respond, and tries the others last, because a connection to one
 * that has been cut off takes half a minute to fail. */
static struct object *try_peers(struct search *search)
{
    const struct store_view *view = search->view;
    const struct store_server *silent[STORE_SERVERS_MAX];
    size_t silent_count = 0;
    struct object *object = NULL;
    for (size_t i = 0; object == NULL && i < view->peer_count; i++) {
        const struct store_server *peer = &view->peers[i];
        if (server_status_reaches(search->store->plane->status, peer->id))
            object = try_peer(search, peer);
        else silent[silent_count++] = peer;
    }
    for (size_t i = 0; object == NULL && i < silent_count; i++)
        object = try_peer(search, silent[i]);
    return object;
}

/* This server's disk is always tried, because a restored backup puts its objects there. */
static struct object *try_all(struct search *search)
{
    const struct store_view *view = search->view;
    struct object *object = try_disk(search);
    if (object == NULL && view->bucket != NULL) object = try_bucket(search, view->bucket);
    if (object == NULL && view->previous != NULL && view->phase == STORE_COPYING)
        object = try_bucket(search, view->previous);
    if (object == NULL && view->uses_disks) object = try_peers(search);
    return object;
}

/* With a view that is out of date, the object may have been deleted or moved with good reason. */
static void explain_failure(const struct search *search, GError **error)
{
    const struct object_text name = object_text_of(search->name);
    if (search->failure == NULL && !store_confirm_view(search->store, search->view, error)) return;
    if (!store_is_referenced(search->store, search->name))
        error_set(error, ERROR_STALE, "object %s no longer belongs to a version", name.text);
    else if (search->failure != NULL)
        error_set(error, ERROR_AGAIN, "cannot read object %s from %s", name.text,
                  search->failure->message);
    else if (search->damage != NULL)
        error_set(error, ERROR_DAMAGED, "object %s is damaged (%s), and there is no other copy",
                  name.text, search->damage->message);
    else error_set(error, ERROR_NOT_FOUND, "object %s is missing from the store", name.text);
}

struct object *store_fetch(struct object_store *store, const struct store_view *view,
                           const struct object_name *name, GError **error)
{
    struct search search = {store, view, name, .wants_content = true};
    struct object *object = try_all(&search);
    if (object == NULL) explain_failure(&search, error);
    search_clear(&search);
    return object;
}

bool store_bucket_has(struct object_store *store, const struct store_view *view,
                      const struct object_name *name, bool wants_content, GError **error)
{
    struct search search = {store, view, name, .wants_content = wants_content};
    struct object *object = try_bucket(&search, view->bucket);
    bool has_object = object != NULL;
    if (search.failure != NULL) error_set(error, ERROR_AGAIN, "%s", search.failure->message);
    object_close(object);
    search_clear(&search);
    return has_object;
}

/* ------------------------------------------------------------------ losses */

/* Only the leader can propose. It finds the loss itself when it is asked for the object. */
static void tell_leader(struct object_store *store, const struct store_view *view,
                        const struct object_name *name)
{
    if (view->peer_count == 0 || view->peers[0].id != view->status.leader_id) return;
    g_autofree char *path = g_strconcat(OBJECT_PATH "/", object_text_of(name).text, NULL);
    object_http_ask_server(store->http, view->peers[0].http, path, NULL, NULL, NULL);
}

/* If this fails, the next attempt repeats it. */
void store_report_loss(struct object_store *store, const struct store_view *view,
                       struct object_name name)
{
    Brood__MissingObjects lost = BROOD__MISSING_OBJECTS__INIT;
    lost.name = name.child;
    lost.files_id = name.files_id;
    lost.ids = &name.id;
    lost.n_ids = 1;
    bool is_news = files_loss_is_news(shared_state_read(store->plane->state), &lost);
    shared_state_done(store->plane->state);
    if (!is_news) return;
    Brood__ReviewFiles review = BROOD__REVIEW_FILES__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    review.lost = &lost;
    command.kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    command.review_files = &review;
    if (view->status.leads) store_apply(store, &command);
    else tell_leader(store, view, &name);
}

static bool is_loss(const GError *error)
{
    return error_is(error, ERROR_NOT_FOUND) || error_is(error, ERROR_DAMAGED);
}

void store_record_attempt(struct object_store *store, const struct store_view *view,
                          const struct object_name *name, const GError *error)
{
    object_troubles_record(store->troubles, name, error, clock_boot_ms());
    if (is_loss(error) && view->is_reviewed) store_report_loss(store, view, *name);
}

/* ------------------------------------------------------------------ readers */

bool store_begin_search(struct object_store *store, const struct object_name *name, guint count_max)
{
    LOCK_SCOPE(&store->mutex);
    return g_hash_table_size(store->sought) < count_max &&
           g_hash_table_add(store->sought, g_strdup(object_text_of(name).text));
}

void store_end_search(struct object_store *store, const struct object_name *name)
{
    LOCK_SCOPE(&store->mutex);
    g_hash_table_remove(store->sought, object_text_of(name).text);
}

struct object *object_store_read(struct object_store *store, const struct object_name *name,
                                 GError **error)
{
    g_autoptr(store_view_scope) view = store_view_new(store, error);
    if (view == NULL) return NULL;
    g_autoptr(GError) failure = NULL;
    struct object *object = store_fetch(store, view, name, &failure);
    /* Many nodes may want a blob at once, so one from a bucket stays until the next pass. */
    bool keeps = view->bucket == NULL || object_name_is_blob(name);
    if (object != NULL && keeps && object->file->temporary_path != NULL)
        object_disk_keep(store->disk, object->file, name, NULL); /* a later pass tries again */
    if (is_loss(failure)) store_record_attempt(store, view, name, failure);
    if (object == NULL) g_propagate_error(error, g_steal_pointer(&failure));
    return object;
}

struct object *object_store_stream(struct object_store *store, const struct object_name *name,
                                   GError **error)
{
    g_autoptr(store_view_scope) view = store_view_new(store, error);
    if (view == NULL) return NULL;
    struct search search = {store, view, name, .wants_content = false};
    struct object *object = try_disk(&search);
    search_clear(&search);
    uint8_t byte; /* the end authenticates the size */
    if (object != NULL && object_reader_read(object->reader, &byte, 1, UINT64_MAX, NULL) == 0)
        return object;
    object_close(object);
    if (!store_begin_search(store, name, G_MAXUINT)) {
        error_set(error, ERROR_BUSY, "this server is still fetching its copy");
        return NULL;
    }
    object = object_store_read(store, name, error);
    store_end_search(store, name);
    return object;
}

struct object *store_find(struct object_store *store, const struct store_view *view,
                          const struct object_name *name, bool wants_content, GError **error)
{
    struct search search = {store, view, name, .wants_content = wants_content};
    struct object *object = try_all(&search);
    if (object == NULL && search.failure != NULL)
        error_set(error, ERROR_AGAIN, "cannot read object %s from %s", object_text_of(name).text,
                  search.failure->message);
    search_clear(&search);
    return object;
}
