#include "controlplane/peers/peer_tls.h"
#include "lib/base/decimal.h"
#include "lib/tls/verify.h"
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <string.h>

struct peer_tls {
    struct tls_credentials *credentials; /* GnuTLS's session borrows from it */
    gnutls_session_t session;
    enum peer_role role;
    uint8_t received[PEER_TLS_CHUNK];
    size_t from, to; /* the unread part of `received` */
    bool heard;      /* any bytes have been received */
    GByteArray *out;
    struct peer_tls_end end;
};

/* ---- bytes from and to GnuTLS */

static ssize_t pull(gnutls_transport_ptr_t data, void *bytes, size_t size)
{
    struct peer_tls *tls = data;
    size_t count = MIN(size, tls->to - tls->from);
    if (count == 0) {
        gnutls_transport_set_errno(tls->session, EAGAIN);
        return -1;
    }
    memcpy(bytes, tls->received + tls->from, count);
    tls->from += count;
    return (ssize_t)count;
}

static ssize_t push(gnutls_transport_ptr_t data, const void *bytes, size_t size)
{
    struct peer_tls *tls = data;
    g_byte_array_append(tls->out, bytes, (guint)size);
    return (ssize_t)size;
}

static int pull_timeout(gnutls_transport_ptr_t data, unsigned wait_ms)
{
    const struct peer_tls *tls = data;
    (void)wait_ms;
    return tls->to > tls->from;
}

uint8_t *peer_tls_capacity(struct peer_tls *tls)
{
    g_assert(tls->from == tls->to);
    tls->from = tls->to = 0;
    return tls->received;
}

void peer_tls_received(struct peer_tls *tls, size_t size)
{
    g_assert(size <= sizeof tls->received);
    tls->to = size;
    if (!tls->heard) tls->end.plain = peer_message_begins(tls->received, size);
    tls->heard = true;
}

GByteArray *peer_tls_take_output(struct peer_tls *tls)
{
    if (tls->out->len == 0) return NULL;
    GByteArray *out = tls->out;
    tls->out = g_byte_array_new();
    return out;
}

/* ---- a session */

static bool certificate_is_of(gnutls_x509_crt_t certificate, uint64_t id)
{
    char name[DECIMAL_SIZE];
    decimal_put(name, id);
    return tls_certificate_is_for(certificate, TLS_SERVER, name);
}

/* `faults` is the result of a verification. */
static enum peer_refusal certificate_refusal(unsigned faults)
{
    if ((faults & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0)
        return PEER_REFUSED_EXPIRED;
    if ((faults & GNUTLS_CERT_PURPOSE_MISMATCH) != 0) return PEER_REFUSED_PURPOSE;
    if ((faults & GNUTLS_CERT_SIGNER_NOT_FOUND) != 0) return PEER_REFUSED_AUTHORITY;
    return faults != 0 ? PEER_REFUSED_TLS : PEER_ACCEPTED;
}

struct peer_tls *peer_tls_new(struct tls_credentials *credentials, enum peer_role role)
{
    struct peer_tls *tls = g_new0(struct peer_tls, 1);
    unsigned flags = GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS |
                     (role == PEER_ACCEPTOR ? GNUTLS_SERVER : GNUTLS_CLIENT);
    tls->credentials = tls_credentials_ref(credentials);
    tls->role = role;
    tls->out = g_byte_array_new();
    int code = gnutls_init(&tls->session, flags);
    if (code == 0) code = gnutls_priority_set(tls->session, credentials->priority);
    if (code == 0)
        code = gnutls_credentials_set(tls->session, GNUTLS_CRD_CERTIFICATE, credentials->loaded);
    if (code != 0) g_error("cannot create a TLS session: %s", gnutls_strerror(code));
    if (role == PEER_ACCEPTOR) {
        gnutls_certificate_server_set_request(tls->session, GNUTLS_CERT_REQUIRE);
        /* Given the list of trusted authorities, a peer with another one would send no certificate,
         * and neither side could say why. */
        gnutls_certificate_send_x509_rdn_sequence(tls->session, 1);
    }
    gnutls_transport_set_ptr(tls->session, tls);
    gnutls_transport_set_pull_function(tls->session, pull);
    gnutls_transport_set_push_function(tls->session, push);
    gnutls_transport_set_pull_timeout_function(tls->session, pull_timeout);
    gnutls_handshake_set_timeout(tls->session, 0); /* the connection has a deadline of its own */
    return tls;
}

void peer_tls_free(struct peer_tls *tls)
{
    if (tls == NULL) return;
    gnutls_deinit(tls->session);
    tls_credentials_unref(tls->credentials);
    g_byte_array_unref(tls->out);
    g_free(tls);
}

/* Refusals that TLS has an alert for. */
static const struct {
    enum peer_refusal refusal;
    gnutls_alert_description_t alert;
} alerts[] = {{PEER_REFUSED_AUTHORITY, GNUTLS_A_UNKNOWN_CA},
              {PEER_REFUSED_EXPIRED, GNUTLS_A_CERTIFICATE_EXPIRED},
              {PEER_REFUSED_PURPOSE, GNUTLS_A_UNSUPPORTED_CERTIFICATE},
              {PEER_REFUSED_NAME, GNUTLS_A_ACCESS_DENIED}};

static enum peer_tls_status failed(struct peer_tls *tls, int code)
{
    struct peer_tls_end *end = &tls->end;
    end->refusal = end->plain ? PEER_REFUSED_TLS_MODE : PEER_REFUSED_TLS;
    if (code != GNUTLS_E_FATAL_ALERT_RECEIVED) {
        if (!end->plain) g_strlcpy(end->detail, gnutls_strerror(code), sizeof end->detail);
        return PEER_TLS_FAILED;
    }
    gnutls_alert_description_t alert = gnutls_alert_get(tls->session);
    const char *name = gnutls_alert_get_name(alert);
    end->by_peer = true;
    for (size_t i = 0; i < G_N_ELEMENTS(alerts); i++)
        if (alerts[i].alert == alert) end->refusal = alerts[i].refusal;
    if (end->refusal == PEER_REFUSED_TLS && name != NULL)
        g_strlcpy(end->detail, name, sizeof end->detail);
    return PEER_TLS_FAILED;
}

void peer_tls_refuse(struct peer_tls *tls, enum peer_refusal refusal)
{
    gnutls_alert_description_t alert = GNUTLS_A_BAD_CERTIFICATE;
    tls->end.refusal = refusal;
    for (size_t i = 0; i < G_N_ELEMENTS(alerts); i++)
        if (alerts[i].refusal == refusal) alert = alerts[i].alert;
    gnutls_alert_send(tls->session, GNUTLS_AL_FATAL, alert);
}

static enum peer_tls_status verify(struct peer_tls *tls)
{
    bool acceptor = tls->role == PEER_ACCEPTOR;
    const char *purpose = acceptor ? GNUTLS_KP_TLS_WWW_CLIENT : GNUTLS_KP_TLS_WWW_SERVER;
    gnutls_typed_vdata_st wanted = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
                                    .data = (unsigned char *)purpose};
    gnutls_datum_t text = {NULL, 0};
    unsigned faults = 0;
    int code = gnutls_certificate_verify_peers(tls->session, &wanted, 1, &faults);
    if (code < 0) return failed(tls, code);
    if (faults == 0) return PEER_TLS_DONE;
    peer_tls_refuse(tls, certificate_refusal(faults));
    if (tls->end.refusal == PEER_REFUSED_EXPIRED) {
        unsigned count = 0;
        const gnutls_datum_t *chain = gnutls_certificate_get_peers(tls->session, &count);
        g_autofree char *period =
            tls_describe_period(tls->credentials->loaded, chain, count, GNUTLS_X509_FMT_DER);
        if (period != NULL) g_strlcpy(tls->end.detail, period, sizeof tls->end.detail);
    }
    if (tls->end.refusal == PEER_REFUSED_TLS &&
        gnutls_certificate_verification_status_print(faults, GNUTLS_CRT_X509, &text, 0) == 0) {
        g_strlcpy(tls->end.detail, (const char *)text.data, sizeof tls->end.detail);
        gnutls_free(text.data);
    }
    return PEER_TLS_FAILED;
}

enum peer_tls_status peer_tls_handshake(struct peer_tls *tls)
{
    int code;
    do {
        code = gnutls_handshake(tls->session);
    } while (code == GNUTLS_E_INTERRUPTED || code == GNUTLS_E_WARNING_ALERT_RECEIVED ||
             (code == GNUTLS_E_AGAIN && tls->from < tls->to));
    if (code == GNUTLS_E_AGAIN) return PEER_TLS_MORE;
    if (code == 0) return verify(tls);
    if (code != GNUTLS_E_FATAL_ALERT_RECEIVED) gnutls_alert_send_appropriate(tls->session, code);
    return failed(tls, code);
}

enum peer_tls_status peer_tls_read(struct peer_tls *tls, uint8_t *bytes, size_t size_max,
                                   size_t *size)
{
    ssize_t code;
    do {
        code = gnutls_record_recv(tls->session, bytes, size_max);
        /* It also says AGAIN when it has dealt with a message of TLS's own. */
    } while (code == GNUTLS_E_INTERRUPTED || (code == GNUTLS_E_AGAIN && tls->from < tls->to));
    if (code == GNUTLS_E_AGAIN) return PEER_TLS_MORE;
    if (code == 0 || code == GNUTLS_E_PREMATURE_TERMINATION) return PEER_TLS_END;
    if (code < 0) return failed(tls, (int)code); /* a new handshake is refused too */
    *size = (size_t)code;
    return PEER_TLS_DONE;
}

bool peer_tls_write(struct peer_tls *tls, const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        ssize_t code = gnutls_record_send(tls->session, bytes, size);
        if (code == GNUTLS_E_INTERRUPTED) continue;
        if (code < 0) {
            failed(tls, (int)code);
            return false;
        }
        bytes += code;
        size -= (size_t)code;
    }
    return true;
}

bool peer_tls_is_of(const struct peer_tls *tls, uint64_t id)
{
    unsigned count = 0;
    gnutls_x509_crt_t certificate;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(tls->session, &count);
    if (chain == NULL || count == 0) return false;
    if (gnutls_x509_crt_init(&certificate) != 0) return false;
    bool matches = gnutls_x509_crt_import(certificate, &chain[0], GNUTLS_X509_FMT_DER) == 0;
    if (matches) matches = certificate_is_of(certificate, id);
    gnutls_x509_crt_deinit(certificate);
    return matches;
}

/* A rotation first prepends the new CA to the bundle, and later removes the previous one. */
bool peer_tls_is_outdated(const struct peer_tls *tls, const struct tls_credentials *current)
{
    return current->identity.authority_version != 0 &&
           strstr((const char *)current->authority.pem.data,
                  (const char *)tls->credentials->authority.pem.data) == NULL;
}

const struct peer_tls_end *peer_tls_end(const struct peer_tls *tls)
{
    return &tls->end;
}
