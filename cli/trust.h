/* trust.h — obtains a cluster's CA, and keeps a context's CAs and servers current. Blocks. */
#ifndef BROOD_CLI_TRUST_H
#define BROOD_CLI_TRUST_H

#include "cli/api.h"

/* The next two send no credentials. `servers` is [https://]HOST:PORT[,...]; they are tried in turn.
 */

/* Obtains the cluster's current CAs, as PEM in the body of the zeroed `response`. They come from a
 * server that has been verified against the CA with this `fingerprint` (SHA-256, in hexadecimal)
 * and no other. Returns that server's URL, for g_free. After one round, or at `deadline_ms` (a time
 * of monotonic_ms), it returns NULL, and `response` has the error of each server. Its exit code is
 * EXIT_NO_SERVER if some server was unavailable, so that another round may succeed. */
char *trust_fetch(const char *servers, const char *fingerprint, int64_t deadline_ms,
                  struct api_response *response);

/* Returns the fingerprint of the CA that a server claims to have, for g_free. Nothing has been
 * verified: a person must compare it. NULL: an error has been printed, and `*exit_code` is set. */
char *trust_claimed_fingerprint(const char *servers, int *exit_code);

/* Updates `context` in memory from the server that `api`, which was opened with it, has verified.
 * Returns whether it has changed; a failure changes nothing. `api` is left with a time limit. */
bool trust_refresh(struct api *api, struct context *context);

#endif
