/* data.c — the servers' part in deleting the data that a child has left on a node. */
#include "lib/model/advice.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/data_locations.h"

bool check_forget_data(const struct state *state, const Brood__ForgetData *command,
                       struct apply_result *result)
{
    const Brood__DataLocation *data = data_retained(state, command->name, command->node);
    if (data_is_in_use(state, command->name, command->node))
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "'%s' may still use its files on '%s'; remove or move the child first%s",
                         command->name, command->node,
                         state->era.number > 1 ? ", and complete the recovery" : "");
    if (data == NULL || data->n_paths == 0 || command->force) return true;
    fault_set(&result->fault, FAULT_CONFLICT, "",
              "'%s' had the state directory '%s', which brood does not delete", command->name,
              data->paths[0]);
    return fault_advise(&result->fault, ADVICE_DELETE_DATA_BY_HAND, command->node, NULL);
}

void apply_forget_data(struct state *state, const Brood__ForgetData *command,
                       struct apply_result *result)
{
    result->changed = check_forget_data(state, command, result) &&
                      data_retained(state, command->name, command->node) != NULL;
    if (!result->changed) return;
    data_forget(state, command->name);
    g_autofree char *reason = g_strdup_printf("'%s' is no longer bound to it", command->name);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "updated", command->node, -1, -1, reason);
}
