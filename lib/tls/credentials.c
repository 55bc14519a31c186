#include "lib/tls/credentials.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/memory_file.h"
#include "lib/tls/managed.h"
#include "lib/tls/verify.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PATH_SPELLINGS 1000
#define HANDSHAKE_ROUNDS_MAX 16 /* two are usual */

/* ---- files */

static bool read_file(const char *path, struct tls_file *file, GError **error)
{
    if (path == NULL) return true;
    FILE *stream = fopen(path, "re");
    if (stream == NULL) return fail_errno(error, "read", path);
    GString *text = g_string_sized_new(BUFSIZ);
    char part[BUFSIZ];
    while (text->len <= TLS_FILE_BYTES_MAX) {
        size_t size = fread(part, 1, sizeof part, stream);
        if (size == 0) break;
        g_string_append_len(text, part, (gssize)size);
    }
    bool whole = !ferror(stream);
    if (!whole) fail_errno(error, "read", path);
    fclose(stream);
    file->pem.size = (unsigned)text->len;
    file->pem.data = (unsigned char *)g_string_free(text, FALSE);
    if (!whole) return false;
    if (file->pem.size > TLS_FILE_BYTES_MAX)
        return error_set(error, ERROR_FAILED, "'%s' is larger than %d bytes", path,
                         TLS_FILE_BYTES_MAX);
    return true;
}

static bool is_same(const struct tls_file *one, const struct tls_file *other)
{
    return one->pem.size == other->pem.size &&
           (one->pem.size == 0 || memcmp(one->pem.data, other->pem.data, one->pem.size) == 0);
}

/* libcurl reuses a connection or session that was created with the same paths, and descriptor
 * numbers are reused. So the path of each copy has a different number of slashes. */
static bool make_copy(struct tls_file *file, GError **error)
{
    static int copies;
    if (file->pem.data == NULL) return true;
    file->copy_fd = memory_file_open("brood-tls", file->pem.data, file->pem.size);
    if (file->copy_fd < 0)
        return error_set(error, ERROR_FAILED, "cannot copy the certificates into memory: %s",
                         g_strerror(errno));
    unsigned spelling = (unsigned)g_atomic_int_add(&copies, 1) % PATH_SPELLINGS;
    g_autofree char *slashes = g_strnfill(spelling, '/');
    g_autofree char *path = memory_file_path(file->copy_fd);
    file->copy_path = g_strconcat(slashes, path, NULL);
    return true;
}

static void clear_file(struct tls_file *file)
{
    if (file->pem.data != NULL) gnutls_memset(file->pem.data, 0, file->pem.size);
    g_free(file->pem.data);
    if (file->copy_path != NULL) close(file->copy_fd);
    g_free(file->copy_path);
}

/* ---- the own certificate */

static bool check_names(gnutls_x509_crt_t certificate, const struct tls_files *files,
                        GError **error)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (files->role == TLS_NOBODY) return true;
    if (!tls_certificate_is_for(certificate, files->role, files->name)) {
        g_autofree char *wanted = tls_identity_dns_name(files->role, files->name);
        return error_set(error, ERROR_FAILED,
                         "has a certificate that does not match its %s: the certificate must "
                         "contain the name %s%s",
                         files->role == TLS_SERVER ? "id" : "name", wanted,
                         files->role == TLS_SERVER ? "" : " and no other name");
    }
    if (files->address == NULL) return true;
    if (!address_split(files->address, host, port)) return true;
    if (gnutls_x509_crt_check_hostname(certificate, host) == 0)
        return error_set(
            error, ERROR_FAILED,
            "has a certificate that does not match its address (run 'brood cluster tls "
            "cert --host %s')",
            host);
    return true;
}

/* Runs both ends of a handshake in turn. Returns a GnuTLS code. */
static int run_handshake(const struct tls_credentials *credentials, const int sockets[2])
{
    gnutls_session_t ends[2] = {NULL, NULL};
    int code = 0;
    for (int i = 0; i < 2 && code == 0; i++) {
        code = gnutls_init(&ends[i], GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS |
                                         (i == 0 ? GNUTLS_CLIENT : GNUTLS_SERVER));
        if (code == 0) code = gnutls_priority_set(ends[i], credentials->priority);
        if (code == 0)
            code = gnutls_credentials_set(ends[i], GNUTLS_CRD_CERTIFICATE, credentials->loaded);
        if (code != 0) break;
        gnutls_transport_set_int(ends[i], sockets[i]);
        gnutls_handshake_set_timeout(ends[i], 0);
    }
    /* The client finishes first, and by then it has verified the server's signature. */
    if (code == 0) code = gnutls_handshake(ends[0]);
    for (int i = 0; i < HANDSHAKE_ROUNDS_MAX && code == GNUTLS_E_AGAIN; i++) {
        code = gnutls_handshake(ends[1]);
        if (code == 0 || code == GNUTLS_E_AGAIN) code = gnutls_handshake(ends[0]);
    }
    g_clear_pointer(&ends[0], gnutls_deinit);
    g_clear_pointer(&ends[1], gnutls_deinit);
    return code;
}

/* A chain can be valid although TLS cannot use its key, so this tries a handshake. */
static bool check_handshake(const struct tls_credentials *credentials,
                            gnutls_x509_crt_t certificate, GError **error)
{
    unsigned usage = 0;
    int sockets[2];
    if (gnutls_x509_crt_get_key_usage(certificate, &usage, NULL) >= 0 &&
        (usage & GNUTLS_KEY_DIGITAL_SIGNATURE) == 0) {
        return error_set(error, ERROR_FAILED,
                         "has a certificate that cannot be used for signing: its keyUsage lacks "
                         "digitalSignature");
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, sockets) != 0)
        return error_set(error, ERROR_FAILED, "cannot test its certificate: %s", g_strerror(errno));
    int code = run_handshake(credentials, sockets);
    close(sockets[0]);
    close(sockets[1]);
    if (code != 0)
        return error_set(error, ERROR_FAILED,
                         "has a certificate that is unusable, possibly because of its "
                         "key type; a test TLS handshake fails: %s",
                         gnutls_strerror(code));
    return true;
}

static bool fail_mismatch(const struct tls_files *files, gnutls_x509_privkey_t key,
                          gnutls_x509_crt_t *chain, unsigned count, GError **error)
{
    for (unsigned i = 1; i < count; i++) {
        if (!tls_certificate_has_key(chain[i], key)) continue;
        return error_set(error, ERROR_FAILED,
                         "the chain in '%s' is in the wrong order: the certificate for the key in "
                         "'%s' is at position %u, but must be first",
                         files->certificate, files->key, i + 1);
    }
    return error_set(error, ERROR_FAILED,
                     "the key in '%s' does not belong to the certificate in '%s'", files->key,
                     files->certificate);
}

/* The dates of a managed node's certificate are for the servers to evaluate. The node's clock may
 * be wrong, and it needs an expired certificate to request the next one. */
static bool verify_own_chain(struct tls_credentials *into, gnutls_x509_crt_t *chain, unsigned count,
                             GError **error)
{
    into->identity = tls_claimed_identity(into->loaded, chain, count);
    if (tls_identity_is_managed_node(&into->identity) && into->identity.expires_s != 0) return true;
    return tls_verify_chain(into->loaded, chain, count, &into->identity, error);
}

static bool load_chain(struct tls_credentials *into, const struct tls_files *files,
                       gnutls_x509_crt_t *chain, unsigned count, GError **error)
{
    g_auto(gnutls_x509_privkey_t) key = NULL;
    int code = gnutls_x509_privkey_init(&key);
    if (code >= 0)
        code = gnutls_x509_privkey_import2(key, &into->key.pem, GNUTLS_X509_FMT_PEM, NULL, 0);
    if (code >= 0) {
        code = gnutls_certificate_set_x509_key_mem(into->loaded, &into->certificate.pem,
                                                   &into->key.pem, GNUTLS_X509_FMT_PEM);
    }
    if (code == GNUTLS_E_CERTIFICATE_KEY_MISMATCH)
        return fail_mismatch(files, key, chain, count, error);
    if (code < 0) {
        return error_set(error, ERROR_FAILED, "'%s' contains no usable private key: %s", files->key,
                         gnutls_strerror(code));
    }
    into->names = tls_certificate_names(chain[0]);
    bool usable = check_names(chain[0], files, error);
    if (usable) usable = verify_own_chain(into, chain, count, error);
    if (usable) usable = check_handshake(into, chain[0], error);
    if (usable) return true;
    g_prefix_error(error, "cannot use certificate '%s' with CA file '%s': this process ",
                   files->certificate, files->authority);
    return false;
}

/* The certificate and the key are first parsed separately: GnuTLS 3.7.9 leaks memory in
 * set_x509_key_mem if either is invalid, and an invalid file is reread periodically. */
static bool load_certificate(struct tls_credentials *into, const struct tls_files *files,
                             GError **error)
{
    gnutls_x509_crt_t *chain = NULL;
    unsigned count = 0;
    int code = gnutls_x509_crt_list_import2(&chain, &count, &into->certificate.pem,
                                            GNUTLS_X509_FMT_PEM, 0);
    if (code < 0) {
        return error_set(error, ERROR_FAILED, "'%s' contains no usable certificate: %s",
                         files->certificate, gnutls_strerror(code));
    }
    bool good = false;
    if (count <= TLS_CHAIN_MAX) good = load_chain(into, files, chain, count, error);
    else
        error_set(error, ERROR_FAILED, "'%s' contains more than %d certificates",
                  files->certificate, TLS_CHAIN_MAX);
    for (unsigned i = 0; i < count; i++)
        gnutls_x509_crt_deinit(chain[i]);
    gnutls_free(chain);
    return good;
}

/* ---- all together */

static bool load(struct tls_credentials *into, const struct tls_files *files, GError **error)
{
    if (gnutls_certificate_allocate_credentials(&into->loaded) < 0)
        return error_set(error, ERROR_FAILED, "cannot allocate TLS credentials");
    if (gnutls_session_ticket_key_generate(&into->ticket_key) < 0)
        return error_set(error, ERROR_FAILED, "cannot generate a key for TLS session tickets");
    if (gnutls_priority_init2(&into->priority,
                              "-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-RSA:-MAC-ALL:+AEAD", NULL,
                              GNUTLS_PRIORITY_INIT_DEF_APPEND) < 0) {
        return error_set(error, ERROR_FAILED, "cannot initialize GnuTLS for TLS 1.2 or later");
    }
    int count = gnutls_certificate_set_x509_trust_mem(into->loaded, &into->authority.pem,
                                                      GNUTLS_X509_FMT_PEM);
    if (count <= 0) {
        return error_set(error, ERROR_FAILED, "'%s' contains no usable CA certificate: %s",
                         files->authority,
                         gnutls_strerror(count == 0 ? GNUTLS_E_NO_CERTIFICATE_FOUND : count));
    }
    if (files->certificate != NULL) {
        if (!load_certificate(into, files, error)) return false;
    }
    if (!make_copy(&into->authority, error)) return false;
    if (!make_copy(&into->certificate, error)) return false;
    return make_copy(&into->key, error);
}

struct tls_credentials *tls_credentials_read(const struct tls_files *files,
                                             struct tls_credentials *former, GError **error)
{
    g_assert(files->authority != NULL && (files->certificate == NULL) == (files->key == NULL));
    g_autoptr(tls_credentials) found = g_atomic_rc_box_new0(struct tls_credentials);
    if (!read_file(files->certificate, &found->certificate, error)) return NULL;
    if (!read_file(files->key, &found->key, error)) return NULL;
    if (!read_file(files->authority, &found->authority, error)) return NULL;
    if (former != NULL && is_same(&found->certificate, &former->certificate) &&
        is_same(&found->key, &former->key) && is_same(&found->authority, &former->authority)) {
        return tls_credentials_ref(former);
    }
    if (!load(found, files, error)) return NULL;
    return g_steal_pointer(&found);
}

static gnutls_datum_t copy_text(const char *text)
{
    return (gnutls_datum_t){(unsigned char *)g_strdup(text), (unsigned)strlen(text)};
}

bool tls_credentials_check_renewal(const struct tls_credentials *current, const char *authority,
                                   const char *certificate, GError **error)
{
    const struct tls_files names = {.authority = "new " TLS_DIRECTORY_BUNDLE,
                                    .certificate = "new " TLS_DIRECTORY_CERTIFICATE,
                                    .key = TLS_DIRECTORY_KEY,
                                    .role = current->identity.role,
                                    .name = current->identity.name};
    g_autoptr(tls_credentials) candidate = g_atomic_rc_box_new0(struct tls_credentials);
    candidate->authority.pem = copy_text(authority);
    candidate->certificate.pem = copy_text(certificate);
    candidate->key.pem = copy_text((const char *)current->key.pem.data);
    return load(candidate, &names, error);
}

struct tls_credentials *tls_credentials_ref(struct tls_credentials *credentials)
{
    return g_atomic_rc_box_acquire(credentials);
}

static void clear(void *data)
{
    struct tls_credentials *credentials = data;
    gnutls_datum_t *ticket_key = &credentials->ticket_key;
    clear_file(&credentials->authority);
    clear_file(&credentials->certificate);
    clear_file(&credentials->key);
    if (credentials->priority != NULL) gnutls_priority_deinit(credentials->priority);
    if (credentials->loaded != NULL) gnutls_certificate_free_credentials(credentials->loaded);
    if (ticket_key->data != NULL) gnutls_memset(ticket_key->data, 0, ticket_key->size);
    gnutls_free(ticket_key->data);
    g_strfreev(credentials->names);
}

void tls_credentials_unref(struct tls_credentials *credentials)
{
    if (credentials != NULL) g_atomic_rc_box_release_full(credentials, clear);
}
