#include "controlplane/server/token_files.h"

#include "lib/base/error.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/random.h"
#include <string.h>

#define LOCAL_TOKEN_FILE "local-token"

static bool parse_admin_token(const char *text, char hash[TOKEN_HASH_SIZE], struct fault *fault)
{
    if (!g_str_has_prefix(text, ADMIN_TOKEN_HASH_PREFIX)) return token_hash(text, hash, fault);
    const char *digits = text + strlen(ADMIN_TOKEN_HASH_PREFIX);
    if (!token_hash_is_valid(digits))
        return fault_set(fault, FAULT_INVALID, "", "the hash must have 64 hexadecimal digits");
    g_strlcpy(hash, digits, TOKEN_HASH_SIZE);
    return true;
}

static bool read_admin_token(const char *path, char hash[TOKEN_HASH_SIZE], GError **error)
{
    g_autofree char *text = NULL;
    struct fault fault;
    if (small_file_is_public(path)) {
        fault_set(&fault, FAULT_INVALID, "",
                  "the file is accessible to all users; run 'chmod 600' on it");
    } else if ((text = small_file_read(path, error)) == NULL) {
        g_prefix_error(error, "--admin-token-file: ");
        return false;
    } else if (parse_admin_token(text, hash, &fault)) {
        return true;
    }
    return error_set(error, ERROR_INVALID, "--admin-token-file '%s': %s", path, fault.detail);
}

/* A full disk must not keep the server from starting. */
static void write_local_token(const char *secret, const struct config *config)
{
    g_autofree char *authority = g_canonicalize_filename(config->tls_ca, NULL);
    g_autofree char *text =
        g_strdup_printf("%s\nhttps://%s\n%s\n", secret, config->advertise_http, authority);
    g_autofree char *path = g_build_filename(config->data_dir, LOCAL_TOKEN_FILE, NULL);
    g_autoptr(GError) error = NULL;
    if (!new_file_replace(path, text, strlen(text), &error))
        g_warning("'brood server recover-token' will not work here: %s", error->message);
}

bool server_tokens_load(struct server_tokens *tokens, const struct config *config, bool first_start,
                        GError **error)
{
    const char *path = config->admin_token_file;
    if (path != NULL && (first_start || g_file_test(path, G_FILE_TEST_EXISTS)) &&
        !read_admin_token(path, tokens->admin_hash, error))
        return false;
    if (!config_is_closed(config)) return true;
    tokens->local = random_secret_new(error);
    if (tokens->local == NULL) return false;
    token_hash(tokens->local, tokens->local_hash, NULL);
    write_local_token(tokens->local, config);
    return true;
}

char **local_token_read(const char *data_dir, GError **error)
{
    g_autofree char *path = g_build_filename(data_dir, LOCAL_TOKEN_FILE, NULL);
    g_autofree char *text = NULL;
    if (!g_file_get_contents(path, &text, NULL, error)) return NULL;
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    if (g_strv_length(lines) > LOCAL_TOKEN_LINES) return g_steal_pointer(&lines);
    error_set(error, ERROR_INVALID, "'%s' is damaged; restart the server", path);
    return NULL;
}
