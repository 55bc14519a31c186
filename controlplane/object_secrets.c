#include "controlplane/object_secrets.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/base/random.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/store/object_settings.h"
#include <string.h>

static Brood__SecretEntry *seal(const char *name, const char *value, const struct secret_keys *keys)
{
    Brood__SecretEntry *entry = message_new(&brood__secret_entry__descriptor);
    entry->key = g_strdup(name);
    entry->value = message_new(&brood__secret__descriptor);
    secret_set_value(entry->value, g_strdup(value), strlen(value));
    if (keys != NULL) secret_keys_reseal(keys, entry);
    return entry;
}

Brood__SecretEntry *object_secret_new_key(const struct secret_keys *keys)
{
    g_autofree char *key = random_key_new(NULL);
    return key != NULL ? seal(OBJECT_KEY_NAME, key, keys) : NULL;
}

Brood__SecretEntry *object_secret_for_bucket(const char *secret, const struct secret_keys *keys)
{
    return seal(BUCKET_SECRET_NAME, secret, keys);
}

char *object_secret_open(const Brood__SecretEntry *entry, const struct secret_keys *keys,
                         GError **error)
{
    message_autofree Brood__SecretEntry *copy = message_copy(&entry->base);
    if (secret_keys_open_entry(keys, copy)) return secret_text(copy->value);
    error_set(error, ERROR_FAILED,
              "cannot decrypt saved files: the server's --secrets-key-file must contain the key %s",
              entry->value->sealed_with);
    return NULL;
}
