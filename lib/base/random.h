/* random.h — unique, unguessable strings from the kernel's random bytes. Any thread. The caller
 * frees it; NULL with an error. */
#ifndef BROOD_BASE_RANDOM_H
#define BROOD_BASE_RANDOM_H

#include <glib.h>

#define RANDOM_ID_BYTES 16
#define RANDOM_SECRET_BYTES 32

/* RANDOM_ID_BYTES random bytes, in hexadecimal. */
char *random_id_new(GError **error);
/* The secret of a token: the prefix "brood_", which lets scanners find leaked tokens, and 256
 * random bits. */
char *random_secret_new(GError **error);
/* A secrets key: 256 random bits in hexadecimal. */
char *random_key_new(GError **error);

#endif
