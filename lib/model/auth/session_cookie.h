/* session_cookie.h — the cookie of a browser's session: a token, encrypted with a key that only the
 * page has. See docs/decisions/0079-browser-sessions.md. Pure functions; any thread. The caller
 * frees each result with g_free. */
#ifndef BROOD_MODEL_AUTH_SESSION_COOKIE_H
#define BROOD_MODEL_AUTH_SESSION_COOKIE_H

/* The name of the cookie that belongs to `key`. Each session has its own, because clusters on
 * different ports of one host share their cookies. The name does not reveal the key. */
char *session_cookie_name(const char *key);

/* Encrypts `text` and returns the cookie's value, or NULL if GnuTLS fails. `key` must be random,
 * and must never be used for another text. */
char *session_cookie_seal(const char *key, const char *text);

/* Returns the text in the cookie's `value`, or NULL if it was not sealed with `key`. Both arguments
 * may be hostile. */
char *session_cookie_open(const char *key, const char *value);

#endif
