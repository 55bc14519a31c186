#include "lib/model/auth/child_token.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/file_name.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/replica.h"
#include <gnutls/crypto.h>
#include <nettle/eddsa.h>
#include <string.h>

static_assert(CHILD_TOKEN_KEY_BYTES == ED25519_KEY_SIZE);

static void add_rule(Brood__Token *token, Brood__Rule__Right right, const char *scope)
{
    if (scope == NULL) return;
    Brood__Rule *rule = message_new(&brood__rule__descriptor);
    MESSAGE_SET(rule, right, right);
    rule->scope = g_strdup(scope);
    MESSAGE_APPEND(token, rules, rule);
}

Brood__Token *child_token_new(const char *child, uint64_t epoch, const Brood__ApiAccess *api)
{
    Brood__Token *token = message_new(&brood__token__descriptor);
    add_rule(token, BROOD__RULE__RIGHT__READ, api->read);
    add_rule(token, BROOD__RULE__RIGHT__VISIT, api->visit);
    add_rule(token, BROOD__RULE__RIGHT__CALL, api->call);
    add_rule(token, BROOD__RULE__RIGHT__OPERATE, api->operate);
    add_rule(token, BROOD__RULE__RIGHT__DEPLOY, api->deploy);

    /* While a process is being replaced, its child already has the successor's spec. The digest
     * keeps that process from gaining the successor's rights. */
    g_autoptr(GString) rights = g_string_new(NULL);
    EACH_REPEATED (const Brood__Rule, rule, token, rules)
        g_string_append_printf(rights, "%d %s\n", (int)rule->right, rule->scope);
    g_autofree char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA256, rights->str, -1);
    token->id = g_strdup_printf(CHILD_TOKEN_PREFIX "%s/%" G_GUINT64_FORMAT "/%.32s",
                                file_name_of(child).text, epoch, digest);
    token->name = g_strdup(child);
    return token;
}

bool child_token_check_access(const Brood__ApiAccess *api, const struct json_path *at,
                              struct fault *fault)
{
    if (api == NULL) return true;
    struct json_path whole = json_path_key(at, "api");
    message_autofree Brood__Token *token = child_token_new("", 0, api);
    EACH_REPEATED (const Brood__Rule, rule, token, rules) {
        if (token_scope_is_valid(rule->scope)) continue;
        const char *right = json_enum_name(&brood__rule__right__descriptor, (int)rule->right);
        struct json_path field = json_path_key(&whole, right);
        return json_path_refuse(
            &field, fault, "'%s' must be all, application:NAME, group:NAME or prefix:TEXT", right);
    }
    return true;
}

char *child_token_holder(const char *id)
{
    if (!g_str_has_prefix(id, CHILD_TOKEN_PREFIX)) return NULL;
    const char *name = id + strlen(CHILD_TOKEN_PREFIX);
    g_autofree char *file = g_strndup(name, strcspn(name, "/"));
    char *holder = child_name_of_file(file);
    return holder != NULL ? holder : g_steal_pointer(&file);
}

struct child_token_keys child_token_derive_keys(const void *material, size_t size)
{
    static const char purpose[] = "brood child tokens";
    struct child_token_keys keys;
    int code =
        gnutls_hmac_fast(GNUTLS_MAC_SHA256, purpose, strlen(purpose), material, size, keys.secret);
    g_assert(code == 0);
    ed25519_sha512_public_key(keys.public, keys.secret);
    return keys;
}

char *child_token_sign(const struct child_token_keys *keys, const char *id)
{
    uint8_t signature[ED25519_SIGNATURE_SIZE];
    ed25519_sha512_sign(keys->public, keys->secret, strlen(id), (const uint8_t *)id, signature);
    g_autofree char *encoded = g_base64_encode(signature, sizeof signature);
    return g_strconcat(id, "~", encoded, NULL);
}

char *child_token_claimed_id(const char *secret)
{
    const char *tilde = strrchr(secret, '~');
    if (tilde == NULL || !g_str_has_prefix(secret, CHILD_TOKEN_PREFIX)) return NULL;
    return g_strndup(secret, (gsize)(tilde - secret));
}

bool child_token_verify(const char *secret, const char *public_key)
{
    g_autofree char *id = child_token_claimed_id(secret);
    if (id == NULL) return false;
    gsize key_size = 0;
    g_autofree uint8_t *key = g_base64_decode(public_key, &key_size);
    gsize signature_size = 0;
    g_autofree uint8_t *signature = g_base64_decode(secret + strlen(id) + 1, &signature_size);
    if (key_size != ED25519_KEY_SIZE || signature_size != ED25519_SIGNATURE_SIZE) return false;
    return ed25519_sha512_verify(key, strlen(id), (const uint8_t *)id, signature) == 1;
}
