/* secret_sealing.h — seals and opens the secrets of a spec with AES-256-SIV (RFC 5297). Pure; any
 * thread. Equal values of a variable give equal bytes: see docs/design/security.md#secrets.
 */
#ifndef BROOD_MODEL_AUTH_SECRET_SEALING_H
#define BROOD_MODEL_AUTH_SECRET_SEALING_H

#include "lib/model/fault.h"
#include "lib/model/schema/spec.pb-c.h"

struct secret_keys;
/* From the text of a key file: a key on each line; empty lines and those that begin with '#' are
 * skipped. The first key encrypts, and any key can decrypt. On error, returns NULL with a fault
 * that does not quote the text. */
struct secret_keys *secret_keys_new(const char *text, struct fault *fault);
/* Accepts NULL. */
void secret_keys_free(struct secret_keys *keys);
/* Makes `keys` behave as `next` from now on, and takes ownership of `next`. Other threads may use
 * `keys` meanwhile, and what they have borrowed stays valid. One caller at a time. */
void secret_keys_replace(struct secret_keys *keys, struct secret_keys *next);
/* The key with this id (may be NULL) as it is written in the file, or NULL. Borrowed. */
const char *secret_keys_line(const struct secret_keys *keys, const char *id);
/* The text from which the keys were read, without the final newline, for a server that joins.
 * Borrowed. */
const char *secret_keys_text(const struct secret_keys *keys);
/* The ids of the keys in the order of the file, for g_strfreev. Empty if `keys` is NULL. */
char **secret_keys_ids(const struct secret_keys *keys);

/* Seals every plain value. With `keys` NULL they stay plain. */
void secret_keys_seal(const struct secret_keys *keys, Brood__ChildSpec *spec);
/* Makes every sealed value plain. One that is damaged, or whose key is not among `keys` (which may
 * be NULL), loses its value and keeps `sealed_with`. */
void secret_keys_open(const struct secret_keys *keys, Brood__ChildSpec *spec);
/* Makes one value plain. False, and it is unchanged, if it is damaged or its key is missing. */
bool secret_keys_open_entry(const struct secret_keys *keys, Brood__SecretEntry *entry);
/* Seals a stored secret, plain or sealed, with the first key. False, and it is unchanged, if it is
 * damaged or its key is not among `keys`. */
bool secret_keys_reseal(const struct secret_keys *keys, Brood__SecretEntry *entry);

/* Returns a key in hexadecimal that depends on `salt` and on the first of `keys`, for g_free. With
 * `keys` NULL, it is only as secret as the salt. */
char *secret_keys_derive(const struct secret_keys *keys, const char *salt);

#endif
