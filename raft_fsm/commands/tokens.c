/* tokens.c — creates and revokes tokens. */
#include "raft_fsm/store/tokens.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/machines.h"
#include <string.h>

static void note(struct state *state, const Brood__Token *token, const char *type)
{
    state_add_event(state, BROOD__EVENT__TOPIC__TOKEN, type, token->name, -1, -1, token->id);
}

static void remove_token(struct state *state, const struct token_record *record, const char *type)
{
    note(state, record->token, type);
    rollouts_record_revocation(state, record->token->id);
    state_remove_token(state, record->token->id);
}

uint64_t certificates_longest_ms(const struct state *state)
{
    return MAX(state->tokens->longest_certificate_ms, (uint64_t)state->authority->lifetime_ms);
}

/* Whether every certificate that a former node's record refuses has expired. With the operator's
 * own PKI, that is never known. The date matters too, because a clock that was ahead may have
 * issued one. */
static bool has_outlived_certificates(const struct state *state, const struct token_record *record)
{
    return record->token->kind == BROOD__TOKEN__KIND__NODE && state->authority != NULL &&
           state_node(state, record->token->name) == NULL &&
           record->token->revoked_at + certificates_longest_ms(state) <= state->stamp_ms &&
           record->stored_ms + certificates_longest_ms(state) + (uint64_t)state->retention_ms <=
               state->steady_ms;
}

/* An expired token is kept for a while, so that its holder learns why it is rejected. */
void tokens_remove_expired(struct state *state)
{
    for (const struct token_record *record = state_token_after(state, NULL), *next; record != NULL;
         record = next) {
        const Brood__Token *token = record->token;
        next = state_token_after(state, token->id);
        uint64_t lifetime_ms = token->expires_at - MIN(token->expires_at, token->created_at);
        if (token->has_expires_at && token->expires_at <= state->stamp_ms &&
            record->stored_ms + lifetime_ms + (uint64_t)state->retention_ms <= state->steady_ms)
            remove_token(state, record, "expired");
        else if (has_outlived_certificates(state, record)) state_remove_token(state, token->id);
    }
}

static bool too_many(struct fault *fault)
{
    return fault_set(fault, FAULT_LIMIT, "", "the cluster has reached the limit of %d tokens",
                     LIMIT_TOKENS);
}

/* ------------------------------------------------------------------ create */

bool check_create_token(const struct state *state, const Brood__CreateToken *command,
                        struct apply_result *result)
{
    if (!token_request_check(command->token, &result->fault)) return false;
    if (command->bootstrap && !state_check_bootstrap(state, &result->fault)) return false;
    if (state_token_by_hash(state, command->token->sha256) != NULL)
        return fault_set(&result->fault, FAULT_EXISTS, "/sha256",
                         "another token already has the same secret");
    return g_hash_table_size(state->tokens->by_hash) < LIMIT_TOKENS || too_many(&result->fault);
}

static void set_expiry(const struct state *state, const Brood__TokenRequest *requested,
                       const Brood__Token *maker, Brood__Token *token)
{
    MESSAGE_SET(token, created_at, state->stamp_ms);
    if (requested->has_ttl_ms)
        MESSAGE_SET(token, expires_at, state->stamp_ms + (uint64_t)requested->ttl_ms);
    else if (requested->kind == BROOD__TOKEN__KIND__JOIN)
        MESSAGE_SET(token, expires_at, state->stamp_ms + TOKEN_JOIN_DEFAULT_MS);
    else if (requested->kind == BROOD__TOKEN__KIND__SERVER_JOIN)
        MESSAGE_SET(token, expires_at, state->stamp_ms + TOKEN_SERVER_JOIN_DEFAULT_MS);
    /* An admin token cannot create a token that outlives it. */
    if (maker == NULL || !maker->has_expires_at) return;
    if (!token->has_expires_at || token->expires_at > maker->expires_at)
        MESSAGE_SET(token, expires_at, maker->expires_at);
}

void apply_create_token(struct state *state, const Brood__CreateToken *command,
                        struct apply_result *result)
{
    if (!check_create_token(state, command, result)) return;
    const Brood__TokenRequest *requested = command->token;
    const Brood__Caller *caller = state->caller;
    const struct token_record *maker =
        caller != NULL && caller->token != NULL ? state_token(state, caller->token) : NULL;
    g_autofree char *id = g_strdup_printf("t-%" G_GUINT64_FORMAT, state->index);
    Brood__Token token = BROOD__TOKEN__INIT;
    token.id = id;
    token.name = requested->name;
    MESSAGE_SET(&token, kind, requested->kind);
    MESSAGE_BORROW(&token, rules, requested);
    token.created_by = caller != NULL ? caller->name : NULL;
    set_expiry(state, requested, maker != NULL ? maker->token : NULL, &token);
    if (token_allows_all(&token, BROOD__RULE__RIGHT__ADMIN)) state->tokens->bootstrapped = true;
    result->token = token_ref(state_store_token(state, &token, requested->sha256));
    result->created = result->changed = true;
    note(state, &token, "created");
}

/* ------------------------------------------------------------------ the servers' tokens */

void tokens_revoke_server(struct state *state, uint64_t id)
{
    EACH_TOKEN (record, state) {
        if (!record->token->has_server || record->token->server != id) continue;
        remove_token(state, record, "revoked");
        return;
    }
}

void tokens_revoke_lost_server(struct state *state, const char *machine)
{
    if (state->era.number == 1) return;
    /* This skips the nodes' records, which sort before all tokens. */
    for (const struct token_record *record = state_token_after(state, "t-"), *next; record != NULL;
         record = next) {
        const Brood__Token *token = record->token;
        next = state_token_after(state, token->id);
        bool is_lost = token->has_server && state_find_server(state, token->server) == NULL;
        if (is_lost && strcmp(token->name, machine) == 0) remove_token(state, record, "revoked");
    }
}

/* LIMIT_TOKENS does not apply, because a full table must not lock the administrator out. */
void tokens_grant_server(struct state *state, const Brood__ServerRecord *server)
{
    const struct token_record *same = state_token_by_hash(state, server->admin_sha256);
    if (same == NULL || same->token->server != server->id) tokens_revoke_server(state, server->id);
    /* After a recovery or a new server id, the token keeps its id, so that its rollouts go on. */
    bool is_new = same == NULL;
    g_autofree char *id =
        is_new ? g_strdup_printf("t-%" G_GUINT64_FORMAT, state->index) : g_strdup(same->token->id);
    g_autofree char *machine = server_machine_name(server);
    g_autofree char *creator = g_strdup_printf("server:%" G_GUINT64_FORMAT, server->id);
    Brood__Rule rule = BROOD__RULE__INIT;
    MESSAGE_SET(&rule, right, BROOD__RULE__RIGHT__ADMIN);
    rule.scope = (char *)"all";
    Brood__Rule *rules[] = {&rule};
    Brood__Token token = BROOD__TOKEN__INIT;
    token.id = id;
    token.name = machine;
    token.rules = rules;
    token.n_rules = G_N_ELEMENTS(rules);
    token.created_by = creator;
    MESSAGE_SET(&token, kind, BROOD__TOKEN__KIND__USER);
    MESSAGE_SET(&token, created_at, is_new ? state->stamp_ms : same->token->created_at);
    MESSAGE_SET(&token, server, server->id);
    state_store_token(state, &token, server->admin_sha256);
    if (is_new) note(state, &token, "created");
}

/* ------------------------------------------------------------------ revoke */

/* NULL if the id is not that of a node's credentials. */
static const char *node_of(const char *id)
{
    size_t size = strlen(TOKEN_NODE_PREFIX);
    return g_str_has_prefix(id, TOKEN_NODE_PREFIX) && name_is_valid(id + size) ? id + size : NULL;
}

bool check_revoke_token(const struct state *state, const Brood__RevokeToken *command,
                        struct apply_result *result)
{
    if (state_token(state, command->id) != NULL) return true;
    if (node_of(command->id) == NULL)
        return fault_set(&result->fault, FAULT_NOT_FOUND, "", "token not found");
    /* A node with a certificate has no record yet, and a full table must not prevent its
     * revocation. */
    return state_node_credentials_count(state) < LIMIT_NODE_CREDENTIALS + LIMIT_NODES ||
           too_many(&result->fault);
}

void apply_revoke_token(struct state *state, const Brood__RevokeToken *command,
                        struct apply_result *result)
{
    if (!check_revoke_token(state, command, result)) return;
    const char *node = node_of(command->id);
    if (node != NULL) {
        node_revoke_credentials(state, node);
        note(state, state_token(state, command->id)->token, "revoked");
    } else {
        remove_token(state, state_token(state, command->id), "revoked");
    }
    result->changed = true;
}
