#include "lib/tls/identity.h"
#include <glib.h>
#include <inttypes.h>
#include <string.h>

#define NAME_CHARACTERS G_CSET_a_2_z G_CSET_DIGITS "._-"

static const struct tls_identity nobody = {.role = TLS_NOBODY};

static const struct form {
    const char *prefix, *characters, *suffix;
} forms[] = {
    [TLS_SERVER] = {"server-", G_CSET_DIGITS, ".brood"},
    [TLS_AGENT] = {"", NAME_CHARACTERS, ".agent.brood"},
    [TLS_CLIENT] = {"", NAME_CHARACTERS, ".client.brood"},
};

char *tls_identity_dns_name(enum tls_role role, const char *name)
{
    g_assert(role != TLS_NOBODY);
    return g_strconcat(forms[role].prefix, name, forms[role].suffix, NULL);
}

static struct tls_identity of_name(const char *text)
{
    for (enum tls_role role = TLS_SERVER; role <= TLS_CLIENT; role++) {
        const struct form *form = &forms[role];
        if (!g_str_has_prefix(text, form->prefix)) continue;
        const char *name = text + strlen(form->prefix);
        if (!g_str_has_suffix(name, form->suffix)) continue;
        size_t size = strlen(name) - strlen(form->suffix);
        if (size == 0 || size >= TLS_NAME_SIZE || strspn(name, form->characters) < size) continue;
        struct tls_identity identity = {.role = role};
        memcpy(identity.name, name, size);
        return identity;
    }
    return nobody;
}

struct tls_identity tls_identity_of_names(const char *const *names)
{
    struct tls_identity first = nobody;
    for (size_t i = 0; names[i] != NULL; i++) {
        struct tls_identity next = of_name(names[i]);
        if ((next.role == TLS_AGENT || next.role == TLS_CLIENT) && names[1] != NULL) return nobody;
        if (first.role == TLS_NOBODY) first = next;
    }
    return first;
}

char *tls_identity_format(const struct tls_identity *identity)
{
    g_autofree char *name = tls_identity_dns_name(identity->role, identity->name);
    return g_strdup_printf("%s %s %" PRId64 " %" PRId64 " %" PRIu64, name, identity->key,
                           identity->issued_s, identity->expires_s, identity->authority_version);
}

struct tls_identity tls_identity_parse(const char *text)
{
    if (text == NULL) return nobody;
    g_auto(GStrv) words = g_strsplit(text, " ", 5);
    if (g_strv_length(words) != 5) return nobody;
    struct tls_identity identity = of_name(words[0]);
    g_strlcpy(identity.key, words[1], sizeof identity.key);
    if (identity.role == TLS_NOBODY) return nobody;
    if (strspn(words[1], "0123456789abcdef") != strlen(words[1])) return nobody;
    if (!g_ascii_string_to_signed(words[2], 10, 0, INT64_MAX, &identity.issued_s, NULL))
        return nobody;
    if (!g_ascii_string_to_signed(words[3], 10, 0, INT64_MAX, &identity.expires_s, NULL))
        return nobody;
    if (!g_ascii_string_to_unsigned(words[4], 10, 0, UINT64_MAX, &identity.authority_version, NULL))
        return nobody;
    return identity;
}
