#include "controlplane/objects/object_review.h"
#include "controlplane/objects/object_batch.h"
#include "lib/base/compare.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"
#include <string.h>

#define BATCH_BYTES (128 * 1024) /* of one command */
#define PAGE_NAMES 1000

struct review {
    struct object_store *store;
    struct store_view view; /* a shallow copy */
    struct era era;
    GArray *present;    /* the ids of all objects, which are unique; sorted after the listing */
    GArray *candidates; /* struct object_name that may complete a version that the state lacks */
    Brood__ReviewFiles *batch;
    size_t batch_bytes;
};

static int compare_owners(const struct object_name *left, const struct object_name *right)
{
    return strcmp(left->child, right->child) ?: compare_unsigned(left->files_id, right->files_id);
}

static int compare_names(const void *a, const void *b)
{
    const struct object_name *left = a, *right = b;
    return compare_owners(left, right) ?: compare_unsigned(left->id, right->id);
}

/* ------------------------------------------------------------------ commands */

static bool send_batch(struct review *review, GError **error)
{
    message_autofree Brood__ReviewFiles *batch = review->batch;
    review->batch = message_new(&brood__review_files__descriptor);
    review->batch_bytes = 0;
    Brood__Command command = BROOD__COMMAND__INIT;
    command.kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    command.review_files = batch;
    if (store_apply(review->store, &command)) return true;
    return error_set(error, ERROR_AGAIN, "the result could not be committed");
}

/* Call it after `item` was added to the batch. */
static bool send_if_full(struct review *review, const ProtobufCMessage *item, GError **error)
{
    review->batch_bytes += protobuf_c_message_get_packed_size(item);
    size_t count = review->batch->n_copies + review->batch->n_missing;
    if (count < LIMIT_SWEEP_COPIES && review->batch_bytes < BATCH_BYTES) return true;
    return send_batch(review, error);
}

/* ------------------------------------------------------------------ listing */

/* An upload that began before the backup may have been committed after it. */
static bool is_candidate(const struct state *state, const struct object_name *name)
{
    if (object_name_is_blob(name)) return false;
    if (name->id >> OBJECT_INDEX_SHIFT >= state_era(state).index) return false;
    struct files_owner owner;
    if (!state_find_files(state, name->child, name->files_id, &owner))
        return state_files_may_be_lost(state, name->files_id);
    uint64_t ids[2 * SAVED_FILES_MAX];
    size_t count = saved_files_objects(owner.files, ids);
    for (size_t i = 0; i < count; i++)
        if (ids[i] >= name->id) return false;
    return true;
}

/* Lists this server's disk if `bucket` is NULL. */
static bool list_place(struct review *review, const struct bucket *bucket, GError **error)
{
    struct object_store *store = review->store;
    g_autofree char *cursor = NULL;
    do {
        g_autoptr(GArray) names = object_batch_new();
        if (bucket == NULL && !object_disk_list(store->disk, &cursor, names, error)) return false;
        if (bucket != NULL && !bucket_list(bucket, &cursor, names, error)) return false;
        const struct state *state = shared_state_read(store->plane->state);
        EACH_ELEMENT (const struct object_name, name, names) {
            g_array_append_val(review->present, name->id);
            if (is_candidate(state, name)) g_array_append_val(review->candidates, *name);
        }
        shared_state_done(store->plane->state);
    } while (cursor != NULL);
    return true;
}

/* By selecting another store, an operator gives up a bucket that is gone for good. */
static bool list_all(struct review *review, GError **error)
{
    struct store_view *view = &review->view;
    if (!list_place(review, NULL, error)) return false;
    if (view->bucket != NULL && !list_place(review, view->bucket, error)) return false;
    g_autoptr(GError) failure = NULL;
    if (view->previous != NULL && !list_place(review, view->previous, &failure)) {
        g_warning("recovering without the previous store: %s", failure->message);
        view->previous = NULL;
    }
    object_ids_sort(review->present);
    g_array_sort(review->candidates, compare_names);
    return true;
}

/* ------------------------------------------------------------------ newer versions */

/* The candidates with one name and files_id. One thread examines them. */
struct group {
    const struct object_name *names; /* oldest first */
    size_t count;
    GPtrArray *copies; /* Brood__FilesCopy for each version to adopt, newest first */
    GError *error;
};

struct groups {
    const struct review *review;
    GArray *firsts; /* a struct object_name for each of `items` */
    struct group items[OBJECT_BATCH_NAMES];
};

/* A rehearsal writes to the real cluster's bucket, and its indexes are higher. */
static bool is_of_own_history(const struct review *review, const Brood__ObjectHeader *header)
{
    return !header->may_be_rehearsal || header->era_id == review->era.files_era_id;
}

static bool has_base(const struct review *review, const struct object_name *name,
                     const Brood__FilesVersion *version, bool verifies, GError **error)
{
    if (!version->has_difference_id) return true;
    if (!verifies) return object_ids_contain(review->present, version->base_id);
    const struct object_name base_name =
        object_name_of(name->child, name->files_id, version->base_id);
    struct object *base = store_find(review->store, &review->view, &base_name, true, error);
    bool is_intact = base != NULL;
    object_close(base);
    return is_intact;
}

/* Returns the description of the version that the object completes, for message_free; or NULL. A
 * bucket may acknowledge an object before it is durable, so the newest version is read in full. */
static Brood__FilesCopy *read_version(const struct review *review, const struct object_name *name,
                                      const Brood__FilesCopy *newer, GError **error)
{
    struct object *object = store_find(review->store, &review->view, name, newer == NULL, error);
    if (object == NULL) return NULL;
    const Brood__ObjectHeader *header = object_reader_header(object->reader);
    const Brood__FilesVersion *version = header->copy->version;
    /* An upload that was never committed has the number of the next one. */
    bool is_wanted = is_of_own_history(review, header) &&
                     (newer == NULL || version->number < newer->version->number);
    if (is_wanted) is_wanted = has_base(review, name, version, newer == NULL, error);
    Brood__FilesCopy *copy = is_wanted ? message_copy(&header->copy->base) : NULL;
    object_close(object);
    return copy;
}

static void examine_group(const struct object_name *first, void *data)
{
    struct groups *groups = data;
    struct group *group = &groups->items[first - (const struct object_name *)groups->firsts->data];
    const Brood__FilesCopy *newer = NULL;
    for (size_t i = group->count; i > 0 && group->copies->len < LIMIT_FILES_VERSIONS; i--) {
        Brood__FilesCopy *copy =
            read_version(groups->review, &group->names[i - 1], newer, &group->error);
        if (group->error != NULL) return;
        if (copy == NULL) continue;
        g_ptr_array_add(group->copies, copy);
        newer = copy;
    }
}

/* Takes groups from the candidates at `*position`, and advances that. */
static void form_groups(struct groups *groups, guint *position)
{
    const GArray *candidates = groups->review->candidates;
    struct group *group = NULL;
    for (; *position < candidates->len; *position += 1) {
        const struct object_name *name = &g_array_index(candidates, struct object_name, *position);
        if (group == NULL || compare_owners(group->names, name) != 0) {
            if (groups->firsts->len == G_N_ELEMENTS(groups->items)) return;
            group = &groups->items[groups->firsts->len];
            *group = (struct group){name, .copies = g_ptr_array_new_with_free_func(message_free)};
            g_array_append_val(groups->firsts, *name);
        }
        group->count++;
    }
}

static bool add_group(struct review *review, struct group *group, GError **error)
{
    if (group->error != NULL) return error_set(error, ERROR_AGAIN, "%s", group->error->message);
    while (group->copies->len > 0) {
        Brood__FilesCopy *copy = g_ptr_array_steal_index(group->copies, group->copies->len - 1);
        MESSAGE_APPEND(review->batch, copies, copy);
        if (!send_if_full(review, &copy->base, error)) return false;
    }
    return true;
}

static bool adopt_versions(struct review *review, GError **error)
{
    bool good = true;
    for (guint position = 0; good && position < review->candidates->len;) {
        g_autoptr(GArray) firsts = object_batch_new();
        struct groups groups = {.review = review, .firsts = firsts};
        form_groups(&groups, &position);
        object_batch_run(firsts, examine_group, &groups);
        EACH_IN (struct group, group, groups.items, firsts->len) {
            if (good) good = add_group(review, group, error);
            g_ptr_array_unref(group->copies);
            g_clear_error(&group->error);
        }
    }
    if (good && review->batch->n_copies > 0) good = send_batch(review, error);
    return good;
}

/* ------------------------------------------------------------------ missing objects */

/* The leader may be a server that has joined since the recovery, and still lacks objects. */
static bool is_missing(const struct review *review, const struct object_name *name, GError **error)
{
    if (object_ids_contain(review->present, name->id)) return false;
    if (review->view.peer_count == 0 || !review->view.uses_disks) return true;
    struct object *object = store_find(review->store, &review->view, name, false, error);
    bool is_absent = object == NULL;
    object_close(object);
    return is_absent;
}

static bool add_missing(struct review *review, const struct named_files *named, GError **error)
{
    uint64_t ids[2 * SAVED_FILES_MAX];
    size_t count = saved_files_objects(named->files, ids), lacking = 0;
    for (size_t i = 0; i < count; i++) {
        const struct object_name name =
            object_name_of(named->name, saved_files_id(named->files), ids[i]);
        g_autoptr(GError) failure = NULL;
        if (is_missing(review, &name, &failure)) ids[lacking++] = name.id;
        if (failure != NULL) return error_set(error, ERROR_AGAIN, "%s", failure->message);
    }
    if (lacking == 0) return true;
    Brood__MissingObjects *missing = message_new(&brood__missing_objects__descriptor);
    missing->name = g_strdup(named->name);
    missing->files_id = saved_files_id(named->files);
    missing->ids = g_memdup2(ids, lacking * sizeof ids[0]);
    missing->n_ids = lacking;
    MESSAGE_APPEND(review->batch, missing, missing);
    return send_if_full(review, &missing->base, error);
}

/* No object is committed during the review, so the listing is still complete. */
static bool drop_versions(struct review *review, GError **error)
{
    struct shared_state *shared = review->store->plane->state;
    g_autofree char *cursor = NULL;
    do {
        g_autoptr(GPtrArray) page =
            state_files_page(shared_state_read(shared), &cursor, PAGE_NAMES);
        shared_state_done(shared);
        EACH_POINTER (const struct named_files, named, page)
            if (!add_missing(review, named, error)) return false;
    } while (cursor != NULL);
    return true;
}

bool object_review_run(struct object_store *store, const struct store_view *view, GError **error)
{
    g_autoptr(GArray) present = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    g_autoptr(GArray) candidates = object_batch_new();
    struct review review = {store, *view, .present = present, .candidates = candidates};
    review.era = state_era(shared_state_read(store->plane->state));
    shared_state_done(store->plane->state);
    review.batch = message_new(&brood__review_files__descriptor);
    bool good = list_all(&review, error);
    if (good) good = adopt_versions(&review, error);
    if (good) good = drop_versions(&review, error);
    MESSAGE_SET(review.batch, complete, true);
    if (good) good = send_batch(&review, error);
    message_free(review.batch);
    return good;
}
