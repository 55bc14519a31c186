/* object_upload.c — encrypts a new object into a temporary file, and makes that durable. With the
 * disks, the leader's sync and the pushes to all other servers run at once, and the first majority
 * ends the wait. */
#include "controlplane/objects/object_store_internal.h"
#include "lib/base/error.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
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

struct object_upload {
    struct object_store *store;
    struct store_view *view;
    struct object_name name;
    GList link; /* in store->uploads */
    struct object_sealer *sealer;
    GByteArray *sealed;       /* not written yet */
    struct object_file *file; /* NULL until the first write */
    bool may_be_stored;       /* in some place */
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
    *push = (struct push){g_atomic_rc_box_acquire(round), server, NULL, PUSH_AWAITED};
    job_pool_submit(round->store->pushes, run_push, NULL, push);
}

static bool still_leads(struct object_store *store, const struct store_view *view)
{
    struct server_status status;
    server_status_get(store->plane->status, &status);
    return !store->closed && status.leads && status.term == view->status.term;
}

static bool await_majority(struct round *round, const struct store_view *view, GError **error)
{
    size_t copies = 0, pending = 0;
    g_autoptr(GString) failures = g_string_new(NULL);
    EACH_IN (const struct push, push, round->pushes, round->count)
        pending += push->server.counts;
    while (copies < view->majority) {
        if (copies + pending < view->majority)
            return error_set(error, ERROR_AGAIN,
                             "cannot store the files on a majority of the servers%s",
                             failures->str);
        const struct push *push = g_async_queue_timeout_pop(round->finished, POLL_US);
        if (push == NULL && !still_leads(round->store, view))
            return error_set(error, ERROR_AGAIN, "the leader changed while it stored the files");
        if (push == NULL || !push->server.counts) continue;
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

/* ------------------------------------------------------------------ uploads */

/* The view's index is a lower bound of the id, so that a later change of the store refuses it. */
static bool take_id(struct object_upload *upload)
{
    struct object_store *store = upload->store;
    const struct store_view *view = upload->view;
    uint64_t first = view->index << OBJECT_INDEX_SHIFT | (view->status.term % TERMS)
                                                             << SEQUENCE_BITS;
    LOCK_SCOPE(&store->mutex);
    if (store->last_id >> OBJECT_INDEX_SHIFT > view->index) return false;
    bool continues = (store->last_id & ~SEQUENCE_MASK) == first;
    if (continues && (store->last_id & SEQUENCE_MASK) == SEQUENCE_MASK) return false;
    upload->name.id = store->last_id = continues ? store->last_id + 1 : first;
    upload->link.data = &upload->name.id;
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
        if (take_id(upload)) return true;
    }
    /* The ids of this index are used up. Any command raises it. */
    store_propose_settings(upload->store, *upload->view->settings);
    return error_set(error, ERROR_AGAIN, "too many saves have failed; try again");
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
    const struct era era = state_era(shared_state_read(upload->store->plane->state));
    shared_state_done(upload->store->plane->state);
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
    bool is_open = take_view_and_id(upload, error);
    if (is_open) is_open = begin_sealing(upload, copy, error);
    if (is_open) return upload;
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
    if (upload->file->size + upload->sealed->len > OBJECT_BYTES_MAX)
        return error_set(error, ERROR_TOO_LARGE, "the files are too large to be stored");
    if (!object_file_append(upload->file, upload->sealed->data, upload->sealed->len, error))
        return false;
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

bool object_upload_finish(struct object_upload *upload, GError **error)
{
    object_sealer_finish(upload->sealer, upload->sealed);
    if (!flush(upload, error)) return false;
    upload->may_be_stored = true;
    if (upload->view->bucket == NULL) return store_on_disks(upload, error);
    if (bucket_put(upload->view->bucket, &upload->name, upload->file, error)) return true;
    upload->store->suspects_bucket = true;
    return false;
}

void object_upload_close(struct object_upload *upload)
{
    if (upload == NULL) return;
    g_mutex_lock(&upload->store->mutex);
    if (upload->link.data != NULL) g_queue_unlink(&upload->store->uploads, &upload->link);
    g_mutex_unlock(&upload->store->mutex);
    if (upload->may_be_stored && !upload->store->closed &&
        !store_is_referenced(upload->store, &upload->name))
        upload->store->has_orphans = true;
    object_file_close(upload->file);
    object_sealer_free(upload->sealer);
    g_byte_array_unref(upload->sealed);
    store_view_free(upload->view);
    g_free(upload);
}
