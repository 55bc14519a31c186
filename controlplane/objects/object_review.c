#include "controlplane/objects/object_review.h"
#include "controlplane/objects/object_batch.h"
#include "controlplane/objects/object_bundle.h"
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
    GArray *present;    /* a listing of all objects, without the bundles themselves */
    GArray *candidates; /* struct object_name that may be links which the state lacks */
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
    return !saved_files_has_object(owner.files, name->id);
}

/* Replaces each bundle with its objects. Those of one that is damaged or gone are missing. */
static bool open_bundles(struct review *review, const struct bucket *bucket, GArray *names,
                         GError **error)
{
    for (guint i = names->len; i > 0; i--) {
        const struct object_name name = g_array_index(names, struct object_name, i - 1);
        if (!object_is_bundle(&name)) continue;
        g_array_remove_index_fast(names, i - 1);
        g_autoptr(GError) failure = NULL;
        g_autoptr(object_file_scope) file =
            bucket != NULL
                ? store_get_bundle(review->store, &review->view, bucket, name.id, &failure)
                : object_disk_read(review->store->disk, &name, &failure);
        if (file != NULL && object_bundle_list(file, names, &failure)) continue;
        if (!error_is(failure, ERROR_NOT_FOUND) && !error_is(failure, ERROR_DAMAGED))
            return error_set(error, ERROR_AGAIN, "%s", failure->message);
    }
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
        if (!open_bundles(review, bucket, names, error)) return false;
        const struct state *state = shared_state_read(store->plane->state);
        EACH_ELEMENT (const struct object_name, name, names) {
            object_listing_add(review->present, name);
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

/* The leader may be a server that has joined since the recovery, and still lacks objects. */
static bool is_missing(const struct review *review, const struct object_name *name, GError **error)
{
    if (object_listing_has(review->present, name)) return false;
    if (review->view.peer_count == 0 || !review->view.uses_disks) return true;
    struct object *object = store_find(review->store, &review->view, name, false, error);
    bool is_absent = object == NULL;
    object_close(object);
    return is_absent;
}

/* ------------------------------------------------------------------ newer versions */

/* The candidates with one name and files_id. One thread examines them. */
struct group {
    const struct object_name *names; /* oldest first */
    size_t count;
    GPtrArray *copies; /* Brood__FilesCopy for each version to adopt or to repair, newest first */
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

/* A link that exists in the store. */
struct option {
    Brood__ChainLink link;
    Brood__FilesCopy *copy; /* its header; NULL if the state has the link */
    bool is_verified;
    /* It may be a rehearsal's, so it proves no version. A version of this cluster can still need
     * it, if it was written between a recovery and its end. */
    bool is_doubtful;
};

static void option_clear(void *data)
{
    message_free(((struct option *)data)->copy);
}

/* By content. Of those with the same, the one that the state has comes first, and then the latest
 * that is not doubtful. */
static int compare_options(const void *a, const void *b)
{
    const struct option *one = a, *other = b;
    if (one->link.content_id != other->link.content_id)
        return compare_unsigned(one->link.content_id, other->link.content_id);
    return (one->copy != NULL) - (other->copy != NULL)
               ?: one->is_doubtful - other->is_doubtful
               ?: compare_unsigned(other->link.object_id, one->link.object_id);
}

static bool list_options(const struct review *review, const struct group *group,
                         const struct saved_files *known, GArray *options, GError **error)
{
    g_autoptr(GArray) links = saved_files_links(known);
    EACH_ELEMENT (const Brood__ChainLink, link, links) {
        const struct object_name name =
            object_name_of(group->names->child, group->names->files_id, link->object_id);
        if (!is_missing(review, &name, error))
            g_array_append_vals(options, &(struct option){*link, .is_verified = true}, 1);
        if (*error != NULL) return false;
    }
    EACH_IN (const struct object_name, name, group->names, group->count) {
        struct object *object = store_find(review->store, &review->view, name, false, error);
        if (*error != NULL) return false;
        const Brood__ObjectHeader *header =
            object != NULL ? object_reader_header(object->reader) : NULL;
        if (header != NULL && header->copy->n_links == 1) {
            struct option option = {*header->copy->links[0], message_copy(&header->copy->base),
                                    .is_doubtful = !is_of_own_history(review, header)};
            option.link.base.n_unknown_fields = 0;
            g_array_append_val(options, option);
        }
        object_close(object);
    }
    g_array_sort(options, compare_options);
    return true;
}

/* Returns content id → the struct option to use, for each content that has a complete chain. Sets
 * `*newest` to the last of them that is not doubtful, or to NULL. */
static GHashTable *choose_links(const GArray *options, struct option **newest)
{
    GHashTable *chosen = g_hash_table_new(g_int64_hash, g_int64_equal);
    *newest = NULL;
    EACH_ELEMENT (struct option, option, options) {
        if (g_hash_table_contains(chosen, &option->link.content_id)) continue;
        if (option->link.parent_id != 0 && !g_hash_table_contains(chosen, &option->link.parent_id))
            continue;
        g_hash_table_insert(chosen, &option->link.content_id, option);
        if (!option->is_doubtful) *newest = option;
    }
    return chosen;
}

static struct option *parent_of(const struct option *option, GHashTable *chosen)
{
    return g_hash_table_lookup(chosen, &option->link.parent_id);
}

/* A bucket may acknowledge an object before it is durable, so the newest version is read in full.
 * Returns the same as choose_links, or NULL with an error. */
static GHashTable *choose_intact_links(const struct review *review, struct object_name name,
                                       GArray *options, GError **error)
{
    for (;;) {
        struct option *newest, *damaged = NULL;
        g_autoptr(GHashTable) chosen = choose_links(options, &newest);
        for (struct option *option = newest; option != NULL; option = parent_of(option, chosen)) {
            if (option->is_verified) continue;
            name.id = option->link.object_id;
            struct object *object = store_find(review->store, &review->view, &name, true, error);
            if (*error != NULL) return NULL;
            option->is_verified = object != NULL;
            if (object == NULL) damaged = option;
            object_close(object);
        }
        if (damaged == NULL) return g_steal_pointer(&chosen);
        g_array_remove_index(options, (guint)(damaged - (struct option *)(void *)options->data));
    }
}

/* Claims `version`, which `top` completes, with the links that the state lacks, if there are any.
 * They end at `until`, whose claim is applied just before, unless that is NULL. */
static void add_claim(struct group *group, Brood__FilesVersion *version, struct option *top,
                      const struct option *until, GHashTable *chosen)
{
    Brood__FilesCopy copy;
    g_autoptr(GPtrArray) links = g_ptr_array_new();
    for (struct option *option = top; option != NULL && option != until;
         option = parent_of(option, chosen)) {
        if (option->copy == NULL) continue;
        if (links->len == 0) copy = *option->copy;
        g_ptr_array_insert(links, 0, &option->link);
    }
    if (links->len == 0) return;
    copy.version = version;
    MESSAGE_BORROW_ARRAY(&copy, links, links);
    g_ptr_array_add(group->copies, message_copy(&copy.base));
}

static void add_claims(struct group *group, const struct saved_files *known, const GArray *options,
                       GHashTable *chosen)
{
    g_autoptr(GPtrArray) tops = g_ptr_array_new(); /* of the new versions, newest first */
    uint64_t known_number = saved_files_newest(known).number, newer_number = UINT64_MAX;
    for (guint i = options->len; i > 0; i--) {
        struct option *option = &g_array_index(options, struct option, i - 1);
        if (option->copy == NULL || option->is_doubtful ||
            g_hash_table_lookup(chosen, &option->link.content_id) != option)
            continue;
        /* An upload that was never committed has the number of the next one. */
        uint64_t number = option->copy->version->number;
        if (number >= newer_number || number <= known_number) continue;
        newer_number = number;
        g_ptr_array_add(tops, option);
    }
    /* The newest claim does not depend on whether the others are believed. */
    for (guint i = 0; i < tops->len; i++) {
        struct option *top = tops->pdata[i];
        const struct option *until = i > 0 && i + 1 < tops->len ? tops->pdata[i + 1] : NULL;
        add_claim(group, top->copy->version, top, until, chosen);
    }
    /* The links of a known version may have been merged since the backup. */
    g_autoptr(GArray) versions = saved_files_list(known);
    Brood__FilesVersion files = BROOD__FILES_VERSION__INIT;
    EACH_ELEMENT (const struct version, version, versions) {
        if (version->content_id == files.content_id) continue;
        MESSAGE_SET(&files, content_id, version->content_id);
        add_claim(group, &files, g_hash_table_lookup(chosen, &files.content_id), NULL, chosen);
    }
}

static void examine_group(const struct object_name *first, void *data, GError **error)
{
    struct groups *groups = data;
    const struct review *review = groups->review;
    struct group *group = &groups->items[first - (const struct object_name *)groups->firsts->data];
    struct shared_state *shared = review->store->plane->state;
    struct files_owner owner = {.files = NULL};
    state_find_files(shared_state_read(shared), first->child, first->files_id, &owner);
    g_autoptr(saved_files_scope) known = saved_files_ref(owner.files);
    shared_state_done(shared);
    g_autoptr(GArray) options = g_array_new(FALSE, FALSE, sizeof(struct option));
    g_array_set_clear_func(options, option_clear);
    if (!list_options(review, group, known, options, error)) return;
    g_autoptr(GHashTable) chosen = choose_intact_links(review, *first, options, error);
    if (chosen != NULL) add_claims(group, known, options, chosen);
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
        good = object_batch_run(firsts, examine_group, &groups, error);
        EACH_IN (struct group, group, groups.items, firsts->len) {
            if (good) good = add_group(review, group, error);
            g_ptr_array_unref(group->copies);
        }
    }
    if (good && review->batch->n_copies > 0) good = send_batch(review, error);
    return good;
}

/* ------------------------------------------------------------------ missing objects */

static bool add_missing(struct review *review, const struct named_files *named, GError **error)
{
    g_autoptr(GArray) links = saved_files_links(named->files);
    g_autofree uint64_t *ids = g_new(uint64_t, links->len);
    size_t lacking = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, links) {
        const struct object_name name =
            object_name_of(named->name, saved_files_id(named->files), link->object_id);
        g_autoptr(GError) failure = NULL;
        if (is_missing(review, &name, &failure)) ids[lacking++] = name.id;
        if (failure != NULL) return error_set(error, ERROR_AGAIN, "%s", failure->message);
    }
    if (lacking == 0) return true;
    Brood__MissingObjects *missing = message_new(&brood__missing_objects__descriptor);
    missing->name = g_strdup(named->name);
    missing->files_id = saved_files_id(named->files);
    missing->ids = g_steal_pointer(&ids);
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
