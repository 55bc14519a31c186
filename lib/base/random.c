#include "lib/base/random.h"

#include "lib/base/fail_errno.h"
#include "lib/base/hex.h"
#include <sys/random.h>

/* `size` bytes, at most RANDOM_SECRET_BYTES, in hexadecimal. */
static char *random_hex_new(size_t size, GError **error)
{
    uint8_t bytes[RANDOM_SECRET_BYTES];
    g_assert(size <= sizeof bytes);
    if (getrandom(bytes, size, 0) != (ssize_t)size) {
        fail_errno(error, "read", "random bytes");
        return NULL;
    }
    return hex_encode(g_malloc(2 * size + 1), bytes, size);
}

char *random_id_new(GError **error)
{
    return random_hex_new(RANDOM_ID_BYTES, error);
}

char *random_secret_new(GError **error)
{
    g_autofree char *digits = random_hex_new(RANDOM_SECRET_BYTES, error);
    return digits != NULL ? g_strconcat("brood_", digits, NULL) : NULL;
}

char *random_key_new(GError **error)
{
    return random_hex_new(RANDOM_SECRET_BYTES, error);
}
