#include "cli/secret_input.h"
#include "cli/command.h"
#include "cli/manifest/manifest_file.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/small_file.h"
#include "lib/base/random.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* An empty secret is rejected: it nearly always comes from an unset pipeline variable. */
static char *checked_copy(const char *text, size_t size, const char *source, GError **error)
{
    const char *why = NULL;
    if (size == 0) why = "is empty or not set";
    else if (size > LIMIT_EXEC_BYTES) why = "is too large";
    else if (!g_utf8_validate(text, (gssize)size, NULL))
        why = "is not valid UTF-8; encode it with base64";
    if (why == NULL) return g_strndup(text, size);
    error_set(error, ERROR_INVALID, "%s %s", source, why);
    return NULL;
}

char *secret_read_file(const char *path, GError **error)
{
    bool is_input = strcmp(path, "-") == 0;
    FILE *file = stdin;
    if (!is_input) file = fopen(path, "re");
    g_autofree char *text = g_malloc(LIMIT_EXEC_BYTES + 2);
    size_t size = 0;
    if (file != NULL) size = fread(text, 1, LIMIT_EXEC_BYTES + 2, file);
    bool read = file != NULL && !ferror(file);
    if (!read) fail_errno(error, "read", path);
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
    g_autofree char *key = random_key_new(error);
    if (key == NULL) return NULL;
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

/* `source` is the member "from_env" or "from_file". */
static char *read_source(const cJSON *source, const char *file, GError **error)
{
    if (strcmp(source->string, "from_env") == 0)
        return secret_read_variable(source->valuestring, error);
    g_autofree char *resolved = manifest_file_resolve(file, source->valuestring);
    return secret_read_file(resolved, error);
}

/* Returns NULL also if the secret has other members than a name, which validation then reports. */
static cJSON *find_source(const cJSON *secret)
{
    int members = json_member(secret, "name") != NULL ? 2 : 1;
    if (cJSON_GetArraySize(secret) != members) return NULL;
    cJSON *source = json_member(secret, "from_env") ?: json_member(secret, "from_file");
    return cJSON_IsString(source) ? source : NULL;
}

bool spec_read_secrets(cJSON *spec, const char *file, enum secret_values wanted, GError **error)
{
    cJSON *secrets = json_member(spec, "secrets");
    if (!cJSON_IsObject(secrets)) return true;
    JSON_EACH (secret, secrets) {
        cJSON *source = find_source(secret);
        if (source == NULL) continue;
        g_autofree char *value = NULL;
        if (wanted != SECRET_VALUES_NONE)
            value = read_source(source, file, wanted == SECRET_VALUES_ALL ? error : NULL);
        if (value == NULL && wanted == SECRET_VALUES_ALL) {
            g_prefix_error(error, "secret '%s': ", secret->string);
            return false;
        }
        cJSON_Delete(cJSON_DetachItemViaPointer(secret, source));
        if (value != NULL) cJSON_AddStringToObject(secret, "value", value);
        else cJSON_AddTrueToObject(secret, wanted == SECRET_VALUES_NONE ? "set" : "withheld");
    }
    return true;
}
