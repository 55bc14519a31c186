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
/* 1970-01-01. A CA that was created while the clock was ahead must stay valid when the clock is
 * corrected, because replacing it requires a working cluster. */
#define AUTHORITY_VALID_FROM_S 1

G_DEFINE_AUTO_CLEANUP_FREE_FUNC(gnutls_pubkey_t, gnutls_pubkey_deinit, NULL)
G_DEFINE_AUTO_CLEANUP_FREE_FUNC(gnutls_x509_crq_t, gnutls_x509_crq_deinit, NULL)

struct key_id {
    unsigned char bytes[64];
    size_t size;
};

static bool succeeded(int code, GError **error)
{
    if (code < 0) return error_set(error, ERROR_FAILED, "%s", gnutls_strerror(code));
    return true;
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
    if (!succeeded(code, error)) return NULL;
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
    if (!succeeded(gnutls_x509_privkey_init(key), error)) return false;
    return succeeded(gnutls_x509_privkey_import2(*key, DATUM(text), PEM, NULL, 0), error);
}

static bool import_certificate(const char *text, gnutls_x509_crt_t *certificate, GError **error)
{
    if (!succeeded(gnutls_x509_crt_init(certificate), error)) return false;
    return succeeded(gnutls_x509_crt_import(*certificate, DATUM(text), PEM), error);
}

bool tls_pair_import(const char *certificate, const char *key, struct tls_pair *pair,
                     GError **error)
{
    if (!import_certificate(certificate, &pair->certificate, error)) return false;
    return import_key(key, &pair->key, error);
}

bool tls_pair_export(const struct tls_pair *pair, char **certificate, char **key, GError **error)
{
    *certificate = export_certificate(pair->certificate, error);
    *key = NULL;
    if (*certificate != NULL) *key = export_key(pair->key, error);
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

static bool generate_key(gnutls_x509_privkey_t *key, GError **error)
{
    unsigned curve = GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1);
    if (!succeeded(gnutls_x509_privkey_init(key), error)) return false;
    return succeeded(gnutls_x509_privkey_generate(*key, GNUTLS_PK_ECDSA, curve, 0), error);
}

char *tls_key_generate(GError **error)
{
    g_auto(gnutls_x509_privkey_t) key = NULL;
    if (!generate_key(&key, error)) return NULL;
    return export_key(key, error);
}

char *tls_request_new(const char *key, GError **error)
{
    g_auto(gnutls_x509_privkey_t) parsed = NULL;
    g_auto(gnutls_x509_crq_t) request = NULL;
    gnutls_datum_t pem = {0};
    if (!import_key(key, &parsed, error)) return NULL;
    if (!succeeded(gnutls_x509_crq_init(&request), error)) return NULL;
    if (!succeeded(gnutls_x509_crq_set_version(request, 1), error)) return NULL;
    if (!succeeded(gnutls_x509_crq_set_dn(request, "CN=brood", NULL), error)) return NULL;
    if (!succeeded(gnutls_x509_crq_set_key(request, parsed), error)) return NULL;
    if (!succeeded(gnutls_x509_crq_sign2(request, parsed, GNUTLS_DIG_SHA256, 0), error))
        return NULL;
    return take_text(gnutls_x509_crq_export2(request, PEM, &pem), &pem, error);
}

/* Imports `request` into `parsed` and its key into `key`. Returns NULL, or what is wrong with it.
 */
static const char *import_request(const char *request, gnutls_x509_crq_t parsed,
                                  gnutls_pubkey_t key)
{
    if (gnutls_x509_crq_import(parsed, DATUM(request), PEM) < 0) return "must be in PEM format";
    if (gnutls_pubkey_import_x509_crq(key, parsed, 0) < 0) return "contains no usable public key";
    /* The key's type is checked before the signature, so the sender cannot choose the cost. */
    gnutls_ecc_curve_t curve = GNUTLS_ECC_CURVE_INVALID;
    int code = gnutls_pubkey_export_ecc_raw(key, &curve, NULL, NULL);
    if (code < 0 || curve != GNUTLS_ECC_CURVE_SECP256R1) return "must be for an ECDSA P-256 key";
    if (gnutls_x509_crq_verify(parsed, 0) < 0) return "must be signed by its own key";
    return NULL;
}

char *tls_request_public_key(const char *request, GError **error)
{
    g_auto(gnutls_x509_crq_t) parsed = NULL;
    g_auto(gnutls_pubkey_t) key = NULL;
    if (!succeeded(gnutls_x509_crq_init(&parsed), error)) return NULL;
    if (!succeeded(gnutls_pubkey_init(&key), error)) return NULL;
    const char *problem = import_request(request, parsed, key);
    if (problem != NULL) {
        error_set(error, ERROR_INVALID, "the certificate request %s", problem);
        return NULL;
    }
    gnutls_datum_t pem = {0};
    return take_text(gnutls_pubkey_export2(key, PEM, &pem), &pem, error);
}

char *tls_key_public(const char *key, GError **error)
{
    g_autofree char *request = tls_request_new(key, error);
    if (request == NULL) return NULL;
    return tls_request_public_key(request, error);
}

/* ---- issuing */

/* Sets the fields common to all certificates. Generates the pair's key if `key` is NULL. */
static bool init_certificate(struct tls_pair *pair, gnutls_pubkey_t key, const char *name,
                             int64_t expires_s, GError **error)
{
    unsigned char serial[16] = {1}; /* positive, and without a leading zero */
    struct key_id id = {.size = sizeof id.bytes};
    unsigned name_size = (unsigned)MIN(strlen(name), COMMON_NAME_MAX);
    if ((time_t)expires_s != expires_s) {
        return error_set(error, ERROR_INVALID,
                         "the certificate would expire after 2038, which this 32-bit system "
                         "cannot represent: use fewer --days");
    }
    if (!succeeded(gnutls_x509_crt_init(&pair->certificate), error)) return false;
    gnutls_x509_crt_t made = pair->certificate;
    int code;
    if (key != NULL) {
        code = gnutls_x509_crt_set_pubkey(made, key);
    } else {
        if (!generate_key(&pair->key, error)) return false;
        code = gnutls_x509_crt_set_key(made, pair->key);
    }
    if (code >= 0) code = gnutls_x509_crt_set_version(made, 3);
    if (code >= 0) code = gnutls_rnd(GNUTLS_RND_RANDOM, serial + 1, sizeof serial - 1);
    if (code >= 0) code = gnutls_x509_crt_set_serial(made, serial, sizeof serial);
    if (code >= 0) code = gnutls_x509_crt_set_activation_time(made, time(NULL) - TLS_BACKDATED_S);
    if (code >= 0) code = gnutls_x509_crt_set_expiration_time(made, (time_t)expires_s);
    if (code >= 0) code = gnutls_x509_crt_get_key_id(made, 0, id.bytes, &id.size);
    if (code >= 0) code = gnutls_x509_crt_set_subject_key_id(made, id.bytes, id.size);
    if (code >= 0)
        code = gnutls_x509_crt_set_dn_by_oid(made, GNUTLS_OID_X520_COMMON_NAME, 0, name, name_size);
    return succeeded(code, error);
}

static bool sign(gnutls_x509_crt_t made, const struct tls_pair *by, GError **error)
{
    struct key_id id = {.size = sizeof id.bytes};
    if (gnutls_x509_crt_get_subject_key_id(by->certificate, id.bytes, &id.size, NULL) == 0) {
        int code = gnutls_x509_crt_set_authority_key_id(made, id.bytes, id.size);
        if (!succeeded(code, error)) return false;
    }
    return succeeded(gnutls_x509_crt_sign(made, by->certificate, by->key), error);
}

static bool sign_authority(gnutls_x509_crt_t made, const struct tls_pair *by, GError **error)
{
    if (!succeeded(gnutls_x509_crt_set_basic_constraints(made, 1, -1), error)) return false;
    if (!succeeded(gnutls_x509_crt_set_activation_time(made, AUTHORITY_VALID_FROM_S), error))
        return false;
    if (!succeeded(gnutls_x509_crt_set_key_usage(made, GNUTLS_KEY_KEY_CERT_SIGN), error))
        return false;
    return sign(made, by, error);
}

bool tls_issue_authority(int64_t lifetime_s, struct tls_pair *pair, GError **error)
{
    /* During a CA rotation both CAs are trusted, so their names must differ. */
    g_autofree char *name = g_strdup_printf("brood CA %08x", g_random_int());
    if (!init_certificate(pair, NULL, name, time(NULL) + lifetime_s, error)) return false;
    return sign_authority(pair->certificate, pair, error);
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
    if (!succeeded(code, error)) return NULL;
    if (!succeeded(gnutls_pubkey_init(&key), error)) return NULL;
    if (!succeeded(gnutls_pubkey_import_x509(key, successor->certificate, 0), error)) return NULL;
    if (!init_certificate(&made, key, name, last_s, error)) return NULL;
    if (!sign_authority(made.certificate, authority, error)) return NULL;
    return export_certificate(made.certificate, error);
}

static int add_host(gnutls_x509_crt_t made, const char *host)
{
    unsigned char address[16];
    unsigned size = 0;
    if (inet_pton(AF_INET, host, address) == 1) size = 4;
    else if (inet_pton(AF_INET6, host, address) == 1) size = 16;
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
    int64_t now_s = subject->now_s != 0 ? subject->now_s : time(NULL);
    int64_t last_s = gnutls_x509_crt_get_expiration_time(authority->certificate);
    if (last_s <= now_s)
        return error_set(error, ERROR_FAILED,
                         "the CA certificate has expired, or the clock is wrong");
    bool lasts_like_authority = subject->lifetime_s == TLS_LIFETIME_OF_AUTHORITY;
    int64_t from_s =
        lasts_like_authority ? AUTHORITY_VALID_FROM_S : MAX(now_s - TLS_BACKDATED_S, 0);
    int64_t expires_s = lasts_like_authority ? last_s : MIN(now_s + subject->lifetime_s, last_s);
    if (!init_certificate(pair, key, name, expires_s, error)) return false;
    gnutls_x509_crt_t made = pair->certificate;
    int code = add_host(made, name);
    if (code >= 0) code = gnutls_x509_crt_set_activation_time(made, (time_t)from_s);
    for (size_t i = 0; code >= 0 && subject->hosts != NULL && subject->hosts[i] != NULL; i++)
        code = add_host(made, subject->hosts[i]);
    g_autofree char *unit =
        g_strdup_printf(TLS_VERSION_PREFIX "%" G_GUINT64_FORMAT, subject->authority_version);
    if (code >= 0 && subject->authority_version != 0)
        code =
            gnutls_x509_crt_set_dn_by_oid(made, TLS_VERSION_OID, 0, unit, (unsigned)strlen(unit));
    if (code >= 0 && subject->role == TLS_SERVER)
        code = gnutls_x509_crt_set_key_purpose_oid(made, GNUTLS_KP_TLS_WWW_SERVER, 0);
    if (code >= 0) code = gnutls_x509_crt_set_key_purpose_oid(made, GNUTLS_KP_TLS_WWW_CLIENT, 0);
    if (code >= 0) code = gnutls_x509_crt_set_basic_constraints(made, 0, -1);
    if (code >= 0) code = gnutls_x509_crt_set_key_usage(made, GNUTLS_KEY_DIGITAL_SIGNATURE);
    if (!succeeded(code, error)) return false;
    return sign(made, authority, error);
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
    if (!succeeded(gnutls_pubkey_init(&key), error)) return NULL;
    if (!succeeded(gnutls_pubkey_import(key, DATUM(public_key), PEM), error)) return NULL;
    if (!issue(authority, subject, key, &made, error)) return NULL;
    return export_certificate(made.certificate, error);
}

char *tls_issue_anonymous(struct tls_pair *pair, GError **error)
{
    struct key_id id = {.size = sizeof id.bytes};
    if (!init_certificate(pair, NULL, "brood", NO_EXPIRY, error)) return NULL;
    if (!sign(pair->certificate, pair, error)) return NULL;
    if (!succeeded(gnutls_x509_crt_get_key_id(pair->certificate, GNUTLS_KEYID_USE_SHA256, id.bytes,
                                              &id.size),
                   error))
        return NULL;
    return g_base64_encode(id.bytes, id.size);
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
    if (!g_file_get_contents(certificate_file, &certificate_text, NULL, error)) return false;
    if (!g_file_get_contents(key_file, &key_text, NULL, error)) return false;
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
    if (pair->certificate == NULL)
        return error_set(error, ERROR_FAILED,
                         "the key in '%s' does not match any CA certificate in '%s'", key_file,
                         certificate_file);
    return true;
}

bool tls_write_certificate(const char *path, const char *pem, GError **error)
{
    struct new_file *file = new_file_open(path, error);
    if (file == NULL) return false;
    if (new_file_write(file, pem, strlen(pem), error)) {
        if (chmod(new_file_part(file), 0644) == 0) return new_file_keep(file, error);
        fail_errno(error, "set the mode of", path);
    }
    new_file_drop(file);
    return false;
}

bool tls_pair_write(const struct tls_pair *pair, const char *certificate_file, const char *key_file,
                    GError **error)
{
    g_autofree char *certificate = NULL, *key = NULL;
    if (!tls_pair_export(pair, &certificate, &key, error)) return false;
    if (!new_file_replace(key_file, key, strlen(key), error)) return false;
    return tls_write_certificate(certificate_file, certificate, error);
}
