/* token_lookup.h — tokens on the client's side: where they are found, and how one is made. After a
 * failure each function has printed what is wrong. */
#ifndef BROOD_CLI_TOKEN_LOOKUP_H
#define BROOD_CLI_TOKEN_LOOKUP_H

#include "cli/api.h"

/* The first of --token, --token-file, BROOD_TOKEN and BROOD_TOKEN_FILE; for
 * g_free. `*secret` stays NULL where there is none. If the source is a file, `*path` is set to its
 * name, for g_free. */
bool token_find(char **secret, char **path);
/* The token that the file has now, for g_free. NULL, without a message, if it has none: it may be
 * in the middle of being replaced. */
char *token_reread(const char *path);
/* Copies `text` without the space around it, if it can be a token. `source` is for the message. */
bool token_parse(const char *text, const char *source, char **secret);
/* A new secret, for g_free. Unless `path` is NULL it is also stored there, with mode 0600. */
char *token_generate(const char *path);

/* POSTs `request` with the hash of `secret`, as api_send does; prints nothing. The client makes the
 * secret, so that it is not lost with a response. */
bool token_submit(struct api *api, const char *path, Brood__TokenRequest request,
                  const char *secret, struct api_response *response);

#endif
