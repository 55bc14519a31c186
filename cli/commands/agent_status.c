/* agent status: a node's lease and children, from its own agent and without a server. */
#include "agent/status/status_socket.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "lib/base/message.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include "lib/model/schema/agent.pb-c.h"
#include <stdio.h>
#include <string.h>

#define DATA_DIR_DEFAULT "/var/lib/brood-agent" /* as in the packages */
#define TIMEOUT_MS 5000

static char *data_dir;

static const struct cli_option status_options[] = {
    {"data-dir", 0, OPTION_PATH(&data_dir, "DIR"),
     "The agent's data directory (default: " DATA_DIR_DEFAULT ")"},
    {0},
};

static void print_lease(const char *node, const Brood__LocalLease *lease)
{
    g_autofree char *left = human_format_duration(lease->remaining_ms);
    g_autofree char *since = human_format_duration(lease->since_grant_ms);
    g_autofree char *limit = human_format_duration(lease->outage_remaining_ms);
    printf("node %s: ", node);
    switch (lease->state) {
    case BROOD__LOCAL_LEASE__STATE__GRANTED:
        printf("lease granted by a leader %s ago, %s left\n", since, left);
        break;
    case BROOD__LOCAL_LEASE__STATE__EXTENDED:
        printf("lease extended by witnesses, %s left\n"
               "no leader for %s; witnesses can extend the lease for another %s\n",
               left, since, limit);
        break;
    case BROOD__LOCAL_LEASE__STATE__ENDED:
        printf("lease expired; no leader for %s, and only a leader can grant a new lease\n", since);
        break;
    default: puts("no lease; the agent has not reached a leader yet");
    }
}

static void print_watchdog(const Brood__LocalWatchdog *watchdog)
{
    if (watchdog == NULL) return;
    g_autofree char *timeout = human_format_duration(watchdog->timeout_ms);
    if (watchdog->state == BROOD__LOCAL_WATCHDOG__STATE__NONE) puts("watchdog: none");
    else if (!watchdog->has_timeout_ms) puts("watchdog: none; --watchdog is not a watchdog device");
    else if (watchdog->state == BROOD__LOCAL_WATCHDOG__STATE__FED)
        printf("watchdog: fed, timeout %s\n", timeout);
    else printf("watchdog: not fed; the machine will be reset within %s\n", timeout);
}

static void print_witnesses(const Brood__LocalStatus *status)
{
    static const char *const headings[] = {"WITNESS", "ADDRESS", "REACHABLE", "LAST RESPONSE",
                                           NULL};
    if (status->n_witnesses == 0) return;
    struct table *table = table_new(headings);
    unsigned reached = 0;
    EACH_REPEATED (const Brood__LocalWitness, witness, status, witnesses) {
        g_autofree char *since = human_format_duration(witness->since_response_ms);
        reached += witness->reachable;
        table_add(table, witness->name);
        table_add(table, witness->address);
        table_add(table, witness->reachable ? "yes" : "no");
        if (witness->has_since_response_ms) table_add_format(table, "%s ago", since);
        else table_add(table, "never");
    }
    printf("witnesses: %u of %zu reached, %u needed\n\n", reached, status->n_witnesses,
           status->lease->witnesses_needed);
    show_table(table);
}

static void add_child_row(struct table *table, const void *item)
{
    const Brood__LocalChild *child = item;
    table_add(table, child->name);
    cell_state(table, ENUM_TEXT(child, state));
    cell_positive(table, child->pid);
    cell_age(table, child->started_at);
    table_add(table, child->reason);
}

static const struct columns child_columns = {
    .type = &brood__local_child__descriptor,
    .headings = {"NAME", "STATE", "PID", "STARTED", "REASON"},
    .add_row = add_child_row,
};

static void print_status(const Brood__LocalStatus *status)
{
    print_lease(status->node, status->lease);
    print_watchdog(status->watchdog);
    if (status->cluster_id != NULL) printf("cluster id: %s\n", status->cluster_id);
    if (status->wrong_cluster != NULL) {
        g_autofree char *text = text_for_terminal(status->wrong_cluster);
        printf("warning: %s\n", text);
    }
    print_witnesses(status);
    putchar('\n');
    if (status->n_children == 0) puts("no children");
    else show_rows(&child_columns, status->children, status->n_children);
}

static int run_agent_status(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    g_autofree char *text = status_socket_read(data_dir != NULL ? data_dir : DATA_DIR_DEFAULT,
                                               STATUS_SOCKET_NAME, TIMEOUT_MS, &error);
    if (text == NULL) {
        return command_fail(EXIT_FAILED,
                            "%s; check that the agent is running and responsive, that --data-dir "
                            "is correct, and that you are the agent's user or root",
                            error->message);
    }
    message_autofree Brood__LocalStatus *status = (Brood__LocalStatus *)json_decode_tolerant(
        &brood__local_status__descriptor, text, strlen(text), NULL);
    if (status == NULL || status->lease == NULL)
        return command_fail(EXIT_FAILED, "the agent is starting or stopping; try again");
    if (global_options.output == OUTPUT_JSON) show_json_text(text);
    else if (global_options.output == OUTPUT_NAME)
        for (size_t i = 0; i < status->n_children; i++)
            puts(status->children[i]->name);
    else print_status(status);
    return EXIT_DONE;
}

const struct command agent_status_command = {
    .name = "agent status",
    .summary = "Show this node's lease and children, without a server",
    .usage = "[--data-dir DIR] [OPTION...]",
    .description = "Shows the lease, witnesses and children of the agent on this machine. It\n"
                   "needs no server and no token, so it works during an outage. Run it as the\n"
                   "agent's user or as root.",
    .options = {status_options},
    .api = API_ON_DEMAND,
    .run = run_agent_status,
};
