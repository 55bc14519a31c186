#include "raft_fsm/store/child_files.h"
#include "lib/base/message.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

#define JOURNAL_ENTRIES 65536 /* each save adds one, and its merge another */
/* The objects of a larger table are not listed, because a command must take little time. */
#define JOURNAL_TABLE_KEYS 200

/* ------------------------------------------------------------------- owners */

uint64_t child_files_id(const struct child_record *child)
{
    return child->files != NULL ? saved_files_id(child->files) : child->create_index;
}

static uint64_t key_files_id(const struct key_record *key)
{
    return key->files != NULL ? saved_files_id(key->files) : key->create_index;
}

/* Files that a disposable child has begun afresh on another node do not replace its versions. */
static bool is_unsaved(Brood__ChildRare__CopyState copy, const struct saved_files *files)
{
    return copy_has_files(copy) && (copy_is_issued(copy) || !saved_files_has_versions(files));
}

bool child_has_unsaved_files(const struct child_record *child)
{
    return is_unsaved(child->rare->copy_state, child->files);
}

bool key_has_unsaved_files(const struct key_record *key)
{
    return is_unsaved(key->copy_state, key->files);
}

const char *child_former_copy_on(const struct child_record *child)
{
    const Brood__ChildAssigned *assigned = child->assigned;
    /* A replacement of the files ends the validity of both copies. */
    bool has_former =
        assigned->former_copy_on != NULL && assigned->files->copy_epoch == child->copy_epoch;
    return has_former ? assigned->former_copy_on : NULL;
}

bool child_cannot_restore(const struct child_record *child)
{
    return child_former_copy_on(child) != NULL && child->rare->restore_error != NULL &&
           child->failure == FAILURE(DATA_MISSING);
}

const char *child_returns_to(const struct child_record *child)
{
    if (child_cannot_restore(child)) return child_former_copy_on(child);
    bool is_undone = child->node == NULL && child->rare->undone_index > child->epoch;
    return is_undone ? child_copy_on(child) : NULL;
}

const char *key_returns_to(const struct key_record *key)
{
    bool is_undone = key->rare != NULL && key->rare->undone_index > key->epoch;
    return is_undone && copy_is_issued(key->copy_state) ? key->node : NULL;
}

const struct child_record *state_find_leaving_copy(const struct state *state, const char *node,
                                                   bool is_failing)
{
    EACH_CHILD (child, walk_unconverged(state, NULL)) {
        if (g_strcmp0(child_returns_to(child), node) == 0) return child;
        if (!is_failing && g_strcmp0(child_former_copy_on(child), node) == 0) return child;
    }
    return NULL;
}

const struct key_record *state_find_unsaved_removed(const struct state *state)
{
    EACH_TREE_VALUE (const struct key_table, table, state->keys->removed) {
        struct name_cursor names = name_set_after(table->indexes[KEYS_WITH_FILE_ERROR], NULL);
        for (const struct key_record *key; (key = key_of_name(name_cursor_next(&names))) != NULL;)
            if (copy_has_failed(key->copy_state)) return key;
    }
    return NULL;
}

/* A location is also needed for shared storage, and for the rollback to a state directory. */
static bool is_only_for_files(const Brood__DataLocation *data)
{
    return data != NULL && data->n_paths == 0;
}

void child_forget_unsaved_files(struct child_record *next)
{
    Brood__ChildRare *rare = next->rare;
    child_change_copy(next, COPY_SETTLED, 0, NULL);
    if (!next->spec->saved || next->spec->has_shared || rare->data == NULL) return;
    rare->data->rebind = false;
    if (is_only_for_files(rare->data)) g_clear_pointer(&rare->data, message_free);
}

void key_forget_unsaved_files(struct key_record *next)
{
    key_change_copy(next, COPY_SETTLED, 0, NULL);
    if (is_only_for_files(next->data) && next->data->n_marks == 0)
        g_clear_pointer(&next->data, message_free);
}

struct files_owner child_as_files_owner(const struct child_record *child)
{
    return (struct files_owner){
        .name = child->name,
        .child = child,
        .files = child->files,
        .copy = child_file_copy(child),
        .unsaved_on = child_has_unsaved_files(child) ? child->rare->copy_on : NULL,
        .data = child->rare->data,
    };
}

static bool find_in_workload(const struct state *state, char *workload, const char *name,
                             uint64_t files_id, struct files_owner *owner)
{
    g_autoptr(GPtrArray) tables = key_tables_named(state, workload);
    EACH_POINTER (struct key_table, table, tables) {
        const struct key_record *key = key_table_get(table, name);
        if (key == NULL || key_files_id(key) != files_id) continue;
        if (key->files == NULL && key_name_key(name) == NULL) continue; /* it has only a state */
        *owner = (struct files_owner){
            .name = key->name,
            .key = key,
            .table = table,
            .files = key->files,
            .copy = key_file_copy(key),
            .unsaved_on = key_has_unsaved_files(key) ? key->node : NULL,
            .data = key->data,
        };
        return true;
    }
    return false;
}

bool state_find_files(const struct state *state, const char *name, uint64_t files_id,
                      struct files_owner *owner)
{
    const struct child_record *child = state_child(state, name);
    if (child != NULL && !child->removing && child_files_id(child) == files_id) {
        *owner = child_as_files_owner(child);
        return true;
    }
    g_autofree char *workload = key_name_service(name);
    if (workload != NULL) return find_in_workload(state, workload, name, files_id, owner);
    /* The name of a replica is that of its service, a '-' and a suffix. */
    workload = g_strdup(name);
    while (!find_in_workload(state, workload, name, files_id, owner)) {
        char *dash = strrchr(workload, '-');
        if (dash == NULL) return false;
        *dash = '\0';
    }
    return true;
}

bool files_copy_is_valid(const struct state *state, const struct files_owner *owner,
                         const char *node, uint64_t copy_epoch)
{
    if (!copy_is_issued(owner->copy.state) || copy_epoch != owner->copy.epoch ||
        strcmp(owner->copy.node, node) != 0)
        return false;
    const struct node_record *record = state_node(state, node);
    if (record == NULL) return false;
    /* An agent with another id gets a new record, and its disk may hold an old copy. */
    if (record->create_index <= copy_epoch) return true;
    /* A recovered state may have learned of the node only after the copy was made. */
    if (state_files_may_be_lost(state, copy_epoch) &&
        (!state_has_adopted_files(state) || record->create_index <= state->era.files_known_index))
        return true;
    if (owner->child != NULL && g_strcmp0(owner->child->node, node) == 0) return true;
    return owner->unsaved_on != NULL && data_is_on(owner->data, record);
}

bool state_object_is_referenced(const struct state *state, const char *name, uint64_t files_id,
                                uint64_t object_id)
{
    const Brood__Blob *blob = files_id == BLOB_FILES_ID ? state_blob(state, name) : NULL;
    if (blob != NULL) return blob->object_id == object_id;
    struct files_owner owner;
    return state_find_files(state, name, files_id, &owner) &&
           saved_files_has_object(owner.files, object_id);
}

bool files_may_read(const struct state *state, const char *node, const char *name,
                    uint64_t files_id, uint64_t content_id)
{
    const struct child_record *child = state_child(state, name);
    struct files_owner owner;
    if (child == NULL || g_strcmp0(child->node, node) != 0) return false;
    if (!state_find_files(state, name, files_id, &owner) ||
        !files_copy_is_valid(state, &owner, node, owner.copy.epoch))
        return false;
    /* After a recovery, only the node's own word says that it was given the child. */
    if (state_index_is_lost(state, child->epoch)) {
        message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
        if (node_unmet_constraint(state_node(state, node), spec) != NULL) return false;
    }
    return saved_files_has_content(owner.files, content_id);
}

/* -------------------------------------------------------------------- pages */

/* The children, or one table of keys. */
struct source {
    struct record_walk walk;
    bool has_keys;
    const char *name; /* of its current record */
    const struct saved_files *files;
};

static int compare_sources(const void *a, const void *b)
{
    const struct source *left = a, *right = b;
    int order = strcmp(left->name, right->name);
    return order != 0 ? order : (left > right) - (left < right);
}

/* Moves the source to its next record, and adds it to `queue` unless it has ended. */
static void advance_source(struct source *source, GTree *queue)
{
    if (source->has_keys) {
        const struct key_record *key = key_of_name(name_cursor_next(&source->walk.names));
        if (key == NULL) return;
        source->name = key->name;
        source->files = key->files;
    } else {
        const struct child_record *child = source->walk.next(&source->walk);
        if (child == NULL) return;
        source->name = child->name;
        source->files = child->files;
    }
    g_tree_insert(queue, source, source);
}

static void add_tables(GArray *sources, GTree *tables, const char *after)
{
    EACH_TREE_VALUE (const struct key_table, table, tables) {
        struct source source = {.walk.names = name_set_after(table->keys, after), .has_keys = true};
        g_array_append_val(sources, source);
    }
}

static void named_files_free(void *data)
{
    struct named_files *named = data;
    saved_files_unref(named->files);
    g_free(named->name);
    g_free(named);
}

GPtrArray *state_files_page(const struct state *state, char **after, size_t limit)
{
    g_autofree char *first = g_steal_pointer(after);
    g_autoptr(GArray) sources = g_array_new(FALSE, FALSE, sizeof(struct source));
    struct source children = {.walk = walk_children(state, first)};
    g_array_append_val(sources, children);
    add_tables(sources, state->keys->tables, first);
    add_tables(sources, state->keys->removed, first);
    g_autoptr(GTree) queue = g_tree_new(compare_sources);
    EACH_ELEMENT (struct source, source, sources)
        advance_source(source, queue);

    GPtrArray *page = g_ptr_array_new_with_free_func(named_files_free);
    const char *last = NULL;
    for (size_t examined = 0; g_tree_nnodes(queue) > 0; examined++) {
        struct source *source = g_tree_node_value(g_tree_node_first(queue));
        if (examined >= limit && last != NULL && strcmp(last, source->name) != 0) {
            *after = g_strdup(last);
            break;
        }
        last = source->name;
        if (saved_files_count(source->files) > 0) {
            struct named_files named = {g_strdup(last), saved_files_ref(source->files)};
            g_ptr_array_add(page, g_memdup2(&named, sizeof named));
        }
        g_tree_remove(queue, source);
        advance_source(source, queue);
    }
    return page;
}

/* ----------------------------------------------------------- recent changes */

struct journal_entry {
    uint64_t index, files_id, object_id;
    char name[];
};

struct files_journal {
    GQueue entries;       /* struct journal_entry, oldest first */
    uint64_t known_after; /* it has all changes after this index */
    uint64_t sweep_index; /* see state_sweep_index */
};

struct files_journal *files_journal_new(void)
{
    return g_new0(struct files_journal, 1);
}

void files_journal_free(struct files_journal *journal)
{
    g_queue_clear_full(&journal->entries, g_free);
    g_free(journal);
}

void files_journal_restart(struct state *state)
{
    struct files_journal *journal = state->files_journal;
    g_queue_clear_full(&journal->entries, g_free);
    journal->known_after = journal->sweep_index = state->index;
}

void files_record_object(struct state *state, const char *name, uint64_t files_id,
                         uint64_t object_id)
{
    struct files_journal *journal = state->files_journal;
    size_t size = strlen(name) + 1;
    struct journal_entry *entry = g_malloc(sizeof *entry + size);
    *entry = (struct journal_entry){state->index, files_id, object_id};
    memcpy(entry->name, name, size);
    g_queue_push_tail(&journal->entries, entry);
    if (journal->entries.length <= JOURNAL_ENTRIES) return;
    g_autofree struct journal_entry *oldest = g_queue_pop_head(&journal->entries);
    journal->known_after = oldest->index;
}

/* Records the objects of `links` that `others` lacks. Both are in the order of saved_files_links.
 */
static void record_objects(struct state *state, const char *name, uint64_t files_id,
                           const GArray *links, const GArray *others)
{
    guint at = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, links) {
        const Brood__ChainLink *other = NULL;
        for (; at < others->len; at++) {
            other = &g_array_index(others, Brood__ChainLink, at);
            if (other->content_id <= link->content_id) break;
        }
        if (other == NULL || other->object_id != link->object_id)
            files_record_object(state, name, files_id, link->object_id);
    }
}

void files_record_change(struct state *state, const char *name, const struct saved_files *old,
                         const struct saved_files *next)
{
    g_autoptr(GArray) old_links = saved_files_links(old), next_links = saved_files_links(next);
    if (old_links->len == 0 && next_links->len == 0) return; /* it has only stored states */
    record_objects(state, name, saved_files_id(next), next_links, old_links);
    record_objects(state, name, saved_files_id(old), old_links, next_links);
    /* Even if no object is released, the leader must look for links that it can merge now. */
    uint64_t added = saved_files_current(next).number - saved_files_current(old).number;
    if (next_links->len > 1 && saved_files_count(next) < saved_files_count(old) + added &&
        saved_files_current(next).content_id == saved_files_current(old).content_id)
        files_record_object(state, name, saved_files_id(next),
                            g_array_index(next_links, Brood__ChainLink, 0).object_id);
}

void files_request_sweep(struct state *state)
{
    state->files_journal->sweep_index = state->index;
}

void files_record_release(struct state *state, const char *name, const struct saved_files *files,
                          uint64_t copy_epoch)
{
    if (files == NULL && copy_epoch == 0) return;
    files_request_sweep(state);
    files_record_change(state, name, files, NULL);
}

void files_record_dropped_table(struct state *state, const struct key_table *table)
{
    if (name_set_count(table->keys) > JOURNAL_TABLE_KEYS) {
        files_journal_restart(state);
        return;
    }
    struct name_cursor names = name_set_after(table->keys, NULL);
    for (const struct key_record *key; (key = key_of_name(name_cursor_next(&names))) != NULL;)
        files_record_release(state, key->name, key->files, key->copy_epoch);
}

void files_record_purge(struct state *state)
{
    if (state->files_journal->sweep_index == state->index) state->purge_index = state->index;
}

static void object_change_free(void *data)
{
    struct object_change *change = data;
    g_free(change->name);
    g_free(change);
}

GPtrArray *state_object_changes(const struct state *state, uint64_t index)
{
    const struct files_journal *journal = state->files_journal;
    if (index < journal->known_after) return NULL;
    const GList *first = NULL;
    for (const GList *at = journal->entries.tail; at != NULL; at = at->prev) {
        if (((const struct journal_entry *)at->data)->index <= index) break;
        first = at;
    }
    GPtrArray *changes = g_ptr_array_new_with_free_func(object_change_free);
    EACH_LINKED (const struct journal_entry, entry, first) {
        struct object_change change = {
            g_strdup(entry->name), entry->files_id, entry->object_id,
            state_object_is_referenced(state, entry->name, entry->files_id, entry->object_id)};
        g_ptr_array_add(changes, g_memdup2(&change, sizeof change));
    }
    return changes;
}

uint64_t state_sweep_index(const struct state *state)
{
    return state->files_journal->sweep_index;
}

uint64_t state_purge_index(const struct state *state)
{
    return state->purge_index;
}
