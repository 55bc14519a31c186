/* secrets.h — the secrets of a spec: what a write keeps, sets and removes. Pure; any thread.
 *
 * In a request an entry has a value (set it), is not `set` (remove it), or neither (keep it). In a
 * stored spec each has a value, sealed or plain, and `set_at`. On a node each is plain, or lacks
 * its value because a key was missing. See docs/guides/secrets.md. */
#ifndef BROOD_MODEL_AUTH_SECRETS_H
#define BROOD_MODEL_AUTH_SECRETS_H

#include "lib/model/fault.h"
#include "lib/model/schema/storage.pb-c.h"
#include <stdbool.h>

#define SECRET_TAG_BYTES 16 /* what sealing adds to a value */

bool secret_is_plain(const Brood__Secret *secret);
/* Bytes of the plain value, also of a sealed one. */
size_t secret_size(const Brood__Secret *secret);
/* The value of a plain one as a string, for g_free. */
char *secret_text(const Brood__Secret *secret);
/* Takes ownership of `bytes`; NULL drops the value. */
void secret_set_value(Brood__Secret *secret, void *bytes, size_t size);
/* Identifies a stored secret by its variable, its key and its stored bytes: a SHA-256 in hex, for
 * g_free. */
char *secret_digest(const Brood__SecretEntry *entry);

/* Borrowed; NULL if there is none, or `spec` is NULL. */
const Brood__Secret *secrets_find(const Brood__ChildSpec *spec, const char *variable);
/* The first one that cannot be given to a process; NULL: all are plain. Borrowed. */
const Brood__SecretEntry *secrets_find_missing(const Brood__ChildSpec *spec);
/* Removes the values of all secrets, and keeps their names. */
void secrets_drop_values(Brood__ChildSpec *spec);
void secrets_swap(Brood__ChildSpec *a, Brood__ChildSpec *b);

/* Turns the canonical `spec` of a request into the one to store. Secrets of `stored` (NULL: a new
 * child) stay unless it removes or changes them; new values are dated `at_ms`. Fails if one that is
 * to be kept does not exist, or if the result is not a valid spec. After a failure `spec` may only
 * be freed. */
bool secrets_merge(Brood__ChildSpec *spec, const Brood__ChildSpec *stored, uint64_t at_ms,
                   struct fault *fault);
/* The same for a plan whose reader may not learn anything about the stored values: neither success
 * nor the differences from `stored` depend on their content or size. A value that is given for an
 * existing secret counts as unchanged. The result must not be stored. */
bool secrets_merge_blindly(Brood__ChildSpec *spec, const Brood__ChildSpec *stored, uint64_t at_ms,
                           struct fault *fault);

/* Applies the secret changes between `from` and `to` to `spec`. All three are stored specs. A
 * secret is left out if `spec` has a plain variable of its name. */
void secrets_follow(Brood__ChildSpec *spec, const Brood__ChildSpec *from,
                    const Brood__ChildSpec *to);

/* Whether one of the specs has a value that is not sealed. */
bool secrets_any_plain(Brood__ChildSpec *const *specs, size_t count);

#endif
