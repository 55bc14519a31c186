#include "lib/model/auth/secret_sealing.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <gnutls/crypto.h>
#include <stdatomic.h>
#include <string.h>

#define LINE_SIZE_MIN 32
#define ID_SIZE 8

struct key {
    uint8_t bytes[64]; /* SIV takes two AES keys */
    char id[ID_SIZE + 1];
    const char *line;
};

struct secret_keys {
    /* Replaced versions are kept, so that readers need no lock. */
    struct secret_keys *_Atomic successor;
    char *text;
    char **lines;
    size_t count;
    struct key keys[];
};

static const struct secret_keys *latest(const struct secret_keys *keys)
{
    while (keys->successor != NULL)
        keys = keys->successor;
    return keys;
}

/* SIV derives its IV from the message. With a fixed nonce it reveals equality, and nothing else. */
static const uint8_t nonce[16];

/* A handle is not thread-safe, so each use creates one. */
static bool cipher_open(const struct key *key, gnutls_aead_cipher_hd_t *cipher)
{
    const gnutls_datum_t bytes = {(uint8_t *)key->bytes, sizeof key->bytes};
    return gnutls_aead_cipher_init(cipher, GNUTLS_CIPHER_AES_256_SIV, &bytes) == 0;
}

static bool add_key(struct secret_keys *keys, const char *line, size_t number, struct fault *fault)
{
    if (strlen(line) < LINE_SIZE_MIN) {
        return fault_set(fault, FAULT_INVALID, "",
                         "line %zu is too short: a key requires at least %d random characters",
                         number, LINE_SIZE_MIN);
    }
    for (size_t i = 0; i < keys->count; i++)
        if (strcmp(keys->keys[i].line, line) == 0) return true;
    if (keys->count == LIMIT_SECRET_KEYS)
        return fault_set(fault, FAULT_INVALID, "", "the file exceeds the limit of %d keys",
                         LIMIT_SECRET_KEYS);
    struct key *key = &keys->keys[keys->count++];
    key->line = line;
    if (gnutls_hash_fast(GNUTLS_DIG_SHA512, line, strlen(line), key->bytes) != 0)
        return fault_set(fault, FAULT_UNSUPPORTED, "",
                         "the installed GnuTLS does not support SHA-512");
    gnutls_aead_cipher_hd_t cipher;
    if (!cipher_open(key, &cipher))
        return fault_set(fault, FAULT_UNSUPPORTED, "",
                         "the installed GnuTLS does not support AES-256-SIV");
    gnutls_aead_cipher_deinit(cipher);
    g_autofree char *digest =
        g_compute_checksum_for_data(G_CHECKSUM_SHA256, key->bytes, sizeof key->bytes);
    g_strlcpy(key->id, digest, sizeof key->id);
    return true;
}

static bool add_keys(struct secret_keys *keys, struct fault *fault)
{
    for (size_t i = 0; keys->lines[i] != NULL; i++) {
        const char *line = g_strstrip(keys->lines[i]);
        if (line[0] == '\0' || line[0] == '#') continue;
        if (!add_key(keys, line, i + 1, fault)) return false;
    }
    if (keys->count > 0) return true;
    return fault_set(fault, FAULT_INVALID, "", "the file contains no key");
}

struct secret_keys *secret_keys_new(const char *text, struct fault *fault)
{
    char **lines = g_strsplit(text, "\n", -1);
    size_t capacity = MIN(g_strv_length(lines), LIMIT_SECRET_KEYS);
    struct secret_keys *keys = g_malloc0(sizeof *keys + capacity * sizeof(struct key));
    keys->text = g_strchomp(g_strdup(text));
    keys->lines = lines;
    if (add_keys(keys, fault)) return keys;
    secret_keys_free(keys);
    return NULL;
}

void secret_keys_free(struct secret_keys *keys)
{
    while (keys != NULL) {
        struct secret_keys *successor = keys->successor;
        g_strfreev(keys->lines);
        g_free(keys->text);
        g_free(keys);
        keys = successor;
    }
}

void secret_keys_replace(struct secret_keys *keys, struct secret_keys *next)
{
    while (keys->successor != NULL)
        keys = keys->successor;
    keys->successor = next;
}

const char *secret_keys_text(const struct secret_keys *keys)
{
    return latest(keys)->text;
}

const char *secret_keys_line(const struct secret_keys *keys, const char *id)
{
    keys = latest(keys);
    for (size_t i = 0; i < keys->count; i++)
        if (g_strcmp0(keys->keys[i].id, id) == 0) return keys->keys[i].line;
    return NULL;
}

/* This is HKDF-Extract (RFC 5869). */
char *secret_keys_derive(const struct secret_keys *keys, const char *salt)
{
    const char *line = keys != NULL ? secret_keys_line(keys, latest(keys)->keys[0].id) : NULL;
    return g_compute_hmac_for_string(G_CHECKSUM_SHA256, (const guchar *)salt, strlen(salt),
                                     line != NULL ? line : "", -1);
}

char **secret_keys_ids(const struct secret_keys *keys)
{
    if (keys != NULL) keys = latest(keys);
    size_t count = keys != NULL ? keys->count : 0;
    char **ids = g_new0(char *, count + 1);
    for (size_t i = 0; i < count; i++)
        ids[i] = g_strdup(keys->keys[i].id);
    return ids;
}

/* The secret's name is authenticated, so a value cannot be moved to another name. */
static void seal_entry(const struct key *key, Brood__SecretEntry *entry)
{
    Brood__Secret *secret = entry->value;
    const char *name = secret_name(entry);
    g_autofree char *plain = secret_text(secret);
    size_t size = strlen(plain) + SECRET_TAG_BYTES;
    uint8_t *sealed = g_malloc(size);
    gnutls_aead_cipher_hd_t cipher;
    /* add_key has verified that the cipher is supported. */
    if (!cipher_open(key, &cipher)) g_error("cannot seal a secret: out of memory");
    int code = gnutls_aead_cipher_encrypt(cipher, nonce, sizeof nonce, name, strlen(name),
                                          SECRET_TAG_BYTES, plain, strlen(plain), sealed, &size);
    if (code != 0) g_error("cannot seal a secret: %s", gnutls_strerror(code));
    gnutls_aead_cipher_deinit(cipher);
    secret_set_value(secret, sealed, size);
    secret->sealed_with = g_strdup(key->id);
}

void secret_keys_seal(const struct secret_keys *keys, Brood__ChildSpec *spec)
{
    if (keys != NULL) keys = latest(keys);
    for (size_t i = 0; keys != NULL && i < spec->n_secrets; i++)
        if (secret_is_plain(spec->secrets[i]->value)) seal_entry(&keys->keys[0], spec->secrets[i]);
}

static bool open_entry(const struct key *key, Brood__SecretEntry *entry)
{
    Brood__Secret *secret = entry->value;
    const char *name = secret_name(entry);
    size_t size = secret->value.len;
    gnutls_aead_cipher_hd_t cipher;
    if (strcmp(secret->sealed_with, key->id) != 0 || size < SECRET_TAG_BYTES) return false;
    if (!cipher_open(key, &cipher)) return false;
    g_autofree uint8_t *plain = g_malloc(size);
    int code = gnutls_aead_cipher_decrypt(cipher, nonce, sizeof nonce, name, strlen(name),
                                          SECRET_TAG_BYTES, secret->value.data, secret->value.len,
                                          plain, &size);
    gnutls_aead_cipher_deinit(cipher);
    if (code != 0) return false;
    secret_set_value(secret, g_steal_pointer(&plain), secret_size(secret));
    g_clear_pointer(&secret->sealed_with, g_free);
    return true;
}

bool secret_keys_open_entry(const struct secret_keys *keys, Brood__SecretEntry *entry)
{
    if (keys != NULL) keys = latest(keys);
    bool opened = entry->value->sealed_with == NULL;
    for (size_t i = 0; !opened && keys != NULL && i < keys->count; i++)
        opened = open_entry(&keys->keys[i], entry);
    return opened;
}

void secret_keys_open(const struct secret_keys *keys, Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_secrets; i++)
        if (!secret_keys_open_entry(keys, spec->secrets[i]))
            secret_set_value(spec->secrets[i]->value, NULL, 0);
}

bool secret_keys_reseal(const struct secret_keys *keys, Brood__SecretEntry *entry)
{
    if (!entry->value->has_value) return false;
    if (!secret_keys_open_entry(keys, entry)) return false;
    seal_entry(&latest(keys)->keys[0], entry);
    return true;
}
