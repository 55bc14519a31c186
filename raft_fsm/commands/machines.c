/* machines.c — removes a machine: its server, its node, its credentials and its access to the keys.
 * One command begins the removal, and each later step follows from the state. */
#include "raft_fsm/store/machines.h"
#include "lib/base/message.h"
#include "lib/model/lease_parameters.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/tokens.h"

#define NODE_CHANGE(name) BROOD__NODE_CHANGE__KIND__##name

static Brood__NodeChange node_command(char *name, Brood__NodeChange__Kind kind)
{
    Brood__NodeChange change = BROOD__NODE_CHANGE__INIT;
    change.name = name;
    change.kind = kind;
    return change;
}

static bool may_change_node(const struct state *state, char *name, Brood__NodeChange__Kind kind,
                            struct fault *fault)
{
    Brood__NodeChange change = node_command(name, kind);
    struct apply_result result = {0};
    bool is_allowed = check_node_change(state, &change, &result);
    if (!is_allowed) *fault = result.fault;
    apply_result_clear(&result);
    return is_allowed;
}

/* Does nothing if the rules for nodes refuse the change. */
static void change_node(struct state *state, char *name, Brood__NodeChange__Kind kind)
{
    Brood__NodeChange change = node_command(name, kind);
    MESSAGE_SET(&change, abandon_data, state_machine_abandons_data(state, name));
    struct apply_result result = {0};
    apply_node_change(state, &change, &result);
    apply_result_clear(&result);
}

static bool drains_first(const struct state *state, const Brood__RemoveMachine *command)
{
    const struct node_record *node = state_node(state, command->name);
    return !command->force && node != NULL && node->state == BROOD__NODE_STATE__NODE_READY &&
           state_machine_removal(state, command->name) != REMOVAL(REVOKED);
}

bool check_remove_machine(const struct state *state, const Brood__RemoveMachine *command,
                          struct apply_result *result)
{
    struct fault *fault = &result->fault;
    if (!name_is_valid(command->name) || !state_has_machine(state, command->name))
        return fault_set(fault, FAULT_NOT_FOUND, "", "machine '%s' not found", command->name);
    const Brood__ServerRecord *server = state_machine_server(state, command->name);
    if (server != NULL && server->id != command->server) {
        fault_set(fault, FAULT_CONFLICT, "", "the server of machine '%s' has just changed",
                  command->name);
        fault->retryable = true;
        return false;
    }
    bool keeps_data = !command->abandon_data && !state_machine_abandons_data(state, command->name);
    if (keeps_data && state_node(state, command->name) != NULL &&
        !check_node_is_dispensable(state, command->name, fault))
        return false;
    if (command->dead && state_node(state, command->name) != NULL)
        return may_change_node(state, command->name, NODE_CHANGE(CONFIRM_DEAD), fault);
    if (!drains_first(state, command)) return true;
    return may_change_node(state, command->name, NODE_CHANGE(DRAIN), fault);
}

static void revoke_node(struct state *state, Brood__MachineRecord *record)
{
    MESSAGE_SET(record, removal, REMOVAL(REVOKED));
    if (state_node(state, record->name) == NULL &&
        state_node_credentials(state, record->name) == NULL)
        return;
    node_revoke_credentials(state, record->name);
    g_autofree char *id = g_strconcat(TOKEN_NODE_PREFIX, record->name, NULL);
    state_add_event(state, BROOD__EVENT__TOPIC__TOKEN, "revoked", record->name, -1, -1, id);
}

/* Whether the latest rotation replaces all keys that the machine has. */
static bool is_covered_by_rotation(const struct state *state, const Brood__MachineRecord *record)
{
    const Brood__KeyRotation *rotation = state_key_rotation(state);
    return rotation != NULL && rotation->index >= record->keys_index &&
           (rotation->with_authority || state->authority == NULL);
}

void apply_remove_machine(struct state *state, const Brood__RemoveMachine *command,
                          struct apply_result *result)
{
    if (!check_remove_machine(state, command, result)) return;
    Brood__MachineRecord *record = state_edit_machine(state, command->name);
    if (command->abandon_data) MESSAGE_SET(record, abandon_data, true);
    const Brood__ServerRecord *server = state_machine_server(state, command->name);
    if (server != NULL) {
        Brood__RemoveServer remove = BROOD__REMOVE_SERVER__INIT;
        remove.id = server->id;
        apply_remove_server(state, &remove, result);
        MESSAGE_SET(record, keys_index, state->index);
    }
    tokens_revoke_lost_server(state, command->name);
    if (drains_first(state, command)) {
        MESSAGE_SET(record, removal, REMOVAL(DRAINING));
        change_node(state, command->name, NODE_CHANGE(DRAIN));
    } else {
        revoke_node(state, record);
    }
    if (command->dead) change_node(state, command->name, NODE_CHANGE(CONFIRM_DEAD));
    result->changed = true;
}

void machine_cancel_drain(struct state *state, const char *name)
{
    if (state_machine_removal(state, name) != REMOVAL(DRAINING)) return;
    Brood__MachineRecord *record = state_edit_machine(state, name);
    MESSAGE_SET(record, removal, REMOVAL(NONE));
    record->has_abandon_data = record->abandon_data = false;
}

/* ------------------------------------------------------------------ the later steps */

/* If a witness is locked out before others have taken over, too few may be left to confirm that its
 * lease has expired. */
static bool awaits_other_witnesses(const struct state *state, const char *name)
{
    if (state->lease_parameters->handing_over) return true;
    if (lease_parameters_find_witness(state->lease_parameters, name) == NULL) return false;
    EACH_NODE (node, state, NULL) {
        if (node->state == BROOD__NODE_STATE__NODE_READY && !node->draining && !node->leaving &&
            node->registration->witness != NULL)
            return true;
    }
    return false;
}

static bool is_draining(const struct state *state, const char *name)
{
    const struct node_record *node = state_node(state, name);
    if (node == NULL || node_is_gone(node) || !node->draining) return false;
    if (state_node_child_count(state, name) > 0 || awaits_other_witnesses(state, name)) return true;
    if (state_machine_abandons_data(state, name)) return false;
    /* The agent needs its credentials to repeat a save that fails or is lost during the drain. */
    return state_find_leaving_copy(state, name, false) != NULL ||
           !check_node_is_dispensable(state, name, &(struct fault){0});
}

static void advance_keys(struct state *state, Brood__MachineRecord *record)
{
    if (record->removal != REMOVAL(NONE) && !is_covered_by_rotation(state, record))
        state_request_key_rotation(state, true);
    if (state_is_rotating_keys(state)) return;
    if (state->authority != NULL && !is_covered_by_rotation(state, record)) return;
    record->has_keys_index = false;
    record->keys_index = 0;
}

/* May free the record. */
static void advance(struct state *state, Brood__MachineRecord *record)
{
    if (record->removal == REMOVAL(DRAINING) && !is_draining(state, record->name))
        revoke_node(state, record);
    const struct node_record *node = state_node(state, record->name);
    if (record->removal == REMOVAL(REVOKED) && node != NULL && node_is_gone(node))
        change_node(state, record->name, NODE_CHANGE(REMOVE_NODE));
    if (record->has_keys_index) advance_keys(state, record);

    bool has_server = state_machine_server(state, record->name) != NULL;
    bool is_needed;
    if (record->removal == REMOVAL(NONE)) is_needed = record->has_keys_index && !has_server;
    else
        is_needed = record->has_keys_index || has_server || state_node(state, record->name) != NULL;
    if (!is_needed) g_tree_remove(state->machines, record->name);
}

bool machines_advance(struct state *state)
{
    if (g_tree_nnodes(state->machines) == 0) return false;
    size_t nodes = state_node_count(state);
    g_autoptr(GPtrArray) records = g_ptr_array_new();
    EACH_TREE_VALUE (Brood__MachineRecord, record, state->machines)
        g_ptr_array_add(records, record);
    EACH_POINTER (Brood__MachineRecord, record, records)
        advance(state, record);
    return state_node_count(state) != nodes;
}
