/* token_files.h — the tokens that a server has from files. Blocks on the disk. */
#ifndef BROOD_SERVER_TOKEN_FILES_H
#define BROOD_SERVER_TOKEN_FILES_H

#include "controlplane/server/config.h"
#include "lib/model/auth/token_rules.h"

struct server_tokens {
    char admin_hash[TOKEN_HASH_SIZE]; /* of --admin-token-file; "": none */
    /* The local token: made at each start, and kept in the data directory. On this machine it
     * counts as the server itself. NULL and "" on an open server. */
    char *local, local_hash[TOKEN_HASH_SIZE];
    /* The token of lib/tls/server_token.h as it was at the start, and the directory from which it
     * is derived (borrowed). "" and NULL without --tls-dir. */
    char own_hash[TOKEN_HASH_SIZE];
    const char *tls_dir;
};

/* The data directory must be locked. The admin token file may be missing unless this is the
 * `first_start`. The caller frees `local`. */
bool server_tokens_load(struct server_tokens *tokens, const struct config *config, bool first_start,
                        GError **error);

/* Replaces the server's own admin token, and sets `hash` to that of the new one. */
bool server_tokens_replace_own(const struct server_tokens *tokens, char hash[TOKEN_HASH_SIZE],
                               GError **error);

/* The local token of the server that runs in `data_dir`, and how to reach that; for g_strfreev. */
enum { LOCAL_TOKEN_SECRET, LOCAL_TOKEN_URL, LOCAL_TOKEN_CA, LOCAL_TOKEN_LINES };
char **local_token_read(const char *data_dir, GError **error);

#endif
