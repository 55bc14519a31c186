/* server_token.h — the admin token that belongs to a server with a --tls-dir.
 *
 * Its secret is stored nowhere. It is derived from the server's private key, whose holder controls
 * the cluster anyway. See docs/design/security.md#tokens. The functions block; any thread. */
#ifndef BROOD_TLS_SERVER_TOKEN_H
#define BROOD_TLS_SERVER_TOKEN_H

#include <glib.h>

/* Returns the secret of the server whose --tls-dir is `directory`, for g_free. Returns NULL with an
 * error if the key cannot be read. */
char *server_token_read(const char *directory, GError **error);
/* Durably changes the secret, without changing the key. */
bool server_token_replace(const char *directory, GError **error);

#endif
