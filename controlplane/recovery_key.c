#include "controlplane/recovery_key.h"
#include "lib/base/error.h"
#include "lib/base/hex.h"
#include "lib/base/random.h"
#include <sodium.h>
#include <string.h>

#define PREFIX "brood_recovery_" /* lets scanners find a leaked key */

static_assert(crypto_box_SEEDBYTES == RANDOM_SECRET_BYTES);

struct pair {
    uint8_t public_key[crypto_box_PUBLICKEYBYTES];
    uint8_t private_key[crypto_box_SECRETKEYBYTES];
};

static bool decode_hex(const char *text, uint8_t *bytes, size_t size)
{
    return strlen(text) == 2 * size &&
           sodium_hex2bin(bytes, size, text, 2 * size, NULL, NULL, NULL) == 0;
}

static bool derive_pair(const char *key, struct pair *pair, GError **error)
{
    uint8_t seed[crypto_box_SEEDBYTES];
    if (sodium_init() < 0) return error_set(error, ERROR_FAILED, "cannot initialise libsodium");
    if (!g_str_has_prefix(key, PREFIX) || !decode_hex(key + strlen(PREFIX), seed, sizeof seed))
        return error_set(error, ERROR_INVALID,
                         "it is not a recovery key, which is '" PREFIX
                         "' and 64 hexadecimal digits");
    crypto_box_seed_keypair(pair->public_key, pair->private_key, seed);
    return true;
}

char *recovery_key_new(GError **error)
{
    g_autofree char *seed = random_key_new(error);
    return seed != NULL ? g_strconcat(PREFIX, seed, NULL) : NULL;
}

char *recovery_key_public(const char *key, GError **error)
{
    struct pair pair = {0};
    if (!derive_pair(key, &pair, error)) return NULL;
    return hex_encode(g_malloc(2 * sizeof pair.public_key + 1), pair.public_key,
                      sizeof pair.public_key);
}

GBytes *recovery_key_wrap(const char *public_key, const struct secret_keys *keys)
{
    uint8_t recipient[crypto_box_PUBLICKEYBYTES];
    if (public_key == NULL || keys == NULL || sodium_init() < 0) return NULL;
    if (!decode_hex(public_key, recipient, sizeof recipient)) return NULL;
    const char *text = secret_keys_text(keys);
    size_t size = strlen(text) + crypto_box_SEALBYTES;
    g_autofree uint8_t *box = g_malloc(size);
    if (crypto_box_seal(box, (const uint8_t *)text, strlen(text), recipient) != 0) return NULL;
    return g_bytes_new_take(g_steal_pointer(&box), size);
}

static bool check_recipient(const char *key, const Brood__SnapshotDescription *snapshot,
                            GError **error)
{
    g_autofree char *public_key = recovery_key_public(key, error);
    if (public_key == NULL) return false;
    if (snapshot->recovery_public_key == NULL)
        return error_set(error, ERROR_INVALID,
                         "the cluster had no recovery key when the snapshot was saved");
    if (strcmp(public_key, snapshot->recovery_public_key) == 0) return true;
    return error_set(error, ERROR_INVALID,
                     "it is the key %.8s, but the snapshot needs the key %.8s", public_key,
                     snapshot->recovery_public_key);
}

struct secret_keys *recovery_key_unwrap(const char *key, const Brood__SnapshotDescription *snapshot,
                                        GError **error)
{
    struct pair pair = {0};
    if (!check_recipient(key, snapshot, error) || !derive_pair(key, &pair, error)) return NULL;
    const ProtobufCBinaryData box = snapshot->wrapped_keys;
    g_autofree char *text = g_malloc0(box.len + 1);
    struct secret_keys *keys = NULL;
    if (box.len > crypto_box_SEALBYTES &&
        crypto_box_seal_open((uint8_t *)text, box.data, box.len, pair.public_key,
                             pair.private_key) == 0)
        keys = secret_keys_new(text, &(struct fault){0});
    if (keys == NULL)
        error_set(error, ERROR_DAMAGED, "the secrets keys in the snapshot cannot be decrypted");
    return keys;
}
