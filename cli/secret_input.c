#include "cli/secret_input.h"
#include "cli/command.h"
#include "cli/manifest/manifest_file.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/small_file.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* An empty secret is rejected: it nearly always comes from an unset pipeline variable. */
static char *checked_copy(const char *text, size_t size, const char *source, GError **error)
{
    const char *why = size == 0                 ? "is empty or not set"
                      : size > LIMIT_EXEC_BYTES ? "is too large"
                      : !g_utf8_validate(text, (gssize)size, NULL)
                          ? "is not valid UTF-8; encode it with base64"
                          : NULL;
    if (why == NULL) return g_strndup(text, size);
    error_set(error, ERROR_INVALID, "%s %s", source, why);
    return NULL;
}

char *secret_read_file(const char *path, GError **error)
{
    bool is_input = strcmp(path, "-") == 0;
    FILE *file = is_input ? stdin : fopen(path, "re");
    g_autofree char *text = g_malloc(LIMIT_EXEC_BYTES + 2);
    size_t size = file != NULL ? fread(text, 1, LIMIT_EXEC_BYTES + 2, file) : 0;
    bool read = (file != NULL && !ferror(file)) || fail_errno(error, "read", path);
    if (file != NULL && !is_input) fclose(file);
    if (!read) return NULL;
    if (size > 0 && memchr(text, '\n', size) == text + size - 1)
        size -= size > 1 && text[size - 2] == '\r' ? 2 : 1;
    return checked_copy(text, size, is_input ? "standard input" : path, error);
}

char *secret_ask(const char *prompt, const char *path, GError **error)
{
    if (path != NULL || !isatty(STDIN_FILENO))
        return secret_read_file(path != NULL ? path : "-", error);
    const char *text = getpass(prompt);
    return checked_copy(text, text != NULL ? strlen(text) : 0, "the input", error);
}

char *secret_read_variable(const char *name, GError **error)
{
    const char *text = g_getenv(name);
    g_autofree char *source = g_strconcat("the environment variable ", name, NULL);
    return checked_copy(text, text != NULL ? strlen(text) : 0, source, error);
}

char *secret_generate_key(GError **error)
{
    uint8_t random[32];
    if (getentropy(random, sizeof random) != 0) {
        fail_errno(error, "get random bytes from", "getentropy");
        return NULL;
    }
    g_autofree char *key = g_base64_encode(random, sizeof random);
    return g_strconcat(key, "\n", NULL);
}

bool secret_read_keys(const char *path, struct secret_keys **keys)
{
    if (path == NULL) return true;
    g_autoptr(GError) error = NULL;
    struct fault fault = {.code = FAULT_NONE};
    g_autofree char *text = secret_read_file(path, &error);
    if (text == NULL) command_fail(EXIT_USAGE, "--secrets-key-file: %s", error->message);
    else if (small_file_is_public(path))
        command_fail(
            EXIT_USAGE,
            "--secrets-key-file: '%s' is accessible to all users; run 'chmod o=' on the file",
            path);
    else if ((*keys = secret_keys_new(text, &fault)) == NULL)
        command_fail(EXIT_USAGE, "--secrets-key-file: '%s': %s", path, fault.detail);
    else return true;
    return false;
}

static char *read_beside(const char *file, const char *path, GError **error)
{
    g_autofree char *resolved = manifest_file_resolve(file, path);
    return secret_read_file(resolved, error);
}

bool spec_read_secrets(cJSON *spec, const char *file, GError **error)
{
    cJSON *secrets = json_member(spec, "secrets");
    if (!cJSON_IsObject(secrets)) return true;
    for (cJSON *item = secrets->child, *next; item != NULL; item = next) {
        const char *variable = json_string(item, "from_env"),
                   *path = json_string(item, "from_file");
        next = item->next;
        if (cJSON_GetArraySize(item) != 1 || (variable == NULL && path == NULL)) continue;
        if (file == NULL) {
            cJSON_ReplaceItemInObjectCaseSensitive(secrets, item->string,
                                                   cJSON_Parse("{\"set\":true}"));
            continue;
        }
        g_autofree char *value = variable != NULL ? secret_read_variable(variable, error)
                                                  : read_beside(file, path, error);
        if (value == NULL) {
            g_prefix_error(error, "secret '%s': ", item->string);
            return false;
        }
        cJSON_ReplaceItemInObjectCaseSensitive(secrets, item->string, cJSON_CreateString(value));
    }
    return true;
}
