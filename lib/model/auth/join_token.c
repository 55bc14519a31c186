#include "lib/model/auth/join_token.h"

#include "lib/base/address.h"
#include "lib/model/auth/token_rules.h"
#include <string.h>

enum part { PART_ROLE, PART_FINGERPRINT, PART_SERVERS, PART_SECRET, PART_COUNT };

char *join_token_format(const struct join_token *token)
{
    g_autofree char *list = g_strjoinv(",", token->servers);
    g_autofree char *servers = g_base64_encode((const guchar *)list, strlen(list));
    g_strdelimit(g_strdelimit(servers, "+", '-'), "/", '_');
    servers[strcspn(servers, "=")] = '\0';
    return g_strdup_printf(JOIN_TOKEN_PREFIX "%s.%s.%s.%s", token->for_server ? "server" : "node",
                           token->fingerprint, servers, token->secret);
}

static char **decode_servers(const char *encoded)
{
    g_autofree char *padded = g_strconcat(encoded, "==", NULL);
    g_strdelimit(g_strdelimit(padded, "-", '+'), "_", '/');
    gsize size = 0;
    g_autofree guchar *bytes = g_base64_decode(padded, &size);
    g_autofree char *list = g_strndup((const char *)bytes, size);
    return g_strsplit(list, ",", 0);
}

static bool decode(const char *text, struct join_token *token)
{
    g_auto(GStrv) parts = g_strsplit(text + strlen(JOIN_TOKEN_PREFIX), ".", PART_COUNT);
    if (g_strv_length(parts) != PART_COUNT) return false;
    token->for_server = strcmp(parts[PART_ROLE], "server") == 0;
    token->fingerprint = g_strdup(parts[PART_FINGERPRINT]);
    token->servers = decode_servers(parts[PART_SERVERS]);
    token->secret = g_strdup(parts[PART_SECRET]);
    for (char **server = token->servers; *server != NULL; server++)
        if (!address_is_reachable(*server)) return false;
    /* The comparison rejects an unknown role, and characters that the base64 decoder skips. */
    g_autofree char *canonical = join_token_format(token);
    char hash[TOKEN_HASH_SIZE];
    return strcmp(canonical, text) == 0 && token->servers[0] != NULL &&
           token_hash_is_valid(token->fingerprint) && token_hash(token->secret, hash, NULL);
}

bool join_token_parse(const char *text, struct join_token *token, struct fault *fault)
{
    g_autofree char *stripped = g_strstrip(g_strdup(text));
    if (!g_str_has_prefix(stripped, JOIN_TOKEN_PREFIX))
        return fault_set(fault, FAULT_INVALID, "",
                         "this is not a join token, which begins with '" JOIN_TOKEN_PREFIX
                         "'; create one with 'brood token join'");
    if (strlen(stripped) > JOIN_TOKEN_MAX_BYTES)
        return fault_set(fault, FAULT_INVALID, "", "the join token is damaged: it is too long");
    if (!decode(stripped, token))
        return fault_set(fault, FAULT_INVALID, "", "the join token is incomplete or damaged");
    return true;
}

void join_token_clear(struct join_token *token)
{
    g_free(token->fingerprint);
    g_strfreev(token->servers);
    g_free(token->secret);
    *token = (struct join_token){0};
}
