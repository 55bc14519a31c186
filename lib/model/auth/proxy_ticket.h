/* proxy_ticket.h — the tickets with which proxies prove to an agent that the servers accept their
 * token (docs/design/proxy.md#tickets). Pure; any thread.
 *
 * A ticket is HOLDER.ISSUED.SCOPE.MAC: a digest of the token's id, the servers' steady time in
 * milliseconds, a digest of the scope, and an HMAC-SHA256 of these under a key that only the
 * servers and one agent know. A scope is PROXY_SCOPE_ALL, or names of workloads separated by
 * commas. */
#ifndef BROOD_MODEL_AUTH_PROXY_TICKET_H
#define BROOD_MODEL_AUTH_PROXY_TICKET_H

#include <stdint.h>

#define PROXY_SCOPE_ALL "*"
#define PROXY_TICKET_HOLDER_SIZE 32
#define PROXY_TICKET_SIZE_MAX 160
#define PROXY_TICKET_KEY_SIZE 64
/* A proxy renews its tickets at this age. An agent accepts them for two to three periods. */
#define PROXY_TICKET_RENEW_MS 10000
#define PROXY_TICKET_PERIOD_MS 15000

/* For g_free. `token_id` is NULL for a caller without a token. */
char *proxy_ticket_new(const char *key, const char *token_id, uint64_t issued_ms,
                       const char *scope);

/* What an agent has learned from its lease grants. Initially zero.
 *
 * Only grants make tickets age, so none expires while the servers are down. */
struct ticket_verifier {
    struct ticket_stamp {
        char key[PROXY_TICKET_KEY_SIZE + 1]; /* "": there was no grant yet */
        uint64_t steady_ms;
    } stamps[4];        /* of the last grant, and of the first grants of the last three periods */
    uint64_t period_ms; /* when the current period began, by the agent's clock */
};
void ticket_verifier_record_grant(struct ticket_verifier *verifier, const char *key,
                                  uint64_t steady_ms, uint64_t now_ms);
/* Whether the ticket, which is untrusted, is authentic and has not expired. */
bool ticket_verifier_accepts(const struct ticket_verifier *verifier, const char *ticket);

/* Whether an accepted ticket was issued for this scope. */
bool proxy_ticket_has_scope(const char *ticket, const char *scope);
/* The time that a ticket states, or 0. */
uint64_t proxy_ticket_issued_ms(const char *ticket);
/* Copies the part of a ticket that is the same for all proxies with one token. */
void proxy_ticket_holder(const char *ticket, char holder[PROXY_TICKET_HOLDER_SIZE + 1]);

#endif
