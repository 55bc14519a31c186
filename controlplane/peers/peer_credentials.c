#include "controlplane/peers/peer_credentials.h"
#include "controlplane/peers/peer_certificate.h"
#include <errno.h>
#include <glib/gstdio.h>
#include <gnutls/gnutls.h>
#include <string.h>
#include <sys/stat.h>

#define PEER_CREDENTIALS_ERROR g_quark_from_static_string("brood-peer-credentials")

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

static void free_secret(void *secret)
{
    g_bytes_unref(secret);
}

GPtrArray *peer_secrets_parse(const char *text, size_t size, GError **error)
{
    g_autoptr(GPtrArray) secrets = g_ptr_array_new_with_free_func(free_secret);
    const char *end = text + size;
    unsigned number = 1;
    bool fits = size <= PEER_SECRET_MAX;
    for (const char *line = text, *next; fits && line < end; line = next, number++) {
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

/* ---- the whole */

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
         peer_certificate_load(credentials, options, texts, error))) {
        return credentials;
    }
    peer_credentials_unref(credentials);
    return NULL;
}

struct peer_credentials *peer_credentials_read(const struct peer_options *options,
                                               struct peer_credentials *former, GError **error)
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
    peer_certificate_unload(credentials);
    g_free(credentials);
}
