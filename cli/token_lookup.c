#include "cli/token_lookup.h"

#include "cli/command.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/random.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/json/json.h"
#include <string.h>

bool token_parse(const char *text, const char *source, char **secret)
{
    g_autofree char *bare = g_strstrip(g_strdup(text));
    char hash[TOKEN_HASH_SIZE];
    struct fault fault;
    if (!token_hash(bare, hash, &fault))
        return command_reject(EXIT_DENIED, "%s: %s", source, fault.detail);
    *secret = g_steal_pointer(&bare);
    return true;
}

static bool read_file(const char *path, char **secret)
{
    g_autofree char *text = NULL;
    g_autoptr(GError) error = NULL;
    if (g_file_get_contents(path, &text, NULL, &error)) return token_parse(text, path, secret);
    return command_reject(EXIT_DENIED, "cannot read the token: %s", error->message);
}

bool token_find(char **secret, char **path)
{
    const char *text = command_setting(NULL, "BROOD_TOKEN"), *file = global_options.token_file;
    if (global_options.token != NULL) return token_parse(global_options.token, "--token", secret);
    if (file == NULL && text != NULL) return token_parse(text, "BROOD_TOKEN", secret);
    *path = g_strdup(file != NULL ? file : command_setting(NULL, "BROOD_TOKEN_FILE"));
    if (*path == NULL) return true;
    return read_file(*path, secret);
}

char *token_reread(const char *path)
{
    /* A pipe has already been read to its end, and opening it again could block. */
    if (!g_file_test(path, G_FILE_TEST_IS_REGULAR)) return NULL;
    g_autofree char *secret = small_file_read(path, NULL);
    char hash[TOKEN_HASH_SIZE];
    return secret != NULL && token_hash(secret, hash, NULL) ? g_steal_pointer(&secret) : NULL;
}

char *token_generate(const char *path)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *secret = random_secret_new(&error);
    g_autofree char *line = secret != NULL ? g_strconcat(secret, "\n", NULL) : NULL;
    if (line != NULL) {
        if (path == NULL) return g_steal_pointer(&secret);
        if (new_file_replace(path, line, strlen(line), &error)) return g_steal_pointer(&secret);
    }
    command_fail(EXIT_FAILED, "cannot create a token: %s", error->message);
    return NULL;
}

bool token_submit(struct api *api, const char *path, Brood__TokenRequest request,
                  const char *secret, struct api_response *response)
{
    char hash[TOKEN_HASH_SIZE] = "";
    token_hash(secret, hash, NULL);
    request.sha256 = hash;
    g_autofree char *body = json_encode_text(&request.base, NULL);
    return api_send(api, &(struct api_request){.method = "POST", .path = path, .body = body},
                    response);
}
