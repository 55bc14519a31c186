/* events: what happened in the cluster, line by line. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "lib/model/json/json.h"
#include <stdio.h>
#include <string.h>

#define LINE_SIZE_MAX (1024u * 1024)
#define RESUME_LIMIT_MS 30000
#define RESUME_PAUSE_MS 300

static struct {
    bool follow;
    char *after, *topic, *name, *since;
} options;

static const struct cli_option events_options[] = {
    {"follow", 'f', OPTION_FLAG(&options.follow), "Keep printing new events"},
    {"since", 0, OPTION_TEXT(&options.since, "TIME"), SINCE_HELP},
    {"after", 0, OPTION_TEXT(&options.after, "INDEX"),
     "Show only events after this index, which -o wide shows"},
    {"topic", 0, OPTION_TEXT(&options.topic, "TOPIC[,TOPIC]"),
     "Filter by topic: child, service, node, cluster, application, rollout, name, token or blob"},
    {"name", 0, OPTION_TEXT(&options.name, "NAME"),
     "Filter by the exact name of the event's subject"},
    {0},
};

/* One command can cause several events with the same index, and a stream can be cut between them.
 * As server-sent events, only the last of them has an id. A command's events are printed when that
 * event arrives, so that a new stream can resume after a whole command. */
struct events {
    GString *line;   /* the incomplete line received so far */
    GString *output; /* the events of the incomplete command, formatted */
    bool has_id;     /* the next event completes its command */
    guint64 after;   /* the index of the last command printed */
    bool has_after;
    bool has_skipped;               /* an event could not be decoded */
    const char *about, *since_time; /* the query parameters; each may be NULL */
};

static void read_event(struct events *events, const char *json)
{
    g_autoptr(cJSON) tree = cJSON_Parse(json);
    message_autofree Brood__Event *event = NULL;
    if (tree != NULL) event = json_decode_response(&brood__event__descriptor, tree, NULL);
    if (event == NULL) {
        command_fail(EXIT_FAILED, "skipping an event that cannot be decoded");
        events->has_skipped = true;
        return;
    }
    g_autofree char *text =
        global_options.output == OUTPUT_JSON ? output_document(json) : event_line(event);
    g_string_append_printf(events->output, "%s\n", text);
    if (!events->has_id) return;
    fputs(events->output->str, stdout);
    g_string_truncate(events->output, 0);
    events->has_id = false;
    events->has_after = true;
    events->after = MAX(events->after, event->index);
}

static void read_line(struct events *events, const char *line)
{
    if (g_str_has_prefix(line, "id: ")) events->has_id = true;
    else if (g_str_has_prefix(line, "data: ")) read_event(events, line + strlen("data: "));
}

static void on_events(const char *bytes, size_t size, void *data)
{
    struct events *events = data;
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] != '\n') {
            if (events->line->len < LINE_SIZE_MAX) g_string_append_c(events->line, bytes[i]);
            continue;
        }
        read_line(events, events->line->str);
        g_string_truncate(events->line, 0);
    }
    fflush(stdout);
}

static char *events_path(const struct events *events)
{
    g_autofree char *after = g_strdup_printf("%" G_GUINT64_FORMAT, events->after);
    const struct api_filter filters[] = {{"after", events->has_after ? after : NULL},
                                         {"topic", options.topic},
                                         {"name", options.name},
                                         {"about", events->about},
                                         {"since_time", events->since_time},
                                         {"follow", options.follow ? "true" : "false"},
                                         {0}};
    return api_list_path("/v1/events", filters);
}

/* With --follow, resumes on another server after a failure: all servers have the same events at the
 * same indexes. */
static int read_events(struct api *api, struct events *events)
{
    static const char *const headers[] = {"Accept: text/event-stream", NULL};
    int64_t contact_ms = INT64_MIN / 2; /* never: a failure of the first request is final */
    for (;;) {
        g_autofree char *path = events_path(events);
        struct api_request request = {.method = "GET", .path = path, .headers = headers};
        g_auto(api_response) response = {0};
        g_string_truncate(events->line, 0);
        g_string_truncate(events->output, 0);
        events->has_id = false;
        api_stream(api, &request, on_events, events, &response);
        if (response.overloaded) return api_fail(&response);
        int64_t now_ms = monotonic_ms();
        if (response.begun) contact_ms = now_ms;
        bool ended = response.exit_code == EXIT_DONE;
        bool resumes = options.follow && (ended || response.exit_code == EXIT_NO_SERVER) &&
                       now_ms - contact_ms < RESUME_LIMIT_MS;
        if (!resumes && ended && (events->output->len > 0 || events->line->len > 0))
            return command_fail(EXIT_NO_SERVER, "the list of events is incomplete: the response "
                                                "was cut off, possibly by a proxy");
        if (!resumes) {
            if (!ended) return api_fail(&response);
            return events->has_skipped ? EXIT_FAILED : EXIT_DONE;
        }
        g_usleep(RESUME_PAUSE_MS * 1000);
    }
}

static int run_events(const struct invocation *call)
{
    g_autoptr(GString) line = g_string_new(NULL), output = g_string_new(NULL);
    struct events events = {.line = line, .output = output, .has_after = options.after != NULL};
    if (events.has_after &&
        !g_ascii_string_to_unsigned(options.after, 10, 0, G_MAXUINT64, &events.after, NULL))
        return command_fail(EXIT_USAGE, "--after: invalid index '%s'", options.after);
    /* The response also provides the server's time. */
    if (options.follow || options.since != NULL) api_learn_servers(call->api);
    g_autofree char *since_time = NULL;
    if (options.since != NULL) since_time = command_read_time("--since", options.since);
    if (options.since != NULL && since_time == NULL) return EXIT_USAGE;
    events.since_time = since_time;
    events.about = call->arguments[0];
    return read_events(call->api, &events);
}

const struct command events_command = {
    .name = "events",
    .summary = "Print cluster events",
    .usage = "[NAME] [OPTION...]",
    .description = "Prints the events of the cluster, or of NAME and its children, oldest "
                   "first." ANY_NAME_HELP,
    .arguments = {0, 1},
    .options = {events_options},
    .run = run_events,
};
