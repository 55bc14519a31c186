/* server recover: for the permanent loss of a majority of servers. Works on the files of a stopped
 * server. */
#include "cli/command.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_files.h"
#include "controlplane/consensus/raft_recovery.h"
#include "controlplane/server/config.h"
#include "controlplane/server/identity_file.h"
#include "lib/base/files/autoclose.h"
#include <glib.h>
#include <stdio.h>

static struct {
    char *data_dir, *http, *raft;
    bool show, yes;
} options;

static const struct cli_option recover_options[] = {
    {"data-dir", 0, OPTION_PATH(&options.data_dir, "DIR"), "The server's data directory"},
    {"show", 0, OPTION_FLAG(&options.show), "Describe the log without changing anything"},
    {"http", 0, OPTION_TEXT(&options.http, "HOST:PORT"),
     "New advertised API address (default: unchanged)"},
    {"raft", 0, OPTION_TEXT(&options.raft, "HOST:PORT"), "New Raft address (default: unchanged)"},
    {"yes", 0, OPTION_FLAG(&options.yes), "Make this server the only member of its cluster"},
    {0},
};

static const char *role_name(unsigned role)
{
    static const char *const names[] = {"standby", "voter", "spare"};
    return role < G_N_ELEMENTS(names) ? names[role] : "unknown";
}

static void print_files(const struct raft_directory_mark *mark, const struct raft_files *found)
{
    printf("server        %" G_GUINT64_FORMAT " at %s\n", mark->id, mark->address);
    printf("term          %" G_GUINT64_FORMAT "\n", found->term);
    printf("last entry    term %" G_GUINT64_FORMAT ", index %" G_GUINT64_FORMAT "\n",
           found->last_term, found->last_index);
    if (found->snapshot_index > 0) {
        printf("snapshot      up to index %" G_GUINT64_FORMAT " (%" G_GUINT64_FORMAT " bytes)\n",
               found->snapshot_index, found->snapshot_bytes);
    } else {
        printf("snapshot      none\n");
    }
    for (guint i = 0; i < found->members->len; i++) {
        const struct raft_files_member *member = g_ptr_array_index(found->members, i);
        printf("%s %" G_GUINT64_FORMAT " at %s, %s\n", i == 0 ? "members      " : "             ",
               member->id, member->address, role_name(member->role));
    }
    if (mark->recovering) printf("recovery      interrupted; run the recovery again\n");
    printf("files         %s\n", found->damage != NULL ? found->damage : "intact");
}

static void print_risk(void)
{
    printf("\nNothing has been changed. With --yes this server becomes the only member of its\n"
           "cluster, and its log becomes authoritative. Do that only if\n"
           "- a majority of servers is permanently lost: if you can, restart them instead;\n"
           "- no surviving server has a newer log: compare 'last entry' by term, then by\n"
           "  index. Writes that are not in this log are lost, even if acknowledged;\n"
           "- no other server is still running behind a partition. A server that returns\n"
           "  exits when it learns of the recovery, and its newer writes are lost.\n"
           "This command cannot check these conditions.\n");
}

static int recover(const struct raft_files *found)
{
    g_autoptr(GError) error = NULL;
    if (found->damage != NULL) {
        return command_fail(EXIT_FAILED,
                            "the server's files are damaged; recover from another server's data "
                            "directory or, if there is none, from a backup");
    }
    /* Change the log last: the server does not start until that is done. */
    bool moved = options.raft != NULL || options.http != NULL;
    if (moved) {
        if (!identity_file_readdress(options.data_dir, options.raft, options.http, &error))
            return command_fail(EXIT_FAILED, "%s", error->message);
    }
    /* The state may not include this server yet, if its restore was interrupted. */
    g_autofree char *http = identity_file_http(options.data_dir);
    if (!raft_node_recover(options.data_dir, options.raft, http, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    printf("\nThis server is now the only member of its cluster. Agents will register again.\n"
           "Running children keep running.\n"
           "Start the server %s.\n"
           "Add other servers with new directories: 'brood join --server', or --join.\n"
           "Placement waits for all known nodes to reconnect. 'brood status' lists\n"
           "the missing nodes; run 'brood node confirm-dead NODE' for each dead one.\n"
           "Reconnect or turn off any node that joined after this state was saved.\n"
           "Then apply your manifests with --no-wait, and run 'brood node confirm-list'.\n"
           "A revoked token or node is valid again if this server missed the revocation.\n"
           "List the tokens with 'brood token ls', repeat any missing revocations, and then\n"
           "run 'brood token confirm'.\n",
           moved ? "with its new addresses" : "as before");
    return EXIT_DONE;
}

static int inspect_and_recover(void)
{
    g_autoptr(GError) error = NULL;
    struct raft_directory_mark mark;
    struct raft_files found;
    g_autofree char *files = g_build_filename(options.data_dir, "raft", NULL);
    if (!raft_directory_read_mark(options.data_dir, &mark, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    if (mark.phase != RAFT_DIRECTORY_INITIALISED)
        return command_fail(EXIT_FAILED, "no server has ever run in '%s'", options.data_dir);
    if (!raft_files_read(files, &found, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    int exit_code = EXIT_DONE;
    print_files(&mark, &found);
    fflush(stdout);
    if (options.yes && !options.show) {
        exit_code = recover(&found);
    } else if (!options.show) {
        print_risk();
        exit_code = EXIT_USAGE;
    }
    raft_files_clear(&found);
    return exit_code;
}

static int run_server_recover(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    if (options.data_dir == NULL) return command_fail(EXIT_USAGE, "--data-dir is required");
    if (!g_file_test(options.data_dir, G_FILE_TEST_IS_DIR))
        return command_fail(EXIT_FAILED, "directory '%s' not found", options.data_dir);
    if ((options.http != NULL && !config_check_advertised("http", &options.http, &error)) ||
        (options.raft != NULL && !config_check_advertised("raft", &options.raft, &error))) {
        return command_fail(EXIT_USAGE, "%s", error->message);
    }
    if (options.yes) {
        if (!raft_directory_check_owner(options.data_dir, &error))
            return command_fail(EXIT_FAILED, "%s", error->message);
    }
    autoclose int lock = raft_directory_lock(options.data_dir, &error);
    if (lock < 0) return command_fail(EXIT_FAILED, "stop the server first: %s", error->message);
    return inspect_and_recover();
}

const struct command server_recover_command = {
    .name = "server recover",
    .summary = "Recover from the permanent loss of quorum",
    .usage = "--data-dir DIR [--show | --yes [--http HOST:PORT] [--raft HOST:PORT]]",
    .description =
        "Makes a stopped server the only member of its cluster, after a majority of the\n"
        "servers is permanently lost.\n\n"
        "  brood server recover --data-dir /var/lib/brood --show\n\n"
        "See docs/guides/recovery.md for when and where to run this command.",
    .options = {recover_options},
    .api = API_NONE,
    .run = run_server_recover,
};
