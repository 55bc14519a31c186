/* state_servers.c — the servers of the control plane, and the ids of those that were removed. */
#include "lib/base/message.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/state_internal.h"

size_t state_server_count(const struct state *state)
{
    return state->servers->len;
}

const Brood__ServerRecord *state_server(const struct state *state, size_t i)
{
    g_assert(i < state->servers->len);
    return g_ptr_array_index(state->servers, i);
}

static size_t server_place(const struct state *state, uint64_t id)
{
    size_t i = 0;
    while (i < state->servers->len && state_server(state, i)->id < id)
        i++;
    return i;
}

Brood__ServerRecord *server_record_copy(const Brood__ServerRecord *server)
{
    Brood__ServerRecord *copy = message_new(&brood__server_record__descriptor);
    MESSAGE_SET(copy, id, server->id);
    copy->machine = g_strdup(server->machine);
    copy->raft = g_strdup(server->raft);
    copy->http = g_strdup(server->http);
    copy->token = g_strdup(server->token);
    copy->admin_sha256 = g_strdup(server->admin_sha256);
    copy->has_awaited = copy->awaited = server->awaited;
    copy->has_leaving = copy->leaving = server->leaving;
    if (server->replaces != 0) MESSAGE_SET(copy, replaces, server->replaces);
    if (server->changed_ms != 0) MESSAGE_SET(copy, changed_ms, server->changed_ms);
    if (server->lacks_space) MESSAGE_SET(copy, lacks_space, true);
    if (server->deleted_backup_at != 0)
        MESSAGE_SET(copy, deleted_backup_at, server->deleted_backup_at);
    copy->key_file_error = g_strdup(server->key_file_error);
    copy->version = g_strdup(server->version);
    if (server->format != 0) MESSAGE_SET(copy, format, server->format);
    STRINGS_SET(copy, secrets_keys, server->secrets_keys, server->n_secrets_keys);
    return copy;
}

const Brood__ServerRecord *state_find_server(const struct state *state, uint64_t id)
{
    size_t i = server_place(state, id);
    const Brood__ServerRecord *found = i < state->servers->len ? state_server(state, i) : NULL;
    return found != NULL && found->id == id ? found : NULL;
}

const Brood__ServerRecord *state_server_at(const struct state *state, const char *raft,
                                           const char *http)
{
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        if (!server->leaving && g_strcmp0(server->raft, raft) == 0 &&
            g_strcmp0(server->http, http) == 0)
            return server;
    }
    return NULL;
}

bool state_server_was_removed(const struct state *state, uint64_t id)
{
    for (guint i = 0; i < state->removed_servers->len; i++)
        if (g_array_index(state->removed_servers, uint64_t, i) == id) return true;
    return false;
}

char **state_server_addresses(const struct state *state)
{
    char **addresses = g_new0(char *, state_server_count(state) + 1);
    size_t used = 0;
    EACH_POINTER (const Brood__ServerRecord, server, state->servers)
        if (server_is_member(server)) addresses[used++] = g_strdup(server->http);
    return addresses;
}

uint32_t state_known_format(const struct state *state)
{
    uint32_t known = state_server_count(state) == 0 ? 0 : UINT32_MAX;
    for (size_t i = 0; i < state_server_count(state); i++)
        known = MIN(known, state_server(state, i)->format);
    return MAX(known, state->format);
}

uint64_t state_next_server_id(const struct state *state)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < state_server_count(state); i++)
        highest = MAX(highest, state_server(state, i)->id);
    for (guint i = 0; i < state->removed_servers->len; i++)
        highest = MAX(highest, g_array_index(state->removed_servers, uint64_t, i));
    return highest + 1;
}

void state_load_server(struct state *state, const Brood__ServerRecord *server)
{
    size_t i = server_place(state, server->id);
    Brood__ServerRecord *copy = server_record_copy(server);
    if (state_find_server(state, server->id) != NULL)
        g_ptr_array_remove_index(state->servers, (guint)i);
    g_ptr_array_insert(state->servers, (gint)i, copy);
}

/* Makes LABEL_SERVER follow a change of the servers. `machine` may be NULL. */
static void relabel_node(struct state *state, const char *machine)
{
    const struct node_record *node = machine != NULL ? state_node(state, machine) : NULL;
    if (node != NULL && node_has_server_label(node) != state_machine_is_server(state, machine))
        state_store_node(state, node_copy(node), NULL);
}

void state_put_server(struct state *state, const Brood__ServerRecord *server, const char *type)
{
    g_autofree char *name = server_machine_name(server);
    Brood__ServerRecord stamped = *server;
    stamped.changed_ms = state->steady_ms;
    const Brood__ServerRecord *former = state_find_server(state, server->id);
    g_autofree char *former_machine = g_strdup(former != NULL ? former->machine : NULL);
    state_load_server(state, &stamped);
    relabel_node(state, former_machine);
    relabel_node(state, state_find_server(state, stamped.id)->machine);
    state->cluster_index = state->index;
    if (type != NULL)
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, type, name, -1, -1, NULL);
}

void state_load_removed_server(struct state *state, uint64_t id)
{
    guint i = 0;
    while (i < state->removed_servers->len &&
           g_array_index(state->removed_servers, uint64_t, i) < id) {
        i++;
    }
    g_array_insert_val(state->removed_servers, i, id);
}

void state_remove_server(struct state *state, uint64_t id)
{
    g_assert(state_find_server(state, id) != NULL);
    g_autofree char *name = server_machine_name(state_find_server(state, id));
    g_autofree char *machine = g_strdup(state_find_server(state, id)->machine);
    state_record_former_server(state, state_server(state, server_place(state, id)));
    g_ptr_array_remove_index(state->servers, (guint)server_place(state, id));
    relabel_node(state, machine);
    state_load_removed_server(state, id);
    state->cluster_index = state->index;
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "removed", name, -1, -1, NULL);
}

bool server_is_member(const Brood__ServerRecord *server)
{
    return !server->awaited && !server->leaving;
}
