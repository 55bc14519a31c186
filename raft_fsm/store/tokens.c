#include "raft_fsm/store/tokens.h"

#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/auth/child_token.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/state_internal.h"

void token_unref(struct token_record *record)
{
    if (record == NULL || !g_atomic_int_dec_and_test(&record->references)) return;
    message_free(record->token);
    g_free(record);
}

uint64_t token_create_index(const Brood__Token *token)
{
    return g_str_has_prefix(token->id, "t-") ? g_ascii_strtoull(token->id + 2, NULL, 10) : 0;
}

struct tokens *tokens_new(void)
{
    struct tokens *tokens = g_new0(struct tokens, 1);
    tokens->by_id = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)token_unref);
    tokens->by_hash = g_hash_table_new(g_str_hash, g_str_equal);
    return tokens;
}

void tokens_free(struct tokens *tokens)
{
    g_hash_table_unref(tokens->by_hash);
    g_tree_unref(tokens->by_id);
    g_free(tokens);
}

const struct token_record *state_token(const struct state *state, const char *id)
{
    return g_tree_lookup(state->tokens->by_id, id);
}

/* The lookup time can leak information about a hash, but none about the secret. */
const struct token_record *state_token_by_hash(const struct state *state, const char *hash)
{
    return g_hash_table_lookup(state->tokens->by_hash, hash);
}

const struct token_record *state_node_credentials(const struct state *state, const char *node)
{
    g_autofree char *id = g_strconcat(TOKEN_NODE_PREFIX, node, NULL);
    return state_token(state, id);
}

/* The assigned child that a token's id names, or NULL. */
static const struct child_record *find_holder(const struct state *state, const char *id)
{
    g_autofree char *name = child_token_holder(id);
    const struct child_record *child = name != NULL ? state_child(state, name) : NULL;
    return child != NULL && child->node != NULL ? child : NULL;
}

bool state_node_has_lost_credentials(const struct state *state, const struct node_record *node)
{
    const struct token_record *credentials = state_node_credentials(state, node->name);
    if (credentials == NULL) return false;
    if (credentials->token->has_revoked_index)
        return node->certified_at <= credentials->token->revoked_at;
    return credentials->stored_ms > node->registered_ms;
}

const char *state_child_token_key(const struct state *state, const char *id)
{
    const struct child_record *child = find_holder(state, id);
    if (child == NULL) return NULL;
    const struct node_record *node = state_node(state, child->node);
    return state_node_has_lost_credentials(state, node) ? NULL : node->registration->token_key;
}

bool state_is_claimed_against_placement(const struct state *state, const struct child_record *child)
{
    if (child->rare->recovery == NULL || !child->rare->recovery->adopted) return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(child));
    return node_unmet_constraint(state_node(state, child->node), spec) != NULL;
}

struct token_record *state_caller_token(const struct state *state, const char *id)
{
    const struct token_record *stored = state_token(state, id);
    if (stored != NULL) return token_ref(stored);
    if (state_child_token_key(state, id) == NULL) return NULL;
    const struct child_record *child = find_holder(state, id);
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(child));
    if (spec->api == NULL || state_is_claimed_against_placement(state, child)) return NULL;
    message_autofree Brood__Token *token = child_token_new(child->name, child->epoch, spec->api);
    if (strcmp(token->id, id) != 0) return NULL;
    struct token_record *record = g_new0(struct token_record, 1);
    g_atomic_ref_count_init(&record->references);
    record->token = g_steal_pointer(&token);
    return record;
}

const char *state_node_key(const struct state *state, const char *node)
{
    const struct token_record *record = state_node_credentials(state, node);
    return record != NULL && !record->token->has_revoked_index ? record->token->key_sha256 : NULL;
}

size_t state_node_credentials_count(const struct state *state)
{
    return (size_t)g_tree_nnodes(state->tokens->by_id) - g_hash_table_size(state->tokens->by_hash);
}

const struct token_record *state_token_after(const struct state *state, const char *id)
{
    GTree *tree = state->tokens->by_id;
    GTreeNode *next = id == NULL ? g_tree_node_first(tree) : g_tree_upper_bound(tree, id);
    return next != NULL ? g_tree_node_value(next) : NULL;
}

bool state_tokens_bootstrapped(const struct state *state)
{
    return state->tokens->bootstrapped;
}

bool state_check_bootstrap(const struct state *state, struct fault *fault)
{
    if (!state->tokens->bootstrapped) return true;
    fault_set(fault, FAULT_CONFLICT, "", "the first admin token has already been created");
    return fault_advise(fault, ADVICE_RECOVER_TOKEN, NULL, NULL);
}

uint64_t state_tokens_index(const struct state *state)
{
    return state->tokens->index;
}

bool state_check_certificate(const struct state *state, const char *node, const char *key,
                             uint64_t issued_ms, struct fault *fault)
{
    const struct token_record *record = state_node_credentials(state, node);
    if (record == NULL) return true;
    const Brood__Token *known = record->token;
    /* A later certificate for another key is from the operator's own PKI, or from a join that was
     * lost when the cluster was restored. */
    bool same_key = key != NULL && g_strcmp0(known->key_sha256, key) == 0;
    if (same_key ? !known->has_revoked_index : issued_ms > known->revoked_at) return true;
    const char *fate = known->key_sha256 != NULL ? "replaced by another machine" : "removed";
    fault_set(fault, FAULT_UNAUTHORIZED, "", "node '%s' was %s after this certificate was issued",
              node, known->has_revoked_index ? "revoked" : fate);
    return fault_advise(fault, ADVICE_JOIN_AGAIN, NULL, NULL);
}

void state_remove_token(struct state *state, const char *id)
{
    const struct token_record *record = state_token(state, id);
    state->tokens->index = state->index;
    if (record == NULL) return;
    g_hash_table_remove(state->tokens->by_hash, record->hash);
    g_tree_remove(state->tokens->by_id, id);
}

struct token_record *state_store_token(struct state *state, const Brood__Token *token,
                                       const char *hash)
{
    struct token_record *record = g_new(struct token_record, 1);
    g_atomic_ref_count_init(&record->references);
    record->token = message_copy(&token->base);
    record->stored_ms = state->steady_ms;
    g_strlcpy(record->hash, hash, sizeof record->hash);
    state_remove_token(state, record->token->id);
    g_tree_insert(state->tokens->by_id, record->token->id, record);
    if (record->hash[0] != '\0') g_hash_table_insert(state->tokens->by_hash, record->hash, record);
    return record;
}

const char *state_restore_token(struct state *state, const Brood__SnapshotToken *kept)
{
    if (kept->token->id == NULL || state_token(state, kept->token->id) != NULL)
        return "a token's id is missing or duplicated";
    if (kept->sha256 != NULL &&
        (!token_hash_is_valid(kept->sha256) || state_token_by_hash(state, kept->sha256) != NULL))
        return "a token's hash is invalid or duplicated";
    const char *hash = kept->sha256 != NULL ? kept->sha256 : "";
    state_store_token(state, kept->token, hash)->stored_ms = kept->stored_ms;
    return NULL;
}

const char *tokens_check_invariants(const struct state *state)
{
    size_t hashed = 0;
    EACH_TOKEN (record, state) {
        const Brood__Token *token = record->token;
        if (token->name == NULL || !name_is_valid(token->name)) return "a token has no valid name";
        if ((unsigned)token->kind > BROOD__TOKEN__KIND__SERVER_JOIN ||
            (token->kind == BROOD__TOKEN__KIND__USER) != (token->n_rules > 0) ||
            !token_check_rules(token->rules, token->n_rules, NULL))
            return "a token's rules do not match its kind";
        if ((token->kind == BROOD__TOKEN__KIND__NODE) !=
            (state_node_credentials(state, token->name) == record))
            return "a token's id does not match its kind";
        if ((record->hash[0] == '\0') != (token->kind == BROOD__TOKEN__KIND__NODE))
            return "a token's hash does not match its kind";
        hashed += record->hash[0] != '\0';
    }
    return hashed == g_hash_table_size(state->tokens->by_hash)
               ? NULL
               : "the number of hashes does not match the number of tokens";
}
