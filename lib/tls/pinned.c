#include "lib/tls/pinned.h"
#include "lib/tls/verify.h"
#include <string.h>

#define SESSION_FLAGS (GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL)
/* The key comes from a session with forward secrecy, so it needs no key exchange of its own. */
#define SHARED_KEY_PRIORITY                                                                        \
    "NORMAL:-VERS-ALL:+VERS-TLS1.3:-KX-ALL:+PSK:-CIPHER-ALL:+AES-128-GCM:+CHACHA20-POLY1305"
#define SHARED_KEY_IDENTITY "brood"

struct tls_shared_key {
    gnutls_datum_t secret;
    gnutls_psk_client_credentials_t client; /* one of these two is NULL */
    gnutls_psk_server_credentials_t server;
};

static void check_setup(int code)
{
    if (code != 0) g_error("cannot set up a TLS session: %s", gnutls_strerror(code));
}

static int verify_pinned_key(gnutls_session_t session)
{
    unsigned count = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &count);
    g_auto(gnutls_x509_crt_t) certificate = NULL;
    unsigned char digest[32];
    size_t size = sizeof digest;
    if (chain == NULL || count == 0) return GNUTLS_E_CERTIFICATE_ERROR;
    if (gnutls_x509_crt_init(&certificate) < 0) return GNUTLS_E_CERTIFICATE_ERROR;
    if (gnutls_x509_crt_import(certificate, &chain[0], GNUTLS_X509_FMT_DER) < 0)
        return GNUTLS_E_CERTIFICATE_ERROR;
    if (gnutls_x509_crt_get_key_id(certificate, GNUTLS_KEYID_USE_SHA256, digest, &size) < 0)
        return GNUTLS_E_CERTIFICATE_ERROR;
    g_autofree char *key = g_base64_encode(digest, size);
    return g_strcmp0(key, gnutls_session_get_ptr(session)) == 0 ? 0 : GNUTLS_E_CERTIFICATE_ERROR;
}

/* GnuTLS needs credentials even for a client that has no certificate. */
static gnutls_certificate_credentials_t empty_credentials(void)
{
    static gnutls_certificate_credentials_t empty;
    static gsize is_allocated;
    if (g_once_init_enter(&is_allocated)) {
        check_setup(gnutls_certificate_allocate_credentials(&empty));
        g_once_init_leave(&is_allocated, true);
    }
    return empty;
}

gnutls_session_t tls_pinned_session_new(int fd, const char *key,
                                        const struct tls_credentials *credentials)
{
    gnutls_session_t session = NULL;
    check_setup(gnutls_init(&session, GNUTLS_CLIENT | SESSION_FLAGS));
    if (credentials != NULL) check_setup(gnutls_priority_set(session, credentials->priority));
    else check_setup(gnutls_set_default_priority(session));
    check_setup(
        gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE,
                               credentials != NULL ? credentials->loaded : empty_credentials()));
    gnutls_session_set_ptr(session, (void *)key);
    gnutls_session_set_verify_function(session, verify_pinned_key);
    gnutls_transport_set_int(session, fd);
    return session;
}

/* ---------------------------------------------------------------- pre-shared keys */

struct tls_shared_key *tls_shared_key_new(const uint8_t *bytes, size_t size)
{
    struct tls_shared_key *key = g_new0(struct tls_shared_key, 1);
    key->secret = (gnutls_datum_t){g_memdup2(bytes, size), (unsigned)size};
    return key;
}

void tls_shared_key_free(struct tls_shared_key *key)
{
    if (key == NULL) return;
    if (key->client != NULL) gnutls_psk_free_client_credentials(key->client);
    if (key->server != NULL) gnutls_psk_free_server_credentials(key->server);
    gnutls_memset(key->secret.data, 0, key->secret.size);
    g_free(key->secret.data);
    g_free(key);
}

static int find_shared_key(gnutls_session_t session, const char *identity, gnutls_datum_t *found)
{
    const struct tls_shared_key *key = gnutls_session_get_ptr(session);
    (void)identity;
    *found = (gnutls_datum_t){gnutls_malloc(key->secret.size), key->secret.size};
    if (found->data == NULL) return -1;
    memcpy(found->data, key->secret.data, found->size);
    return 0;
}

gnutls_session_t tls_shared_key_session_new(int fd, unsigned role, struct tls_shared_key *key)
{
    gnutls_session_t session = NULL;
    check_setup(gnutls_init(&session, role | SESSION_FLAGS | GNUTLS_NO_TICKETS));
    check_setup(gnutls_priority_set_direct(session, SHARED_KEY_PRIORITY, NULL));
    if (role == GNUTLS_CLIENT) {
        check_setup(gnutls_psk_allocate_client_credentials(&key->client));
        check_setup(gnutls_psk_set_client_credentials(key->client, SHARED_KEY_IDENTITY,
                                                      &key->secret, GNUTLS_PSK_KEY_RAW));
        check_setup(gnutls_credentials_set(session, GNUTLS_CRD_PSK, key->client));
    } else {
        check_setup(gnutls_psk_allocate_server_credentials(&key->server));
        gnutls_psk_set_server_credentials_function(key->server, find_shared_key);
        check_setup(gnutls_credentials_set(session, GNUTLS_CRD_PSK, key->server));
    }
    gnutls_session_set_ptr(session, key);
    gnutls_transport_set_int(session, fd);
    return session;
}
