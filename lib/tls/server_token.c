#include "lib/tls/server_token.h"

#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/tls/managed.h"
#include <string.h>

#define SALT_FILE "token-salt" /* missing until the token is first replaced */

char *server_token_read(const char *directory, GError **error)
{
    g_autofree char *key_path = g_build_filename(directory, TLS_DIRECTORY_KEY, NULL);
    g_autofree char *key = small_file_read(key_path, error);
    if (key == NULL) return NULL;
    g_autofree char *salt_path = g_build_filename(directory, SALT_FILE, NULL);
    g_autofree char *salt = small_file_read(salt_path, NULL);
    /* HMAC replaces a long key by its plain hash, which file integrity checkers publish. The
     * private key is therefore the message, as in the first step of HKDF. */
    g_autofree char *label = g_strconcat("brood server token ", salt, NULL);
    return g_compute_hmac_for_string(G_CHECKSUM_SHA256, (const guchar *)label, strlen(label), key,
                                     -1);
}

bool server_token_replace(const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, SALT_FILE, NULL);
    g_autofree char *salt = g_uuid_string_random();
    return new_file_replace(path, salt, strlen(salt), error);
}
