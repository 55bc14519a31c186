#include "controlplane/objects/object_store.h"
#include "controlplane/decide/problem_list.h"
#include "controlplane/object_secrets.h"
#include "controlplane/objects/object_merges.h"
#include "controlplane/objects/object_references.h"
#include "controlplane/objects/object_store_internal.h"
#include "controlplane/objects/object_upkeep.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "raft_fsm/store/era.h"
#include <string.h>

#define POLL_US 100000  /* how often a waiting thread checks whether the store was closed */
#define LACKING_MS 2000 /* for which a server may copy objects before that is a problem */

/* ------------------------------------------------------------------ views */

static bool is_voter(const struct server_peer *peers, size_t count, uint64_t id)
{
    EACH_IN (const struct server_peer, peer, peers, count)
        if (peer->id == id) return strcmp(peer->role, "voter") == 0;
    return false;
}

/* A majority is one of the voters, so that saves need no server that Raft does not need. Servers
 * that are leaving do not count, and if no voter stays, their successors do. */
static void add_servers(struct store_view *view, const struct state *state,
                        const struct server_peer *peers, size_t count)
{
    size_t voters = 0, counted = 0;
    EACH_SERVER (server, state)
        voters += server_is_member(server) && is_voter(peers, count, server->id);
    EACH_SERVER (server, state) {
        bool counts =
            server_is_member(server) && (voters == 0 || is_voter(peers, count, server->id));
        counted += counts;
        if (server->id == view->status.id) view->self_counts = counts;
        if (server->id == view->status.id || server->awaited) continue;
        g_assert(view->peer_count < G_N_ELEMENTS(view->peers));
        struct store_server *place = &view->peers[view->peer_count++];
        if (server->id == view->status.leader_id) {
            *place = view->peers[0];
            place = &view->peers[0];
        }
        *place = (struct store_server){server->id, g_strdup(server->http), counts,
                                       server_label(server->id, server->machine)};
    }
    if (counted == 0) view->self_counts = true;
    view->self_label = state_server_label(state, view->status.id);
    view->majority = counted / 2 + 1;
}

static bool open_secrets(struct store_view *view, struct object_store *store,
                         const char *cluster_id, GError **error)
{
    const struct secret_keys *keys = store->options.secret_keys;
    const Brood__ObjectStoreSettings *settings = view->settings;
    view->key = object_secret_open(settings->key, keys, error);
    if (view->key == NULL) return false;
    if (settings->bucket != NULL) {
        view->bucket = bucket_new(store->http, settings->bucket, keys, cluster_id, error);
        if (view->bucket == NULL) return false;
    }
    if (settings->previous == NULL) return true;
    view->previous = bucket_new(store->http, settings->previous, keys, cluster_id, error);
    return view->previous != NULL;
}

struct store_view *store_view_new(struct object_store *store, GError **error)
{
    g_autoptr(store_view_scope) view = g_new0(struct store_view, 1);
    struct server_peer peers[STORE_SERVERS_MAX];
    size_t count = server_status_peers(store->plane->status, peers, G_N_ELEMENTS(peers));
    server_status_get(store->plane->status, &view->status);

    const struct state *state = shared_state_read(store->plane->state);
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    if (settings != NULL) view->settings = message_copy(&settings->base);
    g_autofree char *cluster_id = g_strdup(state_settings(state).cluster_id);
    view->index = state_index(state);
    view->is_reviewed = state_has_reviewed_store(state);
    view->knows_all_versions = state_knows_all_versions(state);
    view->owns_bucket = state_owns_bucket(state);
    add_servers(view, state, peers, count);
    shared_state_done(store->plane->state);

    if (view->settings == NULL) {
        error_set(error, ERROR_AGAIN, "the store of saved files has not been set up yet");
        return NULL;
    }
    view->phase = object_settings_phase(view->settings);
    view->uses_disks = object_settings_use_disks(view->settings);
    return open_secrets(view, store, cluster_id, error) ? g_steal_pointer(&view) : NULL;
}

void store_view_free(struct store_view *view)
{
    if (view == NULL) return;
    for (size_t i = 0; i < view->peer_count; i++)
        g_free(view->peers[i].http);
    bucket_free(view->bucket);
    bucket_free(view->previous);
    message_free(view->settings);
    g_free(view->key);
    g_free(view);
}

/* ------------------------------------------------------------------ the state */

/* The loop may have stopped, so the waiting thread must be able to leave first. */
struct barrier {
    struct operation operation;
    GAsyncQueue *done; /* receives the barrier itself */
};

static void barrier_clear(void *data)
{
    struct barrier *barrier = data;
    apply_result_clear(&barrier->operation.result);
    g_async_queue_unref(barrier->done);
}

static void on_barrier(struct operation *operation)
{
    struct barrier *barrier = operation->data;
    g_async_queue_push(barrier->done, barrier);
    g_atomic_rc_box_release_full(barrier, barrier_clear);
}

bool store_apply(struct object_store *store, Brood__Command *command)
{
    struct barrier *barrier = g_atomic_rc_box_new0(struct barrier);
    barrier->done = g_async_queue_new();
    barrier->operation.done = on_barrier;
    barrier->operation.data = g_atomic_rc_box_acquire(barrier);
    if (command != NULL) proposals_submit(store->plane->proposals, &barrier->operation, command);
    else proposals_barrier(store->plane->proposals, &barrier->operation);
    bool is_done = false;
    while (!is_done && !store->closed)
        is_done = g_async_queue_timeout_pop(barrier->done, POLL_US) != NULL;
    bool has_passed = is_done && barrier->operation.result.fault.code == FAULT_NONE;
    g_atomic_rc_box_release_full(barrier, barrier_clear);
    return has_passed;
}

bool store_confirm_view(struct object_store *store, const struct store_view *view, GError **error)
{
    if (!store_apply(store, NULL))
        return error_set(error, ERROR_AGAIN, "the server cannot confirm that its state is current");
    uint64_t version = state_object_settings(shared_state_read(store->plane->state))->version;
    shared_state_done(store->plane->state);
    if (version == view->settings->version) return true;
    return error_set(error, ERROR_AGAIN, "the store's settings have just changed");
}

void store_propose_settings(struct object_store *store, Brood__ObjectStoreSettings next)
{
    Brood__PutCluster put = BROOD__PUT_CLUSTER__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    next.version += 1;
    put.object_store = &next;
    command.kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command.put_cluster = &put;
    proposals_submit_detached(store->plane->proposals, &command);
}

bool store_is_referenced(struct object_store *store, const struct object_name *name)
{
    bool is_referenced = object_is_referenced(shared_state_read(store->plane->state), name);
    shared_state_done(store->plane->state);
    return is_referenced;
}

/* ------------------------------------------------------------------ places */

struct object_disk *object_store_disk(struct object_store *store)
{
    return store->disk;
}

struct object_pins *object_store_pins(struct object_store *store)
{
    return store->pins;
}

struct object_file *object_store_create_file(struct object_store *store,
                                             enum object_purpose purpose, GError **error)
{
    struct server_status status;
    server_status_get(store->plane->status, &status);
    return object_disk_create(store->disk,
                              disk_reserve_for_object(status.disk.reserve_bytes, purpose), error);
}

bool object_store_test_bucket(struct object_store *store, const Brood__Bucket *settings,
                              GError **error)
{
    g_autofree char *cluster_id =
        g_strdup(state_settings(shared_state_read(store->plane->state)).cluster_id);
    shared_state_done(store->plane->state);
    struct bucket *bucket =
        bucket_new(store->http, settings, store->options.secret_keys, cluster_id, error);
    if (bucket == NULL) return false;
    bool works = bucket_test(bucket, error);
    bucket_free(bucket);
    return works;
}

/* ------------------------------------------------------------------ condition */

uint64_t object_store_erased_index(struct object_store *store, bool of_bucket)
{
    return of_bucket ? store->bucket_erased_index : store->disk_erased_index;
}

bool object_store_is_complete(struct object_store *store, uint64_t index)
{
    return store->complete_index >= MAX(index, 1);
}

void object_store_find_problems(struct object_store *store, const struct state *state,
                                struct problem_list *list)
{
    object_troubles_find_problems(store->troubles, state, list, store->options.server_id);
    uint64_t lacking_ms = store->lacking_ms;
    if (lacking_ms != 0 && clock_boot_ms() - lacking_ms >= LACKING_MS &&
        object_troubles_count_failing(store->troubles) == 0)
        problem_raise_server(list, PROBLEM_SERVER_COPYING, store->options.server_id,
                             "is still copying versions from the other servers, and lacks some");
    LOCK_SCOPE(&store->mutex);
    if (store->bucket_error != NULL)
        problem_raise_server(list, PROBLEM_BUCKET_FAILING, store->options.server_id, "%s",
                             store->bucket_error);
}

/* ------------------------------------------------------------------ opening and closing */

struct object_store *object_store_open(const struct object_store_options *options,
                                       struct controlplane *plane)
{
    struct object_store *store = g_new0(struct object_store, 1);
    g_autofree char *folder = g_build_filename(options->data_dir, OBJECT_DISK_FOLDER, NULL);
    store->options = *options;
    store->options.data_dir = NULL;
    store->plane = plane;
    store->disk = object_disk_open(folder);
    store->http = object_http_new(options->tls);
    store->pins = object_pins_new();
    store->troubles = object_troubles_new();
    store->replaced = g_hash_table_new(g_str_hash, g_str_equal);
    store->turns = g_hash_table_new(g_str_hash, g_str_equal);
    store->sought = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_cond_init(&store->turn_ended);
    store->pushes = job_pool_open(NULL, JOB_POOL_UNLIMITED);
    store->stragglers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    g_mutex_init(&store->mutex);
    store->upkeep = object_upkeep_open(store);
    store->merges = object_merges_open(store);
    return store;
}

void object_store_close(struct object_store *store)
{
    store->closed = true;
    object_http_cancel(store->http);
    g_clear_pointer(&store->upkeep, object_upkeep_close);
    g_clear_pointer(&store->merges, object_merges_close);
}

void object_store_free(struct object_store *store)
{
    g_assert(store->closed && store->uploads.length == 0);
    job_pool_wait(store->pushes, JOB_POOL_FOREVER);
    job_pool_close(store->pushes);
    g_hash_table_unref(store->replaced);
    g_hash_table_unref(store->turns);
    g_hash_table_unref(store->sought);
    g_cond_clear(&store->turn_ended);
    object_pins_free(store->pins);
    object_troubles_free(store->troubles);
    object_http_free(store->http);
    object_disk_close(store->disk);
    g_array_unref(store->stragglers);
    g_mutex_clear(&store->mutex);
    g_free(store->bucket_error);
    g_free(store);
}
