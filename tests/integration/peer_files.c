#include "tests/integration/peer_files.h"

#include <check.h>
#include <glib/gstdio.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <string.h>
#include <time.h>

struct peer_authority {
    gnutls_x509_privkey_t key;
    gnutls_x509_crt_t certificate;
    char *path;
};

static unsigned serial_number;

static void right(int code)
{
    ck_assert_msg(code >= 0, "%s", gnutls_strerror(code));
}

static void write_pem(const char *path, gnutls_datum_t *pem)
{
    ck_assert(g_file_set_contents_full(path, (const char *)pem->data, pem->size,
                                       G_FILE_SET_CONTENTS_NONE, 0600, NULL));
    gnutls_free(pem->data);
}

static gnutls_x509_privkey_t new_key(void)
{
    gnutls_x509_privkey_t key;
    right(gnutls_x509_privkey_init(&key));
    right(gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA,
                                       GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0));
    return key;
}

static gnutls_x509_crt_t new_certificate(gnutls_x509_privkey_t key, const char *common_name)
{
    gnutls_x509_crt_t certificate;
    unsigned char serial[2] = {1, (unsigned char)++serial_number};
    right(gnutls_x509_crt_init(&certificate));
    right(gnutls_x509_crt_set_version(certificate, 3));
    right(gnutls_x509_crt_set_serial(certificate, serial, sizeof serial));
    right(gnutls_x509_crt_set_activation_time(certificate, time(NULL) - 3600));
    right(gnutls_x509_crt_set_expiration_time(certificate, time(NULL) + 3600));
    right(gnutls_x509_crt_set_dn_by_oid(certificate, GNUTLS_OID_X520_COMMON_NAME, 0, common_name,
                                        (unsigned)strlen(common_name)));
    right(gnutls_x509_crt_set_key(certificate, key));
    return certificate;
}

static void sign(gnutls_x509_crt_t certificate, gnutls_x509_crt_t by, gnutls_x509_privkey_t key,
                 const char *path)
{
    gnutls_datum_t pem;
    right(gnutls_x509_crt_sign2(certificate, by, key, GNUTLS_DIG_SHA256, 0));
    right(gnutls_x509_crt_export2(certificate, GNUTLS_X509_FMT_PEM, &pem));
    write_pem(path, &pem);
}

struct peer_authority *peer_authority_new(const char *directory, const char *name)
{
    struct peer_authority *authority = g_new0(struct peer_authority, 1);
    authority->path = g_strdup_printf("%s/%s.pem", directory, name);
    authority->key = new_key();
    authority->certificate = new_certificate(authority->key, name);
    right(gnutls_x509_crt_set_ca_status(authority->certificate, 1));
    right(gnutls_x509_crt_set_key_usage(authority->certificate, GNUTLS_KEY_KEY_CERT_SIGN));
    sign(authority->certificate, authority->certificate, authority->key, authority->path);
    return authority;
}

const char *peer_authority_path(const struct peer_authority *authority)
{
    return authority->path;
}

void peer_authority_free(struct peer_authority *authority)
{
    gnutls_x509_crt_deinit(authority->certificate);
    gnutls_x509_privkey_deinit(authority->key);
    g_free(authority->path);
    g_free(authority);
}

void peer_files_certify(struct peer_files *options, const char *directory,
                        const struct peer_authority *authority, const char *dns,
                        const char *common_name)
{
    gnutls_x509_privkey_t key = new_key();
    gnutls_x509_crt_t certificate = new_certificate(key, common_name);
    gnutls_datum_t pem;
    char *path = g_strdup_printf("%s/certificate-%u.pem", directory, serial_number);
    if (dns != NULL) {
        right(gnutls_x509_crt_set_subject_alt_name(certificate, GNUTLS_SAN_DNSNAME, dns,
                                                   (unsigned)strlen(dns), GNUTLS_FSAN_SET));
    }
    sign(certificate, authority->certificate, authority->key, path);
    options->certificate_file = path;
    options->key_file = g_strdup_printf("%s/key-%u.pem", directory, serial_number);
    options->authority_file = g_strdup(authority->path);
    right(gnutls_x509_privkey_export2(key, GNUTLS_X509_FMT_PEM, &pem));
    write_pem(options->key_file, &pem);
    gnutls_x509_crt_deinit(certificate);
    gnutls_x509_privkey_deinit(key);
}

bool peer_files_open(const struct peer_files *files, struct peer_options *options, GError **error)
{
    const struct tls_files tls = {.authority = files->authority_file,
                                  .certificate = files->certificate_file,
                                  .key = files->key_file};
    *options = (struct peer_options){.cluster = files->cluster};
    if (files->certificate_file == NULL) return true;
    options->credentials = tls_watch_open(&tls, error);
    return options->credentials != NULL;
}

void peer_files_clear(struct peer_files *options)
{
    g_free((char *)options->certificate_file);
    g_free((char *)options->key_file);
    g_free((char *)options->authority_file);
    *options = (struct peer_files){0};
}
