#include "cli/setup/host_erase.h"
#include "agent/saves/copy_records.h"
#include "cli/options/config_file.h"
#include "cli/setup/host_context.h"
#include "controlplane/server/identity_file.h"
#include "controlplane/server/removal_watch.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "lib/model/manifest/key_files.h"
#include "lib/tls/managed.h"
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/file.h>
#include <unistd.h>

/* Only entries that match these patterns are removed, because a directory may also hold children's
 * data or backups. The record of the removal outlasts the identity, so that an interrupted command
 * can be repeated without --force. */
static const char *const server_entries[] = {
    "raft",        "objects",     "damaged-*", "former-*",   "local-token", "tls",
    "rejoin.json", IDENTITY_FILE, "raft.mark", REMOVAL_FILE, NULL};
static const char *const agent_entries[] = {
    "api",     "secrets", "cleanups", "children.records", "lease",          "reload.settings",
    "servers", "tls",     "era",      "cluster-id",       COPIES_DIRECTORY, NULL};
static const char *const runtime_entries[] = {"api", NULL};
static const char *const tls_entries[] = {TLS_DIRECTORY_KEY,
                                          TLS_DIRECTORY_AUTHORITY,
                                          TLS_DIRECTORY_CERTIFICATE,
                                          TLS_DIRECTORY_BUNDLE,
                                          TLS_DIRECTORY_URL,
                                          TLS_DIRECTORY_API_NAMES,
                                          NULL};

static bool remove_entries(const char *directory, const char *const *patterns, GError **error)
{
    if (access(directory, F_OK) != 0 && errno == ENOENT) return true;
    g_autoptr(GDir) entries = g_dir_open(directory, 0, error);
    if (entries == NULL) return false;
    for (const char *const *pattern = patterns; *pattern != NULL; pattern++) {
        g_dir_rewind(entries);
        for (const char *name = g_dir_read_name(entries); name != NULL;
             name = g_dir_read_name(entries)) {
            if (fnmatch(*pattern, name, 0) != 0) continue;
            g_autofree char *path = g_build_filename(directory, name, NULL);
            if (!folder_remove(path, error)) return false;
        }
    }
    return new_file_sync_folder(directory, error);
}

static bool erase_daemon(const struct daemon *daemon, const char *const *entries, GError **error)
{
    AS_OWNER(daemon);
    if (!remove_entries(daemon->tls_dir, tls_entries, error)) return false;
    g_autofree char *runtime_dir = config_file_get(daemon->found, "runtime-dir");
    if (runtime_dir != NULL) {
        if (!remove_entries(runtime_dir, runtime_entries, error)) return false;
    }
    return remove_entries(daemon->data_dir, entries, error);
}

/* Also removes the earlier keys that host_store_secrets_key has kept. */
static bool erase_key(const char *path, GError **error)
{
    g_autofree char *directory = g_path_get_dirname(path);
    g_autofree char *name = g_path_get_basename(path);
    g_autofree char *earlier = g_strconcat(name, ".[0-9]*", NULL);
    return remove_entries(directory, (const char *[]){name, earlier, NULL}, error);
}

static bool erase_files(struct host *host, GError **error)
{
    /* First, because the contexts are recognised by the cluster's id. */
    if (!host_log_out(host, error)) return false;
    if (!erase_key(host->secrets_key_file, error)) return false;
    if (!erase_key(host->agent_key_file, error)) return false;
    if (!erase_daemon(&host->server, server_entries, error)) return false;
    if (!erase_daemon(&host->agent, agent_entries, error)) return false;
    daemon_set(&host->server, "join", NULL);
    daemon_set(&host->server, "cluster-name", NULL);
    daemon_set(&host->server, "recovery-public-key", NULL);
    daemon_set(&host->agent, "servers", NULL);
    return host_store_settings(host, error);
}

/* Keeps the daemon from starting until the caller closes `*lock`, which is -1 if there is none. */
static bool lock_daemon(const struct daemon *daemon, int *lock, GError **error)
{
    AS_OWNER(daemon);
    g_autofree char *path = g_build_filename(daemon->data_dir, "lock", NULL);
    *lock = open(path, O_RDWR | O_CLOEXEC);
    if (*lock < 0 && errno == ENOENT) return true;
    if (*lock < 0) return fail_errno(error, "open", path);
    if (flock(*lock, LOCK_EX | LOCK_NB) == 0) return true;
    if (errno != EWOULDBLOCK) return fail_errno(error, "lock", path);
    return error_set(error, ERROR_STALE,
                     "the %s in '%s' is running; stop it, and run this command again", daemon->kind,
                     daemon->data_dir);
}

static void add_if_unsaved(const char *name, Brood__CopyRecord *record, void *names)
{
    if (record->state == BROOD__COPY_RECORD__STATE__IN_USE ||
        record->state == BROOD__COPY_RECORD__STATE__FLUSHED)
        g_ptr_array_add(names, files_name_to_entry(name));
    message_free(record);
}

static void find_unsaved(const struct daemon *agent, GPtrArray *paths)
{
    AS_OWNER(agent);
    g_autoptr(GPtrArray) entries = g_ptr_array_new_with_free_func(g_free);
    copy_records_close(copy_records_open(agent->data_dir, add_if_unsaved, entries, NULL));
    EACH_POINTER (const char, entry, entries) {
        g_autofree char *path = g_build_filename(agent->data_dir, "data", entry, NULL);
        if (directory_has_files(AT_FDCWD, path)) g_ptr_array_add(paths, g_steal_pointer(&path));
    }
}

bool host_erase(struct host *host, GPtrArray *unsaved, GError **error)
{
    autoclose int server_lock = -1;
    autoclose int agent_lock = -1;
    if (!lock_daemon(&host->agent, &agent_lock, error)) return false;
    if (!lock_daemon(&host->server, &server_lock, error)) return false;
    find_unsaved(&host->agent, unsaved);
    return erase_files(host, error);
}
