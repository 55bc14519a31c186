/* secrets.c — completes the specs of a command with the secrets that are stored. This is part of
 * applying it, so that two writes at once cannot undo each other's secrets. */
#include "lib/model/auth/secrets.h"
#include "lib/base/message.h"
#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/rollout/trial.h"
#include "raft_fsm/store/deployments_internal.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/workload.h"
#include <string.h>

/* Whether every token that may write `requested` may also write `other`, which has the same
 * name. */
static bool is_within_scope(const Brood__ChildSpec *requested, const struct spec *other)
{
    for (size_t i = 0; i < requested->n_groups; i++)
        if (!spec_in_group(other, requested->groups[i])) return false;
    return strcmp(requested->supervisor, other->supervisor) == 0;
}

/* The spec whose secrets a write keeps; NULL for a new name. During a rollout it is the rollout's
 * target. A child that becomes a service keeps its secrets, and vice versa. A new reference. */
static struct spec *stored_spec(const struct state *state, const Brood__ChildSpec *requested)
{
    const struct change *change = state_change(state, requested->name);
    if (change != NULL && change->target != NULL && is_within_scope(requested, change->target) &&
        !deployment_keeps_specs(change->deployment) &&
        !(change_is_job(change) && change->deployment->head->rolling_back))
        return spec_ref(change->target);
    struct workload workload;
    if (!state_workload(state, requested->name, &workload)) return NULL;
    g_auto(generation_scope) latest = generation_latest(&workload.newest);
    return spec_ref(is_within_scope(requested, latest.spec) ? latest.spec : workload.newest.spec);
}

static bool touches_secrets(const struct state *state, Brood__ChildSpec **specs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct spec *stored = stored_spec(state, specs[i]);
        bool has_secrets = stored != NULL && stored->has_secrets;
        spec_unref(stored);
        if (specs[i]->n_secrets > 0 || has_secrets) return true;
    }
    return false;
}

void command_note_secrets_keys(struct state *state, const Brood__Command *command)
{
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < specs[i]->n_secrets; k++) {
            const Brood__Secret *secret = specs[i]->secrets[k]->value;
            if (secret->has_value) state_note_secrets_key(state, secret->sealed_with);
        }
    }
}

/* The job gets copies of the sealed values, so they enter neither the log nor a response. */
static bool merge_inherited(const struct state *state, const Brood__Command *command,
                            Brood__Command **merged, struct fault *fault)
{
    struct workload source;
    message_autofree Brood__ChildSpec *spec = put_child_inherit(state, command->put_child, fault);
    if (spec == NULL || !state_workload(state, command->put_child->like, &source)) return false;
    struct spec *accepted = trial_accepted_spec(state, &source, NULL);
    message_autofree Brood__ChildSpec *stored = spec_unpack(accepted);
    spec_unref(accepted);
    if (!secrets_merge(spec, stored, state->stamp_ms, fault)) return false;
    *merged = message_copy(&command->base);
    message_free((*merged)->put_child->spec);
    (*merged)->put_child->spec = g_steal_pointer(&spec);
    return true;
}

bool command_merge_secrets(const struct state *state, const Brood__Command *command,
                           Brood__Command **merged, struct fault *fault)
{
    size_t count;
    Brood__ChildSpec **requested = command_specs(command, &count);
    if (!state_check_sealed(state, requested, count, fault)) return false;
    /* A service request has no complete spec, and merges its secrets itself. */
    if (command->kind_case == BROOD__COMMAND__KIND_SERVICE_REQUEST) return true;
    if (command->kind_case == BROOD__COMMAND__KIND_PUT_CHILD && command->put_child->like != NULL)
        return merge_inherited(state, command, merged, fault);
    if (!touches_secrets(state, requested, count)) return true;
    message_autofree Brood__Command *copy = message_copy(&command->base);
    Brood__ChildSpec **specs = command_specs(copy, &count);
    /* Only a token that could make the child print its secrets may test a guess. */
    bool compares = !access_is_preview(state, command);
    for (size_t i = 0; i < count; i++) {
        struct spec *stored = stored_spec(state, specs[i]);
        message_autofree Brood__ChildSpec *own = stored != NULL ? spec_unpack(stored) : NULL;
        spec_unref(stored);
        if (compares ? secrets_merge(specs[i], own, state->stamp_ms, fault)
                     : secrets_merge_blindly(specs[i], own, state->stamp_ms, fault))
            continue;
        /* Its position in the document is not known any more. */
        if (command->kind_case == BROOD__COMMAND__KIND_APPLY_MANIFEST)
            g_strlcpy(fault->field, "/children", sizeof fault->field);
        return false;
    }
    *merged = g_steal_pointer(&copy);
    return true;
}
