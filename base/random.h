/* random.h — a name that nobody else has or can guess. Any thread. */
#ifndef BROOD_BASE_RANDOM_H
#define BROOD_BASE_RANDOM_H

#include <glib.h>

/* 128 random bits from the kernel, in hexadecimal; the caller frees them. NULL with an error. */
char *random_id_new(GError **error);
/* The secret of an API token: "brood_", by which a scanner finds a leaked one, and 256 bits. */
char *random_secret_new(GError **error);

#endif
