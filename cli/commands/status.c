/* status: the cluster's health, as a summary for people and an exit code for monitoring. */
#include "cli/status.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/pages.h"
#include "lib/client/endpoints.h"
#include <stdio.h>

#define TIMEOUT_DEFAULT_MS 10000 /* the usual timeout of a monitoring check */
#define SHOWN_MAX 12

static struct {
    int64_t timeout_ms;
} options = {.timeout_ms = TIMEOUT_DEFAULT_MS};

static const struct cli_option status_options[] = {
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for the servers (default: 10s)"},
    {0},
};

/* ---------------------------------------------------------------- requests */

/* Queries the servers that the leader reaches. For the others the leader has an alarm. Through
 * a proxy none can be queried, and the leader's slightly older copy of their alarms is used. */
static cJSON *assemble_with_servers(struct api *api, struct status_known known)
{
    g_autoptr(GPtrArray) urls = g_ptr_array_new_with_free_func(g_free);
    g_autofree struct status_server *servers =
        g_new0(struct status_server, known.cluster->n_servers);
    bool through_proxy = endpoints_have_proxy(api_endpoints(api));
    for (size_t i = 0; !through_proxy && i < known.cluster->n_servers; i++) {
        const Brood__ClusterServer *server = known.cluster->servers[i];
        if (!server->reachable) continue;
        servers[urls->len].id = server->id;
        g_ptr_array_add(urls, api_url_of(api, server->http));
    }
    g_autofree struct api_response *responses = g_new0(struct api_response, urls->len);
    api_get_each(api, (const char *const *)urls->pdata, urls->len, "/v1/cluster?stale", responses);
    for (guint i = 0; i < urls->len; i++)
        if (api_decode_cluster(&responses[i])) servers[i].cluster = responses[i].cluster;
        else servers[i].error = responses[i].error;
    known.servers = servers;
    known.server_count = urls->len;
    cJSON *status = status_assemble(&known);
    for (guint i = 0; i < urls->len; i++)
        api_response_clear(&responses[i]);
    return status;
}

static bool is_scoped(const cJSON *token)
{
    const cJSON *rules = json_member(token, "rules");
    JSON_EACH (rule, rules)
        if (json_is(rule, "scope", "all")) return false;
    return cJSON_GetArraySize(rules) > 0;
}

static enum status_failure classify_failure(const struct api_response *failed)
{
    if (failed->untrusted) return STATUS_UNTRUSTED;
    if (failed->foreign || failed->status == 404) return STATUS_NO_API;
    if (failed->exit_code == EXIT_DENIED) return STATUS_DENIED;
    return failed->status == 0 ? STATUS_NO_RESPONSE : STATUS_NO_LEADER;
}

static cJSON *get_status(struct api *api, int *exit_code)
{
    g_auto(api_response) cluster = {0}, supervisors = {0}, problems = {0}, nodes = {0};
    g_auto(api_response) jobs = {0}, paused = {0}, token = {0};
    const struct api_response *failed = NULL;
    if (!api_get_cluster(api, false, &cluster)) failed = &cluster;
    else if (!pages_get(api, "/v1/supervisors", 0, 0, &supervisors)) failed = &supervisors;
    else if (!api_get(api, "/v1/problems", &problems)) failed = &problems;
    else if (!pages_get(api, "/v1/nodes", 0, 0, &nodes)) failed = &nodes;
    else if (!api_get(api, "/v1/children?failed_run&limit=1000", &jobs)) failed = &jobs;
    else if (!pages_get(api, "/v1/deployments?state=paused", 0, 0, &paused)) failed = &paused;
    else if (!api_get(api, "/v1/tokens/self", &token)) failed = &token;
    if (failed != NULL) {
        *exit_code = failed->exit_code == EXIT_DENIED ? EXIT_DENIED : EXIT_NO_SERVER;
        return status_unknown(failed->error, classify_failure(failed));
    }
    struct status_known known = {.cluster = cluster.cluster,
                                 .supervisors = pages_items(&supervisors),
                                 .problems = problems.json,
                                 .nodes = pages_items(&nodes),
                                 .failed_jobs = json_member(jobs.json, "items"),
                                 .paused = pages_items(&paused),
                                 .scoped = is_scoped(token.json)};
    cJSON *status = assemble_with_servers(api, known);
    *exit_code = json_true(status, "ok") ? EXIT_DONE : EXIT_FAILED;
    return status;
}

/* ---------------------------------------------------------------- printing */

static void print_problems(const cJSON *problems)
{
    int count = cJSON_GetArraySize(problems), shown = 0;
    printf("%d %s found:\n", count, count == 1 ? "problem" : "problems");
    JSON_EACH (problem, problems) {
        if (shown++ == SHOWN_MAX) {
            printf("  and %d more; run 'brood ps' to list the children, problems first\n",
                   count - SHOWN_MAX);
            return;
        }
        g_autofree char *detail = text_for_terminal(json_string(problem, "detail"));
        printf("  %s: %s\n      %s\n", json_string(problem, "subject"), detail,
               json_string(problem, "advice"));
    }
}

static void print_lines(const char *label, const cJSON *lines)
{
    JSON_EACH (line, lines) {
        g_autofree char *text = text_for_terminal(line->valuestring);
        printf("%s: %s\n", label, text);
    }
}

static void print_status(const cJSON *status)
{
    const cJSON *warnings = json_member(status, "warnings");
    const char *tolerance = json_string(json_member(status, "tolerance"), "detail");
    const char *summary = json_string(status, "summary");
    const char *cluster_id = json_string(status, "cluster_id");
    if (json_true(status, "ok")) {
        printf("%s: %s\n", cJSON_GetArraySize(warnings) > 0 ? "no problems" : "all is well",
               summary);
    } else {
        print_problems(json_member(status, "problems"));
        if (*summary != '\0') printf("there are %s\n", summary);
    }
    if (tolerance != NULL) puts(tolerance);
    if (cluster_id != NULL) printf("cluster id: %s\n", cluster_id);
    print_lines("warning", warnings);
    print_lines("note", json_member(status, "notes"));
}

static int run_status(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    api_limit(call->api, options.timeout_ms);
    g_autoptr(cJSON) status = get_status(call->api, &exit_code);
    if (global_options.output == OUTPUT_JSON) {
        g_autofree char *text = cJSON_PrintUnformatted(status);
        puts(text);
    } else {
        print_status(status);
    }
    fflush(stdout);
    return exit_code;
}

const struct command status_command = {
    .name = "status",
    .summary = "Check the cluster's health",
    .usage = "[OPTION...]",
    .description = "Checks the cluster's health, and lists problems with advice for each. Exits\n"
                   "with code 0 if the cluster is healthy, 1 if there are problems, 8 if there\n"
                   "is no leader or no brood server responds in time, and 9 if access is denied.\n"
                   "It also shows which failures the cluster can tolerate. Warnings do not\n"
                   "change the exit code.",
    .options = {status_options},
    .run = run_status,
};
