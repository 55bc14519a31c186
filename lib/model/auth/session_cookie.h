/* session_cookie.h — the cookie of a browser's session: a token, encrypted with a key that only the
 * page has. See docs/design/security.md#browser-sessions. Pure functions; any thread. The caller
 * frees each result with g_free. */
#ifndef BROOD_MODEL_AUTH_SESSION_COOKIE_H
#define BROOD_MODEL_AUTH_SESSION_COOKIE_H

#include <stdint.h>

/* The name of the cookie that belongs to `key`. Each session has its own, because clusters on
 * different ports of one host share their cookies. The name does not reveal the key. */
char *session_cookie_name(const char *key);

/* Encrypts `text` and the session's expiry, in milliseconds since 1970. Returns the cookie's value,
 * or NULL if GnuTLS fails. `key` must be random, and must never be used for another text. */
char *session_cookie_seal(const char *key, const char *text, uint64_t expires_ms);

/* Searches the value of a Cookie header for the cookie that was sealed with `key`, and ignores all
 * others, whatever their syntax. Returns its text and sets `*expires_ms`, or returns NULL. Both
 * strings may be hostile. */
char *session_cookie_open(const char *key, const char *header, uint64_t *expires_ms);

#endif
