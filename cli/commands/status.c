/* status: the cluster's health, as a summary for people and an exit code for monitoring. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include <stdio.h>

#define TIMEOUT_DEFAULT_MS 10000 /* the usual timeout of a monitoring check */
#define SHOWN_PER_CODE 5         /* so that one cause cannot push the others off the screen */

static struct {
    int64_t timeout_ms;
} options = {.timeout_ms = TIMEOUT_DEFAULT_MS};

static const struct cli_option status_options[] = {
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for the servers (default: 10s)"},
    {0},
};

static const char *advice_for(const struct api_response *failed)
{
    if (failed->overloaded)
        return "This client exceeds its share of the server. Try another token.";
    if (failed->untrusted)
        return "check --cacert or BROOD_CACERT, the host in the URL, and the clock";
    if (failed->exit_code == EXIT_DENIED && !failed->foreign)
        return "check the token in --token or BROOD_TOKEN, or run 'brood login'";
    if (failed->status == 0 && !failed->foreign)
        return "check that a server is running at that address, and check the network";
    if (failed->foreign || failed->status < 500)
        return "check the URL in -s or BROOD_ADDR, and if you use a proxy, check that it can reach "
               "a server";
    return "a majority of servers must be able to reach each other; run 'brood cluster show' to "
           "see "
           "what the contacted server reports";
}

/* The report when the servers have given none; for message_free. */
static Brood__ClusterStatus *status_unavailable(const struct api_response *failed)
{
    Brood__ClusterProblem *problem = message_new(&brood__cluster_problem__descriptor);
    problem->id = g_strdup("cluster/cluster_unavailable");
    problem->code = g_strdup("cluster_unavailable");
    problem->subject_type = g_strdup("cluster");
    problem->subject = g_strdup("");
    problem->title = g_strdup("The cluster's health is unknown");
    problem->detail = g_strdup(failed->error);
    problem->advice = g_strdup(advice_for(failed));
    Brood__ClusterStatus *status = message_new(&brood__cluster_status__descriptor);
    status->summary = g_strdup("children may still be running: run 'brood agent status' on a node "
                               "to see its children and lease (no server is needed)");
    MESSAGE_APPEND(status, problems, problem);
    return status;
}

static unsigned count_of(const Brood__ClusterStatus *status, const char *code)
{
    EACH_REPEATED (const Brood__CountEntry, count, status, counts)
        if (g_str_equal(count->key, code)) return count->value;
    return 1;
}

/* Appends the problems of one severity to `out`, and returns their number. */
static unsigned describe(GString *out, const Brood__ClusterStatus *status, int severity,
                         const char *label)
{
    unsigned total = 0, shown = 0;
    const char *code = "";
    EACH_REPEATED (const Brood__ClusterProblem, problem, status, problems) {
        if ((int)problem->severity != severity) continue;
        shown = g_str_equal(code, problem->code) ? shown + 1 : 0;
        code = problem->code;
        if (shown == 0) total += count_of(status, code);
        if (shown == SHOWN_PER_CODE)
            g_string_append_printf(out,
                                   "%sand %u more of this kind (%s); use -o json to list them\n",
                                   label, count_of(status, code) - shown, code);
        if (shown >= SHOWN_PER_CODE) continue;
        g_autofree char *text = problem_text(problem);
        g_string_append_printf(out, "%s%s\n      %s\n", label, text, problem->advice);
    }
    return total;
}

static void print_status(const Brood__ClusterStatus *status)
{
    g_autoptr(GString) top = g_string_new(NULL), rest = g_string_new(NULL);
    unsigned errors = describe(top, status, BROOD__CLUSTER_PROBLEM__SEVERITY__ERROR, "  ");
    unsigned warnings =
        describe(rest, status, BROOD__CLUSTER_PROBLEM__SEVERITY__WARNING, "warning: ");
    describe(rest, status, BROOD__CLUSTER_PROBLEM__SEVERITY__INFO, "note: ");
    describe(rest, status, JSON_ENUM_UNKNOWN, "problem: ");
    if (status->ok) printf("%s: ", warnings > 0 ? "no errors" : "all is well");
    else printf("%u %s found:\n%s", errors, errors == 1 ? "problem" : "problems", top->str);
    if (status->cluster_name != NULL)
        printf("%s (cluster %s)\n", status->summary, status->cluster_name);
    else puts(status->summary);
    fputs(rest->str, stdout);
}

static int run_status(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    api_limit(call->api, options.timeout_ms);
    const struct api_filter filters[] = {{"about", call->arguments[0]}, {0}};
    g_autofree char *path = api_list_path("/v1/status", filters);
    api_get(call->api, path, &response);
    bool is_bad_name = response.exit_code == EXIT_NOT_FOUND || response.exit_code == EXIT_CONFLICT;
    if (call->count > 0 && is_bad_name) return api_fail(&response);
    message_autofree Brood__ClusterStatus *status =
        api_decode(&response, &brood__cluster_status__descriptor);
    int exit_code = response.exit_code == EXIT_DENIED ? EXIT_DENIED : EXIT_NO_SERVER;
    if (status != NULL) exit_code = status->ok ? EXIT_DONE : EXIT_FAILED;
    else status = status_unavailable(&response);
    if (global_options.output == OUTPUT_JSON && response.exit_code == EXIT_DONE) {
        show_json(response.json);
    } else if (global_options.output == OUTPUT_JSON) {
        g_autofree char *text = json_encode_text(&status->base, NULL);
        show_json_text(text);
    } else {
        print_status(status);
    }
    fflush(stdout);
    return exit_code;
}

const struct command status_command = {
    .name = "status",
    .summary = "Check the cluster's health",
    .usage = "[NAME] [OPTION...]",
    .description = "Checks the cluster's health, and lists problems with advice for each. Exits\n"
                   "with code 0 if the cluster is healthy, 1 if there are problems, 8 if there\n"
                   "is no leader or no brood server responds in time, and 9 if access is denied.\n"
                   "A healthy cluster prints one line. Warnings do not change the exit code.\n"
                   "'brood cluster show' says which failures the cluster can tolerate.\n"
                   "With NAME, only the problems that concern it count." ANY_NAME_HELP,
    .arguments = {0, 1},
    .options = {status_options},
    .run = run_status,
};
