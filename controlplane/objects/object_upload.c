/* object_upload.c — encrypts a new object into a temporary file, and makes that durable. With the
 * disks, the leader's sync and the pushes to all other servers run at once, and the first majority
 * ends the wait. */
#include "controlplane/objects/object_store_internal.h"
#include "lib/base/error.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"
#include <inttypes.h>

/* The counter begins with the low bits of the term, because the next leader, or this one after a
 * restart, may have applied the same index. */
#define SEQUENCE_BITS 11
#define SEQUENCE_MASK ((UINT64_C(1) << SEQUENCE_BITS) - 1)
#define TERMS (1u << (OBJECT_INDEX_SHIFT - SEQUENCE_BITS))
/* A server gets no further pushes while so many are overdue. It repairs itself later. */
#define STRAGGLERS_MAX 16
#define POLL_US 100000
#define TURN_WAIT_US (60 * G_TIME_SPAN_SECOND) /* of a replacement, for the saves in progress */
#define NO_MAJORITY "cannot store the files on a majority of the servers"

struct object_upload {
    struct object_store *store;
    struct store_view *view;
    struct object_name name;
    uint64_t base_id;    /* 0: it is a base itself */
    bool is_replacement; /* and not a save */
    GList link;          /* in store->uploads */
    struct object_sealer *sealer;
    GByteArray *sealed;       /* not written yet */
    struct object_file *file; /* NULL until the first write */
    enum {
        UPLOAD_RECEIVING,
        UPLOAD_STORING,    /* it may be stored in some place */
        UPLOAD_SUPERSEDED, /* it never will be */
    } phase;               /* changes under the store's mutex */
};

/* ------------------------------------------------------------------ pushes */

/* Reference-counted, because the slower pushes outlast the upload. */
struct round {
    struct object_store *store;
    struct object_name name;
    struct object_file *file;
    GAsyncQueue *finished; /* struct push */
    size_t count;
    struct push {
        struct round *round;
        struct store_server server; /* its `http` is NULL for this server's own disk */
        GError *error;
        enum { PUSH_AWAITED, PUSH_OVERDUE, PUSH_DONE } state; /* under the store's mutex */
        bool is_collected; /* by the upload, which alone uses this */
    } pushes[STORE_SERVERS_MAX + 1];
};

static void round_clear(void *data)
{
    struct round *round = data;
    EACH_IN (struct push, push, round->pushes, round->count) {
        g_free(push->server.http);
        g_clear_error(&push->error);
    }
    g_async_queue_unref(round->finished);
    object_file_close(round->file);
}

static bool is_lagging(struct object_store *store, uint64_t id)
{
    size_t overdue = 0;
    LOCK_SCOPE(&store->mutex);
    EACH_ELEMENT (const uint64_t, straggler, store->stragglers)
        overdue += *straggler == id;
    return overdue >= STRAGGLERS_MAX;
}

static void mark_done(struct object_store *store, struct push *push)
{
    LOCK_SCOPE(&store->mutex);
    for (guint i = 0; push->state == PUSH_OVERDUE; i++) {
        if (g_array_index(store->stragglers, uint64_t, i) != push->server.id) continue;
        g_array_remove_index_fast(store->stragglers, i);
        break;
    }
    push->state = PUSH_DONE;
}

static void mark_overdue(struct round *round)
{
    LOCK_SCOPE(&round->store->mutex);
    EACH_IN (struct push, push, round->pushes, round->count) {
        if (push->state != PUSH_AWAITED) continue;
        push->state = PUSH_OVERDUE;
        g_array_append_val(round->store->stragglers, push->server.id);
    }
}

static void run_push(void *data)
{
    struct push *push = data;
    struct round *round = push->round;
    struct object_store *store = round->store;
    g_autofree char *path = g_strconcat(OBJECT_PATH "/", object_text_of(&round->name).text, NULL);
    if (is_lagging(store, push->server.id))
        error_set(&push->error, ERROR_AGAIN, "it has not stored earlier versions yet");
    else if (push->server.http == NULL)
        object_disk_keep(store->disk, round->file, &round->name, &push->error);
    else
        object_http_ask_server(store->http, push->server.http, path, round->file, NULL,
                               &push->error);
    mark_done(store, push);
    g_async_queue_push(round->finished, push);
    g_atomic_rc_box_release_full(round, round_clear);
}

static void start_push(struct round *round, struct store_server server)
{
    struct push *push = &round->pushes[round->count++];
    server.http = g_strdup(server.http);
    *push = (struct push){g_atomic_rc_box_acquire(round), server, NULL, PUSH_AWAITED, false};
    job_pool_submit(round->store->pushes, run_push, NULL, push);
}

static bool still_leads(struct object_store *store, const struct store_view *view)
{
    struct server_status status;
    server_status_get(store->plane->status, &status);
    return !store->closed && status.leads && status.term == view->status.term;
}

/* The number of pushes that count, and wait for a server from which Raft hears nothing. */
static size_t count_silent(const struct round *round)
{
    size_t silent = 0;
    EACH_IN (const struct push, push, round->pushes, round->count) {
        if (push->is_collected || !push->server.counts || push->server.http == NULL) continue;
        silent += !server_status_reaches(round->store->plane->status, push->server.id);
    }
    return silent;
}

/* A push to a dead machine takes half a minute to fail, and no other save of the child can begin
 * until then. So once another push has failed, silent servers are not awaited. */
static bool await_majority(struct round *round, const struct store_view *view, GError **error)
{
    size_t copies = 0, pending = 0;
    g_autoptr(GString) failures = g_string_new(NULL);
    EACH_IN (const struct push, push, round->pushes, round->count)
        pending += push->server.counts;
    while (copies < view->majority) {
        if (copies + pending < view->majority)
            return error_set(error, ERROR_AGAIN, NO_MAJORITY "%s", failures->str);
        struct push *push = g_async_queue_timeout_pop(round->finished, POLL_US);
        if (push == NULL && !still_leads(round->store, view))
            return error_set(error, ERROR_AGAIN, "the leader changed while it stored the files");
        if (push == NULL && failures->len > 0 &&
            copies + pending - count_silent(round) < view->majority)
            return error_set(error, ERROR_AGAIN, NO_MAJORITY "%s; another server does not respond",
                             failures->str);
        if (push == NULL || !push->server.counts) continue;
        push->is_collected = true;
        pending -= 1;
        if (push->error == NULL) copies += 1;
        else
            g_string_append_printf(failures, "; server %" PRIu64 ": %s", push->server.id,
                                   push->error->message);
    }
    return true;
}

static bool store_on_disks(struct object_upload *upload, GError **error)
{
    const struct store_view *view = upload->view;
    if (view->peer_count == 0)
        return object_disk_keep(upload->store->disk, upload->file, &upload->name, error);
    struct round *round = g_atomic_rc_box_new0(struct round);
    round->store = upload->store;
    round->name = upload->name;
    round->file = g_steal_pointer(&upload->file);
    round->finished = g_async_queue_new();
    EACH_IN (const struct store_server, peer, view->peers, view->peer_count)
        start_push(round, *peer);
    start_push(round, (struct store_server){view->status.id, NULL, view->self_counts});
    bool is_stored = await_majority(round, view, error);
    mark_overdue(round);
    g_atomic_rc_box_release_full(round, round_clear);
    return is_stored;
}

/* ------------------------------------------------------------------ turns */

/* A recovered cluster takes the object with the highest id for a child's newest version, because no
 * object says whether it was committed. A replacement therefore has the child to itself, from
 * before it takes its id until its command has been applied. Of several saves, only the latest is
 * stored: one that its agent has given up may arrive late, and must not outrank its committed
 * retry. An earlier save is not awaited, because its connection may be dead. */

/* With the store's mutex. */
static bool has_open_upload(const struct object_store *store, const char *child)
{
    EACH_LINKED (const struct object_upload, upload, store->uploads.head)
        if (g_str_equal(upload->name.child, child)) return true;
    return false;
}

/* With the store's mutex. */
static bool check_not_replaced(const struct object_upload *upload, GError **error)
{
    if (upload->is_replacement ||
        !g_hash_table_contains(upload->store->replaced, upload->name.child))
        return true;
    return error_set(error, ERROR_AGAIN, "the files of '%s' are being replaced",
                     upload->name.child);
}

/* With the store's mutex. */
static bool supersede_saves(const struct object_upload *upload, GError **error)
{
    if (object_name_is_blob(&upload->name)) return true;
    EACH_LINKED (struct object_upload, other, upload->store->uploads.head) {
        if (!g_str_equal(other->name.child, upload->name.child)) continue;
        if (other->phase == UPLOAD_STORING)
            return error_set(error, ERROR_AGAIN, "another version of '%s' is still being stored",
                             upload->name.child);
        other->phase = UPLOAD_SUPERSEDED;
    }
    return true;
}

static bool begin_storing(struct object_upload *upload, GError **error)
{
    LOCK_SCOPE(&upload->store->mutex);
    if (upload->phase == UPLOAD_SUPERSEDED)
        return error_set(error, ERROR_AGAIN, "a later save of '%s' has begun", upload->name.child);
    upload->phase = UPLOAD_STORING;
    return true;
}

static bool await_turn(struct object_upload *upload, GError **error)
{
    struct object_store *store = upload->store;
    const gint64 end_us = g_get_monotonic_time() + TURN_WAIT_US;
    LOCK_SCOPE(&store->mutex);
    while (!store->closed && g_get_monotonic_time() < end_us) {
        if (!upload->is_replacement && !g_hash_table_contains(store->replaced, upload->name.child))
            upload->is_replacement = g_hash_table_add(store->replaced, upload->name.child);
        if (upload->is_replacement && !has_open_upload(store, upload->name.child)) return true;
        g_cond_wait_until(&store->turn_ended, &store->mutex, g_get_monotonic_time() + POLL_US);
    }
    return error_set(error, ERROR_AGAIN, "another version of '%s' is still being stored",
                     upload->name.child);
}

/* ------------------------------------------------------------------ uploads */

/* The view's index is a lower bound of the id, so that a later change of the store refuses it. */
static bool take_id(struct object_upload *upload, GError **error)
{
    struct object_store *store = upload->store;
    const struct store_view *view = upload->view;
    uint64_t first = view->index << OBJECT_INDEX_SHIFT | (view->status.term % TERMS)
                                                             << SEQUENCE_BITS;
    LOCK_SCOPE(&store->mutex);
    if (!check_not_replaced(upload, error)) return false;
    if (store->last_id >> OBJECT_INDEX_SHIFT > view->index) return false;
    bool continues = (store->last_id & ~SEQUENCE_MASK) == first;
    if (continues && (store->last_id & SEQUENCE_MASK) == SEQUENCE_MASK) return false;
    if (!supersede_saves(upload, error)) return false;
    upload->name.id = store->last_id = continues ? store->last_id + 1 : first;
    upload->link.data = upload;
    g_queue_push_tail_link(&store->uploads, &upload->link);
    store->has_uploaded = true;
    return true;
}

/* Another thread may have taken an id at a later index meanwhile, so this tries a few views. */
static bool take_view_and_id(struct object_upload *upload, GError **error)
{
    for (unsigned attempt = 0; attempt < 8; attempt++) {
        store_view_free(upload->view);
        upload->view = store_view_new(upload->store, error);
        if (upload->view == NULL) return false;
        if (!upload->view->status.leads)
            return error_set(error, ERROR_AGAIN, "this server is not the leader");
        GError *refusal = NULL;
        if (take_id(upload, &refusal)) return true;
        if (refusal == NULL) continue;
        g_propagate_error(error, refusal);
        return false;
    }
    /* The ids of this index are used up. Any command raises it. */
    store_propose_settings(upload->store, *upload->view->settings);
    return error_set(error, ERROR_AGAIN, "too many saves have failed; try again");
}

static uint64_t next_number(const struct state *state, const struct object_name *name)
{
    struct files_owner owner;
    if (!state_find_files(state, name->child, name->files_id, &owner)) return 1;
    return saved_files_newest(owner.files).number + 1;
}

static bool begin_sealing(struct object_upload *upload, const Brood__FilesCopy *copy,
                          GError **error)
{
    Brood__ObjectHeader header = BROOD__OBJECT_HEADER__INIT;
    Brood__FilesCopy described = *copy;
    Brood__FilesVersion version = *copy->version;
    if (version.has_base_id) MESSAGE_SET(&version, difference_id, upload->name.id);
    else MESSAGE_SET(&version, base_id, upload->name.id);
    described.version = &version;
    header.copy = &described;
    const struct state *state = shared_state_read(upload->store->plane->state);
    const struct era era = state_era(state);
    version.number = next_number(state, &upload->name);
    /* A replacement supersedes every copy that a node has now. */
    if (upload->is_replacement) described.copy_epoch = state_index(state) + 1;
    shared_state_done(upload->store->plane->state);
    if (!upload->is_replacement && version.number != copy->version->number)
        return error_set(error, ERROR_AGAIN, "another version has just been committed");
    header.era_id = era.id;
    if (era.number > 1 && !era.taken_over) MESSAGE_SET(&header, may_be_rehearsal, true);
    upload->sealer =
        object_sealer_new(upload->view->key, &upload->name, &header, upload->sealed, error);
    return upload->sealer != NULL;
}

struct object_upload *object_upload_open(struct object_store *store, const Brood__FilesCopy *copy,
                                         GError **error)
{
    struct object_upload *upload = g_new0(struct object_upload, 1);
    upload->store = store;
    upload->name = object_name_of(copy->name, copy->files_id, 0);
    upload->sealed = g_byte_array_new();
    upload->base_id = copy->version->base_id;
    bool is_open = copy->version->origin == ORIGIN(SAVE) || await_turn(upload, error);
    if (is_open) is_open = take_view_and_id(upload, error);
    if (is_open) is_open = begin_sealing(upload, copy, error);
    if (is_open) return upload;
    object_upload_close(upload);
    return NULL;
}

struct object_upload *object_upload_open_blob(struct object_store *store, const char *sum,
                                              GError **error)
{
    const Brood__ObjectHeader header = BROOD__OBJECT_HEADER__INIT;
    struct object_upload *upload = g_new0(struct object_upload, 1);
    upload->store = store;
    upload->name = object_name_of(sum, BLOB_FILES_ID, 0);
    upload->sealed = g_byte_array_new();
    if (take_view_and_id(upload, error))
        upload->sealer =
            object_sealer_new(upload->view->key, &upload->name, &header, upload->sealed, error);
    if (upload->sealer != NULL) return upload;
    object_upload_close(upload);
    return NULL;
}

uint64_t object_upload_id(const struct object_upload *upload)
{
    return upload->name.id;
}

static bool flush(struct object_upload *upload, GError **error)
{
    if (upload->file == NULL) upload->file = object_store_create_file(upload->store, error);
    if (upload->file == NULL) return false;
    uint64_t size = upload->file->size + upload->sealed->len;
    if (size > OBJECT_BYTES_MAX)
        return error_set(error, ERROR_TOO_LARGE, "the files are too large to be stored");
    GError *failure = NULL;
    if (!object_file_append(upload->file, upload->sealed->data, upload->sealed->len, &failure)) {
        if (error_is(failure, ERROR_NO_SPACE))
            server_status_set_refused_save(upload->store->plane->status, size);
        g_propagate_error(error, failure);
        return false;
    }
    g_byte_array_set_size(upload->sealed, 0);
    return true;
}

bool object_upload_write(struct object_upload *upload, const void *bytes, size_t size,
                         GError **error)
{
    object_sealer_add(upload->sealer, bytes, size, upload->sealed);
    if (upload->sealed->len < OBJECT_RECORD_BYTES) return true;
    return flush(upload, error);
}

/* A difference from a lost base could never be restored. Returns a GError, or NULL if the base
 * exists. It is verified, and its loss is reported, only if it is not where it should be. */
static void *check_base(void *data)
{
    const struct object_upload *upload = data;
    const struct store_view *view = upload->view;
    const struct object_name base =
        object_name_of(upload->name.child, upload->name.files_id, upload->base_id);
    if (view->uses_disks && object_disk_has(upload->store->disk, &base)) return NULL;
    if (view->bucket != NULL && bucket_get(view->bucket, &base, 1, NULL, NULL)) return NULL;
    if (view->previous != NULL && view->phase == STORE_COPYING &&
        bucket_get(view->previous, &base, 1, NULL, NULL))
        return NULL;
    GError *error = NULL;
    object_close(object_store_read(upload->store, &base, &error));
    return error;
}

/* The base is checked meanwhile, so that a durable response waits for one round trip. */
static bool store_in_bucket(struct object_upload *upload, GError **error)
{
    GThread *check = upload->base_id != 0 ? g_thread_new("base", check_base, upload) : NULL;
    bool is_stored = bucket_put(upload->view->bucket, &upload->name, upload->file, error);
    g_autoptr(GError) failure = check != NULL ? g_thread_join(check) : NULL;
    if (!is_stored) upload->store->suspects_bucket = true;
    if (!is_stored || failure == NULL) return is_stored;
    return error_set(error, ERROR_AGAIN, "%s", failure->message);
}

bool object_upload_finish(struct object_upload *upload, GError **error)
{
    object_sealer_finish(upload->sealer, upload->sealed);
    if (!flush(upload, error)) return false;
    if (!begin_storing(upload, error)) return false;
    if (upload->view->bucket != NULL) return store_in_bucket(upload, error);
    g_autoptr(GError) failure = upload->base_id != 0 ? check_base(upload) : NULL;
    if (failure != NULL) return error_set(error, ERROR_AGAIN, "%s", failure->message);
    return store_on_disks(upload, error);
}

uint64_t store_oldest_upload(const struct object_store *store)
{
    const GList *oldest = store->uploads.head;
    return oldest != NULL ? object_upload_id(oldest->data) : 0;
}

void object_upload_end_turn(struct object_upload *upload)
{
    if (upload == NULL) return;
    struct object_store *store = upload->store;
    LOCK_SCOPE(&store->mutex);
    if (upload->link.data != NULL) g_queue_unlink(&store->uploads, &upload->link);
    if (upload->is_replacement) g_hash_table_remove(store->replaced, upload->name.child);
    upload->link.data = NULL;
    upload->is_replacement = false;
    g_cond_broadcast(&store->turn_ended);
}

void object_upload_close(struct object_upload *upload)
{
    if (upload == NULL) return;
    object_upload_end_turn(upload);
    if (upload->phase == UPLOAD_STORING && !upload->store->closed &&
        !store_is_referenced(upload->store, &upload->name))
        upload->store->has_orphans = true;
    object_file_close(upload->file);
    object_sealer_free(upload->sealer);
    g_byte_array_unref(upload->sealed);
    store_view_free(upload->view);
    g_free(upload);
}
