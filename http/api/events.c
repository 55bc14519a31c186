/* events.c — the event history as a resumable stream: server-sent events, or one JSON document per
 * line.
 *
 * Each client reads from the event ring at its own pace, and is disconnected if its next event has
 * left the ring. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/name_filter.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/list.h"
#include "http/handling/reading.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/keys.h"

#include <string.h>

#define HEARTBEAT_MS 15000
#define EVENTS_AT_ONCE 256
#define BLOCK_BYTES 16384
/* With more streams than this, each waits a moment before it sends. One write then carries a
 * child's creation, placement and start, and its agent does not wait behind all the event streams.
 */
#define STREAMS_AT_ONCE 16
#define GATHER_MS 20

struct stream {
    struct http_thread *thread;
    bool sse, follow, over;
    bool incomplete; /* events left the ring before they were sent */
    bool resumes;    /* the client has given `index`, or the stream has begun */
    unsigned topics;
    const char *name;
    uint64_t since_ms; /* earlier events are left out */
    uint64_t index;    /* everything up to it has been collected */
    GPtrArray *events; /* collected; rendered only as fast as the client reads */
    guint rendered;    /* of `events` */
    GString *out;
    size_t sent; /* of `out` */
};

/* ------------------------------------------------------------------ filling */

static bool is_wanted(const struct request *request, const struct state *state,
                      const struct event *event)
{
    const struct stream *stream = request->data;
    struct waiter_interest interest = {WAITER_EVENTS, .name = stream->name,
                                       .topics = stream->topics};
    return event->at_ms >= stream->since_ms && waiter_interest_matches(&interest, event, NULL) &&
           selection_has_event(request->about, state, event) &&
           access_event(state, request->caller.rules, event);
}

/* Appends references to the next events that are requested, whole commands at a time. Returns false
 * if some left the ring before they were read. */
static bool collect_events(struct request *request, struct stream *stream, GPtrArray *events)
{
    const struct state *state = request_read_lock_again(request);
    const struct events *ring = state_events(state);
    bool whole = request->caller.denial == NULL && events_reach_back_to(ring, stream->index);
    uint64_t end = events_end_position(ring);

    const char *name = request->about != NULL ? request->about->name : stream->name;
    /* Not with `follow`: a client could not resume after an event that has left the ring. */
    if (name != NULL && !stream->resumes && !stream->follow) {
        g_autoptr(GPtrArray) own = state_child_events(state, name);
        EACH_POINTER (const struct event, event, own)
            if (event->index <= stream->index && is_wanted(request, state, event))
                g_ptr_array_add(events, event_ref(event));
    }
    stream->resumes = true;
    for (uint64_t position = events_after(ring, stream->index); whole && position < end;
         position++) {
        const struct event *event = events_at(ring, position);
        if (events->len >= EVENTS_AT_ONCE && event->index != stream->index) break;
        stream->index = event->index;
        if (is_wanted(request, state, event)) g_ptr_array_add(events, event_ref(event));
    }
    request_read_unlock(request);
    return whole;
}

/* Only the last event of a command carries its index as the id, so that whoever resumes there has
 * seen all of the command. */
static void append_event(struct stream *stream, const struct event *event, bool last_of_index)
{
    g_autofree char *text = render_event(event);

    if (stream->sse) {
        if (last_of_index)
            g_string_append_printf(stream->out, "id: %" G_GUINT64_FORMAT "\n", event->index);
        g_string_append(stream->out, "data: ");
    }
    g_string_append(stream->out, text);
    g_string_append(stream->out, stream->sse ? "\n\n" : "\n");
}

static void fill(struct request *request, struct stream *stream)
{
    GPtrArray *events = stream->events;
    g_string_truncate(stream->out, 0);
    stream->sent = 0;
    if (events->len == 0 && !collect_events(request, stream, events)) { /* too slow */
        if (stream->sse) g_string_append(stream->out, ": too slow, events were missed\n\n");
        stream->over = stream->incomplete = true;
        return;
    }
    if (events->len == 0 && !stream->follow) stream->over = true;
    while (stream->rendered < events->len && stream->out->len < BLOCK_BYTES / 2) {
        const struct event *event = events->pdata[stream->rendered];
        stream->rendered += 1;
        bool is_last = stream->rendered == events->len;
        const struct event *next = is_last ? NULL : events->pdata[stream->rendered];
        append_event(stream, event, next == NULL || next->index != event->index);
    }
    if (stream->rendered == events->len) {
        g_ptr_array_set_size(events, 0);
        stream->rendered = 0;
    }
    request_hold_response(request, stream->out->len + events->len * sizeof(void *));
}

static void stream_woken(struct request *request, enum wake_reason reason)
{
    struct stream *stream = request->data;
    if (reason == WAKE_TIME && stream->sse) g_string_append(stream->out, ": still here\n\n");
    if (reason == WAKE_EVENT && stream->thread->event_streams > STREAMS_AT_ONCE)
        request_pause(request, GATHER_MS, request_resume);
    else request_resume(request);
}

static void wait_for_events(struct request *request, struct stream *stream)
{
    request->wait.waiter.interest =
        (struct waiter_interest){WAITER_EVENTS, .name = stream->name, .topics = stream->topics};
    request->wait.waiter.after = stream->index;
    /* Wakes even without a match, to move past other events before they leave the ring. */
    request->wait.waiter.deadline_ms = http_thread_now_ms(request->thread) + HEARTBEAT_MS;
    request_wait(request, stream_woken);
    request_suspend(request);
}

static ssize_t read_stream(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct stream *stream = request->data;
    (void)position;

    if (request->disconnected) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (stream->sent == stream->out->len && !stream->over) fill(request, stream);
    if (request->caller.denial != NULL) return MHD_CONTENT_READER_END_WITH_ERROR;
    size_t size = MIN(size_max, stream->out->len - stream->sent);
    if (size > 0) {
        memcpy(out, stream->out->str + stream->sent, size);
        stream->sent += size;
        return (ssize_t)size;
    }
    /* With `follow`, the client learns of the gap when it resumes. Without, it would not. */
    if (!stream->follow && stream->incomplete) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (stream->over || request->thread->closing) return MHD_CONTENT_READER_END_OF_STREAM;
    wait_for_events(request, stream);
    return 0;
}

/* ------------------------------------------------------------------ the request */

static bool parse_topics(const char *text, unsigned *topics, struct fault *fault)
{

    if (text == NULL || *text == '\0') {
        *topics = ~0u;
        return true;
    }
    g_auto(GStrv) words = g_strsplit(text, ",", -1);
    for (char **word = words; *word != NULL; word++) {
        int topic = json_enum_value(&brood__event__topic__descriptor, *word);
        if (topic < 0) {
            return fault_set(fault, FAULT_INVALID, "/topic",
                             "query parameter 'topic' accepts child, service, node, cluster, "
                             "application, rollout, name, token and blob, not '%s'",
                             *word);
        }
        *topics |= 1u << topic;
    }
    return true;
}

static bool parse(struct request *request, struct stream *stream, struct fault *fault)
{
    const char *accept = request_header(request, MHD_HTTP_HEADER_ACCEPT);
    const char *last = request_header(request, "Last-Event-ID");

    stream->sse = accept != NULL && strstr(accept, "text/event-stream") != NULL;
    stream->follow = true;
    stream->name = request_parameter(request, "name");
    stream->resumes = request_parameter(request, "after") != NULL;
    if (!target_number(&request->target, "after", 0, UINT64_MAX, &stream->index, fault))
        return false;
    if (!target_flag(&request->target, "follow", &stream->follow, fault)) return false;
    if (!parse_topics(request_parameter(request, "topic"), &stream->topics, fault)) return false;
    if (last != NULL && *last != '\0') { /* a browser that reconnects */
        if (!g_ascii_string_to_unsigned(last, 10, 0, UINT64_MAX, &stream->index, NULL))
            return fault_set(fault, FAULT_INVALID, "", "Last-Event-ID must be an event's index");
        stream->resumes = true;
    }
    return true;
}

static void free_stream(void *data)
{
    struct stream *stream = data;
    stream->thread->event_streams -= 1;
    g_ptr_array_unref(stream->events);
    g_string_free(stream->out, TRUE);
    g_free(stream);
}

static void respond_stream(struct request *request, const struct stream *filter)
{
    struct stream *stream = g_memdup2(filter, sizeof *filter);

    stream->thread = request->thread;
    stream->thread->event_streams += 1;
    stream->events = g_ptr_array_new_with_free_func((GDestroyNotify)event_unref);
    stream->out = g_string_sized_new(1024);
    if (stream->sse) g_string_append(stream->out, "retry: 1000\n\n");
    request_set_data(request, stream, free_stream);
    response_stream(request, stream->sse ? "text/event-stream" : "application/x-ndjson",
                    BLOCK_BYTES, read_stream);
}

/* Called once the cluster is known to have reached `after`. */
static void open_stream(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    struct stream stream = {.topics = 0};

    parse(request, &stream, &fault); /* events_get has validated it */
    if (!request_time(request, "since_time", &stream.since_ms)) return;
    if (!name_filter_read(request, ABOUT_HISTORY)) return;
    const struct events *ring = state_events(request_read_lock(request));
    uint64_t oldest = events_oldest_index(ring);
    if (stream.resumes && !events_reach_back_to(ring, stream.index)) {
        fault_set(
            &fault, FAULT_GONE, "/after",
            "the requested events are no longer kept; only events after index %" G_GUINT64_FORMAT
            " are available",
            oldest);
    }
    request_read_unlock(request);
    if (fault.code != FAULT_NONE) {
        g_autofree char *number = g_strdup_printf("%" G_GUINT64_FORMAT, oldest);
        Brood__Problem problem = problem_from_fault(&fault);
        problem.oldest_index = JSON_VALUE(number, strlen(number));
        response_problem_document(request, problem);
        return;
    }
    if (!stream.resumes) stream.index = oldest;
    respond_stream(request, &stream);
}

void events_get(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    struct stream stream = {.topics = 0};

    if (!parse(request, &stream, &fault)) response_fault(request, &fault);
    else if (!reading_refuses_lost(request, stream.index, "/after"))
        reading_check_index(request, stream.index, "/after", open_stream);
}

/* ------------------------------------------------------------------ a child's own */

void children_events(struct request *request)
{
    const char *name = request->arguments[0];
    g_autoptr(GPtrArray) events = g_ptr_array_new_with_free_func((GDestroyNotify)event_unref);
    uint64_t after = 0, limit = LIMIT_LIST_DEFAULT;

    if (!request_number(request, "after", 0, UINT64_MAX, &after)) return;
    if (!request_number(request, "limit", 1, LIMIT_LIST_MAX, &limit)) return;
    if (reading_refuses_lost(request, after, "/after")) return;
    const struct state *state = request_read_lock(request);
    bool known = state_child(state, name) != NULL || state_sleeper(state, name) != NULL;
    g_autoptr(GPtrArray) all = state_child_events(state, name);
    for (guint end = all->len; end > 0 && events->len < limit; end--) {
        const struct event *event = all->pdata[end - 1];
        if (event->index > after && access_event(state, request->caller.rules, event))
            g_ptr_array_add(events, event_ref(event));
    }
    request_read_unlock(request);
    if (!known && events->len == 0) {
        children_respond_not_found(request, name);
        return;
    }
    struct list list;
    list_init(&list, request);
    for (guint i = events->len; i > 0; i--)
        list_add(&list, NULL, render_event(events->pdata[i - 1]));
    list_respond(&list);
}
