/* secrets.c — completes the specs of a command with the secrets that are stored. This is part of
 * applying it, so that two writes at once cannot undo each other's secrets. */
#include "model/auth/secrets.h"
#include "base/message.h"
#include "raft_fsm/commands/apply_internal.h"
#include "raft_fsm/deployments/deployments.h"
#include <string.h>

/* Whoever may write `requested` could also have written `other`, which has the same name. */
static bool is_within_scope(const Brood__ChildSpec *requested, const struct spec *other)
{
    for (size_t i = 0; i < requested->n_groups; i++)
        if (!spec_in_group(other, requested->groups[i])) return false;
    return strcmp(requested->supervisor, other->supervisor) == 0;
}

/* The spec whose secrets a write keeps; NULL for a new child. During a rollout that is the one on
 * its way, or the replicas would end up with different secrets. */
static const struct spec *stored_spec(const struct state *state, const Brood__ChildSpec *requested)
{
    const struct step *step = state_step(state, requested->name);
    if (step != NULL && step->target != NULL && step->state != STEP(SKIPPED) &&
        strcmp(step->name, requested->name) == 0 && is_within_scope(requested, step->target))
        return step->target;
    const struct child_record *child = state_child(state, requested->name);
    return child != NULL ? child->spec : NULL;
}

static bool touches_secrets(const struct state *state, Brood__ChildSpec **specs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct spec *stored = stored_spec(state, specs[i]);
        if (specs[i]->n_secrets > 0 || (stored != NULL && stored->has_secrets)) return true;
    }
    return false;
}

/* As `count` makes them: NAME-2 and NAME-3, alike in all else. */
static bool is_next_replica(const Brood__ChildSpec *previous, const Brood__ChildSpec *spec)
{
    const char *dash = strrchr(previous->name, '-');
    guint64 number;
    if (dash == NULL || !g_ascii_string_to_unsigned(dash + 1, 10, 0, G_MAXINT, &number, NULL))
        return false;
    g_autofree char *name = g_strdup_printf("%.*s-%" G_GUINT64_FORMAT, (int)(dash - previous->name),
                                            previous->name, number + 1);
    Brood__ChildSpec renamed = *previous;
    renamed.name = name;
    return message_equal(&renamed.base, &spec->base);
}

bool command_merge_secrets(const struct state *state, const Brood__Command *command,
                           Brood__Command **merged, struct fault *fault)
{
    size_t count;
    Brood__ChildSpec **requested = secrets_specs_of(command, &count);
    if (!touches_secrets(state, requested, count)) return true;
    message_autofree Brood__Command *copy = message_copy(&command->base);
    Brood__ChildSpec **specs = secrets_specs_of(copy, &count);
    for (size_t i = 0; i < count; i++) {
        const struct spec *stored = stored_spec(state, specs[i]);
        message_autofree Brood__ChildSpec *own = stored != NULL ? spec_unpack(stored) : NULL;
        /* A higher `count` must not start replicas without the secrets of the others. */
        bool inherits = own == NULL && i > 0 && is_next_replica(requested[i - 1], requested[i]);
        if (secrets_merge(specs[i], inherits ? specs[i - 1] : own, state->at_ms, fault)) continue;
        /* Its position in the document is not known any more. */
        if (command->kind_case == BROOD__COMMAND__KIND_APPLY_MANIFEST)
            g_strlcpy(fault->field, "/children", sizeof fault->field);
        return false;
    }
    *merged = g_steal_pointer(&copy);
    return true;
}
