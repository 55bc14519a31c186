#include "model/secrets.h"
#include "base/message.h"
#include "model/json_internal.h"
#include "model/spec.h"
#include <glib.h>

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
    a->secrets = b->secrets;
    a->n_secrets = b->n_secrets;
    b->secrets = entries;
    b->n_secrets = count;
}

/* Sealing is deterministic, so this needs no key. */
static bool has_same_value(const Brood__Secret *a, const Brood__Secret *b)
{
    return g_strcmp0(a->sealed_with, b->sealed_with) == 0 && a->value.len == b->value.len &&
           (a->value.len == 0 || memcmp(a->value.data, b->value.data, a->value.len) == 0);
}

/* False: there is nothing to keep. */
static bool merge_entry(Brood__SecretEntry *entry, const Brood__Secret *stored, uint64_t at_ms)
{
    if (stored != NULL && (!entry->value->has_value || has_same_value(entry->value, stored))) {
        message_free(entry->value);
        entry->value = message_copy(&stored->base);
    } else {
        /* Always later than before: the date is all that a diff can show. */
        MESSAGE_SET(entry->value, set_at, MAX(at_ms, stored != NULL ? stored->set_at + 1 : 0));
    }
    return entry->value->has_value;
}

static void add_unmentioned(Brood__ChildSpec *spec, const Brood__ChildSpec *stored)
{
    size_t most = spec->n_secrets + stored->n_secrets;
    spec->secrets = g_renew(Brood__SecretEntry *, spec->secrets, most);
    for (size_t i = 0; i < stored->n_secrets; i++)
        if (secrets_find(spec, stored->secrets[i]->key) == NULL)
            spec->secrets[spec->n_secrets++] = message_copy(&stored->secrets[i]->base);
    json_sort_entries((ProtobufCMessage **)spec->secrets, spec->n_secrets);
}

static void drop_removed(Brood__ChildSpec *spec)
{
    size_t kept = 0;
    for (size_t i = 0; i < spec->n_secrets; i++)
        if (spec->secrets[i]->value->set) spec->secrets[kept++] = spec->secrets[i];
        else message_free(spec->secrets[i]);
    spec->n_secrets = kept;
}

bool secrets_merge(Brood__ChildSpec *spec, const Brood__ChildSpec *stored, uint64_t at_ms,
                   struct fault *fault)
{
    struct json_path path = json_path_start("/secrets");
    if (stored != NULL) add_unmentioned(spec, stored);
    drop_removed(spec);
    for (size_t i = 0; i < spec->n_secrets; i++) {
        Brood__SecretEntry *entry = spec->secrets[i];
        if (merge_entry(entry, secrets_find(stored, entry->key), at_ms)) continue;
        return json_path_refuse_key(&path, entry->key, fault,
                                    "'%s' has no secret '%.64s' to keep: give its value",
                                    spec->name, entry->key);
    }
    return spec_check_secrets(spec, fault);
}

Brood__ChildSpec **secrets_specs_of(const Brood__Command *command, size_t *count)
{
    switch (command->kind_case) {
    case BROOD__COMMAND__KIND_PUT_CHILD: *count = 1; return &command->put_child->spec;
    case BROOD__COMMAND__KIND_APPLY_MANIFEST:
        *count = command->apply_manifest->n_children;
        return command->apply_manifest->children;
    default: *count = 0; return NULL;
    }
}
