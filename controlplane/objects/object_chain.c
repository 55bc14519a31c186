#include "controlplane/objects/object_chain.h"
#include "controlplane/objects/object_batch.h"
#include "controlplane/objects/object_store_internal.h"
#include "lib/base/error.h"
#include "raft_fsm/store/child_files.h"

#define ATTEMPTS_MAX 3

struct opening {
    struct object_store *store;
    const GArray *names;
    struct object_chain *chain;
};

/* Returns false if the state has no such links. */
static bool list_links(const struct state *state, struct object_name top, uint64_t until_id,
                       GArray *names)
{
    struct files_owner owner;
    if (!state_find_files(state, top.child, top.files_id, &owner)) return false;
    g_autoptr(GArray) links = saved_files_chain(owner.files, top.id);
    EACH_ELEMENT (const Brood__ChainLink, link, links) {
        top.id = link->object_id;
        g_array_append_val(names, top);
        if (link->parent_id == until_id) return true;
    }
    return false;
}

static void open_link(const struct object_name *name, void *data, GError **error)
{
    const struct opening *opening = data;
    ptrdiff_t position = name - (const struct object_name *)(void *)opening->names->data;
    opening->chain->objects[position] = object_store_read(opening->store, name, error);
}

struct object_chain *object_chain_open(struct object_store *store, const char *child,
                                       uint64_t files_id, uint64_t content_id, uint64_t until_id,
                                       GError **error)
{
    for (unsigned attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        g_autoptr(GArray) names = object_batch_new();
        bool exists = list_links(shared_state_read(store->plane->state),
                                 object_name_of(child, files_id, content_id), until_id, names);
        shared_state_done(store->plane->state);
        if (!exists) {
            error_set(error, ERROR_STALE, "it is no longer kept");
            return NULL;
        }
        struct opening opening = {store, names, g_new(struct object_chain, 1)};
        *opening.chain = (struct object_chain){names->len, g_new0(struct object *, names->len)};
        g_autoptr(GError) failure = NULL;
        if (object_batch_run(names, open_link, &opening, &failure)) return opening.chain;
        object_chain_close(opening.chain);
        if (error_is(failure, ERROR_STALE)) continue;
        g_propagate_error(error, g_steal_pointer(&failure));
        return NULL;
    }
    error_set(error, ERROR_AGAIN, "its objects were merged while they were being read");
    return NULL;
}

void object_chain_close(struct object_chain *chain)
{
    if (chain == NULL) return;
    for (size_t i = 0; i < chain->count; i++)
        object_close(chain->objects[i]);
    g_free(chain->objects);
    g_free(chain);
}

ssize_t object_chain_read(void *data, size_t position, void *bytes, size_t size, uint64_t offset,
                          GError **error)
{
    const struct object_chain *chain = data;
    return object_reader_read(chain->objects[position]->reader, bytes, size, offset, error);
}
