/* names.c — registers, refreshes, deletes and expires names of processes that brood does not
 * run. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/keys.h"

bool check_put_name(const struct state *state, const Brood__PutName *command,
                    struct apply_result *result)
{
    const struct name_record *old = state_name(state, command->name);
    const struct child_record *child = state_child(state, command->name);
    if (!name_check(command->name, "/name", &result->fault) ||
        !name_spec_check(command->spec, &result->fault)) {
        return false;
    }
    if (child != NULL) {
        result->child = child_ref(child);
        return fault_set(&result->fault, FAULT_EXISTS, "/name", "a child named '%s' already exists",
                         child->name);
    }
    if (old == NULL && !check_name_free(state, command->name, "/name", &result->fault))
        return false;
    if (old != NULL) result->name = name_ref(old);
    if (!check_condition(command->condition, old != NULL ? old->modify_index : 0, &result->fault))
        return false;
    if (old == NULL && state_name_count(state) >= LIMIT_NAMES) {
        return fault_set(&result->fault, FAULT_LIMIT, "",
                         "the cluster has reached the limit of %d registered names", LIMIT_NAMES);
    }
    result->created = old == NULL;
    result->changed = old == NULL || !message_equal(&old->spec->base, &command->spec->base);
    return true;
}

static void add_event(struct state *state, const char *type, const char *name, const char *reason)
{
    state_add_event(state, BROOD__EVENT__TOPIC__NAME, type, name, -1, -1, reason);
}

void apply_put_name(struct state *state, const Brood__PutName *command, struct apply_result *result)
{
    if (!check_put_name(state, command, result)) return;
    if (!result->changed) { /* a refresh adds no event */
        external_names_refresh(state->external, command->name, state->index);
        return;
    }
    struct name_record *next = name_record_new(command->name, message_copy(&command->spec->base));
    next->create_index = result->name != NULL ? result->name->create_index : state->index;
    next->modify_index = state->index;
    name_unref(result->name);
    result->name = name_ref(next);
    external_names_put(state->external, next, state->index);
    add_event(state, result->created ? "registered" : "updated", command->name, NULL);
}

bool check_delete_name(const struct state *state, const Brood__DeleteName *command,
                       struct apply_result *result)
{
    const struct name_record *old = state_name(state, command->name);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, command->name);
    if (child != NULL) {
        result->child = child_ref(child);
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "'%s' is a child: remove it with DELETE /v1/children/%s", child->name,
                         child->name);
    }
    if (old == NULL)
        return fault_set(&result->fault, FAULT_NOT_FOUND, "", "name '%s' not found", command->name);
    result->name = name_ref(old);
    return check_condition(command->condition, old->modify_index, &result->fault);
}

void apply_delete_name(struct state *state, const Brood__DeleteName *command,
                       struct apply_result *result)
{
    if (!check_delete_name(state, command, result)) return;
    result->changed = true;
    external_names_remove(state->external, command->name);
    add_event(state, "removed", command->name, NULL);
}

void apply_expire_names(struct state *state, const Brood__ExpireNames *command,
                        struct apply_result *result)
{
    EACH_REPEATED (const Brood__ExpireNames__Item, item, command, items) {
        if (state_name(state, item->name) == NULL ||
            external_names_refreshed_index(state->external, item->name) != item->refreshed_index) {
            continue; /* it has been refreshed meanwhile */
        }
        external_names_remove(state->external, item->name);
        add_event(state, "expired", item->name, "it was not refreshed within its ttl_ms");
        result->changed = true;
    }
}
