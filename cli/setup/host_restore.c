#include "cli/setup/host_restore.h"
#include "cli/context.h"
#include "cli/options/config_file.h"
#include "cli/setup/host_probe.h"
#include "cli/setup/host_retire.h"
#include "controlplane/authority.h"
#include "controlplane/consensus/raft_recovery.h"
#include "controlplane/server/backup_objects.h"
#include "controlplane/server/identity_file.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/small_file.h"
#include "lib/base/message.h"
#include "lib/base/random.h"
#include "lib/tls/managed.h"
#include "raft_fsm/snapshot/snapshot_file.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/tokens.h"
#include <stdio.h>
#include <unistd.h>

struct host_restore {
    struct host *host;
    const struct restore_options *options;
    GMappedFile *file;
    struct backup_objects *blobs;
    struct snapshot_file_contents contents;
    struct state *state;
    struct secret_keys *keys;
    Brood__BeginEra__Copy *copy; /* NULL unless it is one */
    char node_key_id[TLS_KEY_ID_SIZE];
    bool is_done;  /* by an earlier command */
    bool replaces; /* another machine has this one's name in the snapshot */
};

/* ---------------------------------------------------------------- checking */

static bool read_snapshot(struct host_restore *restore, GError **error)
{
    const char *path = restore->options->snapshot;
    if (!g_file_test(path, G_FILE_TEST_IS_REGULAR))
        return error_set(error, ERROR_INVALID, "it does not exist, or is not a regular file");
    restore->file = g_mapped_file_new(path, FALSE, error);
    if (restore->file == NULL) return false;
    const uint8_t *bytes = (const uint8_t *)g_mapped_file_get_contents(restore->file);
    struct snapshot_file_contents contents;
    if (!snapshot_file_read(bytes, g_mapped_file_get_length(restore->file), &contents, error))
        return false;
    restore->contents = contents;
    restore->blobs = backup_objects_open(path, &contents);
    restore->state = snapshot_restore(contents.records, contents.size, error);
    if (restore->state == NULL) return false;
    if (state_authority(restore->state) != NULL) return true;
    return error_set(error, ERROR_INVALID,
                     "its cluster was not created by 'brood init'; use 'brood cluster snapshot "
                     "restore' instead");
}

static bool check_blobs(const struct host_restore *restore, GError **error)
{
    g_autoptr(GError) cause = NULL;
    if (restore->options->allow_missing_blobs) return true;
    if (backup_objects_verify(restore->blobs, &cause)) return true;
    return error_set(error, ERROR_FAILED, "%s; to continue regardless, pass --allow-missing-blobs",
                     cause->message);
}

/* Identifies the restore, so that a repeated command can be recognised. For g_free. */
static char *describe_restore(const struct host_restore *restore)
{
    return g_strconcat(restore->contents.description->sha256,
                       restore->options->is_copy ? " copy" : "", NULL);
}

static bool check_server(struct host_restore *restore, GError **error)
{
    struct host *host = restore->host;
    const Brood__SnapshotDescription *description = restore->contents.description;
    AS_OWNER(&host->server);
    g_autofree char *path = g_build_filename(host->server.tls_dir, HOST_RESTORED_FILE, NULL);
    g_autofree char *begun = small_file_read(path, NULL);
    g_autofree char *wanted = describe_restore(restore);
    bool is_repeated = g_strcmp0(begun, wanted) == 0;
    bool is_foreign = host->agent.has_certificate && !is_repeated;
    if (host->cluster_id != NULL)
        is_foreign = restore->options->is_copy
                         ? !is_repeated
                         : g_strcmp0(host->cluster_id, description->cluster_id) != 0;
    if (is_foreign)
        return error_set(error, ERROR_STALE,
                         "this machine belongs to another cluster; run 'brood leave' first");

    struct raft_directory_mark mark = {0};
    bool has_mark = raft_directory_read_mark(host->server.data_dir, &mark, NULL);
    bool is_complete = has_mark && mark.phase == RAFT_DIRECTORY_INITIALISED && !mark.recovering;
    /* A provisioning tool that repeats the command must never begin a second era. */
    restore->is_done = is_repeated && (is_complete || host->server.has_certificate);
    if (restore->is_done) return true;
    if (host->self != NULL && !is_repeated)
        return error_set(error, ERROR_STALE,
                         "'%s' has a server's data, which may be newer than the snapshot; use "
                         "'brood server recover', or stop the server and move the contents of "
                         "that directory elsewhere",
                         host->server.data_dir);
    message_free(g_steal_pointer(&host->self));
    return true;
}

/* This machine's node would take the restored cluster's era, and that stops the old servers. */
static bool check_cluster_is_down(const struct host *host, GError **error)
{
    g_autofree char *server = host_find_working_server(host, UINT64_MAX);
    if (server == NULL) return true;
    return error_set(error, ERROR_STALE,
                     "this machine's cluster is working, at %s; stop its servers first, or "
                     "rehearse with --copy on another machine",
                     server);
}

static bool check_name(struct host_restore *restore, GError **error)
{
    const struct host *host = restore->host;
    g_autofree char *public_key = tls_key_public(host->agent.key, error);
    if (public_key == NULL) return false;
    tls_key_id(public_key, restore->node_key_id);
    if (restore->options->is_copy) return true; /* it has none of the original's machines */
    /* The restored cluster would continue the removal, and lock this machine's node out. */
    if (state_machine_removal(restore->state, host->name) != REMOVAL(NONE))
        return error_set(error, ERROR_STALE,
                         "the machine '%s' was being removed when the snapshot was saved; choose "
                         "another --name, or another machine",
                         host->name);
    const char *owner = state_node_key(restore->state, host->name);
    bool is_used = owner != NULL || state_node(restore->state, host->name) != NULL;
    restore->replaces = is_used && g_strcmp0(owner, restore->node_key_id) != 0;
    if (!restore->replaces || restore->options->replace) return true;
    return error_set(error, ERROR_STALE,
                     "the name '%s' belongs to another machine, which may still run children; if "
                     "that machine is dead, add --replace, and otherwise choose another --name",
                     host->name);
}

static bool create_identity(struct host_restore *restore, GError **error)
{
    Brood__BeginEra__Copy *copy = restore->copy = message_new(&brood__begin_era__copy__descriptor);
    copy->name = restore->options->cluster != NULL
                     ? g_strdup(restore->options->cluster)
                     : g_strdup_printf("%.58s-copy",
                                       state_settings(restore->state).name ?: restore->host->name);
    copy->cluster_id = random_id_new(error);
    if (copy->cluster_id == NULL) return false;
    copy->authority = authority_new(NULL, restore->keys, error);
    if (copy->authority == NULL) return false;
    /* While it replays its log, the server must not take the original's CA for a newer one. */
    copy->authority->version = state_authority(restore->state)->version + 1;
    copy->authority->first_version = copy->authority->version;
    return true;
}

static bool read_and_check(struct host_restore *restore, GError **error)
{
    if (!read_snapshot(restore, error)) return false;
    restore->keys = backup_keys_read(&restore->options->keys, restore->contents.description, error);
    if (restore->keys == NULL) return false;
    if (restore->options->is_copy && !create_identity(restore, error)) return false;
    if (!check_server(restore, error)) return false;
    if (restore->is_done) return true;
    if (!check_name(restore, error)) return false;
    if (!check_cluster_is_down(restore->host, error)) return false;
    return check_blobs(restore, error);
}

struct host_restore *host_restore_open(struct host *host, const struct restore_options *options,
                                       GError **error)
{
    struct host_restore *restore = g_new0(struct host_restore, 1);
    restore->host = host;
    restore->options = options;
    if (read_and_check(restore, error)) return restore;
    g_prefix_error(error, "cannot restore '%s': ", options->snapshot);
    host_restore_close(restore);
    return NULL;
}

void host_restore_close(struct host_restore *restore)
{
    if (restore == NULL) return;
    secret_keys_free(restore->keys);
    message_free(restore->copy);
    state_free(restore->state);
    message_free(restore->contents.description);
    g_clear_pointer(&restore->file, g_mapped_file_unref);
    backup_objects_close(restore->blobs);
    g_free(restore);
}

const char *host_restore_cluster_name(const struct host_restore *restore)
{
    return restore->copy != NULL ? restore->copy->name : state_settings(restore->state).name;
}

/* ---------------------------------------------------------------- writing */

/* The copy is written as the server's user, but only the real user may be able to read a backup. */
static bool read_object(const struct object_name *name, struct summed_file *to, void *blobs,
                        GError **error)
{
    g_autofree char *path =
        g_build_filename(backup_objects_folder(blobs), object_text_of(name).text, NULL);
    uid_t writer = geteuid();
    if (seteuid(getuid()) != 0) return fail_errno(error, "read", path);
    g_autoptr(GMappedFile) blob = g_mapped_file_new(path, FALSE, error);
    if (seteuid(writer) != 0) g_assert_not_reached();
    if (blob == NULL) return false;
    size_t size = g_mapped_file_get_length(blob);
    if (size == 0) return true;
    return summed_file_append(to, g_mapped_file_get_contents(blob), size, error);
}

static bool write_blobs(const struct host_restore *restore, GError **error)
{
    g_autoptr(GError) cause = NULL;
    struct backup_source source = {.read = read_object, .data = restore->blobs};
    if (backup_objects_restore(restore->blobs, restore->host->server.data_dir, &source, &cause))
        return true;
    if (!restore->options->allow_missing_blobs)
        return error_set(error, ERROR_FAILED, "%s", cause->message);
    fprintf(stderr, "warning: the backup is incomplete: %s\n", cause->message);
    return true;
}

/* The log is written last, because it marks the restore as complete. */
static bool write_server(const struct host_restore *restore, uint64_t id, GError **error)
{
    const struct daemon *server = &restore->host->server;
    g_autofree char *http = server_api_address(server->wanted);
    g_autofree char *raft = config_file_get(server->wanted, "raft");
    const struct server_identity_options identity = {
        .data_dir = server->data_dir, .id = id, .raft = raft, .http = http, .initialised = true};
    const struct raft_restored_node node = {
        .name = restore->host->name, .key_id = restore->node_key_id, .replaces = restore->replaces};
    const struct raft_node_restore log = {.id = id,
                                          .raft = raft,
                                          .http = http,
                                          .records = restore->contents.records,
                                          .size = restore->contents.size,
                                          .node = &node,
                                          .copy = restore->copy};
    const Brood__Authority *authority =
        restore->copy != NULL ? restore->copy->authority : state_authority(restore->state);
    if (!authority_write(authority, server->tls_dir, error)) return false;
    if (!identity_file_begin(&identity, error)) return false;
    if (!write_blobs(restore, error)) return false;
    return raft_node_restore(server->data_dir, &log, error);
}

bool host_restore_write(struct host_restore *restore, GError **error)
{
    struct host *host = restore->host;
    const Brood__SnapshotDescription *description = restore->contents.description;
    if (restore->is_done) {
        puts("This snapshot has been restored here before; the server keeps its current state.");
        return true;
    }
    if (!host_retire_server(host, error)) return false;
    g_autofree char *keys = g_strconcat(secret_keys_text(restore->keys), "\n", NULL);
    if (!host_store_secrets_key(host, keys, error)) return false;
    if (!daemon_store(&host->agent, TLS_DIRECTORY_KEY, host->agent.key, error)) return false;
    g_autofree char *begun = describe_restore(restore);
    if (!daemon_store(&host->server, HOST_RESTORED_FILE, begun, error)) return false;

    uint64_t id = state_next_server_id(restore->state);
    AS_OWNER(&host->server);
    int lock = raft_directory_lock(host->server.data_dir, error);
    if (lock < 0) return false;
    bool done = write_server(restore, id, error);
    close(lock);
    if (!done) return false;
    g_autofree char *id_text = g_strdup_printf("%" G_GUINT64_FORMAT, id);
    daemon_set(&host->server, "id", id_text);
    daemon_set(&host->server, "join", NULL);
    printf("Restored the state of the backup, with %" G_GUINT64_FORMAT " children.\n",
           description->children);
    return true;
}

void host_restore_print_steps(const struct host_restore *restore, const char *context)
{
    if (restore->is_done) return;
    if (restore->copy != NULL) {
        printf("\nThe copy '%s' is a different cluster, with its own CA. It saves no automatic\n"
               "backups, and keeps saved files on its own disk. All workloads are stopped.\n"
               "They have the original's secrets, so start only those that can do no harm:\n"
               "    brood --context %s ls\n"
               "    brood --context %s start NAME\n",
               restore->copy->name, context, context);
        return;
    }
    const char *key = state_settings(restore->state).servers->recovery_public_key;
    if (key != NULL)
        printf("\nNew backups need the recovery key %.8s. If that one is lost or has leaked,\n"
               "run 'brood cluster set --recovery-key NEW-FILE'.\n",
               key);
    puts("\nThis cluster replaces the original. For a rehearsal, stop it, run 'brood leave\n"
         "--force', and restore again with --copy.");
    puts("\nNo child starts until every node has reconnected or is known to be dead.\n"
         "'brood status' lists the missing nodes. To finish the restore:");
    if (!context_is_current(context)) printf("    brood context use %s\n", context);
    puts("    brood token join | ssh NODE brood join\n"
         "        for each surviving node that does not reconnect; its children keep running\n"
         "    brood machine rm --dead NAME...\n"
         "        for the lost machines; add --abandon-data if children had local data there\n"
         "    brood token join --server | ssh MACHINE brood join --server\n"
         "        for each further server\n"
         "    brood node confirm-list\n"
         "        once you have applied your manifests with --no-wait, and every node that\n"
         "        joined after the snapshot is connected or off\n\n"
         "Tokens and nodes that you revoked after the snapshot are valid again. Revoke them,\n"
         "and run 'brood token confirm'.");
}
