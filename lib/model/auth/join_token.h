/* join_token.h — the text of a join token, which is all that a machine needs to join a cluster:
 *
 *     brood1.ROLE.FINGERPRINT.SERVERS.SECRET
 *
 * ROLE is "node" or "server". SERVERS is a comma-separated list in unpadded base64url, so that the
 * text needs no quotes in a shell or in YAML. Only SECRET is sent to the cluster, which looks up
 * the role in its own records. Pure; any thread. */
#ifndef BROOD_MODEL_AUTH_JOIN_TOKEN_H
#define BROOD_MODEL_AUTH_JOIN_TOKEN_H

#include "lib/model/fault.h"
#include <glib.h>

#define JOIN_TOKEN_PREFIX "brood1."
#define JOIN_TOKEN_MAX_BYTES 4096

typedef struct join_token {
    bool for_server;   /* it adds a server as well as a node */
    char *fingerprint; /* the SHA-256 of the CA's certificate, in lower-case hexadecimal */
    char **servers;    /* host:port of the servers' HTTPS ports; at least one, NULL at the end */
    char *secret;      /* the bearer token for POST /v1/join */
} join_token;

/* Returns the token's text, for g_free. */
char *join_token_format(const struct join_token *token);
/* Decodes untrusted text, ignoring white space around it. `*token` begins zeroed, and the caller
 * clears it after an error too. Fails with `invalid`; the fault never quotes the text. */
bool join_token_parse(const char *text, struct join_token *token, struct fault *fault);
void join_token_clear(struct join_token *token);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(join_token, join_token_clear)

#endif
