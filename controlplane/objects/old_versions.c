#include "controlplane/objects/old_versions.h"
#include "controlplane/objects/object_batch.h"
#include "controlplane/objects/object_merges.h"
#include "controlplane/objects/object_references.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/chain_merges.h"
#include "raft_fsm/store/versions.h"

#define PAGE_CHILDREN 256
#define STEP_MS 200
#define NOTICE_MS 1000 /* in which a server begins to delete its backups instead */
#define PAUSE_MS 8000  /* in which objects are collected, and the servers report their space */

void old_versions_clear(struct old_versions *old)
{
    g_clear_pointer(&old->cursor, g_free);
}

/* One server whose disk something else has filled must not cost the cluster its history. */
static bool majority_has_room(struct object_store *store, const struct store_view *view)
{
    size_t with_room = view->self_counts && !server_status_lacks_space(&view->status);
    const struct state *state = shared_state_read(store->plane->state);
    EACH_IN (const struct store_server, peer, view->peers, view->peer_count) {
        const Brood__ServerRecord *server = state_find_server(state, peer->id);
        with_room += peer->counts && (server == NULL || !server->lacks_space);
    }
    shared_state_done(store->plane->state);
    return with_room >= view->majority;
}

/* The size of the objects that only the versions outside `rest` need, or else one version's share
 * of what a merge will free. */
static uint64_t released_bytes(struct object_store *store, const struct named_files *named,
                               const struct saved_files *rest)
{
    g_autoptr(GArray) names = object_batch_new();
    uint64_t bytes = 0;
    object_references_of_files(named->name, named->files, names);
    EACH_ELEMENT (const struct object_name, name, names) {
        if (saved_files_has_object(rest, name->id)) continue;
        g_autoptr(object_file_scope) file = object_disk_read(store->disk, name, NULL);
        if (file != NULL) bytes += file->size;
    }
    return bytes ?: saved_files_waste_bytes(rest) / saved_files_count(rest);
}

static bool can_merge(const struct saved_files *files, const struct disk_state *disk)
{
    g_autoptr(saved_files_scope) newest = saved_files_only_newest(files);
    const struct merge_bounds bounds = {0, UINT64_MAX, object_merges_room(disk, true), UINT64_MAX,
                                        true};
    return saved_files_plan_merge(newest, bounds).content_id != 0;
}

/* The list without the version that would give way, for saved_files_unref; or NULL. */
static struct saved_files *without_oldest(struct object_store *store,
                                          const struct named_files *named,
                                          const struct disk_state *disk)
{
    const struct state *state = shared_state_read(store->plane->state);
    struct files_owner owner;
    bool exists = state_find_files(state, named->name, saved_files_id(named->files), &owner);
    const struct version_rule rule =
        exists ? owner_version_rule(state, &owner) : (struct version_rule){0};
    shared_state_done(store->plane->state);
    if (!exists) return NULL;
    return versions_without_oldest(named->files, &rule, can_merge(named->files, disk));
}

/* Whether the list's earlier versions take at least half as much as the largest did in the previous
 * lap. One child with a long history must not cost the others theirs. */
static bool is_among_largest(struct old_versions *old, const struct saved_files *files)
{
    g_autoptr(saved_files_scope) newest = saved_files_only_newest(files);
    uint64_t used_bytes = saved_files_used_bytes(files);
    uint64_t bytes = MAX(used_bytes - MIN(used_bytes, saved_files_used_bytes(newest)), 1);
    old->lap_largest_bytes = MAX(old->lap_largest_bytes, bytes);
    return old->largest_bytes != 0 && bytes >= old->largest_bytes / 2;
}

/* Advances the cursor by one page, or until `wanted_bytes` will have been freed. */
static void choose_files(struct old_versions *old, struct object_store *store,
                         const struct disk_state *disk, uint64_t wanted_bytes,
                         Brood__DropVersions *drop)
{
    struct shared_state *shared = store->plane->state;
    g_autoptr(GPtrArray) page =
        state_files_page(shared_state_read(shared), &old->cursor, PAGE_CHILDREN);
    shared_state_done(shared);
    EACH_POINTER (const struct named_files, named, page) {
        g_autoptr(saved_files_scope) rest = without_oldest(store, named, disk);
        if (rest == NULL || !is_among_largest(old, named->files)) continue;
        Brood__DropVersions__Files *files = message_new(&brood__drop_versions__files__descriptor);
        files->name = g_strdup(named->name);
        files->files_id = saved_files_id(named->files);
        MESSAGE_APPEND(drop, files, files);
        old->freed_bytes += released_bytes(store, named, rest);
        if (old->freed_bytes < wanted_bytes) continue;
        string_set(&old->cursor, named->name);
        return;
    }
}

/* Returns whether to continue. */
static bool drop_page(struct old_versions *old, struct object_store *store,
                      const struct disk_state *disk, uint64_t wanted_bytes)
{
    message_autofree Brood__DropVersions *drop = message_new(&brood__drop_versions__descriptor);
    MESSAGE_SET(drop, disks_are_full, true);
    if (old->cursor == NULL) {
        old->largest_bytes = old->lap_largest_bytes;
        old->lap_largest_bytes = 0;
    }
    choose_files(old, store, disk, wanted_bytes, drop);
    Brood__Command command = BROOD__COMMAND__INIT;
    command.kind_case = BROOD__COMMAND__KIND_DROP_VERSIONS;
    command.drop_versions = drop;
    if (drop->n_files > 0 && !store_apply(store, &command)) return false;
    return old->freed_bytes < wanted_bytes && (old->cursor != NULL || old->lap_largest_bytes != 0);
}

void old_versions_step(struct old_versions *old, struct object_store *store,
                       const struct store_view *view)
{
    uint64_t now_ms = clock_boot_ms();
    bool may_drop = view->status.leads && view->bucket == NULL && view->knows_all_versions;
    store->is_short = may_drop && !majority_has_room(store, view);
    if (!store->is_short) {
        old->freed_bytes = old->lap_largest_bytes = 0;
        old_versions_clear(old);
        old->resume_ms = MAX(old->resume_ms, now_ms + NOTICE_MS);
    }
    if (now_ms < old->resume_ms) return;
    const struct disk_state *disk = &view->status.disk;
    uint64_t needed = disk_reserve_for_backups(disk->reserve_bytes);
    if (disk->refused.purpose == FOR_SAVE) needed += disk->refused.bytes;
    uint64_t wanted_bytes =
        MAX(needed - MIN(needed, disk->free_bytes), disk->reserve_bytes / 4 + 1);
    while (drop_page(old, store, disk, wanted_bytes))
        if (clock_boot_ms() >= now_ms + STEP_MS) return;
    old->freed_bytes = 0;
    old->resume_ms = clock_boot_ms() + PAUSE_MS;
}
