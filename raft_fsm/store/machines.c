#include "raft_fsm/store/machines.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/tokens.h"

struct server_label server_label(uint64_t id, const char *machine)
{
    struct server_label label;
    if (machine != NULL) g_snprintf(label.text, sizeof label.text, "server %s", machine);
    else g_snprintf(label.text, sizeof label.text, "server %" G_GUINT64_FORMAT, id);
    return label;
}

struct server_label state_server_label(const struct state *state, uint64_t id)
{
    const Brood__ServerRecord *server = state_find_server(state, id);
    return server_label(id, server != NULL ? server->machine : NULL);
}

char *server_machine_name(const Brood__ServerRecord *server)
{
    if (server->machine != NULL) return g_strdup(server->machine);
    return g_strdup_printf("server-%" G_GUINT64_FORMAT, server->id);
}

const Brood__ServerRecord *state_machine_server(const struct state *state, const char *name)
{
    const Brood__ServerRecord *leaving = NULL;
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        g_autofree char *machine = server_machine_name(server);
        if (!g_str_equal(machine, name)) continue;
        if (!server->leaving) return server;
        leaving = server;
    }
    return leaving;
}

bool state_machine_is_server(const struct state *state, const char *name)
{
    EACH_POINTER (const Brood__ServerRecord, server, state->servers)
        if (server_is_member(server) && g_strcmp0(server->machine, name) == 0) return true;
    return false;
}

bool state_server_may_take_name(const struct state *state, uint64_t id, const char *name)
{
    const Brood__ServerRecord *server = state_find_server(state, id);
    return name != NULL && server != NULL && server->machine == NULL && !server->leaving &&
           state_machine_server(state, name) == NULL;
}

const Brood__MachineRecord *state_machine_record(const struct state *state, const char *name)
{
    return g_tree_lookup(state->machines, name);
}

Brood__MachineRecord__Removal state_machine_removal(const struct state *state, const char *name)
{
    const Brood__MachineRecord *record = state_machine_record(state, name);
    return record != NULL ? record->removal : REMOVAL(NONE);
}

bool state_has_machine(const struct state *state, const char *name)
{
    return state_node(state, name) != NULL || state_node_key(state, name) != NULL ||
           state_machine_record(state, name) != NULL || state_machine_server(state, name) != NULL;
}

GPtrArray *state_machine_names(const struct state *state)
{
    g_autoptr(GTree) found = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    EACH_POINTER (const Brood__ServerRecord, server, state->servers)
        g_tree_insert(found, server_machine_name(server), NULL);
    EACH_NODE (node, state, NULL)
        g_tree_insert(found, g_strdup(node->name), NULL);
    EACH_TREE_KEY (const char, name, state->machines)
        g_tree_insert(found, g_strdup(name), NULL);
    EACH_TREE_VALUE (const struct token_record, record, state->tokens->by_id) {
        if (record->token->key_sha256 != NULL && !record->token->has_revoked_index)
            g_tree_insert(found, g_strdup(record->token->name), NULL);
    }
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    EACH_TREE_KEY (const char, name, found)
        g_ptr_array_add(names, g_strdup(name));
    return names;
}

Brood__ClusterMachine *machine_render(const struct state *state, const char *name)
{
    const Brood__ServerRecord *server = state_machine_server(state, name);
    const Brood__MachineRecord *record = state_machine_record(state, name);
    const struct node_record *node = state_node(state, name);
    const struct token_record *credentials = state_node_credentials(state, name);
    Brood__ClusterMachine *machine = message_new(&brood__cluster_machine__descriptor);
    machine->name = g_strdup(name);
    if (server != NULL) MESSAGE_SET(machine, server, server->id);
    if (node != NULL) {
        machine->node = g_strdup(state_node_state_name(state, node));
        machine->address = g_strdup(node->registration->address);
    }
    if (state_node_key(state, name) != NULL) machine->certificate = g_strdup("accepted");
    else if (credentials != NULL && credentials->token->has_revoked_index)
        machine->certificate = g_strdup("revoked");
    machine->has_keys = server != NULL || (record != NULL && record->has_keys_index);
    machine->removing = state_machine_removal(state, name) != REMOVAL(NONE);
    return machine;
}

void state_name_server(struct state *state, uint64_t id, const char *name)
{
    Brood__ServerRecord next = *state_find_server(state, id);
    next.machine = (char *)name;
    state_put_server(state, &next, NULL);
}

void state_load_machine(struct state *state, const Brood__MachineRecord *record)
{
    Brood__MachineRecord *copy = message_copy(&record->base);
    g_tree_replace(state->machines, copy->name, copy);
}

bool state_machine_abandons_data(const struct state *state, const char *name)
{
    const Brood__MachineRecord *record = g_tree_lookup(state->machines, name);
    return record != NULL && record->abandon_data;
}

Brood__MachineRecord *state_edit_machine(struct state *state, const char *name)
{
    Brood__MachineRecord *record = g_tree_lookup(state->machines, name);
    if (record != NULL) return record;
    record = message_new(&brood__machine_record__descriptor);
    record->name = g_strdup(name);
    g_tree_insert(state->machines, record->name, record);
    return record;
}

void state_record_former_server(struct state *state, const Brood__ServerRecord *server)
{
    /* Without a CA of its own, the cluster cannot tell when the operator has replaced the keys. */
    if (server->machine == NULL || state->authority == NULL) return;
    Brood__MachineRecord *record = state_edit_machine(state, server->machine);
    MESSAGE_SET(record, keys_index, state->index);
    /* It may have the new key. The removal of a leaving server restarts the rotation anyway. */
    if (state_is_rotating_keys(state) && !server->leaving) state_request_key_rotation(state, false);
}
