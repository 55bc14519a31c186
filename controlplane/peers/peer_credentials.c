#include "controlplane/peers/peer_credentials.h"
#include "base/error.h"
#include "base/small_file.h"
#include "tls/verify.h"
#include <glib/gstdio.h>
#include <gnutls/gnutls.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define ID_SIZE 24 /* as text */

/* ---- secrets */

static bool is_private(const char *path, GError **error)
{
    if (path == NULL || !small_file_is_public(path)) return true;
    return error_set(error, ERROR_INVALID,
                     "every user may use '%s': take their rights away (chmod o-rwx)", path);
}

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
    error_set(error, ERROR_INVALID,
              "each of its lines must be a secret of %d bytes or more, and all together have no "
              "more than %d (try: openssl rand -hex 32)",
              PEER_SECRET_MIN, PEER_SECRET_MAX);
    return NULL;
}

static bool are_same(const GPtrArray *one, const GPtrArray *other)
{
    if (one == NULL || other == NULL) return one == other;
    bool same = one->len == other->len;
    for (guint i = 0; same && i < one->len; i++)
        same = g_bytes_equal(one->pdata[i], other->pdata[i]);
    return same;
}

static bool read_secrets(struct peer_credentials *credentials, const struct peer_options *options,
                         const struct peer_credentials *former, GError **error)
{
    g_autofree char *text = NULL;
    gsize size = 0;
    if (options->secret_file == NULL) return true;
    if (!is_private(options->secret_file, error) ||
        !g_file_get_contents(options->secret_file, &text, &size, error)) {
        return false;
    }
    credentials->secrets = peer_secrets_parse(text, size, error);
    bool whole = credentials->secrets == NULL || text[size - 1] == '\n' || former == NULL ||
                 are_same(credentials->secrets, former->secrets);
    gnutls_memset(text, 0, size);
    if (!whole) {
        g_clear_pointer(&credentials->secrets, g_ptr_array_unref);
        error_set(error, ERROR_INVALID, "its last line has no newline: it may be half written");
    }
    if (credentials->secrets != NULL) return true;
    g_prefix_error(error, "the cluster's secret in '%s': ", options->secret_file);
    return false;
}

/* ---- the certificate */

static struct tls_files files_of(const struct peer_options *options, char id[ID_SIZE])
{
    snprintf(id, ID_SIZE, "%" PRIu64, options->id);
    return (struct tls_files){.authority = options->authority_file,
                              .certificate = options->certificate_file,
                              .key = options->key_file,
                              .role = options->id != 0 ? TLS_SERVER : TLS_NOBODY,
                              .name = id,
                              .address = options->https};
}

static bool read_certificate(struct peer_credentials *credentials,
                             const struct peer_options *options,
                             const struct peer_credentials *former, GError **error)
{
    char id[ID_SIZE];
    if (options->certificate_file == NULL) return true;
    struct tls_files files = files_of(options, id);
    credentials->tls = tls_credentials_read(&files, former != NULL ? former->tls : NULL, error);
    return credentials->tls != NULL;
}

struct tls_watch *peer_credentials_watch_for_http(const struct peer_options *options,
                                                  GError **error)
{
    char id[ID_SIZE];
    struct tls_files files = files_of(options, id);
    return tls_watch_open(&files, error);
}

bool peer_certificate_is_of(gnutls_x509_crt_t certificate, uint64_t id)
{
    char name[ID_SIZE];
    snprintf(name, sizeof name, "%" PRIu64, id);
    return tls_certificate_is_for(certificate, TLS_SERVER, name);
}

enum peer_refusal peer_certificate_refusal(unsigned faults)
{
    if ((faults & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0)
        return PEER_REFUSED_EXPIRED;
    if ((faults & GNUTLS_CERT_PURPOSE_MISMATCH) != 0) return PEER_REFUSED_PURPOSE;
    if ((faults & GNUTLS_CERT_SIGNER_NOT_FOUND) != 0) return PEER_REFUSED_AUTHORITY;
    return faults != 0 ? PEER_REFUSED_TLS : PEER_ACCEPTED;
}

/* ---- all together */

struct peer_credentials *peer_credentials_read_if_changed(const struct peer_options *options,
                                                          struct peer_credentials *former,
                                                          GError **error)
{
    struct peer_credentials *found = g_new0(struct peer_credentials, 1);
    g_atomic_ref_count_init(&found->references);
    if (!read_secrets(found, options, former, error) ||
        !read_certificate(found, options, former, error)) {
        peer_credentials_unref(found);
        return NULL;
    }
    if (former == NULL || found->tls != former->tls || !are_same(found->secrets, former->secrets))
        return found;
    peer_credentials_unref(found);
    return peer_credentials_ref(former);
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
    tls_credentials_unref(credentials->tls);
    g_free(credentials);
}
