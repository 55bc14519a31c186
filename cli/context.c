#include "cli/context.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/model/spec/spec.h"
#include "lib/tls/managed.h"
#include "lib/tls/server_token.h"
#include <fcntl.h>
#include <sys/file.h>

/* The file has a group for each context, with these keys. One group may also have CURRENT. */
static const struct {
    const char *key;
    size_t offset;
} fields[] = {
    {"servers", offsetof(struct context, servers)},
    {"known-servers", offsetof(struct context, known_servers)},
    {"cluster-id", offsetof(struct context, cluster_id)},
    {"ca", offsetof(struct context, authority)},
    {"token", offsetof(struct context, token)},
    {"cert", offsetof(struct context, certificate)},
    {"key", offsetof(struct context, key)},
    {"server-tls-dir", offsetof(struct context, server_tls_dir)},
};
#define FIELD(context, i) G_STRUCT_MEMBER(char *, context, fields[i].offset)
#define CURRENT "current"
#define ERA "era"

void context_clear(struct context *context)
{
    g_clear_pointer(&context->name, g_free);
    for (size_t i = 0; i < G_N_ELEMENTS(fields); i++)
        g_clear_pointer(&FIELD(context, i), g_free);
}

/* ---------------------------------------------------------------- reading */

static char *file_path(void)
{
    return g_build_filename(g_get_user_config_dir(), "brood", "contexts", NULL);
}

static GKeyFile *read_file(GError **error)
{
    g_autofree char *path = file_path();
    g_autoptr(GKeyFile) file = g_key_file_new();
    g_autoptr(GError) cause = NULL;
    if (!g_file_test(path, G_FILE_TEST_EXISTS)) return g_steal_pointer(&file);
    if (g_key_file_load_from_file(file, path, G_KEY_FILE_KEEP_COMMENTS, &cause))
        return g_steal_pointer(&file);
    /* GLib quotes a malformed line, which may contain a token. */
    error_set(error, ERROR_INVALID, "cannot read '%s': %s", path,
              cause->domain == G_FILE_ERROR ? cause->message : "the file is malformed");
    return NULL;
}

static bool check_exists(GKeyFile *file, const char *name, GError **error)
{
    if (g_key_file_has_key(file, name, "servers", NULL)) return true;
    return error_set(error, ERROR_NOT_FOUND, "there is no context '%s'; see 'brood context ls'",
                     name);
}

/* Keeps the stored value if the server has not written the file yet. */
static void read_server_file(const struct context *context, const char *name, char **value)
{
    g_autofree char *path = g_build_filename(context->server_tls_dir, name, NULL);
    char *text = NULL;
    if (!g_file_get_contents(path, &text, NULL, NULL)) return;
    g_free(*value);
    *value = text;
}

/* The machine's own server is tried first: the others may have moved, or belong to an earlier era.
 */
static void follow_server(struct context *context)
{
    g_free(context->token);
    context->token = server_token_read(context->server_tls_dir, NULL);
    read_server_file(context, TLS_DIRECTORY_BUNDLE, &context->authority);
    read_server_file(context, TLS_DIRECTORY_URL, &context->servers);
    g_auto(GStrv) known = g_strsplit(context_servers(context), ",", -1);
    GString *urls = g_string_new(context->servers);
    for (char **url = known; *url != NULL; url++)
        if (g_strcmp0(*url, context->servers) != 0) g_string_append_printf(urls, ",%s", *url);
    g_free(context->known_servers);
    context->known_servers = g_string_free(urls, FALSE);
}

static bool read_group(GKeyFile *file, const char *name, struct context *context, GError **error)
{
    if (!check_exists(file, name, error)) return false;
    context->name = g_strdup(name);
    context->era_id = g_key_file_get_uint64(file, name, ERA, NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(fields); i++) {
        FIELD(context, i) = g_key_file_get_string(file, name, fields[i].key, NULL);
        if (FIELD(context, i) == NULL && g_key_file_has_key(file, name, fields[i].key, NULL))
            return error_set(error, ERROR_INVALID, "'%s' of the context '%s' is malformed",
                             fields[i].key, name);
    }
    if (context->server_tls_dir != NULL) follow_server(context);
    return true;
}

char **context_names(GError **error)
{
    g_autoptr(GKeyFile) file = read_file(error);
    return file != NULL ? g_key_file_get_groups(file, NULL) : NULL;
}

bool context_load(const char *name, struct context *context, GError **error)
{
    g_autoptr(GKeyFile) file = read_file(error);
    if (file == NULL) return false;
    g_auto(GStrv) names = g_key_file_get_groups(file, NULL);
    for (size_t i = 0; name == NULL && names[i] != NULL; i++)
        if (g_key_file_get_boolean(file, names[i], CURRENT, NULL)) name = names[i];
    if (name == NULL) return true;
    return read_group(file, name, context, error);
}

/* ---------------------------------------------------------------- changing */

typedef bool edit_function(GKeyFile *file, const struct context *context, GError **error);

/* The lock is on the directory, because the file is replaced. */
static bool change_file(edit_function *edit, const struct context *context, GError **error)
{
    g_autofree char *path = file_path(), *directory = g_path_get_dirname(path);
    if (g_mkdir_with_parents(directory, 0700) != 0) return fail_errno(error, "create", directory);
    autoclose int lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0) return fail_errno(error, "open", directory);
    if (flock(lock, LOCK_EX) != 0) return fail_errno(error, "lock", directory);
    g_autoptr(GKeyFile) file = read_file(error);
    if (file == NULL || !edit(file, context, error)) return false;
    g_autofree char *text = g_key_file_to_data(file, NULL, NULL);
    return new_file_replace(path, text, strlen(text), error);
}

static void write_group(GKeyFile *file, const struct context *context)
{
    for (size_t i = 0; i < G_N_ELEMENTS(fields); i++) {
        const char *value = FIELD(context, i);
        if (value != NULL) g_key_file_set_string(file, context->name, fields[i].key, value);
        else g_key_file_remove_key(file, context->name, fields[i].key, NULL);
    }
    if (context->era_id != 0) g_key_file_set_uint64(file, context->name, ERA, context->era_id);
    else g_key_file_remove_key(file, context->name, ERA, NULL);
    if (context->server_tls_dir != NULL) g_key_file_remove_key(file, context->name, "token", NULL);
}

static bool edit_use(GKeyFile *file, const struct context *context, GError **error)
{
    g_auto(GStrv) names = g_key_file_get_groups(file, NULL);
    for (size_t i = 0; names[i] != NULL; i++)
        g_key_file_set_boolean(file, names[i], CURRENT, g_str_equal(names[i], context->name));
    return check_exists(file, context->name, error);
}

bool context_has_server(const struct context *context, const char *url)
{
    g_autofree char *all = g_strconcat(context->servers, ",", context_servers(context), NULL);
    g_auto(GStrv) urls = g_strsplit(all, ",", -1);
    return g_str_equal(context->servers, url) || g_strv_contains((const char *const *)urls, url);
}

/* The ids come first, because one CA may serve several clusters. A restored cluster has the id of
 * the original, which may still be running. */
static bool is_same_cluster(const struct context *old, const struct context *new)
{
    if (old->server_tls_dir != NULL && g_strcmp0(old->server_tls_dir, new->server_tls_dir) == 0)
        return true;
    if (old->era_id != new->era_id && !context_has_server(old, new->servers)) return false;
    if (old->cluster_id != NULL && new->cluster_id != NULL)
        return g_str_equal(old->cluster_id, new->cluster_id);
    return g_strcmp0(old->authority, new->authority) == 0;
}

static bool refuse_replacement(const struct context *old, const struct context *new, GError **error)
{
    bool is_recovered = old->cluster_id != NULL && g_strcmp0(old->cluster_id, new->cluster_id) == 0;
    return error_set(error, ERROR_STALE,
                     "the context '%s' belongs to %s, at %s; choose another name, or run 'brood "
                     "context rm %s'",
                     old->name,
                     is_recovered ? "another era of this cluster, which may still be running"
                                  : "another cluster",
                     old->servers, old->name);
}

static bool edit_store(GKeyFile *file, const struct context *context, GError **error)
{
    g_auto(cli_context) old = {0};
    struct fault fault;
    if (!name_check(context->name, "", &fault))
        return error_set(error, ERROR_INVALID, "cannot name the context: %s", fault.detail);
    if (read_group(file, context->name, &old, NULL) &&
        (old.token != NULL || old.cluster_id != NULL) && !is_same_cluster(&old, context))
        return refuse_replacement(&old, context, error);
    write_group(file, context);
    return edit_use(file, context, error);
}

static bool edit_update(GKeyFile *file, const struct context *context, GError **error)
{
    (void)error;
    g_auto(cli_context) old = {0};
    if (read_group(file, context->name, &old, NULL) && g_strcmp0(old.token, context->token) == 0 &&
        g_strcmp0(old.servers, context->servers) == 0 && old.era_id <= context->era_id)
        write_group(file, context);
    return true;
}

static bool edit_remove(GKeyFile *file, const struct context *context, GError **error)
{
    if (g_key_file_remove_group(file, context->name, NULL)) return true;
    return check_exists(file, context->name, error);
}

bool context_is_current(const char *name)
{
    g_auto(cli_context) current = {0};
    return context_load(NULL, &current, NULL) && g_strcmp0(current.name, name) == 0;
}

bool context_store(const struct context *context, GError **error)
{
    return change_file(edit_store, context, error);
}

bool context_update(const struct context *context, GError **error)
{
    return change_file(edit_update, context, error);
}

bool context_use(const char *name, GError **error)
{
    return change_file(edit_use, &(struct context){.name = (char *)name}, error);
}

bool context_remove(const char *name, GError **error)
{
    return change_file(edit_remove, &(struct context){.name = (char *)name}, error);
}
