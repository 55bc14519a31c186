#include "base/random.h"

#include <sys/random.h>

char *random_id_new(GError **error)
{
    guint8 bytes[16];
    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes) {
        g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "cannot read random bytes");
        return NULL;
    }
    GString *token = g_string_new(NULL);
    for (size_t i = 0; i < sizeof bytes; i++)
        g_string_append_printf(token, "%02x", bytes[i]);
    return g_string_free(token, FALSE);
}

char *random_secret_new(GError **error)
{
    g_autofree char *first = random_id_new(error);
    g_autofree char *second = first != NULL ? random_id_new(error) : NULL;
    return second != NULL ? g_strconcat("brood_", first, second, NULL) : NULL;
}
