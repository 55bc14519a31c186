/* old_versions.c — old versions of saved files give way when the servers' disks are full. */
#include "lib/base/each.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/child_files.h"

static bool drop_oldest(struct state *state, const Brood__DropVersions__Files *files)
{
    struct files_owner owner;
    if (!state_find_files(state, files->name, files->files_id, &owner)) return false;
    struct saved_files *rest = saved_files_without_oldest(owner.files, true);
    if (rest == NULL) return false;
    /* Even if no object is released, the leader must look for links that it can merge now. */
    g_autoptr(GArray) links = saved_files_links(rest);
    files_record_object(state, files->name, files->files_id,
                        g_array_index(links, Brood__ChainLink, 0).object_id);
    owner_record_save(state, &owner, rest, false);
    return true;
}

/* One event stands for all, so that they do not displace the cluster's other events. */
void apply_drop_versions(struct state *state, const Brood__DropVersions *command,
                         struct apply_result *result)
{
    const char *first = NULL;
    size_t count = 0;
    EACH_REPEATED (const Brood__DropVersions__Files, files, command, files) {
        if (!drop_oldest(state, files)) continue;
        if (count++ == 0) first = files->name;
    }
    if (count == 0) return;
    g_autofree char *more = g_strdup_printf(" (and of %zu more)", count - 1);
    g_autofree char *reason = g_strdup_printf(
        "the oldest version of '%s'%s was deleted, because the servers' disks are almost full",
        first, count > 1 ? more : "");
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "gave_way", "versions", -1, -1, reason);
    result->changed = true;
}
