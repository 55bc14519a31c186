#include "controlplane/decide/token_review.h"

#include "raft_fsm/store/era.h"
#include "raft_fsm/store/tokens.h"

static uint64_t expiry_of(const Brood__Token *token)
{
    return token->has_expires_at ? token->expires_at : UINT64_MAX;
}

GPtrArray *tokens_valid(const struct state *state, uint64_t now_ms)
{
    GPtrArray *tokens = g_ptr_array_new();
    EACH_TOKEN (record, state)
        if (record->hash[0] != '\0' && expiry_of(record->token) > now_ms)
            g_ptr_array_add(tokens, record->token);
    return tokens;
}

/* ------------------------------------------------------------------ expiry */

static uint64_t lifetime_ms(const Brood__Token *token)
{
    return token->expires_at - MIN(token->expires_at, token->created_at);
}

/* With the scope in the key, the admin of one scope cannot silence the warning about another's
 * token by taking its name. */
static char *succession_key(const Brood__Token *token, size_t rule)
{
    return g_strconcat(token->name, " ", token->rules[rule]->scope, NULL);
}

/* Maps each succession key to the token that expires last. */
static GHashTable *index_latest(const GPtrArray *tokens)
{
    GHashTable *latest = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    EACH_POINTER (Brood__Token, token, tokens) {
        for (size_t rule = 0; rule < token->n_rules; rule++) {
            g_autofree char *key = succession_key(token, rule);
            const Brood__Token *other = g_hash_table_lookup(latest, key);
            if (other == NULL || expiry_of(other) < expiry_of(token))
                g_hash_table_insert(latest, g_steal_pointer(&key), token);
        }
    }
    return latest;
}

static bool has_successor(GHashTable *latest, const Brood__Token *token)
{
    for (size_t rule = 0; rule < token->n_rules; rule++) {
        g_autofree char *key = succession_key(token, rule);
        if (expiry_of(g_hash_table_lookup(latest, key)) > token->expires_at) return true;
    }
    return false;
}

static int compare_expiry(const void *a, const void *b)
{
    uint64_t first = expiry_of(*(const Brood__Token *const *)a);
    uint64_t second = expiry_of(*(const Brood__Token *const *)b);
    return (first > second) - (first < second);
}

static GPtrArray *find_unreplaced(const struct state *state, uint64_t now_ms, bool only_soon)
{
    g_autoptr(GPtrArray) valid = tokens_valid(state, now_ms);
    g_autoptr(GHashTable) latest = NULL;
    GPtrArray *found = g_ptr_array_new();
    EACH_POINTER (Brood__Token, token, valid) {
        if (token->kind != BROOD__TOKEN__KIND__USER || !token->has_expires_at ||
            lifetime_ms(token) <= TOKEN_SHORT_LIFETIME_MS)
            continue;
        uint64_t warning_ms = MIN(lifetime_ms(token) / 4, TOKEN_WARNING_MAX_MS);
        if (only_soon && token->expires_at - now_ms > warning_ms) continue;
        if (latest == NULL) latest = index_latest(valid);
        if (!has_successor(latest, token)) g_ptr_array_add(found, token);
    }
    g_ptr_array_sort(found, compare_expiry);
    return found;
}

GPtrArray *tokens_to_replace(const struct state *state, uint64_t now_ms)
{
    return find_unreplaced(state, now_ms, false);
}

GPtrArray *tokens_expiring_soon(const struct state *state, uint64_t now_ms)
{
    return find_unreplaced(state, now_ms, true);
}

/* ------------------------------------------------------------------ recovery */

GPtrArray *tokens_unconfirmed(const struct state *state, uint64_t now_ms)
{
    struct era era = state_era(state);
    GPtrArray *found = g_ptr_array_new();
    if (era.number == 1 || era.tokens_confirmed) return found;
    g_autoptr(GPtrArray) valid = tokens_valid(state, now_ms);
    EACH_POINTER (Brood__Token, token, valid) {
        /* A member reports its present token, which replaces one that was revoked. */
        if (token->has_server && state_find_server(state, token->server) != NULL) continue;
        if (token_create_index(token) < era.index) g_ptr_array_add(found, token);
    }
    return found;
}

char *tokens_describe(const GPtrArray *tokens, const Brood__Token *viewer)
{
    GString *text = g_string_new(NULL);
    guint named = 0;
    for (guint i = 0; i < tokens->len && named < TOKENS_NAMED_MAX; i++) {
        const Brood__Token *token = tokens->pdata[i];
        if (!token_administers(viewer, token->rules, token->n_rules) ||
            !token_outlasts(viewer, token))
            continue;
        g_string_append_printf(text, "%s%s (%s)", named > 0 ? ", " : "", token->name, token->id);
        named++;
    }
    if (named == 0) g_string_append_printf(text, "%u", tokens->len);
    else if (named < tokens->len) g_string_append_printf(text, " and %u more", tokens->len - named);
    return g_string_free(text, FALSE);
}
