/* groups.c — children that join groups at run time, and leave them. */
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/keys_internal.h"

bool check_put_member(const struct state *state, const Brood__PutMember *command,
                      struct apply_result *result)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, command->name);
    if (!name_is_valid(command->group)) {
        return fault_set(&result->fault, FAULT_INVALID, "/group", "invalid group name '%.64s'",
                         command->group);
    }
    if (child == NULL || state_supervisor(state, child->spec->application) == NULL)
        return state_no_child(state, command->name, "/name", &result->fault);
    result->child = child_ref(child);
    if (child->removing) {
        return fault_set(&result->fault, FAULT_CONFLICT, "", "the child '%s' is being removed",
                         child->name);
    }
    if (command->leave) {
        if (spec_in_group(child->spec, command->group)) {
            return fault_set(
                &result->fault, FAULT_CONFLICT, "",
                "'%s' is in the group '%s' because its spec lists it: change the spec instead",
                child->name, command->group);
        }
        if (!child_in_group(child, command->group)) {
            return fault_set(&result->fault, FAULT_NOT_FOUND, "", "'%s' is not in the group '%s'",
                             child->name, command->group);
        }
        return true;
    }
    result->created = !child_in_group(child, command->group);
    if (result->created && child->rare->n_joined >= LIMIT_GROUPS) {
        return fault_set(&result->fault, FAULT_LIMIT, "",
                         "'%s' has reached the limit of %d joined groups", child->name,
                         LIMIT_GROUPS);
    }
    return true;
}

void apply_put_member(struct state *state, const Brood__PutMember *command,
                      struct apply_result *result)
{
    if (!check_put_member(state, command, result)) return;
    result->changed = command->leave || result->created;
    if (!result->changed) return;
    struct child_record *next = child_copy(sleeper_load(state, command->name));
    if (command->leave) child_leave(next, command->group);
    else child_join(next, command->group);
    child_store(state, next, command->leave ? "group_left" : "group_joined");
    if (state->apart > 0) place_touch(state, next->node, PLACE_NEIGHBOURS);
    child_unref(result->child);
    result->child = child_ref(next);
}
