#include "lib/model/auth/secrets.h"
#include "lib/base/message.h"
#include <glib.h>
#include <string.h>

const char *secret_name(const Brood__SecretEntry *entry)
{
    return entry->value->name != NULL ? entry->value->name : entry->key;
}

bool secret_has_same_value(const Brood__Secret *a, const Brood__Secret *b)
{
    return g_strcmp0(a->sealed_with, b->sealed_with) == 0 && a->value.len == b->value.len &&
           (a->value.len == 0 || memcmp(a->value.data, b->value.data, a->value.len) == 0);
}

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

void secret_copy_value(Brood__Secret *to, const Brood__Secret *from)
{
    secret_set_value(to, g_memdup2(from->value.data, from->value.len), from->value.len);
    to->has_value = from->has_value; /* it may be empty */
    string_set(&to->sealed_with, from->sealed_with);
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

void secrets_keep_names(Brood__ChildSpec *spec)
{
    size_t kept = 0;
    EACH_REPEATED (Brood__SecretEntry, entry, spec, secrets) {
        if (!entry->value->set) {
            message_free(entry);
            continue;
        }
        Brood__Secret *name = message_new(&brood__secret__descriptor);
        if (strcmp(secret_name(entry), entry->key) != 0) name->name = g_strdup(secret_name(entry));
        message_free(entry->value);
        entry->value = name;
        spec->secrets[kept++] = entry;
    }
    spec->n_secrets = kept;
}

void secrets_add_unmentioned(Brood__ChildSpec *spec, const Brood__ChildSpec *source)
{
    spec->secrets =
        g_renew(Brood__SecretEntry *, spec->secrets, spec->n_secrets + source->n_secrets);
    EACH_REPEATED (const Brood__SecretEntry, entry, source, secrets)
        if (secrets_find(spec, entry->key) == NULL)
            spec->secrets[spec->n_secrets++] = message_copy(&entry->base);
    message_sort_entries(spec->secrets, spec->n_secrets);
}

bool secrets_any_plain(Brood__ChildSpec *const *specs, size_t count)
{
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < specs[i]->n_secrets; k++)
            if (secret_is_plain(specs[i]->secrets[k]->value)) return true;
    return false;
}
