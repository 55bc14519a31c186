#include "lib/model/auth/secrets.h"
#include "lib/base/message.h"
#include <glib.h>
#include <string.h>

bool secret_is_plain(const Brood__Secret *secret)
{
    return secret->has_value && secret->sealed_with == NULL;
}

size_t secret_size(const Brood__Secret *secret)
{
    size_t size = secret->value.len;
    return secret->sealed_with == NULL ? size : size - MIN(size, SECRET_TAG_BYTES);
}

char *secret_text(const Brood__Secret *secret)
{
    g_assert(secret_is_plain(secret));
    if (secret->value.len == 0) return g_strdup("");
    return g_strndup((const char *)secret->value.data, secret->value.len);
}

void secret_set_value(Brood__Secret *secret, void *bytes, size_t size)
{
    g_free(secret->value.data);
    secret->has_value = bytes != NULL;
    secret->value = (ProtobufCBinaryData){.len = size, .data = bytes};
}

char *secret_digest(const Brood__SecretEntry *entry)
{
    const Brood__Secret *secret = entry->value;
    const char *key = secret->sealed_with != NULL ? secret->sealed_with : "";
    g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
    g_checksum_update(sum, (const guchar *)entry->key, (gssize)strlen(entry->key) + 1);
    g_checksum_update(sum, (const guchar *)key, (gssize)strlen(key) + 1);
    g_checksum_update(sum, secret->value.data, (gssize)secret->value.len);
    return g_strdup(g_checksum_get_string(sum));
}

const Brood__Secret *secrets_find(const Brood__ChildSpec *spec, const char *variable)
{
    for (size_t i = 0; spec != NULL && i < spec->n_secrets; i++)
        if (strcmp(spec->secrets[i]->key, variable) == 0) return spec->secrets[i]->value;
    return NULL;
}

const Brood__SecretEntry *secrets_find_missing(const Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_secrets; i++)
        if (!secret_is_plain(spec->secrets[i]->value)) return spec->secrets[i];
    return NULL;
}

void secrets_drop_values(Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_secrets; i++) {
        message_free(spec->secrets[i]->value);
        spec->secrets[i]->value = message_new(&brood__secret__descriptor);
    }
}

void secrets_swap(Brood__ChildSpec *a, Brood__ChildSpec *b)
{
    Brood__SecretEntry **entries = a->secrets;
    size_t count = a->n_secrets;
    MESSAGE_BORROW(a, secrets, b);
    b->secrets = entries;
    b->n_secrets = count;
}

bool secrets_any_plain(Brood__ChildSpec *const *specs, size_t count)
{
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < specs[i]->n_secrets; k++)
            if (secret_is_plain(specs[i]->secrets[k]->value)) return true;
    return false;
}
