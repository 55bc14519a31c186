/* object_upload.c — encrypts new objects into a temporary file, and makes that durable. With the
 * disks, the leader's sync and the pushes to all other servers run at once, and the first majority
 * ends the wait. */
#include "controlplane/objects/object_bundle.h"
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
#define BASE_PROBES_MAX 8 /* requests to a bucket for one upload */
#define SOUGHT_MAX 16
#define POLL_US 100000
#define TURN_WAIT_US (60 * G_TIME_SPAN_SECOND) /* of a replacement, for the saves in progress */
#define NO_MAJORITY "cannot store the files on a majority of the servers"

enum upload_kind { UPLOAD_SAVES, UPLOAD_REPLACEMENT, UPLOAD_MERGE, UPLOAD_BLOB };

/* One object. */
struct part {
    struct object_name name;
    Brood__FilesCopy *copy; /* for its header */
    uint64_t base_id;       /* the object at the end of its chain; 0: it is a base, or a merge */
    char *refusal;          /* NULL: it may be committed */
};

struct object_upload {
    struct object_store *store;
    struct store_view *view;
    enum upload_kind kind;
    struct object_name name; /* of its file: its only part, or the bundle */
    struct part *parts;
    size_t count, position;    /* the part that is being written */
    Brood__BundleIndex *index; /* of the parts before it */
    uint64_t expected_bytes;   /* of all parts; 0: unknown */
    uint64_t part_start;       /* its offset in the file */
    struct era era;
    bool is_replacing;            /* it is in store->replaced */
    GList link;                   /* in store->uploads */
    struct object_sealer *sealer; /* NULL while a refused part is being dropped */
    GByteArray *sealed;           /* not written yet */
    struct object_file *file;     /* NULL until the first write */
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
    bool is_merge;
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
    g_autofree char *path = g_strconcat(OBJECT_PATH "/", object_text_of(&round->name).text,
                                        round->is_merge ? "?merge" : "", NULL);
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
            g_string_append_printf(failures, "; %s: %s", push->server.label.text,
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
    round->is_merge = upload->kind == UPLOAD_MERGE;
    round->file = g_steal_pointer(&upload->file);
    round->finished = g_async_queue_new();
    EACH_IN (const struct store_server, peer, view->peers, view->peer_count)
        start_push(round, *peer);
    start_push(round,
               (struct store_server){view->status.id, NULL, view->self_counts, view->self_label});
    bool is_stored = await_majority(round, view, error);
    mark_overdue(round);
    g_atomic_rc_box_release_full(round, round_clear);
    return is_stored;
}

/* ------------------------------------------------------------------ turns */

/* A recovered cluster takes the object with the highest content id for a child's newest version,
 * because no object says whether it was committed. A replacement therefore has the child to itself,
 * from before it takes its id until its command has been applied. Of several saves, only the latest
 * is stored: one that its agent has given up may arrive late, and must not outrank its committed
 * retry. An earlier save is not awaited, because its connection may be dead. Merges and
 * blobs make no new version, and need no turn. */

static bool makes_versions(const struct object_upload *upload)
{
    return upload->kind == UPLOAD_SAVES || upload->kind == UPLOAD_REPLACEMENT;
}

static void refuse(struct part *part, const char *format, ...) G_GNUC_PRINTF(2, 3);

static void refuse(struct part *part, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (part->refusal == NULL) part->refusal = g_strdup_vprintf(format, arguments);
    va_end(arguments);
}

/* Fails with the first refusal unless a part may be committed. */
static bool check_any_part(const struct object_upload *upload, GError **error)
{
    EACH_IN (const struct part, part, upload->parts, upload->count)
        if (part->refusal == NULL) return true;
    return error_set(error, ERROR_AGAIN, "%s", upload->parts[0].refusal);
}

/* With the store's mutex. */
static void take_turn(struct object_upload *upload, struct part *part)
{
    struct object_store *store = upload->store;
    char *child = part->name.child;
    struct object_upload *other = g_hash_table_lookup(store->turns, child);
    if (!upload->is_replacing && g_hash_table_contains(store->replaced, child))
        refuse(part, "the files of '%s' are being replaced", child);
    if (other == upload || (other != NULL && other->phase == UPLOAD_STORING))
        refuse(part, "another version of '%s' is still being stored", child);
    if (part->refusal != NULL) return;
    if (other != NULL) other->phase = UPLOAD_SUPERSEDED;
    g_hash_table_replace(store->turns, child, upload);
}

static bool begin_storing(struct object_upload *upload, GError **error)
{
    LOCK_SCOPE(&upload->store->mutex);
    if (upload->phase == UPLOAD_SUPERSEDED)
        return error_set(error, ERROR_AGAIN, "a later save of the same files has begun");
    upload->phase = UPLOAD_STORING;
    return true;
}

static bool await_turn(struct object_upload *upload, GError **error)
{
    struct object_store *store = upload->store;
    const gint64 end_us = g_get_monotonic_time() + TURN_WAIT_US;
    LOCK_SCOPE(&store->mutex);
    while (!store->closed && g_get_monotonic_time() < end_us) {
        if (!upload->is_replacing && !g_hash_table_contains(store->replaced, upload->name.child))
            upload->is_replacing = g_hash_table_add(store->replaced, upload->name.child);
        if (upload->is_replacing && !g_hash_table_contains(store->turns, upload->name.child))
            return true;
        g_cond_wait_until(&store->turn_ended, &store->mutex, g_get_monotonic_time() + POLL_US);
    }
    return error_set(error, ERROR_AGAIN, "another version of '%s' is still being stored",
                     upload->name.child);
}

/* ------------------------------------------------------------------ bases */

/* A difference from a lost base could never be restored. One whose base is not where it should be
 * is refused, and the base is looked for in the background. That either repairs it or records its
 * loss, so the agent's next attempt gets further. */

struct base_search {
    struct object_store *store;
    struct object_name name;
};

static void seek_base(void *data)
{
    g_autofree struct base_search *search = data;
    object_close(object_store_read(search->store, &search->name, NULL));
    store_end_search(search->store, &search->name);
}

static bool bucket_has(const struct bucket *bucket, const struct object_name *name)
{
    const struct object_name bundle = object_bundle_name(name->id);
    return ((name->id & OBJECT_BUNDLED) != 0 && bucket_get(bucket, &bundle, 1, NULL, NULL)) ||
           bucket_get(bucket, name, 1, NULL, NULL);
}

static void check_base(void *data, void *owner)
{
    struct part *part = data;
    const struct object_upload *upload = owner;
    struct object_store *store = upload->store;
    struct base_search search = {store, part->name};
    search.name.id = part->base_id;
    if (upload->view->bucket != NULL ? bucket_has(upload->view->bucket, &search.name)
                                     : object_disk_has(store->disk, &search.name))
        return;
    refuse(part, "object %s is missing from the store, or cannot be read yet",
           object_text_of(&search.name).text);
    if (store_begin_search(store, &search.name, SOUGHT_MAX))
        job_pool_submit(store->pushes, seek_base, NULL, g_memdup2(&search, sizeof search));
}

/* The bases are checked meanwhile, so that a durable response waits for one round trip. Of a large
 * bundle only some are, at random. */
static bool store_in_bucket(struct object_upload *upload, GError **error)
{
    GThreadPool *checks = g_thread_pool_new(check_base, upload, BASE_PROBES_MAX, FALSE, NULL);
    size_t first = g_random_int();
    for (size_t i = 0; i < MIN(upload->count, BASE_PROBES_MAX); i++) {
        struct part *part = &upload->parts[(first % upload->count + i) % upload->count];
        if (part->base_id != 0 && part->refusal == NULL) g_thread_pool_push(checks, part, NULL);
    }
    bool is_stored = bucket_put(upload->view->bucket, &upload->name, upload->file, error);
    g_thread_pool_free(checks, FALSE, TRUE);
    if (!is_stored) upload->store->suspects_bucket = true;
    return is_stored && check_any_part(upload, error);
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
    uint64_t id = continues ? store->last_id + 1 : first;
    store->last_id = id | OBJECT_BUNDLED;
    upload->name.id = upload->count > 1 ? id | OBJECT_BUNDLED : id;
    EACH_IN (struct part, part, upload->parts, upload->count) {
        part->name.id = upload->name.id;
        if (makes_versions(upload)) take_turn(upload, part);
    }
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
        if (take_id(upload)) return true;
    }
    /* The ids of this index are used up. Any command raises it. */
    store_propose_settings(upload->store, *upload->view->settings);
    return error_set(error, ERROR_AGAIN, "too many saves have failed; try again");
}

/* Completes the header of a part that makes a new version. */
static void number_part(const struct object_upload *upload, const struct state *state,
                        struct part *part)
{
    Brood__FilesVersion *version = part->copy->version;
    Brood__ChainLink *link = part->copy->links[0];
    struct files_owner owner = {.files = NULL};
    state_find_files(state, part->name.child, part->name.files_id, &owner);
    uint64_t number = saved_files_newest(owner.files).number + 1;
    if (upload->kind == UPLOAD_SAVES && version->number != number)
        refuse(part, "another version has just been committed");
    /* A replacement supersedes every copy that a node has now. */
    if (upload->kind == UPLOAD_REPLACEMENT) part->copy->copy_epoch = state_index(state) + 1;
    version->number = number;
    MESSAGE_SET(version, content_id, link->content_id = part->name.id);
    g_autoptr(GArray) chain = saved_files_chain(owner.files, link->parent_id);
    if (chain->len > 0)
        part->base_id = g_array_index(chain, Brood__ChainLink, chain->len - 1).object_id;
}

/* The size of the files is the node's claim, so the object's own size counts too. */
static uint64_t margin_of(const struct object_upload *upload, const struct part *part,
                          uint64_t object_bytes)
{
    if (!makes_versions(upload) || upload->view->bucket != NULL) return 0;
    return disk_margin_for_holder(upload->view->status.disk.reserve_bytes,
                                  MAX(part->copy->links[0]->whole_bytes, object_bytes));
}

static uint64_t save_reserve_of(const struct object_upload *upload)
{
    return disk_reserve_for_object(upload->view->status.disk.reserve_bytes, FOR_SAVE);
}

/* The parts of a bundle are judged before they are written, so that each is refused by itself. */
static void check_room(const struct object_upload *upload, struct part *part)
{
    uint64_t margin_bytes = margin_of(upload, part, 0);
    if (margin_bytes <= LIMIT_BUNDLE_BYTES ||
        object_disk_has_space(upload->store->disk, save_reserve_of(upload) + margin_bytes))
        return;
    refuse(part, "the server's disk is full");
    server_status_set_refused(upload->store->plane->status, FOR_SAVE, margin_bytes);
}

static void describe_parts(struct object_upload *upload)
{
    const struct state *state = shared_state_read(upload->store->plane->state);
    upload->era = state_era(state);
    EACH_IN (struct part, part, upload->parts, upload->count) {
        if (upload->kind != UPLOAD_BLOB) part->copy->links[0]->object_id = part->name.id;
        if (makes_versions(upload)) number_part(upload, state, part);
    }
    shared_state_done(upload->store->plane->state);
    EACH_IN (struct part, part, upload->parts, upload->count) {
        if (upload->view->bucket == NULL && part->base_id != 0) check_base(part, upload);
        if (upload->count > 1) check_room(upload, part);
    }
}

static uint64_t written_bytes(const struct object_upload *upload)
{
    return (upload->file != NULL ? upload->file->size : 0) + upload->sealed->len;
}

static bool begin_part(struct object_upload *upload, GError **error)
{
    const struct part *part = &upload->parts[upload->position];
    if (part->refusal != NULL) return true;
    Brood__ObjectHeader header = BROOD__OBJECT_HEADER__INIT;
    if (upload->kind != UPLOAD_BLOB) header.copy = part->copy;
    header.era_id = upload->era.id;
    if (upload->era.number > 1 && !upload->era.taken_over)
        MESSAGE_SET(&header, may_be_rehearsal, true);
    upload->part_start = written_bytes(upload);
    upload->sealer =
        object_sealer_new(upload->view->key, &part->name, &header, upload->sealed, error);
    return upload->sealer != NULL;
}

static void end_part(struct object_upload *upload)
{
    if (upload->sealer == NULL) return;
    object_sealer_finish(upload->sealer, upload->sealed);
    g_clear_pointer(&upload->sealer, object_sealer_free);
    const struct object_text name = object_text_of(&upload->parts[upload->position].name);
    MESSAGE_APPEND(upload->index, names, g_strdup(name.text));
    MESSAGE_APPEND(upload->index, sizes, written_bytes(upload) - upload->part_start);
}

static struct object_upload *open_parts(struct object_store *store, enum upload_kind kind,
                                        const Brood__FilesCopy *const *copies, size_t count,
                                        GError **error)
{
    struct object_upload *upload = g_new(struct object_upload, 1);
    *upload = (struct object_upload){.store = store,
                                     .kind = kind,
                                     .parts = g_new0(struct part, count),
                                     .count = count,
                                     .index = message_new(&brood__bundle_index__descriptor),
                                     .sealed = g_byte_array_new()};
    for (size_t i = 0; i < count; i++) {
        upload->parts[i].name = object_name_of(copies[i]->name, copies[i]->files_id, 0);
        upload->parts[i].copy = message_copy(&copies[i]->base);
    }
    upload->name = count > 1 ? object_bundle_name(0) : upload->parts[0].name;
    bool is_open = kind != UPLOAD_REPLACEMENT || await_turn(upload, error);
    if (is_open) is_open = take_view_and_id(upload, error);
    if (is_open) describe_parts(upload);
    if (is_open && check_any_part(upload, error) && begin_part(upload, error)) return upload;
    object_upload_close(upload);
    return NULL;
}

struct object_upload *object_upload_open(struct object_store *store, const Brood__FilesCopy *copy,
                                         GError **error)
{
    enum upload_kind kind = copy->links[0]->content_id != 0 ? UPLOAD_MERGE : UPLOAD_REPLACEMENT;
    return open_parts(store, kind, &copy, 1, error);
}

struct object_upload *object_upload_open_saves(struct object_store *store,
                                               Brood__FilesCopy *const *copies, size_t count,
                                               uint64_t expected_bytes, GError **error)
{
    struct object_upload *upload =
        open_parts(store, UPLOAD_SAVES, (const Brood__FilesCopy *const *)copies, count, error);
    if (upload != NULL) upload->expected_bytes = expected_bytes;
    return upload;
}

bool object_upload_next(struct object_upload *upload, GError **error)
{
    end_part(upload);
    upload->position++;
    g_assert(upload->position < upload->count);
    return begin_part(upload, error);
}

const char *object_upload_refusal(const struct object_upload *upload, size_t position)
{
    return upload->parts[position].refusal;
}

struct object_upload *object_upload_open_blob(struct object_store *store, const char *sum,
                                              GError **error)
{
    Brood__FilesCopy named = BROOD__FILES_COPY__INIT;
    const Brood__FilesCopy *copy = &named;
    named.name = (char *)sum;
    named.files_id = BLOB_FILES_ID;
    return open_parts(store, UPLOAD_BLOB, &copy, 1, error);
}

uint64_t object_upload_id(const struct object_upload *upload)
{
    return upload->name.id;
}

static bool flush(struct object_upload *upload, GError **error)
{
    enum object_purpose purpose = upload->kind == UPLOAD_BLOB ? FOR_PUSH : FOR_MERGE;
    if (makes_versions(upload)) purpose = FOR_SAVE;
    if (upload->file == NULL)
        upload->file = object_store_create_file(upload->store, purpose, error);
    if (upload->file == NULL) return false;
    uint64_t size = upload->file->size + upload->sealed->len;
    if (size > OBJECT_BYTES_MAX)
        return error_set(error, ERROR_TOO_LARGE, "the files are too large to be stored");
    uint64_t margin_bytes = upload->count == 1 ? margin_of(upload, upload->parts, size) : 0;
    if (margin_bytes > 0) upload->file->reserve_bytes = save_reserve_of(upload) + margin_bytes;
    GError *failure = NULL;
    if (!object_file_append(upload->file, upload->sealed->data, upload->sealed->len, &failure)) {
        /* The size of a push may be unknown, and its client repeats it only a few times. */
        if (error_is(failure, ERROR_NO_SPACE))
            server_status_set_refused(
                upload->store->plane->status, purpose,
                purpose == FOR_PUSH ? 2 * size : MAX(size, upload->expected_bytes) + margin_bytes);
        g_propagate_error(error, failure);
        return false;
    }
    g_byte_array_set_size(upload->sealed, 0);
    return true;
}

bool object_upload_write(struct object_upload *upload, const void *bytes, size_t size,
                         GError **error)
{
    if (upload->sealer != NULL) object_sealer_add(upload->sealer, bytes, size, upload->sealed);
    if (upload->sealed->len < OBJECT_RECORD_BYTES) return true;
    return flush(upload, error);
}

bool object_upload_finish(struct object_upload *upload, GError **error)
{
    end_part(upload);
    if (upload->count > 1) object_bundle_finish(upload->index, upload->sealed);
    if (!flush(upload, error)) return false;
    if (!begin_storing(upload, error)) return false;
    if (upload->view->bucket != NULL) return store_in_bucket(upload, error);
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
    if (upload->is_replacing) g_hash_table_remove(store->replaced, upload->name.child);
    EACH_IN (const struct part, part, upload->parts, upload->count)
        if (g_hash_table_lookup(store->turns, part->name.child) == upload)
            g_hash_table_remove(store->turns, part->name.child);
    upload->link.data = NULL;
    upload->is_replacing = false;
    g_cond_broadcast(&store->turn_ended);
}

static size_t count_committed(const struct object_upload *upload)
{
    size_t count = 0;
    EACH_IN (const struct part, part, upload->parts, upload->count)
        count += store_is_referenced(upload->store, &part->name);
    return count;
}

void object_upload_close(struct object_upload *upload)
{
    if (upload == NULL) return;
    struct object_store *store = upload->store;
    object_upload_end_turn(upload);
    if (upload->phase == UPLOAD_STORING && !store->closed) {
        size_t committed = count_committed(upload);
        if (committed < upload->index->n_names) store->has_orphans = true;
        /* The merges would otherwise download the bundle once for each of its objects. */
        if (committed > 0 && upload->view->bucket != NULL && upload->count > 1)
            object_disk_keep(store->disk, upload->file, &upload->name, NULL);
    }
    EACH_IN (struct part, part, upload->parts, upload->count) {
        message_free(part->copy);
        g_free(part->refusal);
    }
    g_free(upload->parts);
    message_free(upload->index);
    object_file_close(upload->file);
    object_sealer_free(upload->sealer);
    g_byte_array_unref(upload->sealed);
    store_view_free(upload->view);
    g_free(upload);
}
