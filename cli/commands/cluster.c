/* cluster: shows the servers; adds one; raises the format. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/wait/wait.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS (5 * 60 * 1000)
#define POLL_MS 200

static struct {
    char *raft, *http;
    bool no_wait;
    int64_t timeout_ms;
} options = {.timeout_ms = TIMEOUT_DEFAULT_MS};

static const struct cli_option address_options[] = {
    {"raft", 0, OPTION_TEXT(&options.raft, "IP:PORT"), "Raft address of the new server"},
    {"http", 0, OPTION_TEXT(&options.http, "HOST:PORT"), "HTTP address of the new server"},
    {0},
};

static const struct cli_option waiting_options[] = {
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms), "Maximum time to wait (default: 5m)"},
    {0},
};

/* ------------------------------------------------------------------ showing */

static void print_servers(const Brood__Cluster *cluster)
{
    static const char *const headings[] = {"MACHINE", "ID",      "ROLE",   "REACHABLE", "HTTP",
                                           "RAFT",    "VERSION", "LEADER", NULL};
    struct table *table = table_new(headings);
    EACH_REPEATED (const Brood__ClusterServer, server, cluster, servers) {
        table_add(table, server->machine);
        table_add_format(table, "%" G_GUINT64_FORMAT, server->id);
        table_add(table, server->role);
        if (!server->has_reachable) table_add(table, "?");
        else if (server->reachable) table_add(table, "yes");
        else table_add_coloured(table, "no", state_colour("lost"));
        table_add(table, server->http);
        table_add(table, server->raft);
        table_add(table, server->version);
        table_add(table,
                  cluster->leader != NULL && cluster->leader->id == server->id ? "leader" : "");
    }
    show_table(table);
}

static void print_leases(const Brood__Cluster *cluster)
{
    g_autofree char *outage = human_format_duration(cluster->max_outage_ms);
    printf("lease %gs, max outage %s, witnesses:", (double)cluster->lease_ms / 1000, outage);
    for (size_t i = 0; i < cluster->n_witnesses; i++)
        printf(" %s", cluster->witnesses[i]);
    puts(cluster->n_witnesses == 0 ? " none" : "");
    if (cluster->tolerance != NULL) puts(cluster->tolerance->detail);
}

static void print_server_problems(FILE *out, Brood__ClusterProblem *const *problems, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        g_autofree char *text = problem_text(problems[i]);
        if (g_str_equal(problems[i]->subject_type, "server")) fprintf(out, "%s\n", text);
    }
}

static void print_cluster(const struct api_response *response)
{
    if (global_options.output == OUTPUT_JSON) {
        show_json_text(response->body);
        return;
    }
    const Brood__Cluster *cluster = response->cluster;
    if (cluster->name != NULL) printf("cluster %s, id %s", cluster->name, cluster->cluster_id);
    else printf("cluster %s", cluster->cluster_id);
    if (cluster->era > 1) printf(", era %" G_GUINT64_FORMAT, cluster->era);
    if (global_options.output == OUTPUT_WIDE)
        printf(", term %" G_GUINT64_FORMAT ", index %" G_GUINT64_FORMAT, cluster->term,
               cluster->index);
    putchar('\n');
    if (cluster->settling)
        puts("no child will start yet: the cluster was recovered from an older copy of its state, "
             "and nodes may still hold leases from before the recovery");
    print_servers(cluster);
    print_leases(cluster);
    show_server_settings(cluster);
    if (cluster->ca != NULL)
        printf("CA %s%s\n", cluster->ca->fingerprint, cluster->ca->rotating ? " (rotating)" : "");
    if (cluster->known_format > cluster->format) {
        puts("all servers support a newer state format; run 'brood cluster upgrade' to enable the "
             "new features (this cannot be undone)");
    }
    print_server_problems(stdout, cluster->problems, cluster->n_problems);
}

/* Without a leader it shows what one server knows, and still fails. */
static int show_cluster(struct api *api)
{
    g_auto(api_response) response = {0}, stale = {0};
    if (api_get_cluster(api, false, &response)) {
        print_cluster(&response);
        return EXIT_DONE;
    }
    if (response.status == 503) {
        if (api_get_cluster(api, true, &stale)) print_cluster(&stale);
    }
    return api_fail(&response);
}

/* ------------------------------------------------------------------ changing */

/* Raises the format to the newest that all servers understand. */
static int upgrade_cluster(struct api *api)
{
    g_auto(api_response) response = {0};
    if (!api_get_cluster(api, false, &response)) return api_fail(&response);
    unsigned format = response.cluster->known_format;
    if (format <= response.cluster->format) {
        if (output_is_for_people())
            printf("state format %u is in use, and is the newest that all servers support\n",
                   format);
        return EXIT_DONE;
    }
    g_autofree char *body = g_strdup_printf("{\"format\":%u}", format);
    struct api_request request = {.method = "PATCH", .path = "/v1/cluster", .body = body};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    if (output_is_for_people()) printf("state format %u is in use\n", format);
    return EXIT_DONE;
}

static const Brood__ClusterServer *find_server(const Brood__Cluster *cluster, unsigned id)
{
    for (size_t i = 0; i < cluster->n_servers; i++)
        if (cluster->servers[i]->id == id) return cluster->servers[i];
    return NULL;
}

static bool is_voter(const Brood__ClusterServer *server)
{
    return server != NULL && strcmp(server->role, "voter") == 0;
}

/* The servers' problems often explain a timeout, for example that a voter is unreachable. */
static void report_problems(struct api *api)
{
    g_auto(api_response) response = {0};
    api_get(api, "/v1/problems", &response);
    message_autofree Brood__ClusterProblems *problems =
        api_decode(&response, &brood__cluster_problems__descriptor);
    if (problems != NULL) print_server_problems(stderr, problems->items, problems->n_items);
}

static int await_outcome(struct api *api, unsigned id, struct wait wait)
{
    if (options.no_wait) return EXIT_DONE;
    g_autofree char *name = g_strdup_printf("%u", id);
    wait.name = name;
    int exit_code = wait_await(api, &wait);
    if (exit_code == EXIT_TIMED_OUT) report_problems(api);
    if (exit_code == EXIT_DONE && output_is_for_people()) printf("server %u: voter\n", id);
    return exit_code;
}

/* Retries while another change of membership is under way, or blobs are being copied. Sets
 * `wait->since`. */
static int send_retrying(struct api *api, const struct api_request *request, struct wait *wait)
{
    g_auto(api_response) response = {0};
    while (!api_send(api, request, &response)) {
        bool again = !options.no_wait && response.status == 409 &&
                     call_problem_read(response.json).retryable;
        if (!again || monotonic_ms() >= wait->deadline_ms) return api_fail(&response);
        g_usleep(POLL_MS * 1000);
    }
    wait->since = response.index;
    return EXIT_DONE;
}

/* Announces the server, unless it has joined by itself, and waits until it votes and has the blobs.
 */
static int add_server(struct api *api, unsigned id, int64_t deadline_ms)
{
    g_auto(api_response) response = {0};
    if (!api_get_cluster(api, false, &response)) return api_fail(&response);
    const Brood__ClusterServer *server = find_server(response.cluster, id);
    struct wait wait = {.goal = GOAL_SERVER_JOINED, .deadline_ms = deadline_ms};
    api_learn_servers(api);
    if (server == NULL) {
        Brood__ServerRequest server_request = BROOD__SERVER_REQUEST__INIT;
        MESSAGE_SET(&server_request, id, id);
        server_request.raft = options.raft;
        server_request.http = options.http;
        g_autofree char *body = json_encode_text(&server_request.base, NULL);
        struct api_request request = {
            .method = "POST", .path = "/v1/cluster/servers", .body = body};
        int exit_code = send_retrying(api, &request, &wait);
        if (exit_code != EXIT_DONE) return exit_code;
    }
    if (!is_voter(server))
        fprintf(stderr,
                "waiting for server %u; run 'brood join --server' on its machine, or start it by "
                "hand with --id %u and --join\n",
                id, id);
    return await_outcome(api, id, wait);
}

static int run_server_add(struct api *api, const char *text)
{
    guint64 id = 0;
    if (!g_ascii_string_to_unsigned(text, 10, 1, G_MAXINT32, &id, NULL))
        return command_fail(EXIT_USAGE, "invalid server id '%s': must be a positive integer", text);
    if (options.raft == NULL || options.http == NULL)
        return command_fail(EXIT_USAGE, "server add requires --raft and --http");
    return add_server(api, (unsigned)id, monotonic_ms() + options.timeout_ms);
}

static int run_cluster(const struct invocation *call)
{
    if (call->command == &cluster_command) return show_cluster(call->api);
    bool upgrades = call->command == &cluster_upgrade_command;
    int exit_code;
    if (upgrades) exit_code = upgrade_cluster(call->api);
    else exit_code = run_server_add(call->api, call->arguments[0]);
    if (exit_code != EXIT_DONE || global_options.output != OUTPUT_JSON) return exit_code;
    return show_cluster(call->api);
}

const struct command cluster_command = {
    .name = "cluster show",
    .summary = "Show the servers and the settings",
    .usage = "[OPTION...]",
    .description = "Shows the servers, the leader, the lease and the certificate authority.",
    .run = run_cluster,
};

const struct command cluster_upgrade_command = {
    .name = "cluster upgrade",
    .summary = "Enable the features of a new version",
    .usage = "[OPTION...]",
    .description = "Enables the features of a new version once all servers run it. This cannot be\n"
                   "undone.",
    .run = run_cluster,
};

const struct command server_add_command = {
    .name = "server add",
    .summary = "Add a server to the cluster",
    .usage = "ID --raft IP:PORT --http HOST:PORT [OPTION...]",
    .description = "Announces a server, and waits until it votes. Start the server separately:\n"
                   "\n"
                   "  brood server --id 4 … --join A,B,C",
    .arguments = {1, 1},
    .run = run_cluster,
    .options = {address_options, waiting_options},
};
