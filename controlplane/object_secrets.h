/* object_secrets.h — the secrets in the object store's settings: the key that encrypts all objects,
 * and the secret of a bucket. They are sealed with the secrets key; with `keys` NULL, they are
 * plain. Any thread. */
#ifndef BROOD_CONTROLPLANE_OBJECT_SECRETS_H
#define BROOD_CONTROLPLANE_OBJECT_SECRETS_H

#include "lib/model/auth/secret_sealing.h"
#include "lib/model/schema/storage.pb-c.h"
#include <glib.h>

/* A new random object key, for message_free. NULL if the kernel has no random bytes. */
Brood__SecretEntry *object_secret_new_key(const struct secret_keys *keys);
/* For message_free. */
Brood__SecretEntry *object_secret_for_bucket(const char *secret, const struct secret_keys *keys);
/* The plain value of either, for g_free. NULL with an error that names the missing key. */
char *object_secret_open(const Brood__SecretEntry *entry, const struct secret_keys *keys,
                         GError **error);

#endif
