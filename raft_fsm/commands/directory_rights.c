#include "raft_fsm/commands/directory_rights.h"
#include "lib/base/message.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/workloads.h"
#include <sys/stat.h>

/* The pending and the present spec of a workload, if it has them. For g_ptr_array_unref. */
static GPtrArray *stored_specs(const struct state *state, const char *name)
{
    GPtrArray *specs = g_ptr_array_new_with_free_func(message_free);
    const struct child_record *child = state_single_child(state, name);
    if (child != NULL) g_ptr_array_add(specs, spec_unpack(child->spec));
    const struct workload *workload = state_workload(state, name);
    if (workload != NULL) g_ptr_array_add(specs, spec_unpack(workload->wanted->spec));
    return specs;
}

static bool is_same_grant(const Brood__Directory *a, const Brood__Directory *b)
{
    if (a->type != b->type || g_strcmp0(a->path, b->path) != 0) return false;
    /* This type belongs to root, so its mode decides what the child may do there. */
    return a->type != BROOD__DIRECTORY__TYPE__CONFIGURATION || g_strcmp0(a->mode, b->mode) == 0;
}

static const Brood__Directory *find_stored(const GPtrArray *specs, const Brood__Directory *wanted)
{
    EACH_POINTER (const Brood__ChildSpec, spec, specs) {
        EACH_REPEATED (const Brood__Directory, directory, spec, directories)
            if (is_same_grant(directory, wanted)) return directory;
    }
    return NULL;
}

void directories_confine(const struct state *state, const Brood__Token *token,
                         Brood__ChildSpec *spec)
{
    if (spec->n_directories == 0) return;
    struct subject subject = {spec->name, spec_application(spec), spec->groups,
                              .group_count = spec->n_groups};
    bool allows_root = token_allows_user(token, &subject, "root");
    g_autoptr(GPtrArray) specs = stored_specs(state, spec->name);
    EACH_REPEATED (Brood__Directory, directory, spec, directories) {
        if (directory->has_confined) continue;
        const Brood__Directory *stored = find_stored(specs, directory);
        bool is_confined = stored != NULL ? stored->confined : !allows_root;
        if (is_confined) MESSAGE_SET(directory, confined, true);
    }
}

/* The node cannot tell such directories apart by their owner, so this could be a way to add files
 * to the configuration of another workload. */
static bool is_writable_configuration(const Brood__Directory *directory)
{
    if (directory->type != BROOD__DIRECTORY__TYPE__CONFIGURATION) return false;
    if (directory->mode == NULL) return false;
    return (g_ascii_strtoull(directory->mode, NULL, 8) & (S_IWGRP | S_IWOTH)) != 0;
}

const Brood__Directory *directories_find_privileged(const struct state *state,
                                                    const Brood__ChildSpec *spec)
{
    if (spec->n_directories == 0) return NULL;
    g_autoptr(GPtrArray) specs = stored_specs(state, spec->name);
    EACH_REPEATED (const Brood__Directory, directory, spec, directories) {
        if (directory->confined && !is_writable_configuration(directory)) continue;
        const Brood__Directory *stored = find_stored(specs, directory);
        if (stored == NULL || stored->confined != directory->confined) return directory;
    }
    return NULL;
}
