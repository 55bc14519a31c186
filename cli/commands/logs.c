/* logs: prints or follows the output of a child, or the merged output of several. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "cli/wait/log_tail.h"
#include "lib/client/call.h"
#include "lib/model/advice.h"
#include <stdio.h>

#define ANY_EPOCH UINT64_MAX
#define ANY_RUN UINT64_MAX
#define TAIL_NOT_GIVEN UINT64_MAX

static struct {
    bool follow, timestamps, previous;
    uint64_t tail, epoch, run;
    char *stream, *node, *since;
} options = {.tail = TAIL_NOT_GIVEN, .epoch = ANY_EPOCH, .run = ANY_RUN};

static const struct cli_option logs_options[] = {
    {"follow", 'f', OPTION_FLAG(&options.follow),
     "Keep printing, across restarts and moves, until the child completes, fails or is removed"},
    {"tail", 'n', OPTION_NUMBER(&options.tail, "N"),
     "Number of last lines to show per child (default: 100; with --run, --epoch or --since, all)"},
    {"since", 0, OPTION_TEXT(&options.since, "TIME"), SINCE_HELP},
    {"timestamps", 0, OPTION_FLAG(&options.timestamps), "Prefix each line with a timestamp"},
    {"stream", 0, OPTION_TEXT(&options.stream, "STREAM"), "Stream to show: stdout, stderr or both"},
    {"epoch", 0, OPTION_NUMBER(&options.epoch, "N"),
     "Show only the output of epoch N (one assignment of the child to a node)"},
    {"node", 0, OPTION_TEXT(&options.node, "NAME"),
     "Show the output that this node has kept, also of a child that was removed or has moved"},
    {"run", 0, OPTION_NUMBER(&options.run, "N"),
     "Show only the output of run N of a job (the last attempt, if the run was retried)"},
    {"previous", 0, OPTION_FLAG(&options.previous),
     "Show the output of the last process that has ended, for example after a crash or a rollback"},
    {0},
};

/* The epoch of --run is known to exist, so it is no error that its node has no output of it. */
static int report_failure(const struct api_response *response)
{
    if (options.run == ANY_RUN || response->status != 404 ||
        g_strcmp0(call_problem_read(response->json).field, "/epoch") != 0)
        return api_fail(response);
    fputs("brood: the run wrote no output, or the output is no longer stored on its node\n",
          stderr);
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- following */

static bool has_finished(const Brood__Child *child)
{
    return child->state == BROOD__CHILD_STATE__COMPLETED ||
           child->state == BROOD__CHILD_STATE__FAILED;
}

/* Returns whether the child has finished or was removed, and prints which. A clean end of the
 * stream does not prove this: behind a proxy that uses HTTP/1.0 to the server, a broken stream also
 * ends cleanly. */
static bool confirm_end(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__Child *child =
        api_fetch(api, "/v1/children/{}?stale", name, &brood__child__descriptor, &response);
    if (child != NULL && has_finished(child))
        fprintf(stderr, "brood: '%s' has %s\n", name, ENUM_TEXT(child, state));
    else if (response.status == 404) fprintf(stderr, "brood: '%s' was removed\n", name);
    else return false; /* the next request for the output reports an error that persists */
    return true;
}

/* The same for --epoch: whether no process of that epoch runs any more. */
static bool confirm_epoch_end(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__Child *child =
        api_fetch(api, "/v1/children/{}?stale", name, &brood__child__descriptor, &response);
    if (child == NULL) return response.status == 404;
    return child->epoch != options.epoch || child->pid <= 0;
}

/* The same for merged output. The next request for the output finds out whether it was removed. */
static bool confirm_merged_end(struct api *api, const char *name)
{
    g_autofree char *path = api_path("/v1/children?stale&about=", name, "");
    g_auto(api_response) list = {0};
    g_autoptr(GPtrArray) replicas = pages_get(api, path, &brood__child__descriptor, &list);
    if (replicas == NULL || replicas->len == 0) return false;
    EACH_POINTER (const Brood__Child, replica, replicas)
        if (!has_finished(replica)) return false;
    fprintf(stderr, "brood: '%s' has ended: every replica has completed or failed\n", name);
    return true;
}

static bool confirm_stream_end(struct api *api, const char *name, bool merged)
{
    if (merged) return confirm_merged_end(api, name);
    if (options.epoch != ANY_EPOCH) return confirm_epoch_end(api, name);
    return confirm_end(api, name);
}

/* Follows until the resource has finished or is removed, and reconnects when a server fails. */
static int follow(struct api *api, const char *name, bool merged, const char *path)
{
    g_autofree char *endless = g_strconcat(path, "&follow", NULL);
    log_tail_autoclear struct log_tail tail = {0};
    int64_t contact_ms = INT64_MIN / 2; /* never: a failure of the first request is final */
    uint64_t index = 0;                 /* the highest index seen from any server */
    api_learn_servers(api);
    for (;;) {
        bool resumes = log_tail_has_begun(&tail) || (merged && index > 0);
        g_autofree char *query = log_tail_path(&tail, endless);
        struct api_request request = {.method = "GET", .path = query, .headers = log_tail_headers};
        g_auto(api_response) response = {0};
        api_stream(api, &request, log_tail_feed, &tail, &response);
        /* A server that was just started may not know the child yet. */
        bool behind = resumes && response.status == 404 && response.index < index;
        bool ended = response.exit_code == EXIT_DONE;
        index = MAX(index, response.index);
        int64_t now_ms = monotonic_ms();
        if (response.begun) contact_ms = now_ms;
        bool lost = behind || (response.exit_code == EXIT_NO_SERVER &&
                               now_ms - contact_ms < LOG_RESUME_LIMIT_MS);
        if (resumes && response.status == 404 && !behind) {
            if (options.epoch == ANY_EPOCH) fprintf(stderr, "brood: '%s' was removed\n", name);
            return EXIT_DONE;
        }
        if (ended) {
            if (confirm_stream_end(api, name, merged)) return EXIT_DONE;
        }
        if (response.overloaded || (!ended && !lost)) return report_failure(&response);
        log_tail_begin_again(&tail);
        g_usleep(LOG_RESUME_PAUSE_MS * 1000);
    }
}

/* ---------------------------------------------------------------- requests */

static void on_log(const char *bytes, size_t size, void *data)
{
    (void)data;
    fwrite(bytes, 1, size, stdout);
    fflush(stdout);
}

static int read_once(struct api *api, const char *path)
{
    struct api_request request = {.method = "GET", .path = path};
    g_auto(api_response) response = {0};
    api_stream(api, &request, on_log, NULL, &response);
    if (response.exit_code != EXIT_DONE) return report_failure(&response);
    return EXIT_DONE;
}

/* The newest event of a run whose node differs from that of the latest run, or NULL. */
static const Brood__Event *find_earlier_run(const GPtrArray *events)
{
    const char *latest = NULL;
    for (guint i = events->len; i > 0; i--) {
        const Brood__Event *event = events->pdata[i - 1];
        const char *node = event->node;
        if (node == NULL || event->incarnation == 0) continue; /* it did not run */
        if (latest == NULL) latest = node;
        if (!g_str_equal(node, latest)) return event;
    }
    return NULL;
}

/* A child that has moved left output on its former node: prints on stderr how to read it. */
static void mention_earlier_run(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    api_read(api, "/v1/children/{}/events", name, &response);
    g_autoptr(GPtrArray) events = page_decode(&response, &brood__event__descriptor);
    if (events == NULL) return;
    const Brood__Event *event = find_earlier_run(events);
    if (event == NULL) return;
    fprintf(stderr, "brood: earlier output is on node %s; run 'brood logs %s --node %s'\n",
            event->node, advice_word(name).text, event->node);
}

/* Turns --run into --epoch. */
static int find_run_epoch(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    g_autofree char *path =
        g_strdup_printf("/v1/children/{}/runs?run=%" G_GUINT64_FORMAT, options.run);
    message_autofree Brood__Run *run =
        api_fetch(api, path, name, &brood__run__descriptor, &response);
    if (run == NULL) return api_fail(&response);
    options.epoch = run->epoch;
    if (options.epoch != 0) return EXIT_DONE;
    return command_fail(EXIT_NOT_FOUND,
                        "run %" G_GUINT64_FORMAT " of '%s' has no output: its state is %s",
                        options.run, name, ENUM_TEXT(run, state));
}

/* `name` is a child's, unless the output is `merged`. */
static int print_output(struct api *api, const char *name, bool merged, bool can_end)
{
    g_autofree char *since_time = NULL;
    if (options.since != NULL) since_time = command_read_time("--since", options.since);
    if (options.since != NULL && since_time == NULL) return EXIT_USAGE;
    int exit_code = EXIT_DONE;
    if (options.run != ANY_RUN) exit_code = find_run_epoch(api, name);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *tail = g_strdup_printf("%" G_GUINT64_FORMAT, options.tail);
    g_autofree char *epoch = g_strdup_printf("%" G_GUINT64_FORMAT, options.epoch);
    const struct api_filter filters[] = {{"about", merged ? name : NULL},
                                         {"stream", options.stream},
                                         {"tail", tail},
                                         {"node", options.node},
                                         {"since_time", since_time},
                                         {"epoch", options.epoch != ANY_EPOCH ? epoch : NULL},
                                         {"timestamps", options.timestamps ? "true" : NULL},
                                         {"previous", options.previous ? "true" : NULL},
                                         {"until_end", options.follow && can_end ? "true" : NULL},
                                         {0}};
    g_autofree char *own = api_path("/v1/children/", name, "/logs");
    g_autofree char *path = api_list_path(merged ? "/v1/logs" : own, filters);
    if (options.follow && !options.previous) return follow(api, name, merged, path);
    if (!merged && !options.previous && options.epoch == ANY_EPOCH && options.node == NULL)
        mention_earlier_run(api, name);
    return read_once(api, path);
}

static int run_logs(const struct invocation *call)
{
    if (global_options.output == OUTPUT_JSON)
        return command_fail(
            EXIT_USAGE,
            "'brood logs' does not support -o json or yaml; pipe the output through 'jq -R'");
    int selections = options.previous + (options.epoch != ANY_EPOCH) + (options.run != ANY_RUN);
    if (selections > 1)
        return command_fail(EXIT_USAGE, "--previous, --epoch and --run cannot be used together");
    bool has_start = options.run != ANY_RUN || options.epoch != ANY_EPOCH || options.since != NULL;
    if (options.tail == TAIL_NOT_GIVEN) options.tail = has_start ? LOG_TAIL_ALL : 100;
    /* Output can be read while the cluster has no leader. */
    message_autofree Brood__Selection *meaning = NULL;
    const char *text = call->arguments[0];
    int exit_code = resource_identify(call->api, text, true, &meaning);
    if (exit_code != EXIT_DONE) return exit_code;
    bool of_one = options.epoch != ANY_EPOCH || options.run != ANY_RUN || options.node != NULL;
    if (of_one && meaning->kind == BROOD__SELECTION__KIND__SERVICE)
        return command_fail(EXIT_USAGE,
                            "--epoch, --run and --node require the name of one replica; run 'brood "
                            "ps %s' to list the replicas",
                            text);
    if (of_one || meaning->kind == BROOD__SELECTION__KIND__CHILD)
        return print_output(call->api, meaning->name, false, true);
    /* If a service is removed, a resumed request must not find an application of the same name. */
    g_autofree char *exact = g_strconcat(ENUM_TEXT(meaning, kind), "/", meaning->name, NULL);
    return print_output(call->api, exact, true, meaning->kind != BROOD__SELECTION__KIND__NODE);
}

const struct command logs_command = {
    .name = "logs",
    .summary = "Print the output of a service or child",
    .usage = "NAME[/KEY] [OPTION...]",
    .description =
        "Prints a child's output. For any other name, merges the output of its children,\n"
        "and prefixes each line with the child's name." ANY_NAME_HELP,
    .arguments = {1, 1},
    .options = {logs_options},
    .run = run_logs,
};
