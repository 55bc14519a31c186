/* snapshot save, inspect, restore: save the cluster's state to a file, and create a single-server
 * cluster from such a file. */
#include "cli/command.h"
#include "cli/download_file.h"
#include "cli/output/show.h"
#include "cli/setup/backup_keys.h"
#include "controlplane/authority.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_recovery.h"
#include "controlplane/decide/token_review.h"
#include "controlplane/object_secrets.h"
#include "controlplane/objects/object_pins.h"
#include "controlplane/server/backup_objects.h"
#include "controlplane/server/config.h"
#include "controlplane/server/identity_file.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/client/endpoints.h"
#include "lib/model/json/json.h"
#include "raft_fsm/snapshot/snapshot_file.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/sealed_secrets.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PIN_RENEWAL_MS 2000 /* so that a new leader learns of it before it deletes anything */

static struct {
    bool plain_secrets, allow_missing_blobs;
    char *data_dir, *http, *raft;
    int64_t id;
    struct backup_key_files keys;
} options;

/* ---------------------------------------------------------------- what a file holds */

static void print_keys(const char *label, const Brood__SnapshotDescription *description)
{
    fputs(label, stdout);
    for (size_t i = 0; i < description->n_secrets_keys; i++)
        printf("%s%s", i > 0 ? ", " : "", description->secrets_keys[i]);
    puts(description->n_secrets_keys > 0 ? "" : "none");
}

static void print_description(const Brood__SnapshotDescription *description)
{
    if (global_options.output == OUTPUT_JSON) {
        g_autofree char *text = json_encode_text(&description->base, NULL);
        show_json_text(text);
        return;
    }
    printf("saved        %s by brood %s\n", time_text(description->saved_at).text,
           description->version);
    printf("cluster      %s\n", description->cluster_id);
    if (global_options.output == OUTPUT_WIDE)
        printf("index        %" G_GUINT64_FORMAT "\n", description->index);
    printf("children     %" G_GUINT64_FORMAT "\n", description->children);
    printf("nodes        %" G_GUINT64_FORMAT "\n", description->nodes);
    printf("names        %" G_GUINT64_FORMAT "\n", description->names);
    printf("blobs        %" G_GUINT64_FORMAT "\n", description->blobs);
    print_keys("secrets keys ", description);
    printf("recovery key %.8s\n", description->recovery_public_key ?: "none");
    printf("size         %" G_GUINT64_FORMAT " bytes, format %u\n", description->size_bytes,
           description->format);
    printf("sha256       %s\n", description->sha256);
}

/* A pipe or a device cannot be mapped. The file need not exist. */
static bool check_regular(const char *path, GError **error)
{
    bool is_special =
        g_file_test(path, G_FILE_TEST_EXISTS) && !g_file_test(path, G_FILE_TEST_IS_REGULAR);
    if (!is_special && strcmp(path, "-") != 0) return true;
    return error_set(error, ERROR_INVALID, "'%s' is not a regular file", path);
}

/* Returns `contents->description`, for message_free. NULL: not a snapshot, or a damaged one. */
static Brood__SnapshotDescription *describe(GMappedFile *file,
                                            struct snapshot_file_contents *contents, GError **error)
{
    const uint8_t *bytes = (const uint8_t *)g_mapped_file_get_contents(file);
    bool is_valid = snapshot_file_read(bytes, g_mapped_file_get_length(file), contents, error);
    return is_valid ? contents->description : NULL;
}

static const struct cli_option blob_options[] = {
    {"allow-missing-blobs", 0, OPTION_FLAG(&options.allow_missing_blobs),
     "Continue even if a pushed file or a version of saved files is missing"},
    {0},
};

/* Decides whether to continue without a blob. `*error` says why it is missing, and is cleared if
 * so. */
static bool accept_missing_blob(GError **error)
{
    g_autoptr(GError) cause = g_steal_pointer(error);
    if (!options.allow_missing_blobs)
        return error_set(error, ERROR_FAILED,
                         "%s; to continue regardless, pass --allow-missing-blobs", cause->message);
    fprintf(stderr, "brood: warning: the backup is incomplete: %s\n", cause->message);
    return true;
}

static const struct cli_option key_options[] = {
    {"recovery-key", 0, OPTION_PATH(&options.keys.recovery_key, "FILE"),
     "File with the cluster's recovery key"},
    {"secrets-key", 0, OPTION_PATH(&options.keys.secrets_key, "FILE"),
     "If that is lost: the secrets.key of one of the cluster's servers"},
    {0},
};

struct secrets_check {
    const struct secret_keys *keys;
    char *first_failure;
};

static void check_secret(const char *name, const Brood__SecretEntry *secret, void *data)
{
    struct secrets_check *check = data;
    message_autofree Brood__SecretEntry *copy = message_copy(&secret->base);
    if (check->first_failure == NULL && !secret_keys_open_entry(check->keys, copy))
        check->first_failure = g_strdup_printf("'%s' of '%s'", secret->key, name);
}

static bool decrypt_all(const struct state *state, const struct secret_keys *keys,
                        struct backup_objects *blobs, GError **error)
{
    struct secrets_check check = {.keys = keys};
    state_each_secret(state, check_secret, &check);
    g_autofree char *failure = check.first_failure;
    if (failure != NULL)
        return error_set(error, ERROR_DAMAGED, "the secret %s cannot be decrypted", failure);
    const Brood__ObjectStoreSettings *store = state_object_settings(state);
    if (store == NULL) return true;
    g_autofree char *object_key = object_secret_open(store->key, keys, error);
    if (object_key == NULL) return false;
    return backup_objects_decrypt(blobs, object_key, error) || accept_missing_blob(error);
}

/* Does everything that a restore and the restored cluster would do with the backup. */
static bool verify_with_key(const struct snapshot_file_contents *contents,
                            struct backup_objects *blobs, GError **error)
{
    struct secret_keys *keys = backup_keys_read(&options.keys, contents->description, error);
    struct state *state =
        keys != NULL ? snapshot_restore(contents->records, contents->size, error) : NULL;
    bool is_valid = state != NULL && decrypt_all(state, keys, blobs, error);
    state_free(state);
    secret_keys_free(keys);
    return is_valid;
}

static int run_snapshot_inspect(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    if (!check_regular(call->arguments[0], &error))
        return command_fail(EXIT_USAGE, "%s", error->message);
    g_autoptr(GMappedFile) file = g_mapped_file_new(call->arguments[0], FALSE, &error);
    if (file == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    struct snapshot_file_contents contents;
    message_autofree Brood__SnapshotDescription *description = describe(file, &contents, &error);
    if (description == NULL)
        return command_fail(EXIT_FAILED, "'%s': %s", call->arguments[0], error->message);
    g_autoptr(backup_objects_scope) blobs = backup_objects_open(call->arguments[0], &contents);
    if (!backup_objects_verify(blobs, &error)) {
        if (!accept_missing_blob(&error))
            return command_fail(EXIT_FAILED, "'%s' is incomplete: %s", call->arguments[0],
                                error->message);
    }
    bool has_key = backup_keys_are_given(&options.keys);
    if (has_key && !verify_with_key(&contents, blobs, &error))
        return command_fail(EXIT_FAILED, "cannot open '%s': %s", call->arguments[0],
                            error->message);
    print_description(description);
    if (global_options.output == OUTPUT_JSON || description->recovery_public_key == NULL)
        return EXIT_DONE;
    if (!has_key) puts("To verify that your key opens this backup, add --recovery-key FILE.");
    else if (options.allow_missing_blobs)
        puts("The key opens this backup. With --allow-missing-blobs, it may lack files.");
    else puts("The key opens all secrets and saved files in this backup.");
    return EXIT_DONE;
}

const struct command snapshot_inspect_command = {
    .name = "cluster snapshot show",
    .summary = "Verify and summarise a snapshot file",
    .usage = "FILE [OPTION...]",
    .description = "Verifies a snapshot file and the files in FILE.blobs, and prints a summary.\n"
                   "With the recovery key, it also decrypts every secret and saved file. It\n"
                   "needs no cluster, and writes nothing.\n\n"
                   "  brood cluster snapshot show brood.snapshot --recovery-key recovery.key",
    .arguments = {1, 1},
    .options = {key_options, blob_options},
    .api = API_ON_DEMAND,
    .run = run_snapshot_inspect,
};

/* ---------------------------------------------------------------- saving */

struct writing {
    struct new_file *file;
    struct summed_file *blob; /* if set, it receives the bytes instead */
    GError *error;            /* the first one */
};

static void on_bytes(const char *bytes, size_t size, void *data)
{
    struct writing *writing = data;
    if (writing->error != NULL) return;
    if (writing->blob != NULL) summed_file_append(writing->blob, bytes, size, &writing->error);
    else new_file_write(writing->file, bytes, size, &writing->error);
}

/* Keeps the cluster from deleting the objects of the snapshot while they are downloaded. */
struct pin {
    struct api *api;
    uint32_t holder;
    uint64_t index; /* of the snapshot; LIMIT_INDEX until that is known */
    uv_timer_t timer;
    struct client_call *call; /* a renewal in progress, or NULL */
};

static char *pin_path(const struct pin *pin, unsigned duration_ms)
{
    return g_strdup_printf("/v1/cluster/snapshot/pin?holder=%u&snapshot_index=%" G_GUINT64_FORMAT
                           "&duration_ms=%u",
                           pin->holder, pin->index, duration_ms);
}

/* A failure matters only if an object then turns out to be missing. */
static void on_renewed(struct call_response *response G_GNUC_UNUSED, void *data)
{
    struct pin *pin = data;
    pin->call = NULL;
}

/* It runs beside the downloads, because one of those may take longer than the pin lasts. */
static void renew_pin(uv_timer_t *timer)
{
    struct pin *pin = timer->data;
    if (pin->call != NULL) return;
    g_autofree char *path = pin_path(pin, OBJECT_PIN_MS);
    const struct call_request call = {.method = "PUT",
                                      .server = endpoints_current(api_endpoints(pin->api)),
                                      .path = path,
                                      .timeout_ms = OBJECT_PIN_MS / 2,
                                      .data = pin,
                                      .done = on_renewed};
    pin->call = call_send(api_client(pin->api), &call);
}

/* The loop does not run otherwise while the directory already has the objects. */
static bool run_renewals(void *data, GError **error G_GNUC_UNUSED)
{
    const struct pin *pin = data;
    uv_run(api_loop(pin->api), UV_RUN_NOWAIT);
    return true;
}

static void begin_renewals(struct pin *pin)
{
    uv_timer_init(api_loop(pin->api), &pin->timer);
    pin->timer.data = pin;
    uv_timer_start(&pin->timer, renew_pin, PIN_RENEWAL_MS, PIN_RENEWAL_MS);
}

/* Waits for the last one, which would otherwise create the pin again after its end. */
static void end_renewals(struct pin *pin)
{
    uv_close((uv_handle_t *)&pin->timer, NULL);
    while (pin->call != NULL)
        uv_run(api_loop(pin->api), UV_RUN_ONCE);
    uv_run(api_loop(pin->api), UV_RUN_NOWAIT);
}

static bool set_pin(const struct pin *pin, unsigned duration_ms)
{
    g_autofree char *path = pin_path(pin, duration_ms);
    g_auto(api_response) response = {0};
    return api_send(pin->api, &(struct api_request){.method = "PUT", .path = path}, &response);
}

static bool download_object(const struct object_name *name, struct summed_file *to, void *data,
                            GError **error)
{
    const struct pin *pin = data;
    g_autofree char *path = api_path("/v1/objects/", object_text_of(name).text, "");
    struct api_request request = {.method = "GET", .path = path};
    struct writing writing = {.blob = to};
    g_auto(api_response) response = {0};
    api_stream(pin->api, &request, on_bytes, &writing, &response);
    if (writing.error != NULL) {
        g_propagate_error(error, writing.error);
        return false;
    }
    if (response.exit_code == EXIT_DONE) return true;
    bool is_lost = response.status == 404 || response.status == 410;
    return error_set(error, is_lost ? ERROR_NOT_FOUND : ERROR_FAILED, "%s", response.error);
}

/* Verifies the download and adds its files before it replaces an older file, then describes it. */
static bool check_and_keep(struct writing *writing, struct pin *pin, const char *path)
{
    g_autoptr(GMappedFile) map = new_file_map(writing->file, &writing->error);
    if (map == NULL) return false;
    struct snapshot_file_contents contents;
    message_autofree Brood__SnapshotDescription *description =
        describe(map, &contents, &writing->error);
    if (description == NULL) return false;
    g_autoptr(backup_objects_scope) blobs = backup_objects_open(path, &contents);
    struct backup_source source = {
        .read = download_object, .may_continue = run_renewals, .data = pin};
    pin->index = description->index;
    bool is_complete = backup_objects_write(blobs, &source, &writing->error);
    if (!is_complete && !accept_missing_blob(&writing->error)) return false;
    if (!new_file_keep(g_steal_pointer(&writing->file), &writing->error)) return false;
    backup_objects_trim(blobs);
    print_description(description);
    return true;
}

static const struct cli_option save_options[] = {
    {"plain-secrets", 0, OPTION_FLAG(&options.plain_secrets),
     "Save even if the file will hold secrets that are unencrypted (not sealed)"},
    {0},
};

static int run_snapshot_save(const struct invocation *call)
{
    const char *path = call->arguments[0];
    int exit_code = EXIT_DONE;
    struct writing writing = {.file = download_file_open(path, &exit_code)};
    if (writing.file == NULL) return exit_code;
    g_auto(api_response) response = {0};
    struct pin pin = {.api = call->api, .holder = g_random_int() | 1, .index = LIMIT_INDEX};
    /* This goes to the leader, whereas a follower may send the snapshot. */
    bool is_pinned = set_pin(&pin, OBJECT_PIN_MS);
    g_autofree char *target = g_strdup_printf("/v1/cluster/snapshot?holder=%u%s", pin.holder,
                                              options.plain_secrets ? "&plain_secrets" : "");
    struct api_request request = {.method = "GET", .path = target};
    begin_renewals(&pin);
    api_stream(call->api, &request, on_bytes, &writing, &response);
    if (response.exit_code != EXIT_DONE) exit_code = api_fail(&response);
    else if (writing.error != NULL || !check_and_keep(&writing, &pin, path))
        exit_code = command_fail(EXIT_FAILED, "cannot save '%s': %s", path, writing.error->message);
    end_renewals(&pin);
    if (is_pinned) set_pin(&pin, 0);
    new_file_drop(writing.file);
    g_clear_error(&writing.error);
    return exit_code;
}

const struct command snapshot_save_command = {
    .name = "cluster snapshot save",
    .summary = "Save the cluster's state to a file",
    .usage = "FILE [-o json]",
    .description = "Saves a consistent snapshot of the cluster's state and prints a summary.\n"
                   "Only the owner can read the file, because specs may contain secrets. An\n"
                   "existing file is replaced only once the new one is complete. Pushed files\n"
                   "and the newest version of each child's saved files are stored in the\n"
                   "directory FILE.blobs; keep it with the file.\n\n"
                   "  brood cluster snapshot save brood.snapshot",
    .arguments = {1, 1},
    .options = {save_options, blob_options},
    .run = run_snapshot_save,
};

/* ------------------------------------------------------------------ restoring */

static const struct cli_option restore_options[] = {
    {"data-dir", 0, OPTION_PATH(&options.data_dir, "DIR"),
     "Data directory to create; must be empty if it exists"},
    {"id", 0, OPTION_NUMBER(&options.id, "N"), "Id of the new server"},
    {"http", 0, OPTION_TEXT(&options.http, "HOST:PORT"),
     "Advertised API address of the new server"},
    {"raft", 0, OPTION_TEXT(&options.raft, "HOST:PORT"), "Raft address of the new server"},
    {0},
};

/* Existing files are never touched. lost+found is ignored, because a new file system has it, and
 * so is tls, which is not part of the state. */
static bool is_empty(const char *path, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(path, 0, error);
    if (directory == NULL) return false;
    EACH_FILE_NAME (name, directory) {
        if (g_strv_contains((const char *[]){"lock", "lost+found", "tls", NULL}, name)) continue;
        return error_set(error, ERROR_FAILED,
                         "'%s' is not empty: it contains '%s'; choose a new directory, because a "
                         "snapshot can only be restored "
                         "into an empty directory",
                         path, name);
    }
    return true;
}

/* With its copy of the CA, the server can issue the certificate that it needs to start. An existing
 * copy is kept: after a rotation, the nodes no longer trust the CA in an earlier backup. */
static bool restore_authority(const Brood__Authority *authority, GError **error)
{
    g_autofree char *directory = g_build_filename(options.data_dir, "tls", NULL);
    message_autofree Brood__Authority *existing = authority_read(directory, NULL);
    if (authority == NULL || existing != NULL) return true;
    if (g_mkdir_with_parents(directory, 0700) != 0) return fail_errno(error, "create", directory);
    return authority_write(authority, directory, error);
}

/* Writes the log last: without it, the server cannot be started yet. */
static bool make_server(const struct snapshot_file_contents *contents, struct backup_objects *blobs,
                        GError **error)
{
    struct server_identity_options identity = {.data_dir = options.data_dir,
                                               .id = (uint64_t)options.id,
                                               .raft = options.raft,
                                               .http = options.http,
                                               .initialised = true};
    struct raft_node_restore restore = {.id = (uint64_t)options.id,
                                        .raft = options.raft,
                                        .http = options.http,
                                        .records = contents->records,
                                        .size = contents->size};
    struct backup_source source = {0};
    if (!identity_file_begin(&identity, error)) return false;
    if (!backup_objects_restore(blobs, options.data_dir, &source, error)) {
        if (!accept_missing_blob(error)) return false;
    }
    return raft_node_restore(options.data_dir, &restore, error);
}

static bool restore_keys(const Brood__SnapshotDescription *description, GError **error)
{
    if (!backup_keys_are_given(&options.keys)) return true;
    struct secret_keys *keys = backup_keys_read(&options.keys, description, error);
    if (keys == NULL) return false;
    g_autofree char *path = g_build_filename(options.data_dir, "secrets.key", NULL);
    g_autofree char *text = g_strconcat(secret_keys_text(keys), "\n", NULL);
    secret_keys_free(keys);
    if (!new_file_replace(path, text, strlen(text), error)) return false;
    printf("The secrets keys are in %s.\n", path);
    return true;
}

static bool restore_locked(const struct snapshot_file_contents *contents, const struct state *state,
                           struct backup_objects *blobs, GError **error)
{
    if (!raft_directory_check_owner(options.data_dir, error)) return false;
    int lock = raft_directory_lock(options.data_dir, error);
    if (lock < 0) return false;
    bool done = is_empty(options.data_dir, error) && restore_keys(contents->description, error);
    if (done) {
        done = restore_authority(state_authority(state), error);
        if (done) done = make_server(contents, blobs, error);
        if (!done)
            g_prefix_error(error,
                           "writing to '%s' failed (empty the directory before you try again): ",
                           options.data_dir);
    }
    close(lock);
    return done;
}

static void print_valid_tokens(const struct state *state)
{
    g_autoptr(GPtrArray) tokens = tokens_valid(state, clock_wall_ms());
    if (tokens->len == 0) return;
    puts("These tokens are valid, even if they were revoked after the snapshot was saved:");
    EACH_POINTER (const Brood__Token, token, tokens)
        printf("  %s (%s)\n", token->name, token->id);
    puts("If you revoked a token or node after the snapshot was saved, revoke it again.\n"
         "Then run 'brood token confirm'.");
}

/* Decodes the state before writing anything, because it may come from a newer version. */
static bool restore(GMappedFile *file, const char *path, GError **error)
{
    struct snapshot_file_contents contents;
    message_autofree Brood__SnapshotDescription *description = describe(file, &contents, error);
    if (description == NULL) return false;
    g_autoptr(backup_objects_scope) blobs = backup_objects_open(path, &contents);
    if (!options.allow_missing_blobs) {
        if (!backup_objects_verify(blobs, error)) return accept_missing_blob(error);
    }
    struct state *state = snapshot_restore(contents.records, contents.size, error);
    bool done = state != NULL && restore_locked(&contents, state, blobs, error);
    if (done) {
        /* A server refuses to listen beyond loopback without certificates. */
        bool local = address_is_loopback(options.raft) && address_is_loopback(options.http);
        const char *tls = local ? "" : " --tls-ca FILE --tls-cert FILE --tls-key FILE";
        const char *key = description->n_secrets_keys > 0 ? " --secrets-key-file FILE" : "";
        printf("server %" G_GINT64_FORMAT " has the state of the backup, with %" G_GUINT64_FORMAT
               " children, and is the only member of its cluster.\n",
               options.id, description->children);
        if (state_authority(state) != NULL)
            puts("To start it, give it its file secrets.key, and run 'brood init'.\n"
                 "Add other servers with 'brood join --server', with empty data directories.");
        else
            printf("Start it: brood server --id %" G_GINT64_FORMAT
                   " --data-dir %s --http %s --raft %s%s%s\n"
                   "Add the other options of the old servers, such as those for TLS and backups.\n"
                   "Start other servers with new directories, new ids, and --join %s\n",
                   options.id, options.data_dir, options.http, options.raft, tls, key,
                   options.http);
        puts("Placement waits for all known nodes to reconnect. 'brood status' lists\n"
             "the missing nodes; run 'brood node confirm-dead NODE' for each dead one.\n"
             "Reconnect or turn off any node that joined after this state was saved.\n"
             "Then apply your manifests with --no-wait, and run 'brood node confirm-list'.");
        if (description->n_secrets_keys > 0)
            print_keys("The key file must contain these secrets keys: ", description);
        print_valid_tokens(state);
    }
    state_free(state);
    return done;
}

static bool check_options(GError **error)
{
    if (options.data_dir == NULL) return error_set(error, ERROR_INVALID, "--data-dir is required");
    if (options.http == NULL) return error_set(error, ERROR_INVALID, "--http is required");
    if (options.raft == NULL) return error_set(error, ERROR_INVALID, "--raft is required");
    if (options.id < 1 || options.id > G_MAXINT32)
        return error_set(error, ERROR_INVALID, "--id must be between 1 and %d", G_MAXINT32);
    if (!config_check_advertised("http", &options.http, error)) return false;
    return config_check_advertised("raft", &options.raft, error);
}

static int run_snapshot_restore(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    if (!check_options(&error)) return command_fail(EXIT_USAGE, "%s", error->message);
    if (!check_regular(call->arguments[0], &error))
        return command_fail(EXIT_USAGE, "%s", error->message);
    g_autoptr(GMappedFile) file = g_mapped_file_new(call->arguments[0], FALSE, &error);
    if (file == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    if (restore(file, call->arguments[0], &error)) return EXIT_DONE;
    return command_fail(EXIT_FAILED, "cannot restore '%s': %s", call->arguments[0], error->message);
}

const struct command snapshot_restore_command = {
    .name = "cluster snapshot restore",
    .summary = "Create a server's data directory from a snapshot",
    .usage = "FILE --data-dir DIR --id N --http HOST:PORT --raft HOST:PORT",
    .description =
        "Creates a server's data directory from a snapshot. That server starts as the\n"
        "only member of its cluster. Existing data is never overwritten. Pushed and\n"
        "saved files are restored from the directory FILE.blobs.\n\n"
        "  brood cluster snapshot restore brood.snapshot --data-dir /var/lib/brood --id 1 \\\n"
        "    --http 10.0.0.1:4700 --raft 10.0.0.1:4701\n\n"
        "For a cluster from 'brood init', use 'brood init --restore' instead. See\n"
        "docs/guides/recovery.md for the whole procedure.",
    .arguments = {1, 1},
    .options = {restore_options, key_options, blob_options},
    .api = API_NONE,
    .run = run_snapshot_restore,
};
