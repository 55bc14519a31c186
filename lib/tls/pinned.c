#include "lib/tls/pinned.h"
#include "lib/tls/verify.h"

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

gnutls_session_t tls_pinned_session_new(int fd, const char *key,
                                        gnutls_certificate_credentials_t credentials,
                                        gnutls_priority_t priority)
{
    gnutls_session_t session = NULL;
    int code = gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL);
    if (code == 0 && priority != NULL) code = gnutls_priority_set(session, priority);
    else if (code == 0) code = gnutls_set_default_priority(session);
    if (code == 0) code = gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials);
    if (code != 0) g_error("cannot set up a TLS session: %s", gnutls_strerror(code));
    gnutls_session_set_ptr(session, (void *)key);
    gnutls_session_set_verify_function(session, verify_pinned_key);
    gnutls_transport_set_int(session, fd);
    return session;
}
