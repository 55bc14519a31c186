/* snapshot_restore.c — `brood snapshot restore`: a cluster of one from a saved snapshot. */
#include "cli/command.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_recovery.h"
#include "raft_fsm/snapshot_file.h"
#include "server/config.h"
#include "server/first_start.h"
#include "server/identity_file.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static char *option_data_dir, *option_http, *option_raft;
static gint64 option_id;

static const GOptionEntry options[] = {
    {"data-dir", 0, 0, G_OPTION_ARG_FILENAME, &option_data_dir,
     "An empty directory, or one that is not there yet", "DIR"},
    {"id", 0, 0, G_OPTION_ARG_INT64, &option_id, "The server's number", "N"},
    {"http", 0, 0, G_OPTION_ARG_FILENAME, &option_http, "Its API, as others are told it",
     "HOST:PORT"},
    {"raft", 0, 0, G_OPTION_ARG_FILENAME, &option_raft, "Its address among servers", "HOST:PORT"},
    {NULL, 0, 0, G_OPTION_ARG_NONE, NULL, NULL, NULL}};

/* Nothing of what somebody else has there is ever touched. A new disk has lost+found. */
static bool is_empty(const char *path, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(path, 0, error);
    const char *name;
    if (directory == NULL) return false;
    while ((name = g_dir_read_name(directory)) != NULL) {
        if (strcmp(name, "lock") == 0 || strcmp(name, "lost+found") == 0) continue;
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_EXIST,
                    "'%s' is not empty: it has '%s'. A snapshot is restored into an empty "
                    "directory alone",
                    path, name);
        return false;
    }
    return true;
}

/* The server's own document first: without its log it is none that could be started. */
static bool make_server(const struct snapshot_file_contents *contents, GError **error)
{
    struct server_identity_options identity = {.data_dir = option_data_dir,
                                               .id = (uint64_t)option_id,
                                               .raft = option_raft,
                                               .http = option_http,
                                               .initialised = true};
    struct raft_node_restore restore = {.id = (uint64_t)option_id,
                                        .raft = option_raft,
                                        .http = option_http,
                                        .records = contents->records,
                                        .size = contents->size};
    return identity_file_begin(&identity, error) &&
           raft_node_restore(option_data_dir, &restore, error);
}

static bool restore_locked(const struct snapshot_file_contents *contents, GError **error)
{
    int lock = raft_directory_lock(option_data_dir, error);
    if (lock < 0) return false;
    bool done = is_empty(option_data_dir, error);
    if (done && !make_server(contents, error)) {
        g_prefix_error(error, "empty '%s', and repeat it: ", option_data_dir);
        done = false;
    }
    close(lock);
    return done;
}

/* The state is read once before anything is written: it may be of a later version than this. */
static bool restore(GMappedFile *file, GError **error)
{
    struct snapshot_file_contents contents;
    if (!snapshot_file_read((const uint8_t *)g_mapped_file_get_contents(file),
                            g_mapped_file_get_length(file), &contents, error)) {
        return false;
    }
    struct state *state = snapshot_restore(contents.records, contents.size, error);
    bool known = state != NULL;
    state_free(state);
    bool done = known && restore_locked(&contents, error);
    if (done) {
        printf("server %" G_GINT64_FORMAT " has the state of revision %" G_GUINT64_FORMAT
               ", with %" G_GUINT64_FORMAT " children, and is the only one of its cluster.\n"
               "Start it: brood server --id %" G_GINT64_FORMAT
               " --data-dir %s --http %s --raft %s\n"
               "Others join with empty directories, new ids, and --join %s\n",
               option_id, contents.description->revision, contents.description->children, option_id,
               option_data_dir, option_http, option_raft, option_http);
    }
    brood__snapshot_description__free_unpacked(contents.description, NULL);
    return done;
}

static bool check_options(GError **error)
{
    if (option_data_dir == NULL || option_http == NULL || option_raft == NULL) {
        g_set_error(error, G_OPTION_ERROR, G_OPTION_ERROR_BAD_VALUE,
                    "--data-dir, --id, --http and --raft are needed");
        return false;
    }
    if (option_id < 1 || option_id > G_MAXINT32) {
        g_set_error(error, G_OPTION_ERROR, G_OPTION_ERROR_BAD_VALUE,
                    "--id must lie between 1 and %d", G_MAXINT32);
        return false;
    }
    return config_check_advertised("http", &option_http, error) &&
           config_check_advertised("raft", &option_raft, error);
}

int snapshot_restore_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "FILE --data-dir DIR --id N --http HOST:PORT --raft HOST:PORT",
        .summary =
            "Makes an empty directory that of a server which goes on from a saved snapshot, as the "
            "only one of its\ncluster. Nothing is ever overwritten.\n\n"
            "  brood snapshot restore brood.snapshot --data-dir /var/lib/brood --id 1 --http "
            "10.0.0.1:4700 --raft 10.0.0.1:4701\n\n"
            "docs/RECOVERY.md says what comes before and after.",
        .options = options,
        .plain = true,
        .arguments_min = 1,
        .arguments_max = 1};
    g_autoptr(GError) error = NULL;
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (!check_options(&error)) return command_fail(EXIT_USAGE, "%s", error->message);
    GMappedFile *file = g_mapped_file_new(line.arguments[0], FALSE, &error);
    if (file == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    if (!restore(file, &error)) {
        exit_code =
            command_fail(EXIT_FAILED, "restore '%s': %s", line.arguments[0], error->message);
    }
    g_mapped_file_unref(file);
    return exit_code;
}
