/* events: what happened in the cluster, line by line. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include <stdio.h>
#include <string.h>

#define LINE_SIZE_MAX (1024u * 1024)
#define RESUME_LIMIT_MS 30000
#define RESUME_PAUSE_MS 300

static gboolean option_follow;
static char *option_after, *option_topic, *option_name;

static const GOptionEntry events_options[] = {
    {"follow", 'f', 0, G_OPTION_ARG_NONE, &option_follow, "Keep printing new events", NULL},
    {"after", 0, 0, G_OPTION_ARG_FILENAME, &option_after, "Show only events after this index",
     "INDEX"},
    {"topic", 0, 0, G_OPTION_ARG_FILENAME, &option_topic,
     "Filter by topic: child, node, cluster, supervisor, deployment, name, token or blob",
     "TOPIC[,TOPIC]"},
    {"name", 0, 0, G_OPTION_ARG_FILENAME, &option_name, "Filter by child or node name", "NAME"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

struct events {
    GString *line; /* the part of a line that has come */
    guint64 after;
    bool has_after;
};

static void print_event(struct events *events)
{
    cJSON *event = cJSON_ParseWithLength(events->line->str, events->line->len);
    if (event == NULL) return;
    events->has_after = true;
    events->after = MAX(events->after, (guint64)json_number(event, "index"));
    if (global_options.output == OUTPUT_JSON) {
        printf("%s\n", events->line->str);
    } else {
        g_autofree char *text = event_line(event);
        printf("%s\n", text);
    }
    cJSON_Delete(event);
}

static void on_events(const char *bytes, size_t size, void *data)
{
    struct events *events = data;
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] != '\n') {
            if (events->line->len < LINE_SIZE_MAX) g_string_append_c(events->line, bytes[i]);
            continue;
        }
        if (events->line->len > 0) print_event(events);
        g_string_truncate(events->line, 0);
    }
    fflush(stdout);
}

static char *events_path(const struct events *events)
{
    GString *path = g_string_new("/v1/events?");
    if (events->has_after)
        g_string_append_printf(path, "after=%" G_GUINT64_FORMAT "&", events->after);
    if (option_topic != NULL) {
        g_autofree char *topic = encoded(option_topic);
        g_string_append_printf(path, "topic=%s&", topic);
    }
    if (option_name != NULL) {
        g_autofree char *name = encoded(option_name);
        g_string_append_printf(path, "name=%s&", name);
    }
    g_string_append(path, option_follow ? "follow=true" : "follow=false");
    return g_string_free(path, FALSE);
}

/* Follows through the loss of servers: every one of them has the same events under the same
 * indexes. */
static int read_events(struct api *api, struct events *events)
{
    int64_t heard_ms = INT64_MIN / 2; /* never: a failure of the first request is final */
    if (option_follow) api_learn_servers(api);
    for (;;) {
        g_autofree char *path = events_path(events);
        struct question question = {.method = "GET", .path = path};
        reply_autoclear struct reply reply = {0};
        g_string_truncate(events->line, 0);
        api_stream(api, &question, on_events, events, &reply);
        int64_t now_ms = monotonic_ms();
        if (reply.begun) heard_ms = now_ms;
        bool ended = reply.exit_code == EXIT_DONE;
        bool resumes = option_follow && (ended || reply.exit_code == EXIT_NO_SERVER) &&
                       now_ms - heard_ms < RESUME_LIMIT_MS;
        if (!resumes) return ended ? EXIT_DONE : reply_fail(&reply);
        g_usleep(RESUME_PAUSE_MS * 1000);
    }
}

int events_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "[OPTION...]",
                                .summary = "Prints cluster events, oldest first.",
                                .options = events_options};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    struct events events = {0};
    if (option_after != NULL) {
        if (!g_ascii_string_to_unsigned(option_after, 10, 0, G_MAXUINT64, &events.after, NULL))
            return command_fail(EXIT_USAGE, "--after: '%s' is not an index", option_after);
        events.has_after = true;
    }
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    events.line = g_string_new(NULL);
    exit_code = read_events(api, &events);
    g_string_free(events.line, TRUE);
    return exit_code;
}
