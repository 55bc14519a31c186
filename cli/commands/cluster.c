/* nodes, supervisors, cluster: the places where children run, and who decides. */
#include "cli/command.h"
#include "cli/human.h"
#include "cli/members.h"
#include "cli/pages.h"
#include "cli/show.h"
#include "cli/table.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS (5 * 60 * 1000)

static char *option_timeout;
static gboolean option_no_wait;

/* Fetches with `get`, and prints: raw, the names alone, or by `print`. */
static int print_state(bool (*get)(struct api *api, struct reply *reply),
                       void (*print)(const struct reply *reply))
{
    int exit_code = EXIT_DONE;
    struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    struct reply reply = {0};
    const cJSON *item = NULL;
    if (!get(api, &reply)) exit_code = reply_fail(&reply);
    else if (global_options.output == OUTPUT_JSON) printf("%s\n", reply.body);
    else if (global_options.output == OUTPUT_NAME && pages_items(&reply) != NULL)
        cJSON_ArrayForEach(item, pages_items(&reply)) printf("%s\n", json_text(item, "name"));
    else print(&reply);
    reply_clear(&reply);
    api_close(api);
    return exit_code;
}

static void print_table(struct table *table)
{
    g_autofree char *text = table_format(table, terminal_has_colours(), terminal_width());
    fputs(text, stdout);
    table_free(table);
}

/* ---------------------------------------------------------------- nodes */

static int compare_nodes(const void *a, const void *b)
{
    const cJSON *left = *(const cJSON *const *)a, *right = *(const cJSON *const *)b;
    unsigned left_rank = state_rank(json_text(left, "state"));
    unsigned right_rank = state_rank(json_text(right, "state"));
    if (left_rank != right_rank) return left_rank < right_rank ? -1 : 1;
    return g_strcmp0(json_text(left, "name"), json_text(right, "name"));
}

static void add_node(struct table *table, const cJSON *node)
{
    const cJSON *lease = cJSON_GetObjectItemCaseSensitive(node, "lease_remaining_ms");
    g_autofree char *labels = pairs_text(cJSON_GetObjectItemCaseSensitive(node, "labels"));
    const char *state = json_text(node, "state");
    table_add(table, json_text(node, "name"));
    table_add_coloured(table, state, state_colour(state));
    table_add(table, json_text(node, "address"));
    table_add_format(table, "%.0f", json_number(node, "children"));
    if (cJSON_IsNumber(lease)) table_add_format(table, "%.1fs", lease->valuedouble / 1000);
    else table_add(table, NULL);
    table_add(table, json_true(node, "eligible") ? "yes" : "no");
    table_add(table, labels);
    table_add(table, json_text(node, "containment"));
    table_add(table, json_text(node, "version"));
    table_add(table, json_text(node, "reason"));
}

static void print_nodes(const struct reply *reply)
{
    static const char *const headings[] = {"NAME",    "STATE",    "ADDRESS", "CHILDREN",
                                           "LEASE",   "ELIGIBLE", "LABELS",  "CONTAINMENT",
                                           "VERSION", "REASON",   NULL};
    struct table *table = table_new(headings);
    g_autoptr(GPtrArray) nodes = g_ptr_array_new();
    const cJSON *item = NULL;
    cJSON_ArrayForEach(item, pages_items(reply)) g_ptr_array_add(nodes, (void *)item);
    g_ptr_array_sort(nodes, compare_nodes);
    for (guint i = 0; i < nodes->len; i++)
        add_node(table, g_ptr_array_index(nodes, i));
    print_table(table);
}

static bool get_nodes(struct api *api, struct reply *reply)
{
    return pages_get(api, "/v1/nodes", 0, 0, reply);
}

int nodes_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "[OPTION...]",
                                .summary = "Lists the nodes, problems first."};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return print_state(get_nodes, print_nodes);
}

/* ---------------------------------------------------------------- supervisors */

/* Such as "3 in 10 s, stop_all". */
static void add_limit(struct table *table, const cJSON *supervisor)
{
    const cJSON *max = cJSON_GetObjectItemCaseSensitive(supervisor, "max_restarts");
    if (!cJSON_IsNumber(max)) {
        table_add(table, NULL);
        return;
    }
    table_add_format(table, "%.0f in %.0f s, %s", max->valuedouble,
                     json_number(supervisor, "max_seconds"), json_text(supervisor, "on_limit"));
}

/* Why it has stopped everything, or what it is about to do. */
static void add_reason(struct table *table, const cJSON *supervisor)
{
    const cJSON *plan = cJSON_GetObjectItemCaseSensitive(supervisor, "plan");
    const char *reason = json_text(supervisor, "reason");
    if (reason != NULL && reason[0] != '\0') {
        table_add(table, reason);
    } else if (cJSON_IsObject(plan)) {
        table_add_format(table, "%s %.0f: %s", json_text(plan, "step"),
                         json_number(plan, "waiting"), json_text(plan, "reason"));
    } else {
        table_add(table, NULL);
    }
}

static void print_supervisors(const struct reply *reply)
{
    static const char *const headings[] = {"NAME",   "STRATEGY", "MAX",    "RESTARTS", "SPECS",
                                           "ACTIVE", "STOPPED",  "FAILED", "REASON",   NULL};
    static const char *const counted[] = {"specs", "active", "stopped", "failed"};
    struct table *table = table_new(headings);
    const cJSON *supervisor = NULL;
    cJSON_ArrayForEach(supervisor, pages_items(reply))
    {
        const cJSON *counts = cJSON_GetObjectItemCaseSensitive(supervisor, "counts");
        const cJSON *max = cJSON_GetObjectItemCaseSensitive(supervisor, "max_children");
        table_add(table, json_text(supervisor, "name"));
        table_add(table, json_text(supervisor, "strategy"));
        if (cJSON_IsNumber(max)) table_add_format(table, "%.0f", max->valuedouble);
        else table_add(table, NULL);
        add_limit(table, supervisor);
        for (size_t i = 0; i < G_N_ELEMENTS(counted); i++)
            table_add_format(table, "%.0f", json_number(counts, counted[i]));
        add_reason(table, supervisor);
    }
    print_table(table);
}

static bool get_supervisors(struct api *api, struct reply *reply)
{
    return pages_get(api, "/v1/supervisors", 0, 0, reply);
}

int supervisors_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "[OPTION...]",
                                .summary = "Lists the supervisors and counts their children."};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return print_state(get_supervisors, print_supervisors);
}

/* ---------------------------------------------------------------- cluster */

static void print_cluster(const struct reply *reply)
{
    static const char *const headings[] = {"ID",   "ROLE",    "REACHABLE", "HTTP",
                                           "RAFT", "VERSION", "LEADER",    NULL};
    const cJSON *leader = cJSON_GetObjectItemCaseSensitive(reply->json, "leader"), *item = NULL;
    const char *cluster_id = json_text(reply->json, "cluster_id");
    double leader_id = json_number(leader, "id");
    double era = json_number(reply->json, "era");
    printf("cluster %s, ", cluster_id == NULL ? "-" : cluster_id);
    if (era > 1) printf("era %.0f, ", era);
    printf("term %.0f, index %.0f\n", json_number(reply->json, "term"),
           json_number(reply->json, "index"));
    if (json_true(reply->json, "settling")) {
        printf("recovered from an older copy: nothing is started until the leases of before are "
               "over\n");
    }
    struct table *table = table_new(headings);
    cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(reply->json, "servers"))
    {
        bool known = cJSON_IsBool(cJSON_GetObjectItemCaseSensitive(item, "reachable"));
        bool reachable = json_true(item, "reachable");
        table_add_format(table, "%.0f", json_number(item, "id"));
        table_add(table, json_text(item, "role"));
        table_add_coloured(table,
                           !known      ? "?"
                           : reachable ? "yes"
                                       : "no",
                           !known || reachable ? 0 : 31);
        table_add(table, json_text(item, "http"));
        table_add(table, json_text(item, "raft"));
        table_add(table, json_text(item, "version"));
        table_add(table, json_number(item, "id") == leader_id ? "leader" : "");
    }
    print_table(table);
    if (json_number(reply->json, "known_format") > json_number(reply->json, "format")) {
        printf("all servers run a newer release: 'brood cluster upgrade' puts what it adds into "
               "use; there is no way back after that\n");
    }
    cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(reply->json, "alarms"))
    {
        const char *text = cJSON_IsString(item) ? item->valuestring : json_text(item, "detail");
        g_autofree char *alarm = text_for_terminal(text == NULL ? "?" : text);
        printf("alarm: %s\n", alarm);
    }
}

/* Without a leader, who looks wants to know what there is all the same: what one server knows is
 * shown, and the command fails none the less. */
static bool get_cluster(struct api *api, struct reply *reply)
{
    struct reply known = {0};

    if (api_get(api, "/v1/cluster", reply)) return true;
    if (reply->status == 503 && api_get(api, "/v1/cluster?stale", &known)) {
        if (global_options.output == OUTPUT_JSON) printf("%s\n", known.body);
        else print_cluster(&known);
        fflush(stdout);
    }
    reply_clear(&known);
    return false;
}

static char *option_raft, *option_http;

static const GOptionEntry cluster_options[] = {
    {"raft", 0, 0, G_OPTION_ARG_FILENAME, &option_raft, "Where the other servers reach the new one",
     "IP:PORT"},
    {"http", 0, 0, G_OPTION_ARG_FILENAME, &option_http, "The new one's API", "HOST:PORT"},
    {"no-wait", 0, 0, G_OPTION_ARG_NONE, &option_no_wait, "Return at once", NULL},
    {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout, "Wait so long (5m)", "DURATION"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

/* What the oldest of the servers' releases adds is put into use. */
static int upgrade_cluster(void)
{
    int exit_code = EXIT_DONE;
    struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    struct reply reply = {0};
    bool done = api_get(api, "/v1/cluster", &reply);
    double format = json_number(reply.json, "known_format");
    if (done && format > json_number(reply.json, "format")) {
        g_autofree char *body = g_strdup_printf("{\"format\":%.0f}", format);
        struct question question = {
            .method = "PATCH", .path = "/v1/cluster", .body = body, .body_size = strlen(body)};
        reply_clear(&reply);
        done = api_ask(api, &question, &reply);
        if (done) printf("format %.0f is in use\n", format);
    } else if (done) {
        printf("format %.0f is in use: the servers' releases know no newer one\n", format);
    }
    if (!done) exit_code = reply_fail(&reply);
    reply_clear(&reply);
    api_close(api);
    return exit_code;
}

static int change_cluster(char **arguments)
{
    static const char *const verbs[] = {"add", "remove", "replace", NULL};
    struct members_request request = {.verb = arguments[0],
                                      .ids = arguments + 1,
                                      .raft = option_raft,
                                      .http = option_http,
                                      .wait = !option_no_wait,
                                      .timeout_ms = TIMEOUT_DEFAULT_MS};
    if (strcmp(request.verb, "upgrade") == 0 && arguments[1] == NULL) return upgrade_cluster();
    if (!g_strv_contains(verbs, request.verb)) {
        return command_fail(EXIT_USAGE, "cluster '%s': add, remove, replace or upgrade is expected",
                            request.verb);
    }
    if (option_no_wait && strcmp(request.verb, "replace") == 0)
        return command_fail(EXIT_USAGE, "cluster replace waits between its steps");
    if (!option_duration("timeout", option_timeout, &request.timeout_ms)) return EXIT_USAGE;
    return members_change(&request);
}

int cluster_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[add ID | remove ID | replace OLD NEW | upgrade] [OPTION...]",
        .summary = "Shows the servers, and which one leads; adds, removes or replaces one.\n"
                   "'upgrade' puts into use what a newer release adds, once all servers run it.\n\n"
                   "  brood cluster replace 3 4 --raft 10.0.0.4:4701 --http 10.0.0.4:4700\n\n"
                   "A new server is started by itself: brood server --id 4 … --join A,B,C",
        .options = cluster_options,
        .arguments_max = 3};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (line.count > 0) return change_cluster(line.arguments);
    return print_state(get_cluster, print_cluster);
}
