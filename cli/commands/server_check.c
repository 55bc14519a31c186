/* server_check.c — `brood server check`: what a stopped server's directory holds. */
#include "cli/command.h"
#include "controlplane/consensus/raft_inspect.h"
#include <inttypes.h>
#include <stdio.h>

static char *data_dir;
static gint64 up_to;

static const GOptionEntry options[] = {{"data-dir", 0, 0, G_OPTION_ARG_FILENAME, &data_dir,
                                        "Data directory of a stopped server", "DIR"},
                                       {"index", 0, 0, G_OPTION_ARG_INT64, &up_to,
                                        "Hash the state at this log index (default: the last)",
                                        "N"},
                                       {NULL, 0, 0, G_OPTION_ARG_NONE, NULL, NULL, NULL}};

static void print(const struct raft_inspect *report)
{
    printf("server    %" PRIu64 " at %s\n", report->id, report->address);
    printf("term      %" PRIu64 "\n", report->term);
    printf("vote      %" PRIu64 "\n", report->voted_for);
    printf("snapshot  %" PRIu64 " of term %" PRIu64 "\n", report->snapshot_index,
           report->snapshot_term);
    printf("log       %" PRIu64 " to %" PRIu64 ", the last of term %" PRIu64 "\n",
           report->first_index, report->last_index, report->last_term);
    printf("index     %" PRIu64 "\n", report->applied_index);
    printf("revision  %" PRIu64 "\n", report->revision);
    printf("sha256    %s\n", report->digest);
}

int server_check_command(int argc, char **argv)
{
    struct command_line line = {
        .usage = "--data-dir DIR [--index N]",
        .summary =
            "Checks that a stopped server's data directory loads, and prints the range of its\n"
            "log and a hash of its state. Changes nothing.\n\n"
            "All servers print the same sha256 for the same committed index. The last entries\n"
            "of a log may be uncommitted; /metrics shows a running cluster's commit index.",
        .options = options,
        .plain = true};
    g_autoptr(GError) error = NULL;
    struct raft_inspect report;
    int exit_code;
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (data_dir == NULL) return command_fail(EXIT_USAGE, "--data-dir is missing");
    if (up_to < 0) return command_fail(EXIT_USAGE, "--index must be 1 or more");
    if (!raft_inspect_directory(data_dir, (uint64_t)up_to, &report, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    print(&report);
    return EXIT_DONE;
}
