#include "lib/model/auth/session_cookie.h"

#include <glib.h>
#include <gnutls/crypto.h>
#include <string.h>

#define TAG_BYTES 16

/* A key encrypts only one message, so the nonce need not vary. */
static const uint8_t nonce[12];

static bool cipher_open(const char *key, gnutls_aead_cipher_hd_t *cipher)
{
    uint8_t digest[32];
    const gnutls_datum_t bytes = {digest, sizeof digest};
    if (gnutls_hash_fast(GNUTLS_DIG_SHA256, key, strlen(key), digest) != 0) return false;
    return gnutls_aead_cipher_init(cipher, GNUTLS_CIPHER_AES_256_GCM, &bytes) == 0;
}

char *session_cookie_name(const char *key)
{
    /* Not SHA-256, which would be the beginning of the cipher's key. */
    g_autofree char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA512, key, -1);
    return g_strdup_printf("__Host-brood-%.8s", digest);
}

static char *encrypt_text(const char *key, const char *text)
{
    size_t size = strlen(text) + TAG_BYTES;
    gnutls_aead_cipher_hd_t cipher;
    if (!cipher_open(key, &cipher)) return NULL;
    g_autofree uint8_t *sealed = g_malloc(size);
    int code = gnutls_aead_cipher_encrypt(cipher, nonce, sizeof nonce, NULL, 0, TAG_BYTES, text,
                                          strlen(text), sealed, &size);
    gnutls_aead_cipher_deinit(cipher);
    return code == 0 ? g_base64_encode(sealed, size) : NULL;
}

static char *decrypt_text(const char *key, const char *value)
{
    gsize sealed_size = 0;
    g_autofree uint8_t *sealed = g_base64_decode(value, &sealed_size);
    gnutls_aead_cipher_hd_t cipher;
    if (sealed_size < TAG_BYTES) return NULL;
    if (!cipher_open(key, &cipher)) return NULL;
    size_t size = sealed_size;
    g_autofree char *text = g_malloc(size);
    int code = gnutls_aead_cipher_decrypt(cipher, nonce, sizeof nonce, NULL, 0, TAG_BYTES, sealed,
                                          sealed_size, text, &size);
    gnutls_aead_cipher_deinit(cipher);
    return code == 0 ? g_strndup(text, size) : NULL;
}

char *session_cookie_seal(const char *key, const char *text, uint64_t expires_ms)
{
    g_autofree char *content = g_strdup_printf("%" G_GUINT64_FORMAT " %s", expires_ms, text);
    return encrypt_text(key, content);
}

char *session_cookie_open(const char *key, const char *header, uint64_t *expires_ms)
{
    g_autofree char *name = session_cookie_name(key);
    g_autofree char *prefix = g_strconcat(name, "=", NULL);
    /* Browsers allow no semicolon in a cookie, not even between quotation marks. */
    g_auto(GStrv) cookies = g_strsplit(header, ";", -1);
    for (size_t i = 0; cookies[i] != NULL; i++) {
        const char *cookie = g_strstrip(cookies[i]);
        if (!g_str_has_prefix(cookie, prefix)) continue;
        g_autofree char *content = decrypt_text(key, cookie + strlen(prefix));
        const char *space = content != NULL ? strchr(content, ' ') : NULL;
        if (space == NULL) continue;
        *expires_ms = g_ascii_strtoull(content, NULL, 10);
        return g_strdup(space + 1);
    }
    return NULL;
}
