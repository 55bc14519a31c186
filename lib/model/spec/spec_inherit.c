/* spec_inherit.c — the spec of a one-off job that runs in the environment of another workload. */
#include "lib/base/message.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include <glib.h>

/* Drops the entries of `env` that need a variable which the job lacks, such as BROOD_REPLICA. */
static void drop_undefined(Brood__ChildSpec *spec)
{
    struct json_path root = json_path_start("");
    Brood__ChildSpec single = {.base = spec->base,
                               .n_env = 1,
                               .ports = spec->ports,
                               .n_ports = spec->n_ports,
                               .artifacts = spec->artifacts,
                               .n_artifacts = spec->n_artifacts};
    size_t kept = 0;
    for (size_t i = 0; i < spec->n_env; i++) {
        single.env = &spec->env[i];
        if (expansion_check(&single, false, &root, NULL)) spec->env[kept++] = spec->env[i];
        else message_free(spec->env[i]);
    }
    spec->n_env = kept;
}

/* Lists what is inherited, so that a new field is not. Everything that would interfere with the
 * workload is left out: its groups, directories, hooks, fixed ports and memory reservation. */
static Brood__ChildSpec *environment_of(const Brood__ChildSpec *source)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    Brood__Placement placement = BROOD__PLACEMENT__INIT;
#define BORROW_LIST(to, from, list) ((to).list = (from)->list, (to).n_##list = (from)->n_##list)
    BORROW_LIST(spec, source, env);
    BORROW_LIST(spec, source, env_files);
    BORROW_LIST(spec, source, artifacts);
    BORROW_LIST(spec, source, ports); /* a variable may refer to one */
    BORROW_LIST(spec, source, local_ports);
    if (source->placement != NULL) BORROW_LIST(placement, source->placement, require);
#undef BORROW_LIST
    spec.placement = &placement;
    spec.application = source->application;
    spec.user = source->user;
    spec.isolation = source->isolation;
    spec.image = source->image;
    spec.cwd = source->cwd;
    spec.umask = source->umask;
    spec.sandbox = source->sandbox;
    spec.process = source->process;
    MESSAGE_SET(&spec, restart, BROOD__RESTART_POLICY__TEMPORARY);

    Brood__ChildSpec *copy = message_copy(&spec.base);
    drop_undefined(copy);
    for (size_t i = 0; i < copy->n_ports; i++)
        copy->ports[i]->value = 0;
    if (source->expose != NULL && spec_port_is_local(source, source->expose->port) &&
        !spec_port_is_local(copy, source->expose->port))
        MESSAGE_APPEND(copy, local_ports, g_strdup(source->expose->port));
    Brood__Process *process = copy->process;
    if (process == NULL) return copy;
    /* These describe the workload's own command. */
    process->has_forking = process->has_accept_main_pid = process->has_expand_variables = false;
    g_clear_pointer(&process->pid_file, g_free);
    return copy;
}

/* Of the entries of a map that have the same key, keeps the last. */
static void drop_overridden(void *map, size_t *count)
{
    ProtobufCMessage **entries = map;
    g_autoptr(GHashTable) last = g_hash_table_new(g_str_hash, g_str_equal);
    size_t kept = 0;
    for (size_t i = 0; i < *count; i++)
        g_hash_table_replace(last, (char *)json_entry_key(entries[i]), entries[i]);
    for (size_t i = 0; i < *count; i++)
        if (g_hash_table_lookup(last, json_entry_key(entries[i])) == entries[i])
            entries[kept++] = entries[i];
        else message_free(entries[i]);
    *count = kept;
}

/* Whether the job must name the workload to get its user. The members of an application have a
 * common user already, unless they are isolated. */
static bool needs_user_of(const Brood__ChildSpec *job, const Brood__ChildSpec *source)
{
    if (job->user != NULL || job->user_of != NULL || source->user != NULL) return false;
    if (strcmp(job->application, source->application) != 0) return false;
    return spec_has_own_user(source);
}

Brood__ChildSpec *spec_inherit(const Brood__ChildSpec *own, const Brood__ChildSpec *source,
                               struct fault *fault)
{
    /* In protobuf, the concatenation of two messages decodes as their merge. */
    message_autofree Brood__ChildSpec *base = environment_of(source);
    if (own->user != NULL || (own->isolation != NULL && !own->isolation->enabled))
        g_clear_pointer(&base->isolation, message_free);
    if (spec_is_isolated(own)) g_clear_pointer(&base->user, g_free);
    size_t size =
        brood__child_spec__get_packed_size(base) + brood__child_spec__get_packed_size(own);
    g_autofree uint8_t *packed = g_malloc(size);
    brood__child_spec__pack(own, packed + brood__child_spec__pack(base, packed));
    message_autofree Brood__ChildSpec *spec = brood__child_spec__unpack(NULL, size, packed);
    drop_overridden(spec->env, &spec->n_env);
    drop_overridden(spec->ports, &spec->n_ports);
    if (spec->process != NULL) drop_overridden(spec->process->rlimits, &spec->process->n_rlimits);
    if (needs_user_of(spec, source)) spec->user_of = g_strdup(source->user_of ?: source->name);
    if (!spec_check(spec, "", fault)) return NULL;
    spec_canonicalise(spec);
    return g_steal_pointer(&spec);
}
