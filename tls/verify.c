#include "tls/verify.h"
#include "base/error.h"
#include <arpa/inet.h>
#include <string.h>
#include <time.h>

#define NAMES_MAX 256
#define NAME_BYTES 256

/* ---- names */

/* A name with a zero byte in it must not pass for its beginning. */
static char *text_of_name(const char *bytes, size_t size)
{
    return g_ascii_strdown(bytes, memchr(bytes, '\0', size) == NULL ? (gssize)size : 0);
}

static char *text_of_address(const char *bytes, size_t size)
{
    char text[INET6_ADDRSTRLEN] = "";
    if (size == 4 || size == 16)
        inet_ntop(size == 4 ? AF_INET : AF_INET6, bytes, text, sizeof text);
    return g_strdup(text);
}

char **tls_certificate_names(gnutls_x509_crt_t certificate)
{
    GPtrArray *names = g_ptr_array_new();
    char bytes[NAME_BYTES];
    for (unsigned i = 0; i < NAMES_MAX; i++) {
        size_t size = sizeof bytes;
        int type = gnutls_x509_crt_get_subject_alt_name(certificate, i, bytes, &size, NULL);
        if (type == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE) break;
        if (type == GNUTLS_SAN_DNSNAME) g_ptr_array_add(names, text_of_name(bytes, size));
        if (type == GNUTLS_SAN_IPADDRESS) g_ptr_array_add(names, text_of_address(bytes, size));
    }
    size_t size = sizeof bytes;
    if (names->len == 0 && gnutls_x509_crt_get_dn_by_oid(certificate, GNUTLS_OID_X520_COMMON_NAME,
                                                         0, 0, bytes, &size) == 0) {
        g_ptr_array_add(names, text_of_name(bytes, size));
    }
    g_ptr_array_add(names, NULL);
    return (char **)g_ptr_array_free(names, FALSE);
}

static struct tls_identity identity_of(gnutls_x509_crt_t certificate)
{
    g_auto(GStrv) names = tls_certificate_names(certificate);
    struct tls_identity identity = tls_identity_of_names((const char *const *)names);
    identity.issued_s = gnutls_x509_crt_get_activation_time(certificate);
    identity.expires_s = gnutls_x509_crt_get_expiration_time(certificate);
    return identity;
}

bool tls_certificate_is_for(gnutls_x509_crt_t certificate, enum tls_role role, const char *name)
{
    g_auto(GStrv) names = tls_certificate_names(certificate);
    g_autofree char *wanted = tls_identity_dns_name(role, name);
    return tls_identity_of_names((const char *const *)names).role == role &&
           g_strv_contains((const char *const *)names, wanted);
}

/* ---- chains */

/* The first expiry among those of the chain and of the authorities above it. */
static int64_t find_expiry(gnutls_x509_trust_list_t authorities, gnutls_x509_crt_t *chain,
                           unsigned count)
{
    int64_t end = INT64_MAX;
    for (unsigned i = 0; i < count; i++)
        end = MIN(end, (int64_t)gnutls_x509_crt_get_expiration_time(chain[i]));
    gnutls_x509_crt_t last = chain[count - 1], above;
    for (int i = 0; i < TLS_CHAIN_MAX; i++) {
        if (gnutls_x509_trust_list_get_issuer(authorities, last, &above, 0) != 0) break;
        end = MIN(end, (int64_t)gnutls_x509_crt_get_expiration_time(above));
        if (gnutls_x509_crt_equals(above, last)) break;
        last = above; /* the list's own */
    }
    return end;
}

static char *text_of_time(int64_t time_s)
{
    g_autoptr(GDateTime) moment = g_date_time_new_from_unix_utc(time_s);
    return moment != NULL ? g_date_time_format(moment, "%F %R UTC") : g_strdup("?");
}

/* Shows the clock too: it is as often wrong as the certificate. */
static bool fail_by_time(gnutls_x509_trust_list_t authorities, gnutls_x509_crt_t *chain,
                         unsigned count, GError **error)
{
    g_autofree char *from = text_of_time(gnutls_x509_crt_get_activation_time(chain[0]));
    g_autofree char *to = text_of_time(find_expiry(authorities, chain, count));
    g_autofree char *now = text_of_time(time(NULL));
    return error_set(error, ERROR_FAILED,
                     "has a certificate, or an authority, that has expired or is not valid yet: "
                     "from %s to %s, and the clock here says %s",
                     from, to, now);
}

static bool verify_for(const char *purpose, gnutls_x509_trust_list_t authorities,
                       gnutls_x509_crt_t *chain, unsigned count, GError **error)
{
    gnutls_typed_vdata_st wanted = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
                                    .data = (unsigned char *)purpose};
    unsigned faults = 0;
    int code =
        gnutls_x509_trust_list_verify_crt2(authorities, chain, count, &wanted, 1, 0, &faults, NULL);
    if (code < 0)
        return error_set(error, ERROR_FAILED, "has a certificate that cannot be verified: %s",
                         gnutls_strerror(code));
    if ((faults & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0)
        return fail_by_time(authorities, chain, count, error);
    if ((faults & GNUTLS_CERT_PURPOSE_MISMATCH) != 0) {
        return error_set(
            error, ERROR_FAILED,
            "has a certificate for another purpose: all need clientAuth, and a server's must be "
            "good for both ends of a connection (extendedKeyUsage=serverAuth,clientAuth)");
    }
    if ((faults & GNUTLS_CERT_SIGNER_NOT_FOUND) != 0)
        return error_set(error, ERROR_FAILED,
                         "has a certificate that no authority in --tls-ca has signed");
    return faults == 0 ||
           error_set(error, ERROR_FAILED, "has a certificate whose signature is not valid");
}

bool tls_verify_chain(gnutls_certificate_credentials_t trust, gnutls_x509_crt_t *chain,
                      unsigned count, struct tls_identity *identity, GError **error)
{
    gnutls_x509_trust_list_t authorities;
    gnutls_certificate_get_trust_list(trust, &authorities);
    if (!verify_for(GNUTLS_KP_TLS_WWW_CLIENT, authorities, chain, count, error)) return false;
    struct tls_identity found = identity_of(chain[0]);
    if (found.role == TLS_SERVER &&
        !verify_for(GNUTLS_KP_TLS_WWW_SERVER, authorities, chain, count, error)) {
        return false;
    }
    found.expires_s = find_expiry(authorities, chain, count);
    *identity = found;
    return true;
}
