#include "controlplane/peers/peer_credentials.h"
#include <glib/gstdio.h>
#include <gnutls/gnutls.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define PEER_CREDENTIALS_ERROR g_quark_from_static_string("brood-peer-credentials")

#define AUTHORITIES_MAX 8 /* in a chain */

struct peer_text {
    char *bytes; /* NULL: no such file is given */
    gsize size;
};
/* What was read of each file of peer_options. */
struct peer_texts {
    struct peer_text secret, certificate, key, authority;
};

/* ---- files */

static void clear_text(struct peer_text *text)
{
    if (text->bytes != NULL) gnutls_memset(text->bytes, 0, text->size);
    g_clear_pointer(&text->bytes, g_free);
}

static void clear_texts(struct peer_texts *texts)
{
    clear_text(&texts->secret);
    clear_text(&texts->certificate);
    clear_text(&texts->key);
    clear_text(&texts->authority);
}

static bool read_file(const char *path, struct peer_text *text, GError **error)
{
    return path == NULL || g_file_get_contents(path, &text->bytes, &text->size, error);
}

static bool is_private(const char *path, GError **error)
{
    struct stat status;
    if (path == NULL || g_stat(path, &status) != 0 || (status.st_mode & S_IRWXO) == 0) return true;
    g_set_error(error, PEER_CREDENTIALS_ERROR, 0,
                "every user may use '%s': take their rights away (chmod o-rwx)", path);
    return false;
}

static bool read_files(const struct peer_options *options, struct peer_texts *texts, GError **error)
{
    return is_private(options->secret_file, error) &&
           read_file(options->secret_file, &texts->secret, error) &&
           read_file(options->certificate_file, &texts->certificate, error) &&
           read_file(options->key_file, &texts->key, error) &&
           read_file(options->authority_file, &texts->authority, error);
}

static void digest_texts(const struct peer_texts *texts, uint8_t digest[32])
{
    const struct peer_text *const all[] = {&texts->secret, &texts->certificate, &texts->key,
                                           &texts->authority};
    gsize size = 32;
    GChecksum *checksum = g_checksum_new(G_CHECKSUM_SHA256);
    for (size_t i = 0; i < G_N_ELEMENTS(all); i++) {
        g_checksum_update(checksum, (const guchar *)&all[i]->size, sizeof all[i]->size);
        g_checksum_update(checksum, (const guchar *)all[i]->bytes, (gssize)all[i]->size);
    }
    g_checksum_get_digest(checksum, digest, &size);
    g_checksum_free(checksum);
}

/* ---- secrets */

GPtrArray *peer_secrets_parse(const char *text, size_t size, GError **error)
{
    g_autoptr(GPtrArray) secrets = g_ptr_array_new_with_free_func((GDestroyNotify)g_bytes_unref);
    const char *end = text + size;
    bool fits = size <= PEER_SECRET_MAX;
    for (const char *line = text, *next; fits && line < end; line = next) {
        const char *newline = memchr(line, '\n', (size_t)(end - line));
        const char *last = newline != NULL ? newline : end;
        next = newline != NULL ? newline + 1 : end;
        while (last > line && g_ascii_isspace(last[-1]))
            last--;
        if (last == line) continue;
        fits = last - line >= PEER_SECRET_MIN;
        g_ptr_array_add(secrets, g_bytes_new(line, (gsize)(last - line)));
    }
    if (fits && secrets->len > 0) return g_steal_pointer(&secrets);
    g_set_error(error, PEER_CREDENTIALS_ERROR, 0,
                "each of its lines must be a secret of %d bytes or more, and all together have no "
                "more than %d (try: openssl rand -hex 32)",
                PEER_SECRET_MIN, PEER_SECRET_MAX);
    return NULL;
}

static bool are_same(const GPtrArray *one, const GPtrArray *other)
{
    bool same = one->len == other->len;
    for (guint i = 0; same && i < one->len; i++)
        same = g_bytes_equal(one->pdata[i], other->pdata[i]);
    return same;
}

static bool take_secrets(struct peer_credentials *credentials, const struct peer_options *options,
                         const struct peer_text *text, const struct peer_credentials *former,
                         GError **error)
{
    if (options->secret_file == NULL) return true;
    credentials->secrets = peer_secrets_parse(text->bytes, text->size, error);
    bool whole = credentials->secrets == NULL || text->bytes[text->size - 1] == '\n' ||
                 former == NULL || are_same(credentials->secrets, former->secrets);
    if (!whole) {
        g_clear_pointer(&credentials->secrets, g_ptr_array_unref);
        g_set_error(error, PEER_CREDENTIALS_ERROR, 0,
                    "its last line has no newline: it may be half written");
    }
    if (credentials->secrets != NULL) return true;
    g_prefix_error(error, "the cluster's secret in '%s': ", options->secret_file);
    return false;
}

/* ---- the certificate */

static gnutls_datum_t datum_of(const struct peer_text *text)
{
    return (gnutls_datum_t){(unsigned char *)text->bytes, (unsigned)text->size};
}

G_GNUC_PRINTF(2, 3) static bool refuse(GError **error, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (error != NULL) *error = g_error_new_valist(PEER_CREDENTIALS_ERROR, 0, format, arguments);
    va_end(arguments);
    return false;
}

static int read_key(const struct peer_text *text)
{
    gnutls_x509_privkey_t key;
    gnutls_datum_t pem = datum_of(text);
    int code = gnutls_x509_privkey_init(&key);
    if (code < 0) return code;
    code = gnutls_x509_privkey_import2(key, &pem, GNUTLS_X509_FMT_PEM, NULL, 0);
    gnutls_x509_privkey_deinit(key);
    return code;
}

static int read_certificate(const struct peer_text *text)
{
    gnutls_x509_crt_t *chain = NULL;
    unsigned count = 0;
    gnutls_datum_t pem = datum_of(text);
    int code = gnutls_x509_crt_list_import2(&chain, &count, &pem, GNUTLS_X509_FMT_PEM, 0);
    for (unsigned i = 0; code >= 0 && i < count; i++)
        gnutls_x509_crt_deinit(chain[i]);
    if (code >= 0) gnutls_free(chain);
    return code;
}

/* Each is read by itself first: GnuTLS 3.7.9 loses memory in set_x509_key_mem2 when a certificate
 * cannot be read, and a file that stays so is read again and again. */
static bool load_pair(gnutls_certificate_credentials_t into, const struct peer_options *options,
                      const struct peer_texts *texts, GError **error)
{
    gnutls_datum_t certificate = datum_of(&texts->certificate), key = datum_of(&texts->key);
    int code = read_key(&texts->key);
    if (code < 0) {
        return refuse(error, "--tls-key '%s' holds no key that can be used: %s", options->key_file,
                      gnutls_strerror(code));
    }
    code = read_certificate(&texts->certificate);
    if (code >= 0) {
        code = gnutls_certificate_set_x509_key_mem2(into, &certificate, &key, GNUTLS_X509_FMT_PEM,
                                                    NULL, 0);
    }
    if (code >= 0) return true;
    if (code == GNUTLS_E_CERTIFICATE_KEY_MISMATCH) {
        return refuse(error, "the key in '%s' does not belong to the certificate in '%s'",
                      options->key_file, options->certificate_file);
    }
    return refuse(error, "--tls-cert '%s' holds no certificate that can be used: %s",
                  options->certificate_file, gnutls_strerror(code));
}

static bool load_authority(gnutls_certificate_credentials_t into,
                           const struct peer_options *options, const struct peer_texts *texts,
                           GError **error)
{
    gnutls_datum_t authority = datum_of(&texts->authority);
    int code = gnutls_certificate_set_x509_trust_mem(into, &authority, GNUTLS_X509_FMT_PEM);
    if (code > 0) return true;
    return refuse(error, "--tls-ca '%s' holds no authority that can be used: %s",
                  options->authority_file,
                  gnutls_strerror(code == 0 ? GNUTLS_E_NO_CERTIFICATE_FOUND : code));
}

/* ---- verifying the certificate as the other servers will */

bool peer_certificate_is_of(gnutls_x509_crt_t certificate, uint64_t id)
{
    char name[64];
    snprintf(name, sizeof name, "server-%" PRIu64 ".brood", id);
    return gnutls_x509_crt_check_hostname2(certificate, name,
                                           GNUTLS_VERIFY_DO_NOT_ALLOW_WILDCARDS) != 0;
}

enum peer_refusal peer_certificate_refusal(unsigned faults)
{
    if ((faults & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0)
        return PEER_REFUSED_EXPIRED;
    if ((faults & GNUTLS_CERT_PURPOSE_MISMATCH) != 0) return PEER_REFUSED_PURPOSE;
    if ((faults & GNUTLS_CERT_SIGNER_NOT_FOUND) != 0) return PEER_REFUSED_AUTHORITY;
    return faults != 0 ? PEER_REFUSED_TLS : PEER_ACCEPTED;
}

static enum peer_refusal verify(gnutls_x509_trust_list_t authorities, gnutls_x509_crt_t *chain,
                                unsigned count)
{
    static const char *const purposes[] = {GNUTLS_KP_TLS_WWW_SERVER, GNUTLS_KP_TLS_WWW_CLIENT};
    for (size_t i = 0; i < G_N_ELEMENTS(purposes); i++) {
        gnutls_typed_vdata_st wanted = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
                                        .data = (unsigned char *)purposes[i]};
        unsigned faults = 0;
        int code = gnutls_x509_trust_list_verify_crt2(authorities, chain, count, &wanted, 1, 0,
                                                      &faults, NULL);
        if (code < 0) return PEER_REFUSED_TLS;
        if (faults != 0) return peer_certificate_refusal(faults);
    }
    return PEER_ACCEPTED;
}

/* The first end among those of the chain and of the authorities above it. */
static int64_t find_end(gnutls_x509_trust_list_t authorities, gnutls_x509_crt_t *chain,
                        unsigned count)
{
    int64_t end = INT64_MAX;
    for (unsigned i = 0; i < count; i++)
        end = MIN(end, (int64_t)gnutls_x509_crt_get_expiration_time(chain[i]));
    gnutls_x509_crt_t last = chain[count - 1], above;
    for (int i = 0; i < AUTHORITIES_MAX; i++) {
        if (gnutls_x509_trust_list_get_issuer(authorities, last, &above, 0) != 0) break;
        end = MIN(end, (int64_t)gnutls_x509_crt_get_expiration_time(above));
        if (gnutls_x509_crt_equals(above, last)) break;
        last = above; /* the list's own */
    }
    return end;
}

static bool verify_own(struct peer_credentials *credentials, const struct peer_options *options,
                       GError **error)
{
    gnutls_x509_trust_list_t authorities;
    gnutls_x509_crt_t *chain = NULL;
    unsigned count = 0;
    enum peer_refusal refusal = PEER_REFUSED_TLS;
    gnutls_certificate_get_trust_list(credentials->certificate, &authorities);
    if (gnutls_certificate_get_x509_crt(credentials->certificate, 0, &chain, &count) == 0) {
        bool is_named = options->id == 0 || peer_certificate_is_of(chain[0], options->id);
        refusal = is_named ? verify(authorities, chain, count) : PEER_REFUSED_NAME;
        credentials->good_until = find_end(authorities, chain, count);
    }
    for (unsigned i = 0; i < count; i++)
        gnutls_x509_crt_deinit(chain[i]);
    gnutls_free(chain);
    if (refusal == PEER_ACCEPTED) return true;
    return refuse(error,
                  "with --tls-cert '%s' and --tls-ca '%s' the others would refuse server %" PRIu64
                  ": it %s",
                  options->certificate_file, options->authority_file, options->id,
                  peer_refusal_text(refusal));
}

static bool load_certificate(struct peer_credentials *into, const struct peer_options *options,
                             const struct peer_texts *texts, GError **error)
{
    if (gnutls_certificate_allocate_credentials(&into->certificate) < 0 ||
        gnutls_priority_init2(&into->priority, "-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2", NULL,
                              GNUTLS_PRIORITY_INIT_DEF_APPEND) < 0) {
        return refuse(error, "GnuTLS cannot be prepared for TLS 1.2 or later");
    }
    return load_pair(into->certificate, options, texts, error) &&
           load_authority(into->certificate, options, texts, error) &&
           verify_own(into, options, error);
}

static void unload_certificate(struct peer_credentials *credentials)
{
    if (credentials->priority != NULL) gnutls_priority_deinit(credentials->priority);
    if (credentials->certificate != NULL)
        gnutls_certificate_free_credentials(credentials->certificate);
}

/* ---- all together */

static struct peer_credentials *make(const struct peer_options *options,
                                     const struct peer_texts *texts,
                                     struct peer_credentials *former, GError **error)
{
    uint8_t digest[32];
    digest_texts(texts, digest);
    if (former != NULL && memcmp(digest, former->digest, sizeof digest) == 0)
        return peer_credentials_ref(former);
    struct peer_credentials *credentials = g_new0(struct peer_credentials, 1);
    g_atomic_ref_count_init(&credentials->references);
    memcpy(credentials->digest, digest, sizeof digest);
    if (take_secrets(credentials, options, &texts->secret, former, error) &&
        (options->certificate_file == NULL ||
         load_certificate(credentials, options, texts, error))) {
        return credentials;
    }
    peer_credentials_unref(credentials);
    return NULL;
}

struct peer_credentials *peer_credentials_read_if_changed(const struct peer_options *options,
                                                          struct peer_credentials *former,
                                                          GError **error)
{
    struct peer_texts texts = {0};
    struct peer_credentials *credentials = NULL;
    if (read_files(options, &texts, error)) credentials = make(options, &texts, former, error);
    clear_texts(&texts);
    return credentials;
}

struct peer_credentials *peer_credentials_ref(struct peer_credentials *credentials)
{
    g_atomic_ref_count_inc(&credentials->references);
    return credentials;
}

void peer_credentials_unref(struct peer_credentials *credentials)
{
    if (credentials == NULL || !g_atomic_ref_count_dec(&credentials->references)) return;
    if (credentials->secrets != NULL) g_ptr_array_unref(credentials->secrets);
    unload_certificate(credentials);
    g_free(credentials);
}
