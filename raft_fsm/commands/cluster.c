/* cluster.c — the cluster's servers and settings. The leader makes Raft's configuration follow the
 * list of servers: see controlplane/decide/membership.h. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/sealed_secrets.h"

/* The server with this address, ignoring the one that is being replaced. */
static const Brood__ServerRecord *find_by_address(const struct state *state, uint64_t replaces,
                                                  const char *address)
{
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (server->id == replaces) continue;
        if (g_strcmp0(server->raft, address) == 0 || g_strcmp0(server->http, address) == 0)
            return server;
    }
    return NULL;
}

/* Whether the command is a retry by the known server, or the arrival of an announced one. */
static bool is_same(const Brood__ServerRecord *there, const Brood__AddServer *command)
{
    if (there->leaving || g_strcmp0(there->raft, command->raft) != 0 ||
        g_strcmp0(there->http, command->http) != 0) {
        return false;
    }
    return there->awaited || (there->token != NULL && g_strcmp0(there->token, command->token) == 0);
}

static bool check_new_server(const struct state *state, const Brood__AddServer *command,
                             struct fault *fault)
{
    const Brood__ServerRecord *old = state_find_server(state, command->replaces);
    if (old != NULL && g_strcmp0(old->raft, command->raft) != 0) {
        return fault_set(fault, FAULT_CONFLICT, "/replaces",
                         "server %" G_GUINT64_FORMAT
                         " can be replaced automatically only by a server at the same address (%s)",
                         old->id, old->raft);
    }
    if (old == NULL && command->replaces != 0 &&
        !state_server_was_removed(state, command->replaces)) {
        return fault_set(fault, FAULT_NOT_FOUND, "/replaces",
                         "server %" G_GUINT64_FORMAT " not found, so it cannot be replaced",
                         command->replaces);
    }
    if (old == NULL && state_server_count(state) >= LIMIT_SERVERS)
        return fault_set(fault, FAULT_LIMIT, "", "the cluster has reached the limit of %d servers",
                         LIMIT_SERVERS);
    const Brood__ServerRecord *there = find_by_address(state, command->replaces, command->raft);
    if (there == NULL) there = find_by_address(state, command->replaces, command->http);
    if (there != NULL) {
        return fault_set(fault, FAULT_EXISTS, "",
                         "server %" G_GUINT64_FORMAT
                         " already has this address: remove that server first",
                         there->id);
    }
    return true;
}

bool check_add_server(const struct state *state, const Brood__AddServer *command,
                      struct apply_result *result)
{
    const Brood__ServerRecord *there = state_find_server(state, command->id);
    if (state_server_was_removed(state, command->id)) {
        return fault_set(&result->fault, FAULT_EXISTS, "/id",
                         "the id %" G_GUINT64_FORMAT
                         " belonged to a server that was removed, and ids cannot be reused",
                         command->id);
    }
    if (there == NULL) return check_new_server(state, command, &result->fault);
    if (is_same(there, command)) return true;
    return fault_set(&result->fault, FAULT_EXISTS, "/id",
                     "the id %" G_GUINT64_FORMAT
                     " is in use (http %s, raft %s); a server that lost its data directory must "
                     "rejoin with a new id",
                     command->id, there->http, there->raft);
}

/* The old server has lost its log and its votes, so its id must never return. */
static void begin_replacement(struct state *state, uint64_t id)
{
    const Brood__ServerRecord *old = state_find_server(state, id);
    if (old == NULL || old->leaving) return;
    Brood__ServerRecord next = *old;
    next.leaving = true;
    state_put_server(state, &next, "leaving");
}

void apply_add_server(struct state *state, const Brood__AddServer *command,
                      struct apply_result *result)
{
    const Brood__ServerRecord *there = state_find_server(state, command->id);
    Brood__ServerRecord next = BROOD__SERVER_RECORD__INIT;
    if (!check_add_server(state, command, result)) return;
    result->created = there == NULL;
    if (there != NULL && (!there->awaited || command->token == NULL)) return; /* a retry */
    next.id = command->id;
    next.raft = command->raft;
    next.http = command->http;
    next.token = command->token;
    next.awaited = command->token == NULL;
    if (there == NULL) {
        next.replaces = command->replaces;
        begin_replacement(state, command->replaces);
    }
    state_put_server(state, &next, there == NULL ? "added" : "joined");
    result->changed = true;
}

bool check_put_server_release(const struct state *state, const Brood__PutServerRelease *command,
                              struct apply_result *result)
{
    if (state_find_server(state, command->id) == NULL) {
        return fault_set(&result->fault, FAULT_NOT_FOUND, "",
                         "server %" G_GUINT64_FORMAT " not found", command->id);
    }
    if (command->release->n_secrets_keys > LIMIT_SECRET_KEYS) {
        return fault_set(&result->fault, FAULT_INVALID, "/secrets_keys",
                         "the number of secrets keys must not exceed %d", LIMIT_SECRET_KEYS);
    }
    if (command->release->format < state->format) {
        return fault_set(&result->fault, FAULT_CONFLICT, "/format",
                         "this cluster uses format %u, but this release supports only formats up "
                         "to %u: install a newer release",
                         state->format, command->release->format);
    }
    return true;
}

void apply_put_server_release(struct state *state, const Brood__PutServerRelease *command,
                              struct apply_result *result)
{
    if (!check_put_server_release(state, command, result)) return;
    Brood__ServerRecord next = *state_find_server(state, command->id);
    const Brood__ServerRelease *release = command->release;
    if (next.format == release->format && g_strcmp0(next.version, release->version) == 0 &&
        server_has_same_keys(&next, release->secrets_keys, release->n_secrets_keys)) {
        return;
    }
    next.version = release->version;
    next.format = release->format;
    MESSAGE_BORROW(&next, secrets_keys, release);
    state_put_server(state, &next, "release");
    result->changed = true;
}

bool check_remove_server(const struct state *state, const Brood__RemoveServer *command,
                         struct apply_result *result)
{
    if (state_find_server(state, command->id) != NULL) return true;
    return fault_set(&result->fault, FAULT_NOT_FOUND, "", "server %" G_GUINT64_FORMAT " not found",
                     command->id);
}

void apply_remove_server(struct state *state, const Brood__RemoveServer *command,
                         struct apply_result *result)
{
    if (!check_remove_server(state, command, result)) return;
    const Brood__ServerRecord *there = state_find_server(state, command->id);
    if (command->gone) {
        state_remove_server(state, command->id);
    } else if (!there->leaving) {
        Brood__ServerRecord next = *there;
        next.leaving = true;
        state_put_server(state, &next, "leaving");
    } else {
        return;
    }
    result->changed = true;
}

/* ---------------------------------------------------------------- the CA */

bool check_put_authority(const struct state *state, const Brood__PutAuthority *command,
                         struct apply_result *result)
{
    if (state->authority == NULL || command->authority->version > state->authority->version)
        return true;
    return fault_set(&result->fault, FAULT_CONFLICT, "",
                     "the cluster's CA changed while this update was being prepared");
}

void apply_put_authority(struct state *state, const Brood__PutAuthority *command,
                         struct apply_result *result)
{
    if (!check_put_authority(state, command, result)) return;
    if (state->authority != NULL)
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "ca", -1, -1,
                        command->authority->has_rotating_since_ms ? "rotating" : "rotated");
    else tokens_allow_import(state);
    message_free(state->authority);
    state->authority = message_copy(&command->authority->base);
    state_note_secrets_key(state, state->authority->key->value->sealed_with);
    state->cluster_index = state->revision;
    result->changed = true;
}

/* ---------------------------------------------------------------- settings */

/* The format can only rise, and only to one that every server understands. */
bool check_put_cluster(const struct state *state, const Brood__PutCluster *command,
                       struct apply_result *result)
{
    if (!lease_settings_check(state, command, &result->fault)) return false;
    if (command->cluster_name != NULL &&
        !name_check(command->cluster_name, "/name", &result->fault))
        return false;
    if (command->stop_stray != NULL && state_stray(state, command->stop_stray) == NULL)
        return fault_set(&result->fault, FAULT_CONFLICT, "/stop_stray",
                         "there is no unexpected process named '%.64s'", command->stop_stray);
    if (!command->has_format || command->format == state->format) return true;
    if (command->format < state->format) {
        return fault_set(&result->fault, FAULT_CONFLICT, "/format",
                         "the cluster already uses format %u and cannot return to an older format",
                         state->format);
    }
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (server->format >= command->format) continue;
        return fault_set(&result->fault, FAULT_CONFLICT, "/format",
                         "server %" G_GUINT64_FORMAT
                         " runs brood %s, which does not support format %u: upgrade it first",
                         server->id,
                         server->version != NULL ? server->version : "(version not reported)",
                         command->format);
    }
    return true;
}

void apply_put_cluster(struct state *state, const Brood__PutCluster *command,
                       struct apply_result *result)
{
    if (!check_put_cluster(state, command, result)) return;
    if (command->has_format && command->format != state->format) {
        state->format = command->format;
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "format", -1, -1, NULL);
    }
    lease_settings_apply(state, command);
    era_apply_requests(state, command);
    if (command->cluster_name != NULL &&
        g_strcmp0(command->cluster_name, state->cluster_name) != 0) {
        string_set(&state->cluster_name, command->cluster_name);
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "name", -1, -1, NULL);
    }
    if (command->cluster_id != NULL && state->cluster_id[0] == '\0')
        string_set(&state->cluster_id, command->cluster_id);
    if (command->route_key != NULL && state->route_key == NULL) {
        state->route_key = g_strdup(command->route_key);
        state->routes_index = state->revision;
    }
    if (command->has_rebalance && command->rebalance != state->rebalance) {
        state->rebalance = command->rebalance;
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "rebalance", -1, -1, NULL);
    }
    if (command->confirm_tokens && state->era.number > 1 && !state->era.tokens_confirmed) {
        state->era.tokens_confirmed = true;
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "confirm_tokens", -1, -1,
                        NULL);
    }
    for (size_t i = 0; i < command->n_servers; i++)
        state_put_server(state, command->servers[i], NULL);
    state->cluster_index = state->revision;
    result->changed = true;
}
