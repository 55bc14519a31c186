/* logs.c — a child's output, proxied from its node's agent at the reader's pace.
 *
 * ?follow follows the child from node to node. An agent ends its response when an epoch has ended
 * and all of its output is sent; the server then reads from the next epoch's node, from the first
 * line on. */
#include "http/api/logs.h"
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/log_places.h"
#include "http/http_thread.h"
#include "http/response.h"

#include <string.h>

#define BUFFER_BYTES ((size_t)256 * 1024) /* held here before the agent is made to wait */
#define LINE_BYTES ((size_t)16 * 1024)    /* of one server-sent event; longer lines are split */
#define BLOCK_BYTES 16384
#define CONNECT_MS 2000
#define SILENCE_MS 2000     /* of an agent whose child has moved on, until it is considered lost */
#define RETRY_MS 1000       /* before a broken connection to an agent is retried */
#define KEEP_ALIVE_MS 15000 /* well within the 60 s after which proxies close a silent stream */
#define TAIL_DEFAULT 100
#define TAIL_ALL 1000000000

struct log_stream {
    bool sse, started, over, paused;
    bool broken;      /* the output is incomplete */
    GString *out;     /* to send */
    size_t sent;      /* of `out` */
    GString *line;    /* the beginning of a line whose end has not come; SSE only */
    GString *problem; /* the body of an error response */

    char *node, *path;        /* of the request to the agent */
    uint64_t requested_epoch; /* 0: none was requested */
    bool may_be_empty;        /* the response begins before any output has arrived */
    bool follows;
    bool follows_epochs; /* follows from epoch to epoch */
    bool until_end;      /* … until the child has completed or failed */
    bool timestamps, positions, incarnations;
    const char *keep_alive;  /* what the client ignores between two lines; NULL: nothing */
    uint64_t keep_alive_ms;  /* when it is sent next */
    uint64_t created, epoch; /* the child's create_index, and the requested epoch */
    bool received;           /* output has arrived from this agent */
    bool in_line;            /* … that ended within a line */
    bool lost;               /* its connection broke: it comes back, or the child runs elsewhere */
    uint64_t retry_ms;       /* … and is requested again at this time */
    bool moved;              /* the child has moved on: only the remaining output is read */
    uint64_t heard_ms;       /* when output last arrived */
};

/* ------------------------------------------------------------------ towards the client */

static void append_line(struct log_stream *log)
{
    g_string_append(log->out, "data: ");
    g_string_append_len(log->out, log->line->str, (gssize)log->line->len);
    g_string_append(log->out, "\n\n");
    g_string_truncate(log->line, 0);
}

static void append(struct log_stream *log, const char *bytes, size_t size)
{
    if (log->sent == log->out->len) {
        g_string_truncate(log->out, 0);
        log->sent = 0;
    }
    if (!log->sse) {
        g_string_append_len(log->out, bytes, (gssize)size);
        return;
    }
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] == '\n' || log->line->len >= LINE_BYTES) append_line(log);
        if (bytes[i] != '\n' && bytes[i] != '\r') g_string_append_c(log->line, bytes[i]);
    }
}

static ssize_t read_log(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct log_stream *log = request->data;
    size_t size = MIN(size_max, log->out->len - log->sent);
    (void)position;

    if (request->disconnected) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (size > 0) {
        memcpy(out, log->out->str + log->sent, size);
        log->sent += size;
        if (log->paused && log->out->len - log->sent < BUFFER_BYTES / 2 && request->call != NULL) {
            log->paused = false;
            log->heard_ms = http_thread_now_ms(request->thread); /* we had paused it */
            client_resume(request->call);
        }
        return (ssize_t)size;
    }
    if (log->broken) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (log->over) return MHD_CONTENT_READER_END_OF_STREAM;
    if (request->thread->closing) return MHD_CONTENT_READER_END_WITH_ERROR;
    request_suspend(request);
    return 0;
}

static void follow_child(struct request *request, enum wake_reason reason);

static void start_response(struct request *request, struct log_stream *log)
{
    log->started = true;
    log->keep_alive_ms = http_thread_now_ms(request->thread) + KEEP_ALIVE_MS;
    response_stream(request, log->sse ? "text/event-stream" : "text/plain; charset=utf-8",
                    BLOCK_BYTES, read_log);
    MHD_add_response_header(request->response, "X-Content-Type-Options", "nosniff");
    if (log->follows_epochs) follow_child(request, WAKE_EVENT);
}

/* ------------------------------------------------------------------ from the agent */

static void on_header(struct client_call *call, const char *line, void *data)
{
    struct request *request = data;
    struct log_stream *log = request->data;
    (void)line;
    if (request->call == NULL || client_call_status(call) != MHD_HTTP_OK) return;
    if (log->lost && log->received) { /* the agent is back, and would repeat lines */
        log->broken = true;
        request_resume(request);
    }
    log->lost = false;
    if (!log->started && log->may_be_empty) start_response(request, log);
}

static bool on_body(struct client_call *call, const char *bytes, size_t size, void *data)
{
    struct request *request = data;
    struct log_stream *log = request->data;

    if (request->call == NULL || log->broken) return true;
    if (client_call_status(call) != MHD_HTTP_OK) {
        if (log->problem->len < BUFFER_BYTES)
            g_string_append_len(log->problem, bytes, (gssize)size);
        return true;
    }
    if (!log->started) start_response(request, log);
    if (log->out->len - log->sent > BUFFER_BYTES) {
        log->paused = true;
        return false;
    }
    log->received = true;
    log->in_line = bytes[size - 1] != '\n';
    log->heard_ms = http_thread_now_ms(request->thread);
    append(log, bytes, size);
    request_resume(request);
    return true;
}

/* The agent's response has ended before anything of it was passed on. */
static void respond_without_output(struct request *request, struct log_stream *log,
                                   const struct client_response *response)
{
    if (response->outcome != CLIENT_RESPONDED) {
        response_problem(request, FAULT_UNAVAILABLE, "", "the agent cannot be reached: %s",
                         response->error);
    } else if (response->status != MHD_HTTP_OK && response->status != MHD_HTTP_NOT_FOUND) {
        response_problem(request, FAULT_UNAVAILABLE, "",
                         "the agent responded with status %u: %.200s", response->status,
                         log->problem->str);
    } else if (log->requested_epoch > 0 && (log->follows || !log->may_be_empty)) {
        response_problem(request, FAULT_NOT_FOUND, "/epoch",
                         "node '%s' has no output of epoch %" G_GUINT64_FORMAT " of '%s'",
                         log->node, log->requested_epoch, request->arguments[0]);
    } else { /* it has written nothing, or is about to be started there */
        log->over = !log->follows_epochs;
        start_response(request, log);
    }
}

static bool has_agent(const struct node_record *node)
{
    return node != NULL && node->registration->http != NULL && *node->registration->http != '\0';
}

static void log_done(const struct client_response *response, void *data)
{
    struct request *request = data;
    struct log_stream *log = request->data;

    if (request->call == NULL) return;
    request->call = NULL;
    if (!log->started) {
        respond_without_output(request, log, response);
        return;
    }
    log->lost = response->outcome != CLIENT_RESPONDED;
    if (log->line->len > 0) append_line(log);
    if (log->follows_epochs) {
        log->retry_ms = http_thread_now_ms(request->thread) + RETRY_MS;
        request_resume(request);
        follow_child(request, WAKE_EVENT);
        return;
    }
    log->over = true;
    log->broken = log->lost;
    request_resume(request);
}

bool logs_fetch_from_agent(struct request *request, const char *node_name, const char *path,
                           struct client_request call)
{
    static const char *const headers[] = {"Accept: text/plain", NULL};
    const struct node_record *node =
        state_node(shared_state_read(request->thread->plane->state), node_name);
    g_autofree char *url =
        has_agent(node) ? g_strdup_printf("%s://%s%s", client_scheme(request->thread->client),
                                          node->registration->http, path)
                        : NULL;
    g_autofree char *key = url != NULL ? g_strdup(node->registration->http_key) : NULL;

    shared_state_done(request->thread->plane->state);
    if (url == NULL) return false;
    call.method = "GET";
    call.url = url;
    call.pinned_key = key;
    call.headers = headers;
    call.connect_timeout_ms = CONNECT_MS;
    call.data = request;
    request->call = client_send(request->thread->client, &call);
    return true;
}

/* An agent that was started again may listen elsewhere. False: its node is not known any more. */
static bool request_output(struct request *request, const struct log_stream *log)
{
    struct client_request call = {.on_header = on_header, .on_body = on_body, .done = log_done};
    return logs_fetch_from_agent(request, log->node, log->path, call);
}

/* ------------------------------------------------------------------ from epoch to epoch */

static const char *parameter_stream(const struct request *request)
{
    const char *stream = request_parameter(request, "stream");
    return stream == NULL ? "both" : stream;
}

static bool has_ended(const struct child_record *child)
{
    return child->state == BROOD__CHILD_STATE__COMPLETED ||
           child->state == BROOD__CHILD_STATE__FAILED;
}

/* What comes after the epoch that was requested last. Nodes that are no longer known are skipped.
 */
static enum log_next find_next_epoch(struct request *request, struct log_stream *log)
{
    const char *name = request->arguments[0];
    const struct state *state = shared_state_read(request->thread->plane->state);
    struct log_place next = {.epoch = log->epoch};
    enum log_next outcome;

    do {
        outcome = log_place_next(state, name, log->created, next.epoch, &next);
    } while (outcome == LOG_NEXT_EPOCH && !has_agent(state_node(state, next.node)));
    if (outcome == LOG_NEXT_NONE && log->until_end && request->call == NULL && !log->lost &&
        has_ended(state_child(state, name)))
        outcome = LOG_NEXT_REMOVED;
    if (outcome == LOG_NEXT_EPOCH && request->call == NULL) {
        log->epoch = next.epoch;
        g_free(log->node);
        g_free(log->path);
        log->node = g_strdup(next.node);
        log->path = g_strdup_printf("/v1/children/%s/logs?stream=%s&tail=%d"
                                    "&epoch=%" G_GUINT64_FORMAT "&follow%s%s%s",
                                    name, parameter_stream(request), TAIL_ALL, next.epoch,
                                    log->timestamps ? "&timestamps" : "",
                                    log->positions ? "&positions" : "",
                                    log->incarnations ? "&incarnations" : "");
    }
    request->waiter.after = state_revision(state);
    shared_state_done(request->thread->plane->state);
    return outcome;
}

static void begin_epoch(struct request *request, struct log_stream *log)
{
    if (log->line->len > 0) append_line(log);
    if (log->in_line && !log->sse) append(log, "\n", 1);
    log->received = log->in_line = log->moved = log->paused = false;
    log->lost = !request_output(request, log);
    log->retry_ms = http_thread_now_ms(request->thread) + RETRY_MS;
}

/* The child has moved on, and its former agent has not ended its response yet. Is it lost? */
static bool is_silent(struct log_stream *log, uint64_t now_ms)
{
    if (!log->moved || log->paused) log->heard_ms = now_ms;
    log->moved = true;
    return now_ms >= log->heard_ms + SILENCE_MS;
}

static void keep_alive(struct request *request, struct log_stream *log, uint64_t now_ms)
{
    if (now_ms >= log->keep_alive_ms) {
        log->keep_alive_ms = now_ms + KEEP_ALIVE_MS;
        if (log->sent == log->out->len && (log->sse || !log->in_line)) {
            g_string_assign(log->out, log->keep_alive);
            log->sent = 0;
            request_resume(request);
        }
    }
    request->waiter.deadline_ms = MIN(request->waiter.deadline_ms, log->keep_alive_ms);
}

/* Something has happened to the child, its agent's response has ended, or it is time to check
 * again.
 */
static void follow_child(struct request *request, enum wake_reason reason)
{
    struct log_stream *log = request->data;
    uint64_t now_ms = http_thread_now_ms(request->thread);
    enum log_next outcome = find_next_epoch(request, log);
    (void)reason;

    waiters_remove(request->thread->waiters, &request->waiter);
    request->waiter.deadline_ms = UINT64_MAX;
    if (outcome != LOG_NEXT_NONE && request->call != NULL) {
        if (is_silent(log, now_ms)) {
            request_cancel_call(request);
            outcome = find_next_epoch(request, log);
        } else {
            request->waiter.deadline_ms = log->heard_ms + SILENCE_MS;
        }
    }
    if (request->call == NULL && outcome == LOG_NEXT_REMOVED) {
        log->over = true;
        request_resume(request);
        return;
    }
    if (request->call == NULL && outcome == LOG_NEXT_EPOCH) {
        begin_epoch(request, log);
    } else if (request->call == NULL && log->lost) {
        if (now_ms >= log->retry_ms) {
            request_output(request, log);
            log->retry_ms = now_ms + RETRY_MS;
        }
        request->waiter.deadline_ms = log->retry_ms;
    }
    if (log->keep_alive != NULL) keep_alive(request, log, now_ms);
    request->waiter.interest =
        (struct waiter_interest){WAITER_CHILD, .name = request->arguments[0], .state = -1};
    request_wait(request, follow_child);
}

static void free_log(void *data)
{
    struct log_stream *log = data;
    g_string_free(log->out, TRUE);
    g_string_free(log->line, TRUE);
    g_string_free(log->problem, TRUE);
    g_free(log->node);
    g_free(log->path);
    g_free(log);
}

/* ------------------------------------------------------------------ the request */

struct log_query {
    uint64_t tail, epoch;
    bool follow, until_end, timestamps, positions, incarnations;
    uint64_t from_epoch, from_ms; /* the position to resume at; 0: none */
};

/* "812.1732304929123", as `positions` has it before a line. */
static bool parse_position(const char *text, struct log_query *query, struct fault *fault)
{
    g_auto(GStrv) parts = g_strsplit(text != NULL ? text : "0.0", ".", 2);
    if (g_strv_length(parts) == 2 &&
        g_ascii_string_to_unsigned(parts[0], 10, 0, G_MAXINT64, &query->from_epoch, NULL) &&
        g_ascii_string_to_unsigned(parts[1], 10, 0, G_MAXINT64, &query->from_ms, NULL)) {
        return true;
    }
    return fault_set(fault, FAULT_INVALID, "/from",
                     "query parameter 'from' must be a line's position, such as "
                     "812.1732304929123");
}

/* Validated here, so that the errors do not depend on the agent. */
static bool parse(const struct request *request, struct log_query *query, struct fault *fault)
{
    const char *stream = parameter_stream(request);

    if (strcmp(stream, "stdout") != 0 && strcmp(stream, "stderr") != 0 &&
        strcmp(stream, "both") != 0) {
        return fault_set(fault, FAULT_INVALID, "/stream",
                         "query parameter 'stream' must be 'stdout', 'stderr' or 'both'");
    }
    return target_number(&request->target, "tail", 0, 1000000, &query->tail, fault) &&
           target_number(&request->target, "epoch", 0, UINT64_MAX, &query->epoch, fault) &&
           target_flag(&request->target, "follow", &query->follow, fault) &&
           target_flag(&request->target, "until_end", &query->until_end, fault) &&
           target_flag(&request->target, "timestamps", &query->timestamps, fault) &&
           target_flag(&request->target, "positions", &query->positions, fault) &&
           target_flag(&request->target, "incarnations", &query->incarnations, fault) &&
           parse_position(request_parameter(request, "from"), query, fault);
}

static char *first_path(const struct request *request, const struct log_query *query,
                        const struct log_stream *log)
{
    GString *path = g_string_new(NULL);

    g_string_append_printf(path, "/v1/children/%s/logs?stream=%s&tail=%" G_GUINT64_FORMAT,
                           request->arguments[0], parameter_stream(request),
                           query->from_epoch > 0 ? TAIL_ALL : query->tail);
    if (query->from_epoch > 0) {
        g_string_append_printf(path, "&epoch=%" G_GUINT64_FORMAT "&from_ms=%" G_GUINT64_FORMAT,
                               query->from_epoch, query->from_ms);
    } else if (query->epoch > 0) {
        g_string_append_printf(path, "&epoch=%" G_GUINT64_FORMAT, query->epoch);
    } else { /* leaves out the output of a removed child of the same name */
        g_string_append_printf(path, "&since=%" G_GUINT64_FORMAT, log->created);
        if (query->follow) g_string_append_printf(path, "&until=%" G_GUINT64_FORMAT, log->epoch);
    }
    if (query->follow) g_string_append(path, "&follow");
    if (query->timestamps) g_string_append(path, "&timestamps");
    if (query->positions) g_string_append(path, "&positions");
    if (query->incarnations) g_string_append(path, "&incarnations");
    return g_string_free(path, FALSE);
}

/* Requests the output from the agent that has it. */
static void request_first_output(struct request *request, const struct log_query *query,
                                 struct log_stream *log)
{
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    const struct child_record *child = state_child(state, name);
    /* ?from may point into the output of an earlier child of the same name. */
    bool known =
        child != NULL && (query->from_epoch == 0 || query->from_epoch > child->create_index);
    /* So may ?epoch, and that child may have been in another scope. */
    if (known && query->epoch > 0 && query->epoch <= child->create_index)
        known = token_allows(request->caller.rules, BROOD__RULE__RIGHT__READ,
                             &(struct subject){.name = name});
    known = known && request->caller.denial == NULL;
    uint64_t epoch = query->from_epoch > 0 ? query->from_epoch : query->epoch;
    const char *node_name = known ? log_place_of(state, child, epoch) : NULL;

    if (node_name != NULL && has_agent(state_node(state, node_name))) {
        bool started = child->incarnation > 0 || child->node == NULL;
        log->created = child->create_index;
        log->epoch = started ? child->epoch : child->epoch - 1;
        if (query->from_epoch > 0) log->epoch = query->from_epoch;
        /* For a past epoch, no output means that the node does not know it. */
        log->may_be_empty = query->epoch == 0 || (query->epoch == child->epoch &&
                                                  (!query->follow || child->node != NULL));
        log->node = g_strdup(node_name);
        log->path = first_path(request, query, log);
    }
    request_read_unlock(request);
    if (log->path != NULL && request_output(request, log)) return;
    if (!known) {
        children_respond_not_found(request, name);
    } else {
        response_problem(request, FAULT_CONFLICT, "",
                         "'%s' has no output: it has not run on any known node", name);
    }
}

void logs_get(struct request *request)
{
    const char *accept = request_header(request, MHD_HTTP_HEADER_ACCEPT);
    struct fault fault = {.code = FAULT_NONE};
    struct log_query query = {.tail = TAIL_DEFAULT};

    if (!parse(request, &query, &fault)) {
        response_fault(request, &fault);
        return;
    }
    struct log_stream *log = g_new0(struct log_stream, 1);
    log->sse = accept != NULL && strstr(accept, "text/event-stream") != NULL;
    log->out = g_string_new(NULL);
    log->line = g_string_new(NULL);
    log->problem = g_string_new(NULL);
    log->requested_epoch = query.epoch;
    log->follows = query.follow;
    log->follows_epochs = query.follow && query.epoch == 0;
    log->until_end = query.until_end;
    log->timestamps = query.timestamps;
    log->positions = query.positions;
    log->incarnations = query.incarnations;
    if (log->sse) log->keep_alive = ": still here\n\n";
    else if ((query.positions || query.incarnations) &&
             request_header(request, "X-Brood-Keep-Alive") != NULL)
        log->keep_alive = "\n"; /* every line of output has a prefix */
    request_set_data(request, log, free_log);
    request->waited = request->endless = true;
    request_first_output(request, &query, log);
}
