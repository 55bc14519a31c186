#include "controlplane/objects/object_merges.h"
#include "controlplane/objects/object_chain.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/base/threads/background.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/chain_merges.h"
#include "lib/pack/unpacker.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/versions.h"

#define ROUND_MS 200
#define PAGE_NAMES 256
#define PAGES_PER_ROUND 64
#define RETRY_MS 30000
#define LARGE_RETRY_MS (60 * 60 * 1000)
#define LARGE_BYTES (UINT64_C(8) << 20) /* such merges have threads of their own */
#define SMALL_THREADS 4
#define LARGE_THREADS 2
#define MERGES_PER_CHILD 3 /* short ones must go on during a long one */

/* The files of one child that may need a merge. */
struct candidate {
    struct object_name name; /* its id is 0 */
    GList link;              /* in merges->by_age, whose data it is */
    uint64_t due_ms;         /* when the links that it has by then count as old */
    uint64_t old_id;
    unsigned running;
    uint64_t tops[MERGES_PER_CHILD]; /* the content that each merge in progress leads to, or 0 */
    /* After a failure, other links must still be merged, or the chain would soon be full. Those up
     * to `failed_id` are left alone until `retry_ms`. A large merge may never fit into the store,
     * so it bounds the size instead. */
    uint64_t failed_id, retry_ms;
    uint64_t failed_bytes, large_retry_ms;
};

struct object_merges {
    struct object_store *store;
    struct periodic *task;
    struct job_pool *small, *large;
    GAsyncQueue *finished; /* struct merge */
    /* The rest belongs to the periodic task. */
    GHashTable *candidates; /* the text of its name → struct candidate */
    GQueue by_age;
    uint64_t term;          /* in which this server has last led, or 0 */
    uint64_t index;         /* of the state whose changes have been followed */
    uint64_t room_bytes;    /* for merges on this disk */
    uint64_t planned_bytes; /* of those in progress */
    uint64_t own_id;        /* earlier contents may belong to another cluster in the same bucket */
    bool is_walking;        /* over all lists, because changes were missed */
    char *cursor;
};

struct merge {
    struct object_merges *merges;
    struct candidate *candidate; /* its name is constant, and it outlives the merge */
    uint64_t *top;
    uint64_t planned_bytes;
    Brood__ChainLink link;
    GError *error;
};

/* ------------------------------------------------------------------ one merge */

/* The new object describes the same version as the newest one that it replaces. */
static struct object_upload *open_upload(struct merge *merge, const struct object_chain *chain)
{
    Brood__FilesCopy copy = *object_reader_header(chain->objects[0]->reader)->copy;
    Brood__ChainLink *link = &merge->link;
    copy.links = &link;
    copy.n_links = 1;
    return object_upload_open(merge->merges->store, &copy, &merge->error);
}

static bool fill_upload(struct merge *merge, struct object_chain *chain,
                        struct object_upload *upload)
{
    struct object_store *store = merge->merges->store;
    const struct unpacker_options options = {.program = store->options.unpacker,
                                             .mode = merge->link.parent_id == 0 ? UNPACKER_REBASE
                                                                                : UNPACKER_MERGE,
                                             .output = UNPACKER_CALLER,
                                             .link_count = chain->count,
                                             .read_link = object_chain_read,
                                             .data = chain,
                                             .max_bytes = LIMIT_FILES_BYTES,
                                             .cancelled = &store->closed};
    struct unpacker *unpacker = unpacker_start(&options, &merge->error);
    if (unpacker == NULL) return false;
    g_autofree uint8_t *buffer = g_malloc(OBJECT_RECORD_BYTES);
    ssize_t count;
    do {
        count = unpacker_read(unpacker, buffer, OBJECT_RECORD_BYTES, &merge->error);
    } while (count > 0 && object_upload_write(upload, buffer, (size_t)count, &merge->error));
    bool is_filled = count == 0 && unpacker_finish(unpacker, &merge->link.bytes, &merge->error);
    unpacker_free(unpacker);
    return is_filled;
}

static void commit(struct merge *merge, uint64_t object_id)
{
    Brood__MergeLinks links = BROOD__MERGE_LINKS__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    merge->link.object_id = object_id;
    links.name = merge->candidate->name.child;
    links.files_id = merge->candidate->name.files_id;
    links.link = &merge->link;
    command.kind_case = BROOD__COMMAND__KIND_MERGE_LINKS;
    command.merge_links = &links;
    if (!store_apply(merge->merges->store, &command))
        error_set(&merge->error, ERROR_STALE, "the merge was not committed");
}

/* Links that do not fit together could not be restored either, so the node must save anew. */
static void report_damage(const struct merge *merge, const struct object_chain *chain)
{
    const Brood__FilesCopy *copy = object_reader_header(chain->objects[0]->reader)->copy;
    g_autoptr(store_view_scope) view = store_view_new(merge->merges->store, NULL);
    struct object_name name = merge->candidate->name;
    name.id = copy->n_links > 0 ? copy->links[0]->object_id : 0;
    if (view != NULL) store_report_loss(merge->merges->store, view, name);
}

static void run_merge(void *data)
{
    struct merge *merge = data;
    struct object_store *store = merge->merges->store;
    const struct object_name *name = &merge->candidate->name;
    struct object_chain *chain = NULL;
    if (!store->closed)
        chain = object_chain_open(store, name->child, name->files_id, merge->link.content_id,
                                  merge->link.parent_id, &merge->error);
    struct object_upload *upload = chain != NULL ? open_upload(merge, chain) : NULL;
    if (upload != NULL && !fill_upload(merge, chain, upload)) {
        if (error_is(merge->error, ERROR_INVALID)) report_damage(merge, chain);
    } else if (upload != NULL && object_upload_finish(upload, &merge->error)) {
        commit(merge, object_upload_id(upload));
    }
    object_upload_close(upload);
    object_chain_close(chain);
    g_async_queue_push(merge->merges->finished, merge);
}

static void merge_free(void *data)
{
    struct merge *merge = data;
    g_clear_error(&merge->error);
    g_free(merge);
}

/* ------------------------------------------------------------------ planning */

/* A reference to its list, or NULL. Sets the space of its rule in `bounds`. */
static struct saved_files *files_of(const struct object_merges *merges,
                                    const struct candidate *candidate, struct merge_bounds *bounds)
{
    struct shared_state *shared = merges->store->plane->state;
    const struct state *state = shared_state_read(shared);
    struct files_owner owner;
    bool exists = state_find_files(state, candidate->name.child, candidate->name.files_id, &owner);
    struct saved_files *files = exists ? saved_files_ref(owner.files) : NULL;
    if (exists) bounds->space_bytes = owner_version_rule(state, &owner).files_bytes;
    shared_state_done(shared);
    return files;
}

/* Begins the merge that is due, if there is one. */
static void review(struct object_merges *merges, struct candidate *candidate)
{
    if (candidate->running == MERGES_PER_CHILD) return;
    if (clock_boot_ms() >= candidate->retry_ms) candidate->failed_id = 0;
    struct merge merge = {.merges = merges, .candidate = candidate};
    bool is_short = merges->store->is_short;
    struct merge_bounds bounds = {.floor_id = candidate->failed_id,
                                  .old_id = is_short ? UINT64_MAX : candidate->old_id,
                                  .max_bytes = merges->room_bytes -
                                               MIN(merges->room_bytes, merges->planned_bytes),
                                  .is_short = is_short};
    if (clock_boot_ms() < candidate->large_retry_ms)
        bounds.max_bytes = MIN(bounds.max_bytes, candidate->failed_bytes / 2);
    bounds.max_bytes = MAX(bounds.max_bytes, LARGE_BYTES);
    EACH_IN (uint64_t, top, candidate->tops, MERGES_PER_CHILD) {
        bounds.floor_id = MAX(bounds.floor_id, *top);
        if (*top == 0) merge.top = top;
    }
    g_autoptr(saved_files_scope) files = files_of(merges, candidate, &bounds);
    merge.link = saved_files_plan_merge(files, bounds);
    if (merge.link.content_id <= merges->own_id || merge.top == NULL) return;
    *merge.top = merge.link.content_id;
    merge.planned_bytes = saved_files_merged_bytes(&merge.link);
    merges->planned_bytes += merge.planned_bytes;
    candidate->running++;
    struct job_pool *pool = merge.link.bytes < LARGE_BYTES ? merges->small : merges->large;
    job_pool_submit(pool, run_merge, NULL, g_memdup2(&merge, sizeof merge));
}

static void enqueue(struct object_merges *merges, struct candidate *candidate)
{
    candidate->due_ms = clock_boot_ms() + MIN(MERGE_DELAY_MS, merges->store->options.pass_ms);
    g_queue_push_tail_link(&merges->by_age, &candidate->link);
}

static struct candidate *add_candidate(struct object_merges *merges, const char *child,
                                       uint64_t files_id)
{
    const struct object_name name = object_name_of(child, files_id, 0);
    const struct object_text key = object_text_of(&name);
    struct candidate *candidate = g_hash_table_lookup(merges->candidates, key.text);
    if (candidate != NULL) return candidate;
    candidate = g_new(struct candidate, 1);
    *candidate = (struct candidate){.name = name, .link.data = candidate};
    g_hash_table_insert(merges->candidates, g_strdup(key.text), candidate);
    enqueue(merges, candidate);
    return candidate;
}

/* Adds the candidates that have changed to `due`. */
static void follow_changes(struct object_merges *merges, GHashTable *due)
{
    struct shared_state *shared = merges->store->plane->state;
    const struct state *state = shared_state_read(shared);
    g_autoptr(GPtrArray) changes = state_object_changes(state, merges->index);
    merges->index = state_index(state);
    shared_state_done(shared);
    if (changes == NULL) {
        merges->is_walking = true;
        g_clear_pointer(&merges->cursor, g_free);
        return;
    }
    EACH_POINTER (const struct object_change, change, changes)
        if (change->is_referenced && change->files_id != BLOB_FILES_ID)
            g_hash_table_add(due, add_candidate(merges, change->name, change->files_id));
}

static void continue_walk(struct object_merges *merges, GHashTable *due)
{
    struct shared_state *shared = merges->store->plane->state;
    for (unsigned pages = 0; merges->is_walking && pages < PAGES_PER_ROUND; pages++) {
        g_autoptr(GPtrArray) page =
            state_files_page(shared_state_read(shared), &merges->cursor, PAGE_NAMES);
        shared_state_done(shared);
        merges->is_walking = merges->cursor != NULL;
        EACH_POINTER (const struct named_files, named, page)
            if (saved_files_plan_merge(named->files, MERGE_UNBOUNDED).content_id != 0)
                g_hash_table_add(due,
                                 add_candidate(merges, named->name, saved_files_id(named->files)));
    }
}

static void record_failure(const struct object_merges *merges, const struct merge *merge)
{
    struct candidate *candidate = merge->candidate;
    uint64_t now_ms = clock_boot_ms(), pass_ms = merges->store->options.pass_ms;
    bool is_stale = error_is(merge->error, ERROR_STALE);
    if (!is_stale)
        g_warning("cannot merge saves name=%s error=%s", candidate->name.child,
                  merge->error->message);
    if (!is_stale && merge->planned_bytes > LARGE_BYTES) {
        candidate->failed_bytes = merge->planned_bytes;
        candidate->large_retry_ms = now_ms + MIN(LARGE_RETRY_MS, pass_ms);
    } else {
        candidate->failed_id = MAX(candidate->failed_id, merge->link.content_id);
        candidate->retry_ms = now_ms + MIN(RETRY_MS, pass_ms);
    }
}

static void take_finished(struct object_merges *merges, GHashTable *due)
{
    for (struct merge *merge; (merge = g_async_queue_try_pop(merges->finished)) != NULL;) {
        struct candidate *candidate = merge->candidate;
        *merge->top = 0;
        merges->planned_bytes -= merge->planned_bytes;
        candidate->running--;
        if (merge->error != NULL) record_failure(merges, merge);
        g_hash_table_add(due, candidate);
        merge_free(merge);
    }
}

/* A candidate is forgotten once nothing would be left to merge, however long it waited. */
static void age_candidates(struct object_merges *merges, bool leads)
{
    struct candidate *candidate;
    while ((candidate = g_queue_peek_head(&merges->by_age)) != NULL &&
           candidate->due_ms <= clock_boot_ms()) {
        g_queue_unlink(&merges->by_age, &candidate->link);
        struct merge_bounds bounds = MERGE_UNBOUNDED;
        g_autoptr(saved_files_scope) files = leads ? files_of(merges, candidate, &bounds) : NULL;
        if (candidate->running == 0 && saved_files_plan_merge(files, bounds).content_id == 0) {
            g_hash_table_remove(merges->candidates, object_text_of(&candidate->name).text);
            continue;
        }
        candidate->old_id = (merges->index + 1) << OBJECT_INDEX_SHIFT;
        enqueue(merges, candidate);
        if (leads) review(merges, candidate);
    }
}

uint64_t object_merges_room(const struct disk_state *disk, bool is_short)
{
    /* Until then, a merge must not be the reason why versions give way or saves are refused. */
    uint64_t reserve_bytes =
        disk_reserve_for_object(disk->reserve_bytes, is_short ? FOR_MERGE : FOR_PUSH);
    return disk->free_bytes - MIN(disk->free_bytes, reserve_bytes);
}

/* Returns whether this server makes the merges. */
static bool read_conditions(struct object_merges *merges, const struct server_status *status)
{
    const struct state *state = shared_state_read(merges->store->plane->state);
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    bool has_bucket = settings != NULL && settings->bucket != NULL;
    bool is_reviewed = state_has_reviewed_store(state);
    /* A rehearsal would leave copies of real keys there, which their purge could not find. */
    bool is_guest = has_bucket && !state_owns_bucket(state);
    merges->own_id = is_guest ? state_era(state).index << OBJECT_INDEX_SHIFT : 0;
    shared_state_done(merges->store->plane->state);
    merges->room_bytes = object_merges_room(&status->disk, merges->store->is_short);
    if (has_bucket) merges->room_bytes /= 3; /* the links are downloaded first */
    return status->leads && server_status_is_current(status) && is_reviewed;
}

static void run(void *data)
{
    struct object_merges *merges = data;
    struct server_status status;
    server_status_get(merges->store->plane->status, &status);
    bool leads = read_conditions(merges, &status);
    g_autoptr(GHashTable) due = g_hash_table_new(NULL, NULL);
    take_finished(merges, due);
    if (leads && merges->term != status.term) {
        merges->is_walking = true;
        g_clear_pointer(&merges->cursor, g_free);
    }
    merges->term = leads ? status.term : 0;
    if (leads) {
        follow_changes(merges, due);
        continue_walk(merges, due);
        EACH_HASH_KEY (struct candidate, candidate, due)
            review(merges, candidate);
    }
    age_candidates(merges, leads);
}

struct object_merges *object_merges_open(struct object_store *store)
{
    struct object_merges *merges = g_new0(struct object_merges, 1);
    merges->store = store;
    merges->small = job_pool_open(NULL, SMALL_THREADS);
    merges->large = job_pool_open(NULL, LARGE_THREADS);
    merges->finished = g_async_queue_new_full(merge_free);
    merges->candidates = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    merges->task = periodic_start("merges", ROUND_MS, run, merges, NULL);
    return merges;
}

void object_merges_close(struct object_merges *merges)
{
    periodic_stop(merges->task);
    job_pool_wait(merges->small, JOB_POOL_FOREVER);
    job_pool_wait(merges->large, JOB_POOL_FOREVER);
    job_pool_close(merges->small);
    job_pool_close(merges->large);
    g_async_queue_unref(merges->finished);
    g_hash_table_unref(merges->candidates);
    g_free(merges->cursor);
    g_free(merges);
}
