/* cluster.c — the cluster's servers and settings. The leader makes Raft's configuration follow the
 * list of servers: see controlplane/decide/membership.h. */
#include "lib/base/address.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/server_settings.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/sealed_secrets.h"

/* The server with this address, ignoring the one that is being replaced. */
static const Brood__ServerRecord *find_by_address(const struct state *state, uint64_t replaces,
                                                  const char *address)
{
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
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
        return fault_set(
            fault, FAULT_CONFLICT, "/replaces",
            "%s can be replaced automatically only by a server at the same address (%s)",
            state_server_label(state, old->id).text, old->raft);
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
        g_autofree char *machine = server_machine_name(there);
        fault_set(fault, FAULT_EXISTS, "", "%s already has this address",
                  state_server_label(state, there->id).text);
        return fault_advise(fault, ADVICE_REMOVE_MACHINE, machine, NULL);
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

/* Returns false if there is no such server, or if it is already leaving. */
static bool mark_leaving(struct state *state, uint64_t id)
{
    const Brood__ServerRecord *old = state_find_server(state, id);
    if (old == NULL || old->leaving) return false;
    Brood__ServerRecord next = *old;
    next.leaving = true;
    state_put_server(state, &next, "leaving");
    return true;
}

void apply_add_server(struct state *state, const Brood__AddServer *command,
                      struct apply_result *result)
{
    const Brood__ServerRecord *there = state_find_server(state, command->id);
    Brood__ServerRecord next = BROOD__SERVER_RECORD__INIT;
    if (!check_add_server(state, command, result)) return;
    result->created = there == NULL;
    if (there != NULL && (!there->awaited || command->token == NULL)) return; /* a retry */
    const Brood__ServerRecord *earlier =
        there != NULL ? there : state_find_server(state, command->replaces);
    g_autofree char *name = g_strdup(earlier != NULL ? earlier->machine : NULL);
    next.id = command->id;
    next.machine = name;
    next.raft = command->raft;
    next.http = command->http;
    next.token = command->token;
    next.awaited = command->token == NULL;
    if (there == NULL) {
        next.replaces = command->replaces;
        /* The old server has lost its log and its votes, so its id must never return. */
        mark_leaving(state, command->replaces);
    }
    state_put_server(state, &next, there == NULL ? "added" : "joined");
    result->changed = true;
}

/* Another server's record may have the same address: two servers that have exchanged theirs report
 * one after the other. */
static bool check_reported_address(const char *address, const char *field, struct fault *fault)
{
    if (address == NULL || address_is_reachable(address)) return true;
    return fault_set(fault, FAULT_INVALID, field, "the address must be a reachable host:port");
}

static bool move_server(struct state *state, const Brood__PutServerReport *command)
{
    const Brood__ServerRecord *there = state_find_server(state, command->id);
    Brood__ServerRecord next = *there;
    if (command->report->raft != NULL) next.raft = command->report->raft;
    if (command->report->http != NULL) next.http = command->report->http;
    if (g_strcmp0(next.raft, there->raft) == 0 && g_strcmp0(next.http, there->http) == 0)
        return false;
    state_put_server(state, &next, "moved");
    return true;
}

bool check_put_server_report(const struct state *state, const Brood__PutServerReport *command,
                             struct apply_result *result)
{
    if (state_find_server(state, command->id) == NULL) {
        return fault_set(&result->fault, FAULT_NOT_FOUND, "",
                         "server %" G_GUINT64_FORMAT " not found", command->id);
    }
    if (!check_reported_address(command->report->raft, "/raft", &result->fault)) return false;
    if (!check_reported_address(command->report->http, "/http", &result->fault)) return false;
    const char *name = command->report->machine;
    if (name != NULL && !name_check(name, "/machine", &result->fault)) return false;
    if (command->report->n_secrets_keys > LIMIT_SECRET_KEYS) {
        return fault_set(&result->fault, FAULT_INVALID, "/secrets_keys",
                         "the number of secrets keys must not exceed %d", LIMIT_SECRET_KEYS);
    }
    const char *key_file_error = command->report->key_file_error;
    if (key_file_error != NULL && strlen(key_file_error) > LIMIT_KEY_FILE_ERROR_BYTES) {
        return fault_set(&result->fault, FAULT_INVALID, "/key_file_error",
                         "'key_file_error' must not exceed %d bytes", LIMIT_KEY_FILE_ERROR_BYTES);
    }
    const char *hash = command->report->admin_sha256;
    if (hash != NULL && !token_hash_is_valid(hash)) {
        return fault_set(&result->fault, FAULT_INVALID, "/admin_sha256",
                         "the hash must have 64 hexadecimal digits");
    }
    if (command->report->format < state->format) {
        return fault_set(&result->fault, FAULT_CONFLICT, "/format",
                         "this cluster uses format %u, but this version supports only formats up "
                         "to %u: install a newer version",
                         state->format, command->report->format);
    }
    return true;
}

/* Returns whether the report has news. */
static bool record_space(struct state *state, const Brood__PutServerReport *command)
{
    const Brood__ServerReport *report = command->report;
    Brood__ServerRecord next = *state_find_server(state, command->id);
    bool has_deleted =
        report->has_deleted_backup_at && report->deleted_backup_at != next.deleted_backup_at;
    if (!has_deleted && next.lacks_space == report->lacks_space) return false;
    next.lacks_space = report->lacks_space;
    if (has_deleted) next.deleted_backup_at = report->deleted_backup_at;
    state_put_server(state, &next, "report");
    if (!has_deleted) return true;
    g_autofree char *reason =
        g_strdup_printf("%s has deleted old backups, because its disk is almost full",
                        state_server_label(state, command->id).text);
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "gave_way", "backups", -1, -1, reason);
    return true;
}

void apply_put_server_report(struct state *state, const Brood__PutServerReport *command,
                             struct apply_result *result)
{
    if (!check_put_server_report(state, command, result)) return;
    result->changed = move_server(state, command);
    result->changed |= record_space(state, command);
    if (state_server_may_take_name(state, command->id, command->report->machine)) {
        state_name_server(state, command->id, command->report->machine);
        result->changed = true;
    }
    Brood__ServerRecord next = *state_find_server(state, command->id);
    const Brood__ServerReport *report = command->report;
    bool has_new_token =
        report->admin_sha256 != NULL && g_strcmp0(next.admin_sha256, report->admin_sha256) != 0;
    if (!has_new_token && next.format == report->format &&
        g_strcmp0(next.version, report->version) == 0 &&
        g_strcmp0(next.key_file_error, report->key_file_error) == 0 &&
        server_has_same_keys(&next, report->secrets_keys, report->n_secrets_keys)) {
        return;
    }
    next.version = report->version;
    next.key_file_error = report->key_file_error;
    next.format = report->format;
    MESSAGE_BORROW(&next, secrets_keys, report);
    if (has_new_token) {
        next.admin_sha256 = report->admin_sha256;
        tokens_grant_server(state, &next);
    }
    state_put_server(state, &next, "report");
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
    if (!command->gone) {
        result->changed |= mark_leaving(state, command->id);
        return;
    }
    tokens_revoke_server(state, command->id);
    state_remove_server(state, command->id);
    /* It may already have the new key. */
    if (state_is_rotating_keys(state)) state_request_key_rotation(state, false);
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
    message_free(state->authority);
    state->authority = message_copy(&command->authority->base);
    state_record_secrets_key(state, state->authority->key->value->sealed_with);
    state->cluster_index = state->index;
    result->changed = true;
}

/* ---------------------------------------------------------------- settings */

static bool check_server_settings(const Brood__ServerSettings *settings, struct fault *fault)
{
    if (settings == NULL) return true;
    return server_settings_check(settings, fault);
}

/* Takes ownership of `settings`. */
static void store_server_settings(struct state *state, Brood__ServerSettings *settings)
{
    message_autofree Brood__ServerSettings *former = state->server_settings;
    state->server_settings = settings;
    if (message_equal(&former->base, &settings->base)) return;
    /* Other changes of the policy must not hide that a backup is overdue. */
    if (server_settings_snapshot_dir(former) == NULL) state->backup_steady_ms = state->steady_ms;
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "servers", -1, -1,
                    "the backup policy, the recovery key or an address changed");
}

static void apply_server_settings(struct state *state, const Brood__PutCluster *command)
{
    if (command->initial_settings != NULL)
        store_server_settings(
            state, server_settings_merge(command->initial_settings, state->server_settings));
    if (command->settings != NULL)
        store_server_settings(state,
                              server_settings_merge(state->server_settings, command->settings));
    if (command->has_backup_at) {
        state->backup_at = command->backup_at;
        state->backup_steady_ms = state->steady_ms;
    }
}

/* The format can only rise, and only to one that every server understands. */
bool check_put_cluster(const struct state *state, const Brood__PutCluster *command,
                       struct apply_result *result)
{
    if (!lease_settings_check(state, command, &result->fault)) return false;
    if (!state_check_object_settings(state, command->object_store, &result->fault)) return false;
    if (!check_server_settings(command->settings, &result->fault)) return false;
    if (!check_server_settings(command->initial_settings, &result->fault)) return false;
    EACH_REPEATED (const Brood__ServerRecord, server, command, servers) {
        if (server->machine != NULL && !name_check(server->machine, "/servers", &result->fault))
            return false;
    }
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
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        if (server->format >= command->format) continue;
        return fault_set(&result->fault, FAULT_CONFLICT, "/format",
                         "%s runs brood %s, which does not support format %u: upgrade it first",
                         state_server_label(state, server->id).text,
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
    apply_server_settings(state, command);
    state_put_object_settings(state, command->object_store);
    era_apply_requests(state, command);
    if (command->cluster_name != NULL &&
        g_strcmp0(command->cluster_name, state->cluster_name) != 0) {
        string_set(&state->cluster_name, command->cluster_name);
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "name", -1, -1, NULL);
    }
    if (command->cluster_id != NULL && state->cluster_id[0] == '\0')
        string_set(&state->cluster_id, command->cluster_id);
    if (command->uid_key != NULL && state->uid_key == NULL)
        state->uid_key = g_strdup(command->uid_key);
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
    state->cluster_index = state->index;
    result->changed = true;
}
