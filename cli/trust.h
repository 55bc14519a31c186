/* trust.h — obtains a cluster's CA, and keeps a context's CAs and servers current. Blocks. */
#ifndef BROOD_CLI_TRUST_H
#define BROOD_CLI_TRUST_H

#include "cli/api.h"

/* The next two send no credentials. `servers` is [https://]HOST:PORT[,...]; they are tried in turn.
 * After a failure, an error has been printed and `*exit_code` is set. */

/* Returns the cluster's current CAs in PEM, for g_free, or NULL. They come from a server that has
 * been verified against the CA with this `fingerprint` (SHA-256, in hexadecimal) and no other. */
char *trust_fetch(const char *servers, const char *fingerprint, int *exit_code);

/* Returns the fingerprint of the CA that a server claims to have, for g_free, or NULL. Nothing has
 * been verified: a person must compare it. */
char *trust_claimed_fingerprint(const char *servers, int *exit_code);

/* Updates `context` in memory from the server that `api`, which was opened with it, has verified.
 * Returns whether it has changed; a failure changes nothing. `api` is left with a time limit. */
bool trust_refresh(struct api *api, struct context *context);

#endif
