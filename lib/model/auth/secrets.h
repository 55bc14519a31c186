/* secrets.h — the secrets of a spec. Pure; any thread.
 *
 * In a request, an entry has a value, is not `set` (the spec does not use it), or only names a
 * secret of the application. A stored spec has only names. On a node each entry is plain, or lacks
 * its value because a key was missing. See docs/guides/secrets.md. */
#ifndef BROOD_MODEL_AUTH_SECRETS_H
#define BROOD_MODEL_AUTH_SECRETS_H

#include "lib/model/schema/storage.pb-c.h"

#define SECRET_TAG_BYTES 16 /* what sealing adds to a value */

/* The name of the application's secret to which the entry of a spec refers. Borrowed. */
const char *secret_name(const Brood__SecretEntry *entry);
/* Compares two values in their stored form. Sealing is deterministic, so this needs no key. */
bool secret_has_same_value(const Brood__Secret *a, const Brood__Secret *b);
bool secret_is_plain(const Brood__Secret *secret);
/* Bytes of the plain value, also of a sealed one. */
size_t secret_size(const Brood__Secret *secret);
/* The value of a plain one as a string, for g_free. */
char *secret_text(const Brood__Secret *secret);
/* Takes ownership of `bytes`; NULL drops the value. */
void secret_set_value(Brood__Secret *secret, void *bytes, size_t size);
/* Copies the value, sealed or plain. */
void secret_copy_value(Brood__Secret *to, const Brood__Secret *from);
/* Identifies a stored secret by its name, its key and its stored bytes: a SHA-256 in hex, for
 * g_free. */
char *secret_digest(const Brood__SecretEntry *entry);

/* Borrowed; NULL if there is none, or `spec` is NULL. */
const Brood__Secret *secrets_find(const Brood__ChildSpec *spec, const char *variable);
/* The first one that cannot be given to a process; NULL: all are plain. Borrowed. */
const Brood__SecretEntry *secrets_find_missing(const Brood__ChildSpec *spec);
/* Removes the values of all secrets, and keeps their names. */
void secrets_drop_values(Brood__ChildSpec *spec);
void secrets_swap(Brood__ChildSpec *a, Brood__ChildSpec *b);

/* Turns the secrets of a request into their stored form, and drops those that are not `set`. */
void secrets_keep_names(Brood__ChildSpec *spec);
/* Adds copies of the secrets of `source` whose variables `spec` does not mention. */
void secrets_add_unmentioned(Brood__ChildSpec *spec, const Brood__ChildSpec *source);

/* Whether one of the specs has a value that is not sealed. */
bool secrets_any_plain(Brood__ChildSpec *const *specs, size_t count);

#endif
