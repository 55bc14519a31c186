#include "lib/tls/verify.h"
#include "lib/base/error.h"
#include <arpa/inet.h>
#include <gnutls/abstract.h>
#include <string.h>
#include <time.h>

#define NAMES_MAX 256
#define NAME_BYTES 256
#define KEY_ID_BYTES 64
#define IGNORE_DATES (GNUTLS_VERIFY_DISABLE_TIME_CHECKS | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS)

/* ---- names */

static uint64_t authority_version_of(gnutls_x509_crt_t certificate)
{
    char unit[NAME_BYTES];
    size_t size = sizeof unit;
    if (gnutls_x509_crt_get_dn_by_oid(certificate, TLS_VERSION_OID, 0, 0, unit, &size) < 0 ||
        !g_str_has_prefix(unit, TLS_VERSION_PREFIX))
        return 0;
    return g_ascii_strtoull(unit + strlen(TLS_VERSION_PREFIX), NULL, 10);
}

/* A name with a zero byte in it must not be mistaken for its prefix. */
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

static void digest_key(gnutls_pubkey_t key, char id[TLS_KEY_ID_SIZE])
{
    unsigned char digest[TLS_KEY_ID_SIZE / 2];
    size_t size = sizeof digest, id_size = TLS_KEY_ID_SIZE;
    int code = gnutls_pubkey_get_key_id(key, GNUTLS_KEYID_USE_SHA256, digest, &size);
    if (code >= 0) code = gnutls_hex_encode(&(gnutls_datum_t){digest, sizeof digest}, id, &id_size);
    if (code < 0) id[0] = '\0';
}

void tls_key_id(const char *pem, char id[TLS_KEY_ID_SIZE])
{
    const gnutls_datum_t text = {(unsigned char *)pem, (unsigned)strlen(pem)};
    gnutls_pubkey_t key = NULL;
    id[0] = '\0';
    if (gnutls_pubkey_init(&key) != 0) return;
    if (gnutls_pubkey_import(key, &text, GNUTLS_X509_FMT_PEM) == 0) digest_key(key, id);
    gnutls_pubkey_deinit(key);
}

static struct tls_identity identity_of(gnutls_x509_crt_t certificate)
{
    g_auto(GStrv) names = tls_certificate_names(certificate);
    struct tls_identity identity = tls_identity_of_names((const char *const *)names);
    identity.authority_version = authority_version_of(certificate);
    identity.issued_s = gnutls_x509_crt_get_activation_time(certificate);
    identity.expires_s = gnutls_x509_crt_get_expiration_time(certificate);
    gnutls_pubkey_t key = NULL;
    if (gnutls_pubkey_init(&key) != 0) return identity;
    if (gnutls_pubkey_import_x509(key, certificate, 0) == 0) digest_key(key, identity.key);
    gnutls_pubkey_deinit(key);
    return identity;
}

bool tls_certificate_is_for(gnutls_x509_crt_t certificate, enum tls_role role, const char *name)
{
    g_auto(GStrv) names = tls_certificate_names(certificate);
    g_autofree char *wanted = tls_identity_dns_name(role, name);
    return tls_identity_of_names((const char *const *)names).role == role &&
           g_strv_contains((const char *const *)names, wanted);
}

bool tls_certificate_has_key(gnutls_x509_crt_t certificate, gnutls_x509_privkey_t key)
{
    unsigned char one[KEY_ID_BYTES], other[KEY_ID_BYTES];
    size_t one_size = sizeof one, other_size = sizeof other;
    if (gnutls_x509_crt_get_key_id(certificate, 0, one, &one_size) != 0) return false;
    if (gnutls_x509_privkey_get_key_id(key, 0, other, &other_size) != 0) return false;
    return memcmp(one, other, one_size) == 0;
}

/* ---- chains */

static int64_t expiry_of(gnutls_x509_crt_t certificate)
{
    return gnutls_x509_crt_get_expiration_time(certificate);
}

static bool is_signed_by(gnutls_x509_crt_t certificate, gnutls_x509_crt_t issuer)
{
    unsigned faults = 0;
    if (gnutls_x509_crt_check_issuer(certificate, issuer) == 0) return false;
    if (gnutls_x509_crt_verify(certificate, &issuer, 1, IGNORE_DATES, &faults) != 0) return false;
    return faults == 0;
}

/* The time until which the trusted CAs validate `certificate`; 0 if none has signed it. Several may
 * have, such as a root and its renewed copy, and then the one that lasts longest counts. */
static int64_t find_trust_expiry(gnutls_x509_trust_list_t authorities,
                                 gnutls_x509_crt_t certificate, unsigned depth)
{
    int64_t latest = 0;
    gnutls_x509_trust_list_iter_t position = NULL;
    gnutls_x509_crt_t authority;
    while (gnutls_x509_trust_list_iter_get_ca(authorities, &position, &authority) == 0) {
        if (expiry_of(authority) > latest && is_signed_by(certificate, authority)) {
            bool is_root = gnutls_x509_crt_check_issuer(authority, authority) != 0;
            int64_t above = is_root || depth == TLS_CHAIN_MAX
                                ? 0
                                : find_trust_expiry(authorities, authority, depth + 1);
            int64_t end = above == 0 ? expiry_of(authority) : MIN(above, expiry_of(authority));
            latest = MAX(latest, end);
        }
        gnutls_x509_crt_deinit(authority);
    }
    gnutls_x509_trust_list_iter_deinit(position);
    return latest;
}

/* When the last path from the holder's certificate to a trusted authority expires. The chain may
 * continue beyond such an authority, with a cross-certificate that this verifier does not need.
 * `authorities` may be NULL. */
static int64_t find_expiry(gnutls_x509_trust_list_t authorities, gnutls_x509_crt_t *chain,
                           unsigned count)
{
    gnutls_x509_crt_t root;
    /* The usual case, without the cost of a search: the certificate is the first to expire. */
    if (authorities != NULL &&
        gnutls_x509_trust_list_get_issuer(authorities, chain[0], &root, 0) == 0 &&
        gnutls_x509_crt_check_issuer(root, root) != 0 && expiry_of(root) >= expiry_of(chain[0])) {
        return expiry_of(chain[0]);
    }
    int64_t of_chain = INT64_MAX, latest = 0;
    for (unsigned i = 0; i < count; i++) {
        int64_t of_trust = authorities != NULL ? find_trust_expiry(authorities, chain[i], 0) : 0;
        of_chain = MIN(of_chain, expiry_of(chain[i]));
        latest = MAX(latest, MIN(of_chain, of_trust));
    }
    return latest != 0 ? latest : of_chain;
}

static char *text_of_time(int64_t time_s)
{
    g_autoptr(GDateTime) moment = g_date_time_new_from_unix_utc(time_s);
    return moment != NULL ? g_date_time_format(moment, "%F %R UTC") : g_strdup("?");
}

/* Shows the clock too: it is as often wrong as the certificate. */
static char *describe_period(gnutls_x509_trust_list_t authorities, gnutls_x509_crt_t *chain,
                             unsigned count)
{
    g_autofree char *from = text_of_time(gnutls_x509_crt_get_activation_time(chain[0]));
    g_autofree char *to = text_of_time(find_expiry(authorities, chain, count));
    g_autofree char *now = text_of_time(time(NULL));
    return g_strdup_printf("valid from %s to %s, and the local clock shows %s", from, to, now);
}

char *tls_describe_period(gnutls_certificate_credentials_t trust, const gnutls_datum_t *encoded,
                          unsigned count, gnutls_x509_crt_fmt_t format)
{
    gnutls_x509_crt_t chain[TLS_CHAIN_MAX] = {NULL};
    gnutls_x509_trust_list_t authorities = NULL;
    unsigned imported = 0;
    if (trust != NULL) gnutls_certificate_get_trust_list(trust, &authorities);
    while (imported < MIN(count, TLS_CHAIN_MAX)) {
        if (gnutls_x509_crt_init(&chain[imported]) != 0) break;
        if (gnutls_x509_crt_import(chain[imported], &encoded[imported], format) != 0) break;
        imported++;
    }
    char *text = imported > 0 ? describe_period(authorities, chain, imported) : NULL;
    for (unsigned i = 0; i < TLS_CHAIN_MAX; i++)
        g_clear_pointer(&chain[i], gnutls_x509_crt_deinit);
    return text;
}

/* Describes the faults in the words of GnuTLS. Returns false. */
static bool fail_with_status(unsigned faults, GError **error)
{
    gnutls_datum_t text = {0};
    if (gnutls_certificate_verification_status_print(faults, GNUTLS_CRT_X509, &text, 0) != 0)
        return error_set(error, ERROR_FAILED, "has an invalid certificate (status %#x)", faults);
    error_set(error, ERROR_FAILED, "has an invalid certificate: %s", g_strchomp((char *)text.data));
    gnutls_free(text.data);
    return false;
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
    if ((faults & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0) {
        g_autofree char *period = describe_period(authorities, chain, count);
        return error_set(error, ERROR_FAILED, "has a certificate or a CA certificate that %s: %s",
                         (faults & GNUTLS_CERT_EXPIRED) != 0 ? "has expired" : "is not valid yet",
                         period);
    }
    if ((faults & GNUTLS_CERT_PURPOSE_MISMATCH) != 0) {
        return error_set(
            error, ERROR_FAILED,
            "has a certificate with the wrong key usage: every certificate requires clientAuth, "
            "and a server's also requires serverAuth (extendedKeyUsage=serverAuth,clientAuth)");
    }
    if ((faults & GNUTLS_CERT_SIGNER_NOT_FOUND) != 0)
        return error_set(error, ERROR_FAILED,
                         "has a certificate that is not signed by a CA in --tls-ca");
    if (faults != 0) return fail_with_status(faults, error);
    return true;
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

struct tls_identity tls_claimed_identity(gnutls_certificate_credentials_t trust,
                                         gnutls_x509_crt_t *chain, unsigned count)
{
    gnutls_x509_trust_list_t authorities;
    gnutls_certificate_get_trust_list(trust, &authorities);
    gnutls_typed_vdata_st wanted = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
                                    .data = (unsigned char *)GNUTLS_KP_TLS_WWW_CLIENT};
    unsigned faults = 0;
    int code = gnutls_x509_trust_list_verify_crt2(authorities, chain, count, &wanted, 1,
                                                  IGNORE_DATES, &faults, NULL);
    struct tls_identity claim = identity_of(chain[0]);
    if (code < 0 || faults != 0) claim.issued_s = claim.expires_s = 0;
    return claim;
}

/* ---- missed rotations */

/* Walks back from the newest CA, until one is signed by a trusted CA or a signature is wrong. */
static bool descends_from(gnutls_x509_trust_list_t authorities, gnutls_x509_crt_t *lineage,
                          unsigned count)
{
    for (unsigned left = count; left > 0; left--) {
        gnutls_x509_crt_t certificate = lineage[left - 1];
        if (gnutls_x509_crt_get_ca_status(certificate, NULL) <= 0) return false;
        if (find_trust_expiry(authorities, certificate, 0) != 0) return true;
        if (left == 1 || !is_signed_by(certificate, lineage[left - 2])) return false;
    }
    return false;
}

char *tls_follow_lineage(gnutls_certificate_credentials_t trust, const char *lineage)
{
    const gnutls_datum_t text = {(unsigned char *)lineage, (unsigned)strlen(lineage)};
    gnutls_x509_crt_t parsed[TLS_LINEAGE_MAX + 1];
    unsigned count = G_N_ELEMENTS(parsed);
    if (gnutls_x509_crt_list_import(parsed, &count, &text, GNUTLS_X509_FMT_PEM, 0) <= 0)
        return NULL;
    gnutls_x509_trust_list_t authorities;
    gnutls_certificate_get_trust_list(trust, &authorities);
    /* The result is encoded anew, so that no other part of the text becomes trusted. */
    gnutls_datum_t pem = {0};
    if (descends_from(authorities, parsed, count))
        gnutls_x509_crt_export2(parsed[count - 1], GNUTLS_X509_FMT_PEM, &pem);
    char *newest = g_strndup((char *)pem.data, pem.size);
    gnutls_free(pem.data);
    for (unsigned i = 0; i < count; i++)
        gnutls_x509_crt_deinit(parsed[i]);
    return newest;
}
