/* join.c — which machine may use a node's name: a machine joins, and its credentials are revoked.
 * See docs/design/security.md#joining. */
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/machines.h"

/* How long a name is reserved for a machine that has joined, but whose agent has not registered. */
#define RESERVED_MS 600000

/* Refuses all certificates that have been issued for the node so far, except those for `key`, which
 * may be NULL. If `revoked`, that key is refused too, and cannot join again. */
static void store_credentials(struct state *state, const char *name, const char *key, bool revoked)
{
    g_autofree char *id = g_strconcat(TOKEN_NODE_PREFIX, name, NULL);
    Brood__Token token = BROOD__TOKEN__INIT;
    token.id = id;
    token.name = (char *)name;
    token.key_sha256 = (char *)key;
    MESSAGE_SET(&token, kind, BROOD__TOKEN__KIND__NODE);
    /* A clock that was set back may have been right before, and too late a date is the safe error.
     */
    uint64_t date_ms = state->latest_date_ms + (state->steady_ms - state->latest_steady_ms);
    const struct node_record *node = state_node(state, name);
    const struct token_record *former = state_token(state, id);
    if (former != NULL) date_ms = MAX(date_ms, former->token->revoked_at);
    MESSAGE_SET(&token, revoked_at, MAX(date_ms, node != NULL ? node->certified_at : 0));
    if (revoked) MESSAGE_SET(&token, revoked_index, state->index);
    state_store_token(state, &token, "");
    tokens_revoke_lost_server(state, name);
}

static void bind_key(struct state *state, const char *name, const char *key)
{
    if (g_strcmp0(state_node_key(state, name), key) != 0)
        store_credentials(state, name, key, false);
}

void node_adopt_key(struct state *state, const char *name)
{
    if (state->authority != NULL && state->caller != NULL && state->caller->key != NULL)
        bind_key(state, name, state->caller->key);
}

void node_forget_key(struct state *state, const char *name)
{
    if (state_node_key(state, name) != NULL) store_credentials(state, name, NULL, false);
}

void node_revoke_credentials(struct state *state, const char *name)
{
    const struct token_record *record = state_node_credentials(state, name);
    store_credentials(state, name, record != NULL ? record->token->key_sha256 : NULL, true);
}

/* ------------------------------------------------------------------ joining */

/* Whether a machine uses the name, may still run children under it, or is about to register. */
static bool is_name_taken(const struct state *state, const char *name)
{
    const struct node_record *node = state_node(state, name);
    if (node != NULL && (!node_is_gone(node) || state_node_may_run_children(state, node)))
        return true;
    if (state_node_key(state, name) == NULL) return false;
    uint64_t joined_ms = state_node_credentials(state, name)->stored_ms;
    return (node == NULL || node->registered_ms < joined_ms) &&
           state->steady_ms < joined_ms + RESERVED_MS;
}

static bool check_name(const struct state *state, const Brood__Join *command, struct fault *fault)
{
    const struct token_record *record = state_node_credentials(state, command->name);
    bool same_key = record != NULL && g_strcmp0(record->token->key_sha256, command->key) == 0;
    if (record != NULL && record->token->has_revoked_index) {
        if (!same_key) return true;
        return fault_set(fault, FAULT_CONFLICT, "/certificate_request",
                         "this key of node '%s' was revoked: join with a new key", command->name);
    }
    /* Otherwise a token for plain nodes would give LABEL_SERVER while a server's agent is down. */
    bool is_of_server = command->server == NULL && state_node_key(state, command->name) != NULL &&
                        state_machine_is_server(state, command->name);
    if (!same_key && (is_of_server || is_name_taken(state, command->name))) {
        fault_set(fault, FAULT_EXISTS, "/name", "another machine is using the node name '%s'",
                  command->name);
        return fault_advise(fault, ADVICE_RENAME_OR_REMOVE_MACHINE, command->name, NULL);
    }
    if (record != NULL || state_node_credentials_count(state) < LIMIT_NODE_CREDENTIALS) return true;
    return fault_set(fault, FAULT_LIMIT, "",
                     "the cluster has reached the limit of %d node names with valid certificates",
                     LIMIT_NODE_CREDENTIALS);
}

/* Whether the server is already recorded: it has run before, or is repeating its request. */
static bool is_known_server(const struct state *state, const Brood__Join *command)
{
    const Brood__AddServer *server = command->server;
    /* The machine's own server may have new addresses, which it reports when it starts. */
    const Brood__ServerRecord *own = state_machine_server(state, command->name);
    if (own != NULL && own->id == server->id && !own->leaving && !own->awaited) return true;
    const Brood__ServerRecord *there = state_server_at(state, server->raft, server->http);
    return there != NULL && (server->id != 0 ? server->id == there->id : there->awaited);
}

static Brood__AddServer with_new_id(const struct state *state, Brood__AddServer server)
{
    server.id = state_next_server_id(state);
    return server;
}

static bool check_not_being_removed(const struct state *state, const char *name,
                                    struct fault *fault)
{
    if (state_machine_removal(state, name) == REMOVAL(NONE)) return true;
    fault_set(fault, FAULT_CONFLICT, "/name", "machine '%s' is still being removed", name);
    fault_advise(fault, ADVICE_SEE_STATUS, NULL, NULL);
    fault->retryable = true;
    return false;
}

bool check_join(const struct state *state, const Brood__Join *command, struct apply_result *result)
{
    if (!name_check(command->name, "/name", &result->fault)) return false;
    if (!check_not_being_removed(state, command->name, &result->fault)) return false;
    if (!check_name(state, command, &result->fault)) return false;
    if (command->server == NULL || is_known_server(state, command)) return true;
    if (command->server->id != 0)
        return fault_set(&result->fault, FAULT_CONFLICT, "/server/id",
                         "server %" G_GUINT64_FORMAT
                         " was removed from the cluster, or has other addresses",
                         command->server->id);
    if (state_machine_server(state, command->name) != NULL) {
        fault_set(&result->fault, FAULT_EXISTS, "/name", "machine '%s' already has a server",
                  command->name);
        return fault_advise(&result->fault, ADVICE_REMOVE_MACHINE, command->name, NULL);
    }
    Brood__AddServer server = with_new_id(state, *command->server);
    return check_add_server(state, &server, result);
}

/* An announced server that never started may be taken over by a machine with another name. */
static void name_server(struct state *state, const Brood__Join *command)
{
    const Brood__ServerRecord *server =
        state_server_at(state, command->server->raft, command->server->http);
    if (server == NULL || state_machine_server(state, command->name) != NULL) return;
    state_record_former_server(state, server);
    state_name_server(state, server->id, command->name);
}

void apply_join(struct state *state, const Brood__Join *command, struct apply_result *result)
{
    if (!check_join(state, command, result)) return;
    if (command->server != NULL && !is_known_server(state, command)) {
        Brood__AddServer server = with_new_id(state, *command->server);
        apply_add_server(state, &server, result);
    }
    if (command->server != NULL) name_server(state, command);
    bind_key(state, command->name, command->key);
    tokens_revoke_lost_server(state, command->name);
    state_add_event(state, BROOD__EVENT__TOPIC__TOKEN, "used", command->name, -1, -1,
                    state->caller != NULL ? state->caller->token : NULL);
    result->changed = true;
}
