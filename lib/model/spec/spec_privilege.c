#include "lib/model/spec/spec_privilege.h"

#include <stdbool.h>
#include <string.h>

static bool any_privileged(Brood__Hook *const *hooks, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (hooks[i]->privileges != BROOD__PRIVILEGES__USER) return true;
    return false;
}

static const char *field_of_hooks(const Brood__Hooks *hooks)
{
    if (hooks == NULL) return NULL;
    if (any_privileged(hooks->before_start, hooks->n_before_start)) return "/hooks/before_start";
    if (any_privileged(hooks->after_start, hooks->n_after_start)) return "/hooks/after_start";
    if (any_privileged(hooks->stop, hooks->n_stop)) return "/hooks/stop";
    if (any_privileged(hooks->after_stop, hooks->n_after_stop)) return "/hooks/after_stop";
    return NULL;
}

static const char *field_of_process(const Brood__Process *process)
{
    if (process == NULL) return NULL;
    if (process->privileges != BROOD__PRIVILEGES__USER) return "/process/privileges";
    if (process->n_supplementary_groups > 0) return "/process/supplementary_groups";
    if (process->n_ambient_capabilities > 0) return "/process/ambient_capabilities";
    if (process->nice < 0) return "/process/nice";
    if (process->oom_score_adjust < 0) return "/process/oom_score_adjust";
    if (process->pid_file != NULL) return "/process/pid_file"; /* root opens it */
    /* Only the node knows whether a limit is raised. Raising nofile gives no privilege. */
    for (size_t i = 0; i < process->n_rlimits; i++)
        if (strcmp(process->rlimits[i]->key, "nofile") != 0) return "/process/rlimits";
    return NULL;
}

const char *spec_privileged_field(const Brood__ChildSpec *spec)
{
    if (spec->user == NULL) return "/user";             /* it runs as the agent does */
    if (spec->n_env_files > 0) return "/env_files";     /* root reads them */
    if (spec->n_directories > 0) return "/directories"; /* root chowns them, even /var/lib/dpkg */
    if (spec->reload != NULL && any_privileged(spec->reload->commands, spec->reload->n_commands))
        return "/reload/commands";
    /* User-chosen mounts can mislead a set-user-ID program. */
    const Brood__Sandbox *sandbox = spec->sandbox;
    if (sandbox != NULL && !sandbox->no_new_privileges && sandbox->n_read_only > 0)
        return "/sandbox/read_only";
    if (sandbox != NULL && !sandbox->no_new_privileges && sandbox->n_writable > 0)
        return "/sandbox/writable";
    const char *field = field_of_hooks(spec->hooks);
    return field != NULL ? field : field_of_process(spec->process);
}
