/* events: what happened in the cluster, line by line. */
#include "cli/command.h"
#include "cli/output/show.h"
#include <stdio.h>
#include <string.h>

#define LINE_SIZE_MAX (1024u * 1024)
#define RESUME_LIMIT_MS 30000
#define RESUME_PAUSE_MS 300

static struct {
    bool follow;
    char *after, *topic, *name;
} options;

static const struct cli_option events_options[] = {
    {"follow", 'f', OPTION_FLAG(&options.follow), "Keep printing new events"},
    {"after", 0, OPTION_TEXT(&options.after, "INDEX"), "Show only events after this index"},
    {"topic", 0, OPTION_TEXT(&options.topic, "TOPIC[,TOPIC]"),
     "Filter by topic: child, service, node, cluster, supervisor, deployment, name, token or blob"},
    {"name", 0, OPTION_TEXT(&options.name, "NAME"), "Filter by child or node name"},
    {0},
};

/* One command can cause several events with the same index, and a stream can be cut between them.
 * A stream therefore resumes before the last index, and skips what has been printed. */
struct events {
    GString *line; /* the incomplete line received so far */
    guint64 after; /* all events up to this index have been printed */
    bool has_after;
    unsigned printed; /* events with the index after + 1 */
    unsigned to_skip; /* of those, in the current stream */
};

/* Counts an event. Returns false if an earlier stream has delivered it. */
static bool is_new(struct events *events, guint64 index)
{
    if (!events->has_after || index != events->after + 1) {
        *events = (struct events){.line = events->line, .after = index - 1, .has_after = true};
    } else if (events->to_skip > 0) {
        events->to_skip--;
        return false;
    }
    events->printed++;
    return true;
}

static void print_event(struct events *events)
{
    g_autoptr(cJSON) event = cJSON_ParseWithLength(events->line->str, events->line->len);
    if (event == NULL || !is_new(events, (guint64)json_number(event, "index"))) return;
    if (global_options.output == OUTPUT_JSON) {
        printf("%s\n", events->line->str);
    } else {
        g_autofree char *text = event_line(event);
        printf("%s\n", text);
    }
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
    if (options.topic != NULL) {
        g_autofree char *topic = url_encode(options.topic);
        g_string_append_printf(path, "topic=%s&", topic);
    }
    if (options.name != NULL) {
        g_autofree char *name = url_encode(options.name);
        g_string_append_printf(path, "name=%s&", name);
    }
    g_string_append(path, options.follow ? "follow=true" : "follow=false");
    return g_string_free(path, FALSE);
}

/* With --follow, resumes on another server after a failure: all servers have the same events at the
 * same indexes. */
static int read_events(struct api *api, struct events *events)
{
    int64_t contact_ms = INT64_MIN / 2; /* never: a failure of the first request is final */
    if (options.follow) api_learn_servers(api);
    for (;;) {
        g_autofree char *path = events_path(events);
        struct api_request request = {.method = "GET", .path = path};
        g_auto(api_response) response = {0};
        g_string_truncate(events->line, 0);
        events->to_skip = events->printed;
        api_stream(api, &request, on_events, events, &response);
        int64_t now_ms = monotonic_ms();
        if (response.begun) contact_ms = now_ms;
        bool ended = response.exit_code == EXIT_DONE;
        bool resumes = options.follow && (ended || response.exit_code == EXIT_NO_SERVER) &&
                       now_ms - contact_ms < RESUME_LIMIT_MS;
        if (!resumes) return ended ? EXIT_DONE : api_fail(&response);
        g_usleep(RESUME_PAUSE_MS * 1000);
    }
}

static int run_events(const struct invocation *call)
{
    struct events events = {0};
    if (options.after != NULL) {
        if (!g_ascii_string_to_unsigned(options.after, 10, 0, G_MAXUINT64, &events.after, NULL))
            return command_fail(EXIT_USAGE, "--after: invalid index '%s'", options.after);
        events.has_after = true;
    }
    events.line = g_string_new(NULL);
    int exit_code = read_events(call->api, &events);
    g_string_free(events.line, TRUE);
    return exit_code;
}

const struct command events_command = {
    .name = "events",
    .summary = "Print cluster events",
    .usage = "[OPTION...]",
    .description = "Prints cluster events, oldest first.",
    .options = {events_options},
    .run = run_events,
};
