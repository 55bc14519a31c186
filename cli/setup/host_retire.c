#include "cli/setup/host_retire.h"
#include "cli/setup/host_start.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/server/identity_file.h"
#include "controlplane/server/removal_watch.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "lib/tls/issue.h"
#include "lib/tls/managed.h"
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

/* A mark that cannot be read counts as missing; the server reports it when it starts. */
static struct raft_directory_mark read_mark(const struct host *host)
{
    AS_OWNER(&host->server);
    struct raft_directory_mark mark;
    if (raft_directory_read_mark(host->server.data_dir, &mark, NULL)) return mark;
    return (struct raft_directory_mark){0};
}

uint64_t host_server_era_id(const struct host *host)
{
    if (host->self == NULL) return 0;
    uint64_t of_log = read_mark(host).era_id;
    return MAX(of_log, host->self->era_id);
}

bool host_server_has_ended(const struct host *host)
{
    if (host->self == NULL) return false;
    if (read_mark(host).superseded_by != 0) return true;
    AS_OWNER(&host->server);
    return removal_is_recorded(host->server.data_dir, host->self->id);
}

static bool delete_credentials(const char *tls_dir, GError **error)
{
    static const char *const names[] = {TLS_DIRECTORY_AUTHORITY, TLS_DIRECTORY_CERTIFICATE,
                                        TLS_DIRECTORY_KEY};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        g_autofree char *path = g_build_filename(tls_dir, names[i], NULL);
        if (unlink(path) != 0 && errno != ENOENT) return fail_errno(error, "remove", path);
    }
    return true;
}

/* The identity moves after the log, so that a repeated command finds the work unfinished. */
static bool move_files(const char *data_dir, GError **error)
{
    static const char *const names[] = {"rejoin.json", IDENTITY_FILE, REMOVAL_FILE};
    g_autofree char *aside =
        g_strdup_printf("%s/former-%" G_GINT64_FORMAT, data_dir, g_get_real_time());
    if (!raft_directory_move_aside(data_dir, aside, error)) return false;
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        g_autofree char *from = g_build_filename(data_dir, names[i], NULL);
        g_autofree char *to = g_build_filename(aside, names[i], NULL);
        if (rename(from, to) != 0 && errno != ENOENT) return fail_errno(error, "move", from);
    }
    bool was_empty = rmdir(aside) == 0;
    if (!was_empty) printf("The files of this machine's former server are kept in %s.\n", aside);
    return new_file_sync_folder(data_dir, error);
}

bool host_retire_server(struct host *host, GError **error)
{
    struct daemon *server = &host->server;
    if (!host_stop_server(host, error)) return false;
    AS_OWNER(server);
    int lock = raft_directory_lock(server->data_dir, error);
    if (lock < 0) {
        g_prefix_error(error, "cannot replace this machine's former server: ");
        return false;
    }
    bool done = delete_credentials(server->tls_dir, error);
    if (done) done = move_files(server->data_dir, error);
    close(lock);
    if (!done) return false;
    message_free(g_steal_pointer(&host->self));
    /* The admin token of the former server was derived from its key, and must not return. */
    g_free(server->key);
    server->key = tls_key_generate(error);
    return server->key != NULL;
}
