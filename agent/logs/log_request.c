#include "agent/logs/log_request.h"
#include <string.h>

#define BLOCK_BYTES (32u * 1024)
#define NUMBER_MAX UINT64_C(999999999999999999)
#define TAIL_DEFAULT 100u
#define READING_MAX 2u /* of libuv's four threads; the rest are for work without disk I/O */

struct log_request {
    uv_loop_t *loop;
    uv_work_t work;
    struct MHD_Connection *connection;
    struct logs *logs;
    struct logs_watch *watch; /* NULL: it does not follow */
    struct log_reader *reader;
    struct log_request_hooks hooks;
    char *name;
    uint64_t until; /* it follows up to the end of this epoch; 0: forever */
    uint64_t tail;
    bool busy;    /* a thread has the reader */
    bool begun;   /* the files have been looked for … */
    bool found;   /* … and there were some */
    bool stale;   /* more was written since the last read */
    bool is_last; /* nothing more will be written, so this read is the last */
    bool is_rest; /* all output was in the files before that read */
    bool quiet;   /* nothing was written since the last check */
    bool suspended;
    bool ending; /* no more waiting */
    bool closed;
};

/* Requests that wait for a pool thread. */
static struct {
    GQueue waiting; /* struct log_request */
    unsigned reading;
} turns;

static const char *argument(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, name);
}

/* `name`, `name=…`, but not `name=false` nor `name=0`. */
static bool flag(struct MHD_Connection *connection, const char *name)
{
    const char *value = NULL;
    size_t size = 0;
    return MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, name, strlen(name),
                                         &value, &size) == MHD_YES &&
           (value == NULL || (strcmp(value, "false") != 0 && strcmp(value, "0") != 0));
}

bool log_request_parse(struct MHD_Connection *connection, struct log_request_query *query,
                       const char **fault, const char **field)
{
    const char *stream = argument(connection, "stream");
    struct log_filter *filter = &query->options.filter;
    bool both = stream == NULL || strcmp(stream, "both") == 0;
    *query = (struct log_request_query){.tail = TAIL_DEFAULT};
    filter->standard_output = both || strcmp(stream, "stdout") == 0;
    filter->standard_error = both || strcmp(stream, "stderr") == 0;
    const struct {
        const char *field;
        uint64_t *value;
    } numbers[] = {{"/tail", &query->tail},
                   {"/epoch", &filter->epoch},
                   {"/incarnation", &filter->incarnation},
                   {"/since", &filter->since},
                   {"/until", &filter->until},
                   {"/from_ms", &query->options.from_ms}};
    *fault = "must be a non-negative integer";
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++) {
        *field = numbers[i].field;
        const char *text = argument(connection, *field + 1);
        if (text != NULL &&
            !g_ascii_string_to_unsigned(text, 10, 0, NUMBER_MAX, numbers[i].value, NULL))
            return false;
    }
    *fault = "must be stdout, stderr or both";
    *field = "/stream";
    if (!filter->standard_output && !filter->standard_error) return false;
    query->options.follow = flag(connection, "follow");
    query->options.timestamps = flag(connection, "timestamps");
    query->options.positions = flag(connection, "positions");
    query->options.incarnations = flag(connection, "incarnations");
    return true;
}

static void resume(struct log_request *request)
{
    if (!request->suspended) return;
    request->suspended = false;
    MHD_resume_connection(request->connection);
    request->hooks.wake(request->hooks.data);
}

static void on_changed(void *data)
{
    struct log_request *request = data;
    request->stale = true;
    request->quiet = false;
    if (!request->busy) resume(request);
}

static void request_free(struct log_request *request)
{
    log_reader_free(request->reader);
    g_free(request->name);
    g_free(request);
}

/* The response must include what the agent has read from the child by now. */
static void read_in_thread(uv_work_t *work)
{
    struct log_request *request = work->data;
    if (!request->begun || request->is_last)
        request->is_rest = logs_settle(request->logs, request->name);
    if (!request->begun) request->found = log_reader_open(request->reader, request->tail);
    request->begun = true;
    log_reader_fill(request->reader);
}

static void start_waiting_reads(void);

static void after_reading(uv_work_t *work, int status)
{
    struct log_request *request = work->data;
    (void)status;
    turns.reading -= 1;
    start_waiting_reads();
    request->busy = false;
    if (request->closed) request_free(request);
    else resume(request);
}

static void start_waiting_reads(void)
{
    while (turns.reading < READING_MAX && !g_queue_is_empty(&turns.waiting)) {
        struct log_request *request = g_queue_pop_head(&turns.waiting);
        turns.reading += 1;
        uv_queue_work(request->loop, &request->work, read_in_thread, after_reading);
    }
}

/* Queues a read. Until it completes, the pool thread owns the reader and the connection is
 * suspended. */
static bool read_on(struct log_request *request)
{
    if (request->ending) return false;
    request->busy = true;
    request->stale = false;
    request->suspended = true;
    MHD_suspend_connection(request->connection);
    g_queue_push_tail(&turns.waiting, request);
    start_waiting_reads();
    return true;
}

struct log_request *log_request_open(uv_loop_t *loop, struct MHD_Connection *connection,
                                     struct logs *logs, const char *name,
                                     const struct log_request_query *query,
                                     const struct log_request_hooks *hooks)
{
    g_autofree char *directory = logs_child_directory(logs, name);
    const struct log_filter *filter = &query->options.filter;
    struct log_request *request = g_new0(struct log_request, 1);
    request->work.data = request;
    request->connection = connection;
    request->logs = logs;
    request->reader = log_reader_new(directory, &query->options);
    request->tail = query->tail;
    request->hooks = *hooks;
    request->name = g_strdup(name);
    request->until = filter->epoch != 0 ? filter->epoch : filter->until;
    if (query->options.follow) request->watch = logs_watch(logs, name, on_changed, request);
    request->loop = loop;
    read_on(request);
    return request;
}

bool log_request_is_ready(const struct log_request *request)
{
    return !request->busy;
}

bool log_request_has_found(const struct log_request *request)
{
    return request->found;
}

static bool is_over(const struct log_request *request)
{
    return request->until != 0 &&
           request->hooks.is_over(request->name, request->until, request->hooks.data);
}

static ssize_t read_more(void *data, uint64_t position, char *buffer, size_t size)
{
    struct log_request *request = data;
    (void)position;
    if (request->busy) return MHD_CONTENT_READER_END_WITH_ERROR; /* the request is being ended */
    size_t copied = log_reader_copy(request->reader, buffer, size);
    if (copied > 0) return (ssize_t)copied;
    bool follows = request->watch != NULL, is_over_now = follows && is_over(request);
    bool has_all = !follows || (request->is_last && request->is_rest);
    if (!log_reader_is_at_end(request->reader) || request->stale || (is_over_now && !has_all)) {
        request->is_last = is_over_now;
        return read_on(request) ? 0 : MHD_CONTENT_READER_END_WITH_ERROR;
    }
    if (has_all) {
        return log_reader_show_open_lines(request->reader)
                   ? (ssize_t)log_reader_copy(request->reader, buffer, size)
                   : MHD_CONTENT_READER_END_OF_STREAM;
    }
    if (request->ending) return MHD_CONTENT_READER_END_WITH_ERROR;
    request->suspended = true;
    MHD_suspend_connection(request->connection);
    return 0;
}

enum MHD_Result log_request_respond(struct log_request *request)
{
    struct MHD_Response *response =
        MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, BLOCK_BYTES, read_more, request, NULL);
    if (response == NULL) return MHD_NO;
    MHD_add_response_header(response, "Content-Type", "text/plain; charset=utf-8");
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    enum MHD_Result result = MHD_queue_response(request->connection, MHD_HTTP_OK, response);
    MHD_destroy_response(response);
    return result;
}

void log_request_tick(struct log_request *request)
{
    if (!request->suspended || request->busy) return;
    /* Show a prompt, which has no newline, once the child is quiet. */
    bool has_text = false;
    if (request->quiet) has_text = log_reader_show_open_lines(request->reader);
    request->quiet = true;
    if (has_text || is_over(request)) resume(request);
}

void log_request_disconnected(struct log_request *request)
{
    if (request->suspended && !request->busy) log_request_end(request);
}

void log_request_end(struct log_request *request)
{
    request->ending = true;
    log_reader_stop(request->reader);
    resume(request);
}

void log_request_close(struct log_request *request)
{
    logs_unwatch(request->watch);
    request->watch = NULL;
    request->closed = true;
    log_reader_stop(request->reader);
    if (request->busy) {
        bool was_waiting = g_queue_remove(&turns.waiting, request);
        if (!was_waiting) return; /* it is freed when the read in progress ends */
    }
    request_free(request);
}
