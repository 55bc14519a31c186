/* server_check.c — `brood server check`: what a stopped server's directory holds. */
#include "cli/command.h"
#include "controlplane/consensus/raft_inspect.h"
#include <inttypes.h>
#include <stdio.h>

static struct {
    char *data_dir;
    int64_t index;
} options;

static const struct cli_option check_options[] = {
    {"data-dir", 0, OPTION_TEXT(&options.data_dir, "DIR"), "Data directory of a stopped server"},
    {"index", 0, OPTION_NUMBER(&options.index, "N"),
     "Hash the state at this log index (default: the last)"},
    {0},
};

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

static int run_server_check(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    struct raft_inspect report;
    if (options.data_dir == NULL) return command_fail(EXIT_USAGE, "--data-dir is missing");
    if (options.index < 0) return command_fail(EXIT_USAGE, "--index must be 1 or more");
    if (!raft_inspect_directory(options.data_dir, (uint64_t)options.index, &report, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    print(&report);
    return EXIT_DONE;
}

const struct command server_check_command = {
    .name = "server check",
    .summary = "Check a stopped server's data directory",
    .usage = "--data-dir DIR [--index N]",
    .description =
        "Checks that a stopped server's data directory loads, and prints the range of its\n"
        "log and a hash of its state. Changes nothing.\n\n"
        "All servers print the same sha256 for the same committed index. The last entries\n"
        "of a log may be uncommitted; /metrics shows a running cluster's commit index.",
    .options = {check_options},
    .api = API_NONE,
    .run = run_server_check,
};
