/* old_versions.c — versions expire, or give way when the servers' disks are full. */
#include "lib/base/each.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/versions.h"

static bool drop(struct state *state, const Brood__DropVersions__Files *files, bool disks_are_full)
{
    struct files_owner owner;
    if (!state_find_files(state, files->name, files->files_id, &owner)) return false;
    const struct version_rule rule = owner_version_rule(state, &owner);
    struct saved_files *rest = disks_are_full ? versions_without_oldest(owner.files, &rule, true)
                                              : versions_expire(owner.files, &rule);
    if (rest == NULL) return false;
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
        if (!drop(state, files, command->disks_are_full)) continue;
        if (count++ == 0) first = files->name;
    }
    result->changed = count > 0;
    if (count == 0 || !command->disks_are_full) return;
    g_autofree char *more = g_strdup_printf(" (and of %zu more)", count - 1);
    g_autofree char *reason = g_strdup_printf(
        "the oldest version of '%s'%s was deleted, because the servers' disks are almost full",
        first, count > 1 ? more : "");
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "gave_way", "versions", -1, -1, reason);
}
