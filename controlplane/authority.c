#include "controlplane/authority.h"
#include "controlplane/proposals.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "lib/tls/managed.h"
#include <string.h>

/* Sealing authenticates this name. No variable can have it, so the sealed key cannot be passed off
 * as a child's secret. */
#define KEY_NAME "=ca"

static bool open_pair(const Brood__Authority *authority, const struct secret_keys *keys,
                      struct tls_pair *pair, GError **error)
{
    message_autofree Brood__SecretEntry *entry = message_copy(&authority->key->base);
    if (!secret_keys_open_entry(keys, entry)) {
        return error_set(error, ERROR_FAILED,
                         "cannot decrypt the key of the cluster's CA: the server's "
                         "--secrets-key-file must contain the key %s",
                         entry->value->sealed_with);
    }
    g_autofree char *key = secret_text(entry->value);
    return tls_pair_import(authority->certificate, key, pair, error);
}

static void extend_lineage(Brood__Authority *next, const Brood__Authority *previous)
{
    size_t kept = MIN(previous->n_lineage, TLS_LINEAGE_MAX - 1);
    next->n_lineage = kept + 1;
    next->lineage = g_new(char *, next->n_lineage);
    for (size_t i = 0; i < kept; i++)
        next->lineage[i] = g_strdup(previous->lineage[previous->n_lineage - kept + i]);
    next->lineage[kept] = g_strdup(next->predecessor->cross_certificate);
}

/* Only the newest cross-certificate is sent in handshakes: GnuTLS 3.7 rejects a chain that
 * continues for more than one certificate beyond the CA that the verifier trusts. */
static bool link_to_predecessor(Brood__Authority *next, const struct tls_pair *next_pair,
                                const Brood__Authority *previous, const struct secret_keys *keys,
                                GError **error)
{
    g_auto(tls_pair) pair = {0};
    if (!open_pair(previous, keys, &pair, error)) return false;
    Brood__Authority__Predecessor *last = message_new(&brood__authority__predecessor__descriptor);
    last->certificate = g_strdup(previous->certificate);
    last->cross_certificate = tls_issue_cross(&pair, next_pair, error);
    last->expires_at = previous->expires_at;
    next->predecessor = last;
    next->version = previous->version + 1;
    next->lifetime_ms = previous->lifetime_ms;
    if (last->cross_certificate == NULL) return false;
    extend_lineage(next, previous);
    return true;
}

Brood__Authority *authority_new(const Brood__Authority *previous, const struct secret_keys *keys,
                                GError **error)
{
    g_auto(tls_pair) pair = {0};
    g_autofree char *key = NULL;
    message_autofree Brood__Authority *made = message_new(&brood__authority__descriptor);
    made->version = 1;
    made->lifetime_ms = LIMIT_CERTIFICATE_DEFAULT_MS;
    if (!tls_issue_authority(LIMIT_AUTHORITY_MS / 1000, &pair, error)) return NULL;
    if (!tls_pair_export(&pair, &made->certificate, &key, error)) return NULL;
    if (previous != NULL && !link_to_predecessor(made, &pair, previous, keys, error)) return NULL;
    made->first_version = made->version;
    made->fingerprint = tls_fingerprint(made->certificate);
    made->expires_at = (uint64_t)gnutls_x509_crt_get_expiration_time(pair.certificate) * 1000;
    made->bundle =
        g_strconcat(made->certificate, previous != NULL ? previous->certificate : "", NULL);
    made->key = message_new(&brood__secret_entry__descriptor);
    made->key->key = g_strdup(KEY_NAME);
    made->key->value = message_new(&brood__secret__descriptor);
    secret_set_value(made->key->value, g_strdup(key), strlen(key));
    secret_keys_reseal(keys, made->key);
    return g_steal_pointer(&made);
}

char *authority_sign(const Brood__Authority *authority, const struct secret_keys *keys,
                     const struct tls_subject *subject, const char *public_key, GError **error)
{
    g_auto(tls_pair) pair = {0};
    struct tls_subject complete = *subject;
    complete.authority_version = authority->version;
    if (complete.lifetime_s == 0) complete.lifetime_s = authority->lifetime_ms / 1000;
    /* A server has the CA's key, so an earlier expiry would not restrict it. It would only cut off
     * machines whose clocks differ from the issuer's. */
    if (subject->role == TLS_SERVER) complete.lifetime_s = TLS_LIFETIME_OF_AUTHORITY;
    if (!open_pair(authority, keys, &pair, error)) return NULL;
    g_autofree char *certificate = tls_issue_for_key(&pair, &complete, public_key, error);
    if (certificate == NULL) return NULL;
    const Brood__Authority__Predecessor *last = authority->predecessor;
    bool is_crossed = last != NULL && last->expires_at > clock_wall_ms();
    return g_strconcat(certificate, is_crossed ? last->cross_certificate : "", NULL);
}

void authority_propose(Brood__Authority *authority, struct proposals *proposals)
{
    Brood__PutAuthority put = BROOD__PUT_AUTHORITY__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    put.authority = authority;
    command.kind_case = BROOD__COMMAND__KIND_PUT_AUTHORITY;
    command.put_authority = &put;
    proposals_submit_detached(proposals, &command);
}

bool authority_write(const Brood__Authority *authority, const char *directory, GError **error)
{
    size_t size;
    g_autofree char *path = g_build_filename(directory, TLS_DIRECTORY_AUTHORITY, NULL);
    g_autofree uint8_t *bytes = message_pack(&authority->base, &size);
    return new_file_replace(path, bytes, size, error);
}

Brood__Authority *authority_read(const char *directory, GError **error)
{
    size_t size;
    g_autofree char *path = g_build_filename(directory, TLS_DIRECTORY_AUTHORITY, NULL);
    g_autofree char *bytes = NULL;
    if (!g_file_get_contents(path, &bytes, &size, error)) return NULL;
    Brood__Authority *authority = brood__authority__unpack(NULL, size, (uint8_t *)bytes);
    if (authority == NULL) error_set(error, ERROR_FAILED, "'%s' is damaged", path);
    return authority;
}
