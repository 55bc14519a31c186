#include "controlplane/decide/version_expiry.h"
#include "controlplane/decide/commands.h"
#include "lib/base/message.h"
#include "raft_fsm/store/versions.h"

#define PAGE_NAMES 256
/* The pause after a walk is this many times as long as the walk, within the two bounds. */
#define PAUSE_FACTOR 10
#define PAUSE_MIN_MS 5000
#define PAUSE_MAX_MS (30 * 60 * 1000)

void version_expiry_clear(struct version_expiry *expiry)
{
    g_free(expiry->after);
    *expiry = (struct version_expiry){0};
}

static bool has_expired(const struct state *state, const struct named_files *named,
                        uint64_t steady_ms)
{
    struct files_owner owner;
    if (saved_files_count(named->files) < 2 ||
        !state_find_files(state, named->name, saved_files_id(named->files), &owner))
        return false;
    struct version_rule rule = owner_version_rule(state, &owner);
    rule.steady_ms = steady_ms;
    g_autoptr(saved_files_scope) rest = versions_expire(named->files, &rule);
    return rest != NULL;
}

void version_expiry_tick(struct version_expiry *expiry, const struct state *state,
                         uint64_t steady_ms, GPtrArray *commands)
{
    if (steady_ms < expiry->resume_ms) return;
    if (expiry->after == NULL) expiry->began_ms = steady_ms;
    g_autoptr(GPtrArray) page = state_files_page(state, &expiry->after, PAGE_NAMES);
    Brood__DropVersions *drop = NULL;
    EACH_POINTER (const struct named_files, named, page) {
        if (!has_expired(state, named, steady_ms)) continue;
        if (drop == NULL)
            drop = commands_add(commands, BROOD__COMMAND__KIND_DROP_VERSIONS)->drop_versions;
        Brood__DropVersions__Files *files = message_new(&brood__drop_versions__files__descriptor);
        files->name = g_strdup(named->name);
        files->files_id = saved_files_id(named->files);
        MESSAGE_APPEND(drop, files, files);
    }
    uint64_t pause_ms = (steady_ms - expiry->began_ms) * PAUSE_FACTOR;
    if (expiry->after == NULL)
        expiry->resume_ms = steady_ms + CLAMP(pause_ms, PAUSE_MIN_MS, PAUSE_MAX_MS);
}
