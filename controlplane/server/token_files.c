#include "controlplane/server/token_files.h"

#include "lib/base/error.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/random.h"
#include "lib/tls/managed.h"
#include "lib/tls/server_token.h"
#include <string.h>

#define LOCAL_TOKEN_FILE "local-token"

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
    } else if (token_hash(text, hash, &fault)) {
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

static void write_url(const struct config *config)
{
    g_autofree char *url = g_strconcat("https://", config->advertise_http, NULL);
    g_autofree char *path = g_build_filename(config->tls_dir, TLS_DIRECTORY_URL, NULL);
    g_autoptr(GError) error = NULL;
    if (!new_file_replace(path, url, strlen(url), &error))
        g_warning("cannot record the address for root's context: %s", error->message);
}

static bool read_own_hash(const char *tls_dir, char hash[TOKEN_HASH_SIZE], GError **error)
{
    g_autofree char *secret = server_token_read(tls_dir, error);
    if (secret == NULL) return false;
    token_hash(secret, hash, NULL);
    return true;
}

bool server_tokens_replace_own(const struct server_tokens *tokens, char hash[TOKEN_HASH_SIZE],
                               GError **error)
{
    if (!server_token_replace(tokens->tls_dir, error)) return false;
    return read_own_hash(tokens->tls_dir, hash, error);
}

bool server_tokens_load(struct server_tokens *tokens, const struct config *config, bool first_start,
                        GError **error)
{
    const char *path = config->admin_token_file;
    if (path != NULL && (first_start || g_file_test(path, G_FILE_TEST_EXISTS))) {
        if (!read_admin_token(path, tokens->admin_hash, error)) return false;
    }
    if (!config_is_closed(config)) return true;
    tokens->local = random_secret_new(error);
    if (tokens->local == NULL) return false;
    token_hash(tokens->local, tokens->local_hash, NULL);
    write_local_token(tokens->local, config);
    if (config->tls_dir == NULL) return true;
    write_url(config);
    tokens->tls_dir = config->tls_dir;
    return read_own_hash(tokens->tls_dir, tokens->own_hash, error);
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
