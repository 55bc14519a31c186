#include "agent/launch/api_files.h"
#include "agent/exposure/listener_store.h"
#include "lib/base/each.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/small_file.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/httpd/listener.h"
#include "lib/model/auth/child_token.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/file_name.h"
#include "lib/model/manifest/replica.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY "api"
#define SERVERS_FILE "servers"
#define AUTHORITY_FILE "ca.pem"
#define REFRESH_MS 1000

/* The content of the shared files. It owns what a thread needs to write them. */
struct shared {
    struct api_files *files;
    char *directory;
    char *servers;
    char *authority; /* NULL in an open cluster */
    GError *error;
};

struct api_files {
    char *directory;
    struct tls_watch *tls;
    const struct session *session;
    struct child_token_keys keys;
    GHashTable *tokens;               /* a child's name → the path of its token */
    GHashTable *visitors;             /* the name of one that may use the proxy → its mark */
    uv_timer_t timer;                 /* runs while there are tokens */
    struct listener_store *listeners; /* NULL until the first token */
    struct job_pool *pool;
    struct shared *written; /* NULL: unknown */
    bool is_writing;
    bool is_failing;
};

/* The file appears under its name with its final owner and mode, so a reader never fails. */
static bool publish(const char *path, const char *text, uid_t owner, mode_t mode, GError **error)
{
    g_autofree char *draft = g_strconcat(path, ".draft", NULL);
    if (!small_file_replace(draft, text, strlen(text), error)) return false;
    if (chmod(draft, mode) != 0) return fail_errno(error, "set the mode of", draft);
    if (chown(draft, owner, (gid_t)-1) != 0) return fail_errno(error, "set the owner of", draft);
    if (rename(draft, path) != 0) return fail_errno(error, "replace", path);
    return true;
}

/* ---------------------------------------------------------------- addresses and CAs */

static void shared_free(struct shared *shared)
{
    if (shared == NULL) return;
    g_free(shared->directory);
    g_free(shared->servers);
    g_free(shared->authority);
    g_clear_error(&shared->error);
    g_free(shared);
}

/* Returns the content to write, or NULL if the files are current or are being written. */
static struct shared *begin_update(struct api_files *files)
{
    if (files->is_writing) return NULL;
    struct shared *shared = g_new0(struct shared, 1);
    shared->files = files;
    shared->directory = g_strdup(files->directory);
    g_auto(GStrv) lines = session_urls(files->session, "\n");
    shared->servers = g_strjoinv("", lines);
    g_autoptr(tls_credentials) credentials = tls_watch_current(files->tls);
    if (credentials != NULL) {
        const gnutls_datum_t *pem = &credentials->authority.pem;
        shared->authority = g_strndup((const char *)pem->data, pem->size);
    }
    if (files->written != NULL && strcmp(files->written->servers, shared->servers) == 0 &&
        g_strcmp0(files->written->authority, shared->authority) == 0) {
        shared_free(shared);
        return NULL;
    }
    files->is_writing = true;
    return shared;
}

static void write_shared(void *data)
{
    struct shared *shared = data;
    if (g_mkdir_with_parents(shared->directory, 0711) != 0) {
        fail_errno(&shared->error, "create directory", shared->directory);
        return;
    }
    g_autofree char *servers = g_build_filename(shared->directory, SERVERS_FILE, NULL);
    if (!publish(servers, shared->servers, geteuid(), 0644, &shared->error)) return;
    if (shared->authority == NULL) return;
    g_autofree char *authority = g_build_filename(shared->directory, AUTHORITY_FILE, NULL);
    publish(authority, shared->authority, geteuid(), 0644, &shared->error);
}

/* Takes ownership of `shared`. After an error, the next update writes the files again. */
static bool end_update(struct api_files *files, struct shared *shared, GError **error)
{
    files->is_writing = false;
    g_clear_pointer(&files->written, shared_free);
    if (shared->error == NULL) {
        files->written = shared;
        return true;
    }
    g_propagate_error(error, g_steal_pointer(&shared->error));
    shared_free(shared);
    return false;
}

static void on_written(void *data, bool abandoned)
{
    struct shared *shared = data;
    if (abandoned) {
        shared_free(shared);
        return;
    }
    struct api_files *files = shared->files;
    g_autoptr(GError) error = NULL;
    bool written = end_update(files, shared, &error);
    if (!written && !files->is_failing)
        g_warning("cannot update the children's API access, will retry: %s", error->message);
    files->is_failing = !written;
}

static void on_timer(uv_timer_t *timer)
{
    struct api_files *files = timer->data;
    struct shared *shared = begin_update(files);
    if (shared != NULL) job_pool_submit(files->pool, write_shared, on_written, shared);
}

/* ---------------------------------------------------------------- users of the proxy */

static char *mark_path(const struct api_files *files, uid_t user)
{
    return g_strdup_printf("%s/" LISTENER_VISITOR_PREFIX "%u", files->directory, user);
}

/* Several children may have the same user. */
static void remove_mark_if_unused(const struct api_files *files, const char *path)
{
    EACH_HASH_VALUE (const char, used, files->visitors)
        if (strcmp(used, path) == 0) return;
    unlink(path);
}

/* `mark` is copied, and is NULL for a child without the right. */
static void set_mark(struct api_files *files, const char *name, const char *mark)
{
    g_autofree char *former = g_strdup(g_hash_table_lookup(files->visitors, name));
    if (mark != NULL) g_hash_table_insert(files->visitors, g_strdup(name), g_strdup(mark));
    else g_hash_table_remove(files->visitors, name);
    if (former != NULL) remove_mark_if_unused(files, former);
}

/* A proxy cannot tell scopes apart, so only `all` counts. */
static bool may_use_proxy(const Brood__ChildSpec *spec)
{
    if (spec->api == NULL) return false;
    message_autofree Brood__Token *token = child_token_new(spec->name, 0, spec->api);
    return token_allows_all(token, BROOD__RULE__RIGHT__VISIT);
}

static bool update_mark(struct api_files *files, const Brood__ChildSpec *spec, uid_t user,
                        GError **error)
{
    g_autofree char *mark = may_use_proxy(spec) ? mark_path(files, user) : NULL;
    set_mark(files, spec->name, mark);
    return mark == NULL || publish(mark, "", geteuid(), 0644, error);
}

/* ---------------------------------------------------------------- tokens */

/* The name includes the epoch, so that a delayed removal cannot affect a later assignment. */
static char *token_path(const char *directory, const Brood__Assignment *assignment)
{
    return g_strdup_printf("%s/%s@%" PRIu64, directory, file_name_of(assignment->spec->name).text,
                           assignment->epoch);
}

static bool write_token(const struct api_files *files, const Brood__Assignment *assignment,
                        uid_t user, GError **error)
{
    message_autofree Brood__Token *token =
        child_token_new(assignment->spec->name, assignment->epoch, assignment->spec->api);
    g_autofree char *secret = child_token_sign(&files->keys, token->id);
    g_autofree char *path = token_path(files->directory, assignment);
    return publish(path, secret, user, 0400, error);
}

static void remove_file(void *path)
{
    unlink(path); /* a token that remains is no longer valid */
}

static void on_removed(void *path, bool abandoned)
{
    (void)abandoned;
    g_free(path);
}

static void forget_token(struct api_files *files, const char *name)
{
    const char *path = g_hash_table_lookup(files->tokens, name);
    if (path == NULL) return;
    job_pool_submit(files->pool, remove_file, on_removed, g_strdup(path));
    g_hash_table_remove(files->tokens, name);
    if (g_hash_table_size(files->tokens) == 0) uv_timer_stop(&files->timer);
}

void api_files_forget(struct api_files *files, const char *name)
{
    set_mark(files, name, NULL);
    forget_token(files, name);
}

static bool owns_token(uid_t user, void *data)
{
    const struct api_files *files = data;
    struct stat status;
    EACH_HASH_VALUE (const char, path, files->tokens)
        if (stat(path, &status) == 0 && status.st_uid == user) return true;
    return false;
}

static void open_listener_store(struct api_files *files)
{
    g_autoptr(GError) error = NULL;
    files->listeners =
        listener_store_open(files->timer.loop, files->directory, owns_token, files, &error);
    if (files->listeners == NULL)
        g_warning("a proxy on this node will refuse connections while it restarts: %s",
                  error->message);
}

static void track_token(struct api_files *files, const Brood__Assignment *assignment)
{
    const char *name = assignment->spec->name;
    g_autofree char *path = token_path(files->directory, assignment);
    if (g_strcmp0(g_hash_table_lookup(files->tokens, name), path) == 0) return;
    if (files->listeners == NULL) open_listener_store(files);
    forget_token(files, name);
    g_hash_table_insert(files->tokens, g_strdup(name), g_steal_pointer(&path));
    if (g_hash_table_size(files->tokens) == 1)
        uv_timer_start(&files->timer, on_timer, REFRESH_MS, REFRESH_MS);
}

bool api_files_grant(struct api_files *files, const Brood__Assignment *assignment, uid_t user,
                     GError **error)
{
    if (assignment->spec->api == NULL) return update_mark(files, assignment->spec, user, error);
    struct shared *shared = begin_update(files);
    if (shared != NULL) {
        write_shared(shared);
        if (!end_update(files, shared, error)) return false;
    }
    track_token(files, assignment);
    if (!update_mark(files, assignment->spec, user, error)) return false;
    return write_token(files, assignment, user, error);
}

/* Signs the token again, because the node's key may have been replaced. */
static void recall_token(struct api_files *files, const struct manager *manager, const char *file)
{
    g_autofree char *path = g_strconcat(files->directory, "/", file, NULL);
    g_autofree char *stem = g_strndup(file, strcspn(file, "@"));
    g_autofree char *name = child_name_of_file(stem);
    const Brood__Assignment *assignment = name != NULL ? manager_assignment(manager, name) : NULL;
    g_autofree char *wanted = assignment != NULL ? token_path(files->directory, assignment) : NULL;
    if (assignment == NULL || g_strcmp0(path, wanted) != 0) {
        remove_file(path);
        return;
    }
    track_token(files, assignment);
    struct stat status;
    if (stat(path, &status) != 0) return;
    /* This keeps a mark, but creates none. */
    g_autofree char *mark = mark_path(files, status.st_uid);
    if (may_use_proxy(assignment->spec)) set_mark(files, name, mark);
    /* A request to stop may carry the spec of the next process, with other rights. */
    if (assignment->want != BROOD__ASSIGNMENT__WANT__UP || assignment->spec->api == NULL) return;
    g_autoptr(GError) error = NULL;
    if (!write_token(files, assignment, status.st_uid, &error))
        g_warning("cannot renew the token name=%s error=%s", name, error->message);
}

static void recall_tokens(struct api_files *files, const struct manager *manager)
{
    g_autoptr(GDir) directory = g_dir_open(files->directory, 0, NULL);
    /* A file that is replaced during the listing could be listed again. */
    g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func(g_free);
    EACH_FILE_NAME (file, directory)
        g_ptr_array_add(found, g_strdup(file));
    EACH_POINTER (const char, file, found)
        if (strchr(file, '@') != NULL) recall_token(files, manager, file);
    EACH_POINTER (const char, file, found) {
        if (strchr(file, '@') != NULL || !g_str_has_prefix(file, LISTENER_VISITOR_PREFIX)) continue;
        g_autofree char *mark = g_strconcat(files->directory, "/", file, NULL);
        remove_mark_if_unused(files, mark);
    }
}

char *api_files_public_key(const struct api_files *files)
{
    g_autoptr(tls_credentials) credentials = tls_watch_current(files->tls);
    if (credentials == NULL || credentials->key.pem.size == 0) return NULL;
    return g_base64_encode(files->keys.public, sizeof files->keys.public);
}

char **api_files_variables(const char *runtime_dir, const Brood__Assignment *assignment,
                           bool secured)
{
    if (assignment->spec->api == NULL) return NULL;
    g_autofree char *directory = g_build_filename(runtime_dir, DIRECTORY, NULL);
    g_autofree char *token = token_path(directory, assignment);
    char **variables = g_new0(char *, 4);
    variables[0] = g_strdup_printf("BROOD_ADDR_FILE=%s/" SERVERS_FILE, directory);
    variables[1] = g_strdup_printf("BROOD_TOKEN_FILE=%s", token);
    if (secured) variables[2] = g_strdup_printf("BROOD_CACERT=%s/" AUTHORITY_FILE, directory);
    return variables;
}

/* ---------------------------------------------------------------- opening and closing */

/* The node's TLS key outlasts restarts, renewals and CA rotations. In an open cluster the pair is
 * no secret, so it is never registered, and the servers ignore the tokens. */
static struct child_token_keys derive_keys(struct tls_watch *tls)
{
    g_autoptr(tls_credentials) credentials = tls_watch_current(tls);
    if (credentials == NULL) return child_token_derive_keys("", 0);
    return child_token_derive_keys(credentials->key.pem.data, credentials->key.pem.size);
}

struct api_files *api_files_open(uv_loop_t *loop, const char *runtime_dir, struct tls_watch *tls,
                                 const struct session *session, const struct manager *manager)
{
    struct api_files *files = g_new0(struct api_files, 1);
    files->directory = g_build_filename(runtime_dir, DIRECTORY, NULL);
    files->tls = tls;
    files->session = session;
    files->keys = derive_keys(tls);
    files->tokens = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    files->visitors = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    files->pool = job_pool_open(loop, 1);
    uv_timer_init(loop, &files->timer);
    files->timer.data = files;
    recall_tokens(files, manager);
    return files;
}

void api_files_close(struct api_files *files)
{
    if (files == NULL) return;
    listener_store_close(files->listeners);
    job_pool_close(files->pool);
    shared_free(files->written);
    g_hash_table_unref(files->tokens);
    g_hash_table_unref(files->visitors);
    g_free(files->directory);
    HANDLES_CLOSE(g_free, files, &files->timer);
}
