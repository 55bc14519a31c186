#include "lib/tls/issue.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include <arpa/inet.h>
#include <gnutls/crypto.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define COMMON_NAME_MAX 64 /* RFC 5280 */
#define NO_EXPIRY ((time_t)-1)

struct key_id {
    unsigned char bytes[64];
    size_t size;
};

static bool done(int code, GError **error)
{
    return code >= 0 || error_set(error, ERROR_FAILED, "%s", gnutls_strerror(code));
}

void tls_pair_clear(struct tls_pair *pair)
{
    g_clear_pointer(&pair->certificate, gnutls_x509_crt_deinit);
    g_clear_pointer(&pair->key, gnutls_x509_privkey_deinit);
}

/* ---- issuing */

/* Generates a key, and sets the fields common to all certificates. */
static bool begin(struct tls_pair *pair, const char *name, int64_t expires_s, GError **error)
{
    unsigned char serial[16] = {1}; /* positive, and without a leading zero */
    struct key_id id = {.size = sizeof id.bytes};
    unsigned curve = GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1);
    unsigned name_size = (unsigned)MIN(strlen(name), COMMON_NAME_MAX);
    if ((time_t)expires_s != expires_s) {
        return error_set(error, ERROR_INVALID,
                         "the certificate would expire after 2038, which this 32-bit system "
                         "cannot represent: use fewer --days");
    }
    if (!done(gnutls_x509_crt_init(&pair->certificate), error)) return false;
    gnutls_x509_crt_t made = pair->certificate;
    return done(gnutls_x509_privkey_init(&pair->key), error) &&
           done(gnutls_x509_privkey_generate(pair->key, GNUTLS_PK_ECDSA, curve, 0), error) &&
           done(gnutls_x509_crt_set_version(made, 3), error) &&
           done(gnutls_x509_crt_set_key(made, pair->key), error) &&
           done(gnutls_rnd(GNUTLS_RND_RANDOM, serial + 1, sizeof serial - 1), error) &&
           done(gnutls_x509_crt_set_serial(made, serial, sizeof serial), error) &&
           done(gnutls_x509_crt_set_activation_time(made, time(NULL) - TLS_BACKDATED_S), error) &&
           done(gnutls_x509_crt_set_expiration_time(made, (time_t)expires_s), error) &&
           done(gnutls_x509_crt_get_key_id(made, 0, id.bytes, &id.size), error) &&
           done(gnutls_x509_crt_set_subject_key_id(made, id.bytes, id.size), error) &&
           done(
               gnutls_x509_crt_set_dn_by_oid(made, GNUTLS_OID_X520_COMMON_NAME, 0, name, name_size),
               error);
}

static bool sign(gnutls_x509_crt_t made, const struct tls_pair *by, GError **error)
{
    struct key_id id = {.size = sizeof id.bytes};
    if (gnutls_x509_crt_get_subject_key_id(by->certificate, id.bytes, &id.size, NULL) == 0 &&
        !done(gnutls_x509_crt_set_authority_key_id(made, id.bytes, id.size), error)) {
        return false;
    }
    return done(gnutls_x509_crt_sign(made, by->certificate, by->key), error);
}

bool tls_issue_authority(int64_t lifetime_s, struct tls_pair *pair, GError **error)
{
    /* During a CA rotation both CAs are trusted, so their names must differ. */
    g_autofree char *name = g_strdup_printf("brood CA %08x", g_random_int());
    return begin(pair, name, time(NULL) + lifetime_s, error) &&
           done(gnutls_x509_crt_set_basic_constraints(pair->certificate, 1, 0), error) &&
           done(gnutls_x509_crt_set_key_usage(pair->certificate, GNUTLS_KEY_KEY_CERT_SIGN),
                error) &&
           sign(pair->certificate, pair, error);
}

static int add_host(gnutls_x509_crt_t made, const char *host)
{
    unsigned char address[16];
    unsigned size = inet_pton(AF_INET, host, address) == 1    ? 4
                    : inet_pton(AF_INET6, host, address) == 1 ? 16
                                                              : 0;
    if (size > 0) {
        return gnutls_x509_crt_set_subject_alt_name(made, GNUTLS_SAN_IPADDRESS, address, size,
                                                    GNUTLS_FSAN_APPEND);
    }
    return gnutls_x509_crt_set_subject_alt_name(made, GNUTLS_SAN_DNSNAME, host,
                                                (unsigned)strlen(host), GNUTLS_FSAN_APPEND);
}

bool tls_issue_certificate(const struct tls_pair *authority, const struct tls_subject *subject,
                           struct tls_pair *pair, GError **error)
{
    g_assert(subject->role == TLS_SERVER || subject->hosts == NULL);
    g_autofree char *name = tls_identity_dns_name(subject->role, subject->name);
    time_t now_s = time(NULL), last_s = gnutls_x509_crt_get_expiration_time(authority->certificate);
    if (last_s <= now_s)
        return error_set(error, ERROR_FAILED,
                         "the CA certificate has expired, or the clock is wrong");
    if (!begin(pair, name, MIN(now_s + subject->lifetime_s, last_s), error)) return false;
    gnutls_x509_crt_t made = pair->certificate;
    int code = add_host(made, name);
    for (size_t i = 0; code >= 0 && subject->hosts != NULL && subject->hosts[i] != NULL; i++)
        code = add_host(made, subject->hosts[i]);
    if (code >= 0 && subject->role == TLS_SERVER)
        code = gnutls_x509_crt_set_key_purpose_oid(made, GNUTLS_KP_TLS_WWW_SERVER, 0);
    return done(code, error) &&
           done(gnutls_x509_crt_set_key_purpose_oid(made, GNUTLS_KP_TLS_WWW_CLIENT, 0), error) &&
           done(gnutls_x509_crt_set_basic_constraints(made, 0, -1), error) &&
           done(gnutls_x509_crt_set_key_usage(made, GNUTLS_KEY_DIGITAL_SIGNATURE), error) &&
           sign(made, authority, error);
}

char *tls_issue_anonymous(struct tls_pair *pair, GError **error)
{
    struct key_id id = {.size = sizeof id.bytes};
    bool good = begin(pair, "brood", NO_EXPIRY, error) && sign(pair->certificate, pair, error) &&
                done(gnutls_x509_crt_get_key_id(pair->certificate, GNUTLS_KEYID_USE_SHA256,
                                                id.bytes, &id.size),
                     error);
    return good ? g_base64_encode(id.bytes, id.size) : NULL;
}

/* ---- files */

static gnutls_datum_t datum_of(char *text)
{
    return (gnutls_datum_t){(unsigned char *)text, (unsigned)strlen(text)};
}

static bool is_authority_of(gnutls_x509_crt_t certificate, gnutls_x509_privkey_t key)
{
    return gnutls_x509_crt_get_ca_status(certificate, NULL) > 0 &&
           tls_certificate_has_key(certificate, key);
}

bool tls_pair_read_authority(const char *certificate_file, const char *key_file,
                             struct tls_pair *pair, GError **error)
{
    g_autofree char *certificate_text = NULL, *key_text = NULL;
    if (!g_file_get_contents(certificate_file, &certificate_text, NULL, error) ||
        !g_file_get_contents(key_file, &key_text, NULL, error) ||
        !done(gnutls_x509_privkey_init(&pair->key), error)) {
        return false;
    }
    gnutls_datum_t certificates = datum_of(certificate_text), key = datum_of(key_text);
    gnutls_x509_crt_t *all = NULL;
    unsigned count = 0;
    if (gnutls_x509_privkey_import2(pair->key, &key, GNUTLS_X509_FMT_PEM, NULL, 0) < 0)
        return error_set(error, ERROR_FAILED, "'%s' contains no usable private key", key_file);
    if (gnutls_x509_crt_list_import2(&all, &count, &certificates, GNUTLS_X509_FMT_PEM, 0) < 0)
        return error_set(error, ERROR_FAILED, "'%s' contains no usable certificate",
                         certificate_file);
    for (unsigned i = 0; i < count; i++)
        if (pair->certificate == NULL && is_authority_of(all[i], pair->key))
            pair->certificate = all[i];
        else gnutls_x509_crt_deinit(all[i]);
    gnutls_free(all);
    return pair->certificate != NULL ||
           error_set(error, ERROR_FAILED,
                     "the key in '%s' does not match any CA certificate in '%s'", key_file,
                     certificate_file);
}

static bool write_public(const char *path, const gnutls_datum_t *pem, GError **error)
{
    struct new_file *file = new_file_open(path, error);
    if (file == NULL) return false;
    if (new_file_write(file, pem->data, pem->size, error) &&
        (chmod(new_file_part(file), 0644) == 0 || fail_errno(error, "set the mode of", path))) {
        return new_file_keep(file, error);
    }
    new_file_drop(file);
    return false;
}

bool tls_pair_write(const struct tls_pair *pair, const char *certificate_file, const char *key_file,
                    GError **error)
{
    gnutls_datum_t certificate = {0}, key = {0};
    int code = gnutls_x509_privkey_export2_pkcs8(pair->key, GNUTLS_X509_FMT_PEM, NULL,
                                                 GNUTLS_PKCS_PLAIN, &key);
    if (code >= 0)
        code = gnutls_x509_crt_export2(pair->certificate, GNUTLS_X509_FMT_PEM, &certificate);
    bool good = done(code, error) && new_file_replace(key_file, key.data, key.size, error) &&
                write_public(certificate_file, &certificate, error);
    gnutls_free(key.data);
    gnutls_free(certificate.data);
    return good;
}
