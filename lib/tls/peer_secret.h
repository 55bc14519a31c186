/* peer_secret.h — the file of shared secrets with which the servers of a cluster authenticate each
 * other, besides certificates or instead of them. Any thread. */
#ifndef BROOD_TLS_PEER_SECRET_H
#define BROOD_TLS_PEER_SECRET_H

#include <glib.h>

/* A shorter secret could be found by brute force from one recorded handshake. */
#define PEER_SECRET_MIN 32
#define PEER_SECRET_MAX 4096 /* of all secrets together */

/* One secret on each line; empty lines are ignored. Returns a GBytes for each. A server proves the
 * first, and accepts any. Pure. */
GPtrArray *peer_secrets_parse(const char *text, size_t size, GError **error);

/* Reads the file; blocks. If it holds the same secrets as `former` (may be NULL), that is returned.
 * ownership  the caller has a reference to the result, and does not change it
 * errors     it cannot be read or parsed, every user has access to it, or it has changed and does
 *            not end with a newline, so that it may be half written */
GPtrArray *peer_secrets_read(const char *path, GPtrArray *former, GError **error);

#endif
