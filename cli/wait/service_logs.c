#include "cli/wait/service_logs.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/wait/log_follower.h"
#include "lib/client/call.h"
#include "lib/client/endpoints.h"
#include <string.h>

#define LINE_BYTES 65536 /* a longer line is split */
#define POLL_MS 1000     /* until a broken stream is opened again */

struct line {
    uint64_t at_ms;
    GString *text; /* with the replica's name and the line's end */
};

struct merger {
    struct api *api;
    const char *query;
    int name_width;
    GArray *lines; /* struct line, to be sorted; NULL: lines are printed at once */
    int exit_code;
};

/* The output of one replica. */
struct stream {
    struct merger *merger;
    char *name;
    uint64_t tail;
    struct log_follower follower;
    GString *line;            /* the beginning of a line whose end has not arrived */
    struct client_call *call; /* while it is being followed */
    bool is_complete;         /* the last response has delivered all that there was */
    bool has_warned;
};

static void end_line(struct stream *stream)
{
    if (stream->line->len == 0) return;
    const char *time = strchr(stream->follower.position, '.');
    struct line line = {.at_ms = time != NULL ? g_ascii_strtoull(time + 1, NULL, 10) : 0,
                        .text = g_string_new(NULL)};
    g_string_printf(line.text, "%-*s | ", stream->merger->name_width, stream->name);
    g_string_append_len(line.text, stream->line->str, (gssize)stream->line->len);
    if (line.text->str[line.text->len - 1] != '\n') g_string_append_c(line.text, '\n');
    g_string_truncate(stream->line, 0);
    if (stream->merger->lines != NULL) {
        g_array_append_val(stream->merger->lines, line);
        return;
    }
    fwrite(line.text->str, 1, line.text->len, stdout);
    g_string_free(line.text, TRUE);
}

static void on_text(const char *bytes, size_t size, void *data)
{
    struct stream *stream = data;
    g_string_append_len(stream->line, bytes, (gssize)size);
    if (bytes[size - 1] == '\n' || stream->line->len >= LINE_BYTES) end_line(stream);
}

static struct stream *stream_new(struct merger *merger, const char *name, uint64_t tail)
{
    struct stream *stream = g_new(struct stream, 1);
    *stream = (struct stream){.merger = merger,
                              .name = g_strdup(name),
                              .tail = tail,
                              .follower = {.on_text = on_text, .data = stream},
                              .line = g_string_new(NULL)};
    return stream;
}

static void stream_free(void *data)
{
    struct stream *stream = data;
    if (stream->call != NULL) client_cancel(stream->call);
    g_string_free(stream->line, TRUE);
    g_free(stream->name);
    g_free(stream);
}

static char *stream_path(const struct stream *stream, const char *more)
{
    g_autofree char *suffix = g_strdup_printf("/logs?%s&tail=%" G_GUINT64_FORMAT "%s",
                                              stream->merger->query, stream->tail, more);
    return api_path("/v1/children/", stream->name, suffix);
}

/* The replica is gone, or has not run on any node yet. */
static bool has_no_output(unsigned status)
{
    return status == 404 || status == 409;
}

static void widen_names(struct merger *merger, const cJSON *replicas)
{
    const cJSON *replica = NULL;
    cJSON_ArrayForEach(replica, replicas) merger->name_width =
        MAX(merger->name_width, (int)strlen(name_of(replica)));
}

/* ---------------------------------------------------------------- once */

static int compare_lines(const void *a, const void *b)
{
    const struct line *left = a, *right = b;
    return (left->at_ms > right->at_ms) - (left->at_ms < right->at_ms);
}

int service_logs_print(struct api *api, const struct resource *service, const char *query,
                       uint64_t tail)
{
    g_autofree char *list_path = resource_replicas_path(service);
    g_auto(api_response) list = {0};
    if (!pages_get(api, list_path, 0, 0, &list)) return api_fail(&list);
    g_autoptr(GArray) lines = g_array_new(FALSE, FALSE, sizeof(struct line));
    struct merger merger = {.api = api, .query = query, .lines = lines};
    widen_names(&merger, pages_items(&list));
    const cJSON *replica = NULL;
    cJSON_ArrayForEach(replica, pages_items(&list))
    {
        struct stream *stream = stream_new(&merger, name_of(replica), tail);
        g_autofree char *path = stream_path(stream, "&positions");
        g_auto(api_response) response = {0};
        api_stream(api, &(struct api_request){.method = "GET", .path = path}, log_follower_feed,
                   &stream->follower, &response);
        end_line(stream);
        stream_free(stream);
        if (response.status == 400) return api_fail(&response); /* the same for all replicas */
        if (response.exit_code == EXIT_DONE || has_no_output(response.status)) continue;
        merger.exit_code =
            command_fail(response.exit_code, "%s: %s", name_of(replica), response.error);
    }
    g_array_sort(lines, compare_lines); /* stable, so a replica's lines keep their order */
    for (guint i = 0; i < lines->len; i++) {
        GString *text = g_array_index(lines, struct line, i).text;
        fwrite(text->str, 1, text->len, stdout);
        g_string_free(text, TRUE);
    }
    return merger.exit_code;
}

/* ---------------------------------------------------------------- following */

static void on_body(const char *bytes, size_t size, void *data)
{
    struct stream *stream = data;
    stream->has_warned = false;
    log_follower_feed(bytes, size, &stream->follower);
}

static void on_done(struct call_response *response, void *data)
{
    struct stream *stream = data;
    struct merger *merger = stream->merger;
    stream->call = NULL;
    stream->is_complete = response->error == NULL || has_no_output(response->status);
    log_follower_begin_again(&stream->follower);
    if (stream->is_complete || response->outcome == CLIENT_CANCELLED) return;
    if (response->status >= 400 && response->status < 500) {
        if (merger->exit_code == EXIT_DONE)
            merger->exit_code =
                command_fail(exit_code_of_problem(response->problem.code, response->status),
                             "%s: %s", stream->name, response->error);
    } else if (!stream->has_warned) {
        fprintf(stderr, "brood: %s: %s; retrying\n", stream->name, response->error);
        stream->has_warned = true;
    }
}

static void stream_open(struct stream *stream)
{
    struct api *api = stream->merger->api;
    g_autofree char *first = stream_path(stream, "&until_end");
    g_autofree char *path = log_follower_path(&stream->follower, first);
    const struct call_request request = {.method = "GET",
                                         .server = endpoints_current(api_endpoints(api)),
                                         .path = path,
                                         .headers = log_follower_headers,
                                         .requires_server = true,
                                         .data = stream,
                                         .on_body = on_body,
                                         .done = on_done};
    stream->call = call_send(api_client(api), &request);
}

/* Opens a stream for each replica that may have more output. Returns how many of them do. */
static unsigned open_streams(struct merger *merger, GHashTable *streams, const cJSON *replicas,
                             uint64_t tail)
{
    unsigned live = 0;
    const cJSON *replica = NULL;
    widen_names(merger, replicas);
    cJSON_ArrayForEach(replica, replicas)
    {
        /* A position is not valid for a later replica of the same name. */
        g_autofree char *key =
            g_strdup_printf("%s %.0f", name_of(replica), json_number(replica, "create_index"));
        struct stream *stream = g_hash_table_lookup(streams, key);
        if (stream == NULL) {
            stream = stream_new(merger, name_of(replica), tail);
            g_hash_table_insert(streams, g_steal_pointer(&key), stream);
        }
        bool ended = json_is(replica, "state", "completed") || json_is(replica, "state", "failed");
        if (stream->call == NULL && !(ended && stream->is_complete)) stream_open(stream);
        live += stream->call != NULL;
    }
    return live;
}

static gboolean is_open(void *key, void *value, void *data)
{
    (void)key;
    (void)data;
    return ((const struct stream *)value)->call != NULL;
}

/* `index` is the newest that any server has had: one that was just started may know less. */
static bool is_removed(struct api *api, const struct resource *service, uint64_t index)
{
    g_autofree char *path = resource_path(service, "?stale");
    g_auto(api_response) response = {0};
    return !api_get(api, path, &response) && response.status == 404 && response.index >= index;
}

/* The streams share the API's loop, so they are served while the list of replicas is awaited. */
int service_logs_follow(struct api *api, const struct resource *service, const char *query,
                        uint64_t tail)
{
    struct merger merger = {.api = api, .query = query};
    g_autoptr(GHashTable) streams =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, stream_free);
    g_autofree char *path = resource_replicas_path(service);
    int64_t contact_ms = monotonic_ms();
    api_learn_servers(api);
    for (uint64_t index = 0; merger.exit_code == EXIT_DONE && !ferror(stdout);) {
        g_auto(api_response) list = {0};
        if (!pages_get(api, path, index, POLL_MS, &list)) {
            if (list.exit_code != EXIT_NO_SERVER ||
                monotonic_ms() - contact_ms > LOG_RESUME_LIMIT_MS)
                return api_fail(&list);
            g_usleep(LOG_RESUME_PAUSE_MS * 1000);
            continue;
        }
        contact_ms = monotonic_ms();
        const cJSON *replicas = pages_items(&list);
        unsigned live = open_streams(&merger, streams, replicas, index == 0 ? tail : LOG_TAIL_ALL);
        index = MAX(MAX(index, list.index), 1);
        fflush(stdout);
        if (live > 0 || g_hash_table_find(streams, is_open, NULL) != NULL) continue;
        bool ended = cJSON_GetArraySize(replicas) > 0;
        if (!ended && !is_removed(api, service, index)) continue;
        fprintf(stderr, "brood: '%s' %s\n", service->name,
                ended ? "has ended: every replica has completed or failed" : "was removed");
        break;
    }
    return merger.exit_code;
}
