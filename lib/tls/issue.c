#include "lib/tls/issue.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include <arpa/inet.h>
#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define COMMON_NAME_MAX 64 /* RFC 5280 */
#define NO_EXPIRY ((time_t)-1)
/* 2000-01-01. A CA that was created while the clock was ahead must stay valid when the clock is
 * corrected, because replacing it requires a working cluster. */
#define AUTHORITY_VALID_FROM_S 946684800

G_DEFINE_AUTO_CLEANUP_FREE_FUNC(gnutls_pubkey_t, gnutls_pubkey_deinit, NULL)
G_DEFINE_AUTO_CLEANUP_FREE_FUNC(gnutls_x509_crq_t, gnutls_x509_crq_deinit, NULL)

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

/* ---- keys and PEM text */

#define PEM GNUTLS_X509_FMT_PEM
#define DATUM(text) (&(gnutls_datum_t){(unsigned char *)(text), (unsigned)strlen(text)})

/* Turns the outcome of one of GnuTLS's export functions into a string. */
static char *take_text(int code, gnutls_datum_t *exported, GError **error)
{
    if (!done(code, error)) return NULL;
    char *text = g_strndup((char *)exported->data, exported->size);
    gnutls_free(exported->data);
    return text;
}

static char *export_key(gnutls_x509_privkey_t key, GError **error)
{
    gnutls_datum_t pem = {0};
    return take_text(gnutls_x509_privkey_export2_pkcs8(key, PEM, NULL, GNUTLS_PKCS_PLAIN, &pem),
                     &pem, error);
}

static char *export_certificate(gnutls_x509_crt_t certificate, GError **error)
{
    gnutls_datum_t pem = {0};
    return take_text(gnutls_x509_crt_export2(certificate, PEM, &pem), &pem, error);
}

static bool import_key(const char *text, gnutls_x509_privkey_t *key, GError **error)
{
    return done(gnutls_x509_privkey_init(key), error) &&
           done(gnutls_x509_privkey_import2(*key, DATUM(text), PEM, NULL, 0), error);
}

static bool import_certificate(const char *text, gnutls_x509_crt_t *certificate, GError **error)
{
    return done(gnutls_x509_crt_init(certificate), error) &&
           done(gnutls_x509_crt_import(*certificate, DATUM(text), PEM), error);
}

bool tls_pair_import(const char *certificate, const char *key, struct tls_pair *pair,
                     GError **error)
{
    return import_certificate(certificate, &pair->certificate, error) &&
           import_key(key, &pair->key, error);
}

bool tls_pair_export(const struct tls_pair *pair, char **certificate, char **key, GError **error)
{
    *certificate = export_certificate(pair->certificate, error);
    *key = *certificate != NULL ? export_key(pair->key, error) : NULL;
    return *key != NULL;
}

char *tls_fingerprint(const char *certificate)
{
    gnutls_datum_t der = {0};
    if (gnutls_pem_base64_decode2("CERTIFICATE", DATUM(certificate), &der) < 0) return NULL;
    char *digest = g_compute_checksum_for_data(G_CHECKSUM_SHA256, der.data, der.size);
    gnutls_free(der.data);
    return digest;
}

static bool generate(gnutls_x509_privkey_t *key, GError **error)
{
    unsigned curve = GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1);
    return done(gnutls_x509_privkey_init(key), error) &&
           done(gnutls_x509_privkey_generate(*key, GNUTLS_PK_ECDSA, curve, 0), error);
}

char *tls_key_generate(GError **error)
{
    g_auto(gnutls_x509_privkey_t) key = NULL;
    return generate(&key, error) ? export_key(key, error) : NULL;
}

char *tls_request_new(const char *key, GError **error)
{
    g_auto(gnutls_x509_privkey_t) parsed = NULL;
    g_auto(gnutls_x509_crq_t) request = NULL;
    gnutls_datum_t pem = {0};
    bool good = import_key(key, &parsed, error) && done(gnutls_x509_crq_init(&request), error) &&
                done(gnutls_x509_crq_set_version(request, 1), error) &&
                done(gnutls_x509_crq_set_dn(request, "CN=brood", NULL), error) &&
                done(gnutls_x509_crq_set_key(request, parsed), error) &&
                done(gnutls_x509_crq_sign2(request, parsed, GNUTLS_DIG_SHA256, 0), error);
    return good ? take_text(gnutls_x509_crq_export2(request, PEM, &pem), &pem, error) : NULL;
}

char *tls_request_public_key(const char *request, GError **error)
{
    g_auto(gnutls_x509_crq_t) parsed = NULL;
    g_auto(gnutls_pubkey_t) key = NULL;
    gnutls_ecc_curve_t curve = GNUTLS_ECC_CURVE_INVALID;
    gnutls_datum_t pem = {0};
    /* The key's type is checked before the signature, so the sender cannot choose the cost. */
    if (gnutls_x509_crq_init(&parsed) >= 0 && gnutls_pubkey_init(&key) >= 0 &&
        gnutls_x509_crq_import(parsed, DATUM(request), PEM) >= 0 &&
        gnutls_pubkey_import_x509_crq(key, parsed, 0) >= 0 &&
        gnutls_pubkey_export_ecc_raw(key, &curve, NULL, NULL) >= 0 &&
        curve == GNUTLS_ECC_CURVE_SECP256R1 && gnutls_x509_crq_verify(parsed, 0) >= 0) {
        return take_text(gnutls_pubkey_export2(key, PEM, &pem), &pem, error);
    }
    error_set(error, ERROR_INVALID,
              "the certificate request must be in PEM format, and signed by its ECDSA P-256 key");
    return NULL;
}

char *tls_key_public(const char *key, GError **error)
{
    g_autofree char *request = tls_request_new(key, error);
    return request != NULL ? tls_request_public_key(request, error) : NULL;
}

/* ---- issuing */

/* Sets the fields common to all certificates. Generates the pair's key if `key` is NULL. */
static bool begin(struct tls_pair *pair, gnutls_pubkey_t key, const char *name, int64_t expires_s,
                  GError **error)
{
    unsigned char serial[16] = {1}; /* positive, and without a leading zero */
    struct key_id id = {.size = sizeof id.bytes};
    unsigned name_size = (unsigned)MIN(strlen(name), COMMON_NAME_MAX);
    if ((time_t)expires_s != expires_s) {
        return error_set(error, ERROR_INVALID,
                         "the certificate would expire after 2038, which this 32-bit system "
                         "cannot represent: use fewer --days");
    }
    if (!done(gnutls_x509_crt_init(&pair->certificate), error)) return false;
    gnutls_x509_crt_t made = pair->certificate;
    if (key == NULL && !generate(&pair->key, error)) return false;
    int code = key != NULL ? gnutls_x509_crt_set_pubkey(made, key)
                           : gnutls_x509_crt_set_key(made, pair->key);
    return done(code, error) && done(gnutls_x509_crt_set_version(made, 3), error) &&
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

static bool sign_authority(gnutls_x509_crt_t made, const struct tls_pair *by, GError **error)
{
    return done(gnutls_x509_crt_set_basic_constraints(made, 1, -1), error) &&
           done(gnutls_x509_crt_set_activation_time(made, AUTHORITY_VALID_FROM_S), error) &&
           done(gnutls_x509_crt_set_key_usage(made, GNUTLS_KEY_KEY_CERT_SIGN), error) &&
           sign(made, by, error);
}

bool tls_issue_authority(int64_t lifetime_s, struct tls_pair *pair, GError **error)
{
    /* During a CA rotation both CAs are trusted, so their names must differ. */
    g_autofree char *name = g_strdup_printf("brood CA %08x", g_random_int());
    return begin(pair, NULL, name, time(NULL) + lifetime_s, error) &&
           sign_authority(pair->certificate, pair, error);
}

char *tls_issue_cross(const struct tls_pair *authority, const struct tls_pair *successor,
                      GError **error)
{
    g_auto(tls_pair) made = {0};
    g_auto(gnutls_pubkey_t) key = NULL;
    char name[COMMON_NAME_MAX + 1];
    size_t size = sizeof name;
    time_t last_s = gnutls_x509_crt_get_expiration_time(authority->certificate);
    int code = gnutls_x509_crt_get_dn_by_oid(successor->certificate, GNUTLS_OID_X520_COMMON_NAME, 0,
                                             0, name, &size);
    bool good = done(code, error) && done(gnutls_pubkey_init(&key), error) &&
                done(gnutls_pubkey_import_x509(key, successor->certificate, 0), error) &&
                begin(&made, key, name, last_s, error) &&
                sign_authority(made.certificate, authority, error);
    return good ? export_certificate(made.certificate, error) : NULL;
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

static bool issue(const struct tls_pair *authority, const struct tls_subject *subject,
                  gnutls_pubkey_t key, struct tls_pair *pair, GError **error)
{
    g_assert(subject->role == TLS_SERVER || subject->hosts == NULL);
    g_autofree char *name = tls_identity_dns_name(subject->role, subject->name);
    time_t now_s = time(NULL), last_s = gnutls_x509_crt_get_expiration_time(authority->certificate);
    if (last_s <= now_s)
        return error_set(error, ERROR_FAILED,
                         "the CA certificate has expired, or the clock is wrong");
    if (!begin(pair, key, name, MIN(now_s + subject->lifetime_s, last_s), error)) return false;
    gnutls_x509_crt_t made = pair->certificate;
    int code = add_host(made, name);
    for (size_t i = 0; code >= 0 && subject->hosts != NULL && subject->hosts[i] != NULL; i++)
        code = add_host(made, subject->hosts[i]);
    g_autofree char *unit =
        g_strdup_printf(TLS_VERSION_PREFIX "%" G_GUINT64_FORMAT, subject->authority_version);
    if (code >= 0 && subject->authority_version != 0)
        code =
            gnutls_x509_crt_set_dn_by_oid(made, TLS_VERSION_OID, 0, unit, (unsigned)strlen(unit));
    if (code >= 0 && subject->role == TLS_SERVER)
        code = gnutls_x509_crt_set_key_purpose_oid(made, GNUTLS_KP_TLS_WWW_SERVER, 0);
    return done(code, error) &&
           done(gnutls_x509_crt_set_key_purpose_oid(made, GNUTLS_KP_TLS_WWW_CLIENT, 0), error) &&
           done(gnutls_x509_crt_set_basic_constraints(made, 0, -1), error) &&
           done(gnutls_x509_crt_set_key_usage(made, GNUTLS_KEY_DIGITAL_SIGNATURE), error) &&
           sign(made, authority, error);
}

bool tls_issue_certificate(const struct tls_pair *authority, const struct tls_subject *subject,
                           struct tls_pair *pair, GError **error)
{
    return issue(authority, subject, NULL, pair, error);
}

char *tls_issue_for_key(const struct tls_pair *authority, const struct tls_subject *subject,
                        const char *public_key, GError **error)
{
    g_auto(tls_pair) made = {0};
    g_auto(gnutls_pubkey_t) key = NULL;
    bool good = done(gnutls_pubkey_init(&key), error) &&
                done(gnutls_pubkey_import(key, DATUM(public_key), PEM), error) &&
                issue(authority, subject, key, &made, error);
    return good ? export_certificate(made.certificate, error) : NULL;
}

char *tls_issue_anonymous(struct tls_pair *pair, GError **error)
{
    struct key_id id = {.size = sizeof id.bytes};
    bool good = begin(pair, NULL, "brood", NO_EXPIRY, error) &&
                sign(pair->certificate, pair, error) &&
                done(gnutls_x509_crt_get_key_id(pair->certificate, GNUTLS_KEYID_USE_SHA256,
                                                id.bytes, &id.size),
                     error);
    return good ? g_base64_encode(id.bytes, id.size) : NULL;
}

/* ---- files */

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
        !g_file_get_contents(key_file, &key_text, NULL, error)) {
        return false;
    }
    gnutls_x509_crt_t *all = NULL;
    unsigned count = 0;
    if (!import_key(key_text, &pair->key, NULL))
        return error_set(error, ERROR_FAILED, "'%s' contains no usable private key", key_file);
    if (gnutls_x509_crt_list_import2(&all, &count, DATUM(certificate_text), PEM, 0) < 0)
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

bool tls_write_certificate(const char *path, const char *pem, GError **error)
{
    struct new_file *file = new_file_open(path, error);
    if (file == NULL) return false;
    if (new_file_write(file, pem, strlen(pem), error) &&
        (chmod(new_file_part(file), 0644) == 0 || fail_errno(error, "set the mode of", path))) {
        return new_file_keep(file, error);
    }
    new_file_drop(file);
    return false;
}

bool tls_pair_write(const struct tls_pair *pair, const char *certificate_file, const char *key_file,
                    GError **error)
{
    g_autofree char *certificate = NULL, *key = NULL;
    return tls_pair_export(pair, &certificate, &key, error) &&
           new_file_replace(key_file, key, strlen(key), error) &&
           tls_write_certificate(certificate_file, certificate, error);
}
