#include "controlplane/objects/object_references.h"
#include "lib/base/each.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/child_files.h"

#define PAGE_CHILDREN 256

bool object_is_referenced(const struct state *state, const struct object_name *name)
{
    return state_object_is_referenced(state, name->child, name->files_id, name->id);
}

void object_references_of_files(const char *child, const struct saved_files *files, GArray *names)
{
    g_autoptr(GArray) links = saved_files_links(files);
    EACH_ELEMENT (const Brood__ChainLink, link, links) {
        struct object_name name = object_name_of(child, saved_files_id(files), link->object_id);
        g_array_append_val(names, name);
    }
}

static void list_blobs(const struct state *state, GArray *names)
{
    for (const Brood__Blob *blob = state_next_blob(state, NULL); blob != NULL;
         blob = state_next_blob(state, blob->sha256)) {
        struct object_name name = object_name_of(blob->sha256, BLOB_FILES_ID, blob->object_id);
        g_array_append_val(names, name);
    }
}

void object_references_list(const struct state *state, char **cursor, GArray *names)
{
    if (*cursor == NULL) list_blobs(state, names);
    g_autoptr(GPtrArray) page = state_files_page(state, cursor, PAGE_CHILDREN);
    EACH_POINTER (const struct named_files, owner, page)
        object_references_of_files(owner->name, owner->files, names);
}

bool object_references_may_exist(const struct state *state)
{
    g_autofree char *cursor = NULL;
    g_autoptr(GPtrArray) page = state_files_page(state, &cursor, PAGE_CHILDREN);
    EACH_POINTER (const struct named_files, named, page)
        if (saved_files_has_versions(named->files)) return true;
    return cursor != NULL || state_next_blob(state, NULL) != NULL;
}

bool object_references_follow(const struct state *state, uint64_t *index, GArray *added,
                              GArray *released)
{
    g_autoptr(GPtrArray) changes = state_object_changes(state, *index);
    *index = state_index(state);
    if (changes == NULL) return false;
    EACH_POINTER (const struct object_change, change, changes) {
        struct object_name name = object_name_of(change->name, change->files_id, change->object_id);
        g_array_append_val(change->is_referenced ? added : released, name);
    }
    return true;
}
