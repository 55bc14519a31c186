#include "lib/model/auth/proxy_ticket.h"
#include <glib.h>
#include <gnutls/gnutls.h>
#include <inttypes.h>
#include <string.h>

#define DIGEST_SIZE PROXY_TICKET_HOLDER_SIZE
#define MAC_SIZE 64
#define STAMPS G_N_ELEMENTS(((struct ticket_verifier *)NULL)->stamps)

static char *digest_of(const char *text)
{
    char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA256, text, -1);
    digest[DIGEST_SIZE] = '\0';
    return digest;
}

static char *mac_of(const char *key, const char *claims, size_t size)
{
    return g_compute_hmac_for_string(G_CHECKSUM_SHA256, (const guchar *)key, strlen(key), claims,
                                     (gssize)size);
}

char *proxy_ticket_new(const char *key, const char *token_id, uint64_t issued_ms, const char *scope)
{
    g_autofree char *holder = digest_of(token_id != NULL ? token_id : "");
    g_autofree char *scope_digest = digest_of(scope);
    g_autofree char *claims = g_strdup_printf("%s.%" PRIu64 ".%s", holder, issued_ms, scope_digest);
    g_autofree char *mac = mac_of(key, claims, strlen(claims));
    return g_strjoin(".", claims, mac, NULL);
}

void ticket_verifier_record_grant(struct ticket_verifier *verifier, const char *key,
                                  uint64_t steady_ms, uint64_t now_ms)
{
    struct ticket_stamp *stamps = verifier->stamps, newest = {.steady_ms = steady_ms};
    g_strlcpy(newest.key, key, sizeof newest.key);
    if (stamps[0].key[0] == '\0') {
        for (size_t i = 1; i < STAMPS; i++) {
            stamps[i] = newest;
            stamps[i].steady_ms -= MIN(steady_ms, (i - 1) * PROXY_TICKET_PERIOD_MS);
        }
        verifier->period_ms = now_ms;
    } else if (now_ms >= verifier->period_ms + PROXY_TICKET_PERIOD_MS) {
        memmove(&stamps[2], &stamps[1], (STAMPS - 2) * sizeof *stamps);
        stamps[1] = newest;
        verifier->period_ms = now_ms;
    }
    stamps[0] = newest;
}

/* A recovery from a backup sets the steady time back. */
static uint64_t oldest_accepted_ms(const struct ticket_verifier *verifier)
{
    uint64_t newest_ms = verifier->stamps[0].steady_ms;
    newest_ms -= MIN(newest_ms, 2 * PROXY_TICKET_PERIOD_MS);
    return MIN(verifier->stamps[STAMPS - 1].steady_ms, newest_ms);
}

static bool is_signed_by(const char *key, const char *ticket, size_t claims_size)
{
    g_autofree char *mac = mac_of(key, ticket, claims_size);
    return ticket[claims_size] == '.' &&
           gnutls_memcmp(mac, ticket + claims_size + 1, MAC_SIZE) == 0;
}

uint64_t proxy_ticket_issued_ms(const char *ticket)
{
    return strlen(ticket) > DIGEST_SIZE ? g_ascii_strtoull(ticket + DIGEST_SIZE + 1, NULL, 10) : 0;
}

bool ticket_verifier_accepts(const struct ticket_verifier *verifier, const char *ticket)
{
    size_t size = strlen(ticket);
    if (size <= 2 * DIGEST_SIZE + MAC_SIZE || size > PROXY_TICKET_SIZE_MAX) return false;
    if (proxy_ticket_issued_ms(ticket) < oldest_accepted_ms(verifier)) return false;
    const char *tried = "";
    for (size_t i = 0; i < STAMPS; i++) {
        const char *key = verifier->stamps[i].key;
        if (key[0] == '\0' || strcmp(key, tried) == 0) continue;
        if (is_signed_by(key, ticket, size - MAC_SIZE - 1)) return true;
        tried = key;
    }
    return false;
}

bool proxy_ticket_has_scope(const char *ticket, const char *scope)
{
    g_autofree char *digest = digest_of(scope);
    return memcmp(ticket + strlen(ticket) - MAC_SIZE - 1 - DIGEST_SIZE, digest, DIGEST_SIZE) == 0;
}

void proxy_ticket_holder(const char *ticket, char holder[PROXY_TICKET_HOLDER_SIZE + 1])
{
    g_strlcpy(holder, ticket, PROXY_TICKET_HOLDER_SIZE + 1);
}
