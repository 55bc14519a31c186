/* logs: what a child wrote, and writes. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/log_follower.h"
#include <stdio.h>

#define RESUME_LIMIT_MS 30000 /* without any server */
#define RESUME_PAUSE_MS 300

static gboolean option_follow, option_timestamps;
static char *option_tail, *option_stream, *option_epoch;

static const GOptionEntry logs_options[] = {
    {"follow", 'f', 0, G_OPTION_ARG_NONE, &option_follow,
     "Keep printing, across restarts and moves, until the child is removed", NULL},
    {"tail", 'n', 0, G_OPTION_ARG_FILENAME, &option_tail,
     "Number of most recent lines to show (default: 100)", "N"},
    {"timestamps", 't', 0, G_OPTION_ARG_NONE, &option_timestamps,
     "Prefix each line with a timestamp", NULL},
    {"stream", 0, 0, G_OPTION_ARG_FILENAME, &option_stream,
     "Stream to show: stdout, stderr or both", "STREAM"},
    {"epoch", 0, 0, G_OPTION_ARG_FILENAME, &option_epoch,
     "Show only this epoch, from the node where it ran", "N"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

/* ---------------------------------------------------------------- following */

/* Until the child is removed, whatever becomes of servers meanwhile. */
static int follow(struct api *api, const char *name, const char *path)
{
    struct log_follower follower = {.out = stdout};
    int64_t heard_ms = INT64_MIN / 2; /* never: a failure of the first request is final */
    uint64_t index = 0;               /* the newest that a server has had */
    api_learn_servers(api);
    for (;;) {
        bool resumes = log_follower_has_begun(&follower);
        g_autofree char *query = log_follower_path(&follower, path);
        struct question question = {.method = "GET", .path = query};
        reply_autoclear struct reply reply = {0};
        api_stream(api, &question, log_follower_take, &follower, &reply);
        /* A server that was just started may not know the child yet. */
        bool behind = resumes && reply.status == 404 && reply.index < index;
        bool removed = reply.exit_code == EXIT_DONE || (resumes && reply.status == 404 && !behind);
        index = MAX(index, reply.index);
        int64_t now_ms = monotonic_ms();
        if (reply.begun) heard_ms = now_ms;
        bool lost =
            behind || (reply.exit_code == EXIT_NO_SERVER && now_ms - heard_ms < RESUME_LIMIT_MS);
        int exit_code = EXIT_DONE;
        if (removed && option_epoch == NULL) fprintf(stderr, "brood: '%s' was removed\n", name);
        else if (!removed && !lost) exit_code = reply_fail(&reply);
        if (removed || !lost) return exit_code;
        log_follower_begin_again(&follower);
        g_usleep(RESUME_PAUSE_MS * 1000);
    }
}

/* ---------------------------------------------------------------- asking */

static void on_log(const char *bytes, size_t size, void *data)
{
    (void)data;
    fwrite(bytes, 1, size, stdout);
    fflush(stdout);
}

static int read_once(struct api *api, const char *path)
{
    struct question question = {.method = "GET", .path = path};
    reply_autoclear struct reply reply = {0};
    api_stream(api, &question, on_log, NULL, &reply);
    return reply.exit_code == EXIT_DONE ? EXIT_DONE : reply_fail(&reply);
}

/* The newest event of an epoch that ran on another node than the latest did, or NULL. */
static const cJSON *find_earlier_run(const cJSON *events)
{
    const char *last_node = NULL;
    for (int i = cJSON_GetArraySize(events) - 1; i >= 0; i--) {
        const cJSON *event = cJSON_GetArrayItem(events, i);
        const char *node = json_text(event, "node");
        if (node == NULL || json_number(event, "incarnation") == 0) continue; /* it did not run */
        if (last_node == NULL) last_node = node;
        if (g_strcmp0(node, last_node) != 0) return event;
    }
    return NULL;
}

/* A child that has moved left output on its former node: says on stderr how to read it. */
static void mention_earlier_run(struct api *api, const char *name)
{
    g_autofree char *path = api_path("/v1/children/", name, "/events");
    reply_autoclear struct reply reply = {0};
    if (api_get(api, path, &reply)) {
        const cJSON *event = find_earlier_run(json_member(reply.json, "items"));
        if (event != NULL) {
            fprintf(stderr, "brood: before this it ran on %s: brood logs %s --epoch %.0f\n",
                    json_text(event, "node"), name, json_number(event, "epoch"));
        }
    }
}

static bool add_number(GString *path, const char *option, const char *text)
{
    guint64 number = 0;
    if (text == NULL) return true;
    if (!g_ascii_string_to_unsigned(text, 10, 0, G_MAXINT64, &number, NULL)) {
        command_fail(EXIT_USAGE, "--%s: '%s' is not a number", option, text);
        return false;
    }
    g_string_append_printf(path, "&%s=%" G_GUINT64_FORMAT, option, number);
    return true;
}

int logs_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "NAME [OPTION...]",
                                .summary = "Prints a child's output.",
                                .options = logs_options,
                                .arguments_min = 1,
                                .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    g_autofree char *name = encoded(line.arguments[0]);
    g_autofree char *stream = encoded(option_stream == NULL ? "both" : option_stream);
    g_autoptr(GString) path = g_string_new(NULL);
    g_string_printf(path, "/v1/children/%s/logs?stream=%s", name, stream);
    if (!add_number(path, "tail", option_tail == NULL ? "100" : option_tail)) return EXIT_USAGE;
    if (!add_number(path, "epoch", option_epoch)) return EXIT_USAGE;
    if (option_timestamps) g_string_append(path, "&timestamps");
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    if (!option_follow && option_epoch == NULL) mention_earlier_run(api, line.arguments[0]);
    return option_follow ? follow(api, line.arguments[0], path->str) : read_once(api, path->str);
}
