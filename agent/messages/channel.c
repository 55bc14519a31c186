#include "agent/messages/channel.h"
#include "lib/base/clock.h"
#include "lib/base/compare.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/handles.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/sockios.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define READ_BYTES (64u * 1024) /* from one child in one turn of the loop */
#define WRITE_LINES 64          /* in one system call */
#define ERROR_LINE_READS 8      /* of a process that has ended */
#define IDS_PER_MS_BITS 12 /* ids start from the clock, so they never repeat an earlier agent's */

#define OWN_CALLS_MAX 32 /* in progress from one child */
#define RESULTS_MAX 1024 /* lines queued for a child, beyond which its calls get no result */

struct channels {
    uv_loop_t *loop;
    GHashTable *connections; /* name → struct connection */
    GHashTable *cut_off;     /* name → the `cut_off` of a connection that has been closed */
    GHashTable *paused;      /* set of struct connection */
    GSequence *due;          /* all struct channel_call, by due_ms */
    struct deadline timer;
    GQueue unflushed; /* struct connection: lines were queued in this turn of the loop */
    uv_idle_t flush;
    channel_relay relay;
    void *relay_data;
    struct channel_observer observer;
    uint64_t last_id; /* even */
    enum channel_gate (*gate_of)(const char *name, void *data);
    void *gate_data;
    size_t waiting_bytes;
    bool holding; /* see channels_hold */
};

struct connection {
    uv_poll_t poll;
    struct channels *channels;
    char *name;
    uint64_t epoch;
    uint32_t incarnation;
    int fd;
    int original_fd; /* after a redirection: the socket that has the mark; otherwise -1 */
    enum channel_mark mark, stored_mark; /* as set, and as in the socket */
    bool closing;
    unsigned own_calls;    /* made by the child, and in progress */
    unsigned cut_off;      /* see channels_take_cut_off */
    const char *last_type; /* of the last line that was queued */
    bool warned;
    bool is_suspended;      /* see channel_suspend_reading */
    int events;             /* that `poll` watches */
    bool blocked;           /* the socket is full */
    bool has_queued_result; /* since `outgoing` was last empty */
    uint64_t written_bytes;
    uint64_t unread_bytes; /* at least so many of the last ones will never be read */
    GQueue outgoing;       /* struct outgoing */
    size_t waiting_bytes;
    GQueue calls; /* struct channel_call, in the order of their ids */
    struct channel_reader reader;
    uint64_t window_ms; /* start of the rate window; a pause lasts until its end */
    size_t window_bytes;
    uint64_t active_ms; /* see channel_used_ms */
};

/* A line that waits for the socket. */
struct outgoing {
    GBytes *line;
    size_t written;
    struct channel_call *call; /* NULL: nobody waits for it */
};

/* What the sender of a line is waiting for. */
enum awaited { AWAITS_WRITE, AWAITS_RESPONSE, AWAITS_NOTHING };

struct channel_call {
    struct connection *connection;
    GSequenceIter *due;
    uint64_t due_ms; /* UINT64_MAX: never */
    enum awaited awaited;
    struct outgoing *outgoing; /* NULL: written */
    uint64_t id;               /* 0: it has no response */
    uint64_t end_offset;       /* `written_bytes` after its line was written */
    const char *const *responses;
    bool is_handoff;
    bool has_caller; /* someone waits for its reply, so a stop can cut it off */
    enum channel_sender sender;
    bool is_late;     /* it has passed GATE_FINISHING */
    bool is_answered; /* by the line that is being handled */
    channel_done done;
    void *data;
};

/* ---------------------------------------------------------------- calls */

static void outgoing_drop(struct connection *connection, struct outgoing *outgoing)
{
    size_t size = g_bytes_get_size(outgoing->line);
    connection->waiting_bytes -= size;
    connection->channels->waiting_bytes -= size;
    g_queue_remove(&connection->outgoing, outgoing);
    g_bytes_unref(outgoing->line);
    g_free(outgoing);
}

static gint compare_due(gconstpointer a, gconstpointer b, gpointer data)
{
    const struct channel_call *first = a, *second = b;
    (void)data;
    return compare_unsigned(first->due_ms, second->due_ms);
}

/* A line that is partly written is still written to its end. So is an idempotent call, because a
 * repeat waits for its reply. */
static bool can_withdraw(const struct channel_call *call)
{
    return call->outgoing != NULL && call->outgoing->written == 0 &&
           !channel_id_is_idempotent(call->id);
}

static void call_free(struct channel_call *call)
{
    struct connection *connection = call->connection;
    connection->active_ms = clock_boot_ms();
    g_sequence_remove(call->due);
    g_queue_remove(&connection->calls, call);
    if (can_withdraw(call)) outgoing_drop(connection, call->outgoing);
    else if (call->outgoing != NULL) call->outgoing->call = NULL;
    g_free(call);
}

void channel_cancel(struct channel_call *call)
{
    bool starts_handler = call->id != 0 && call->responses == NULL && !can_withdraw(call);
    if (!starts_handler) {
        call_free(call);
        return;
    }
    call->awaited = AWAITS_NOTHING;
    call->has_caller = false;
    call->done = NULL;
    call->due_ms = UINT64_MAX;
    g_sequence_sort_changed(call->due, compare_due, NULL);
}

static enum channel_gate gate_of(const struct connection *connection)
{
    const struct channels *channels = connection->channels;
    if (channels->gate_of == NULL) return GATE_OPEN;
    return channels->gate_of(connection->name, channels->gate_data);
}

/* Ends the wait of the sender, though the child may still owe a reply. */
static void call_release(struct channel_call *call, enum channel_outcome outcome)
{
    if (call->has_caller && gate_of(call->connection) != GATE_OPEN) call->connection->cut_off++;
    channel_done done = call->done;
    void *data = call->data;
    channel_cancel(call);
    if (done != NULL) done(outcome, NULL, data);
}

/* The child has responded, or never will. */
static void call_finish(struct channel_call *call, enum channel_outcome outcome,
                        const struct channel_line *line)
{
    if (call->has_caller && outcome == CHANNEL_ENDED) call->connection->cut_off++;
    channel_done done = call->done;
    void *data = call->data;
    call_free(call);
    if (done != NULL) done(outcome, line, data);
}

uint64_t channel_call_id(const struct channel_call *call)
{
    return call->id;
}

/* ---------------------------------------------------------------- the timer */

static void wake_again(struct channels *channels)
{
    uint64_t due_ms = UINT64_MAX;
    GSequenceIter *first = g_sequence_get_begin_iter(channels->due);
    if (!g_sequence_iter_is_end(first))
        due_ms = ((struct channel_call *)g_sequence_get(first))->due_ms;
    EACH_HASH_KEY (const struct connection, connection, channels->paused)
        due_ms = MIN(due_ms, connection->window_ms + CHANNEL_READ_MS);
    if (due_ms < channels->timer.due_ms)
        deadline_set(&channels->timer, due_ms); /* early is harmless */
}

static void watch(struct connection *connection);

static void resume_paused(struct channels *channels, uint64_t now_ms)
{
    g_autoptr(GList) paused = g_hash_table_get_keys(channels->paused);
    EACH_LINKED (struct connection, connection, paused) {
        if (connection->window_ms + CHANNEL_READ_MS > now_ms) continue;
        connection->window_bytes = 0;
        g_hash_table_remove(channels->paused, connection);
        watch(connection);
    }
}

static void on_timer(void *data)
{
    struct channels *channels = data;
    uint64_t now_ms = clock_boot_ms();
    for (;;) {
        GSequenceIter *first = g_sequence_get_begin_iter(channels->due);
        if (g_sequence_iter_is_end(first)) break;
        struct channel_call *call = g_sequence_get(first);
        if (call->due_ms > now_ms) break;
        call_release(call, CHANNEL_TIMEOUT);
    }
    resume_paused(channels, now_ms);
    wake_again(channels);
}

/* ---------------------------------------------------------------- the end of a connection */

static void channels_free(void *data)
{
    struct channels *channels = data;
    g_hash_table_destroy(channels->connections);
    g_hash_table_destroy(channels->paused);
    g_hash_table_destroy(channels->cut_off);
    g_sequence_free(channels->due);
    g_free(channels);
}

static void on_connection_closed(uv_handle_t *handle)
{
    struct connection *connection = handle->data;
    close(connection->fd);
    if (connection->original_fd >= 0) close(connection->original_fd);
    channel_reader_close(&connection->reader);
    g_free(connection->name);
    g_free(connection);
}

static void connection_close(struct connection *connection)
{
    struct channels *channels = connection->channels;
    if (connection->closing) return;
    connection->closing = true;
    uv_poll_stop(&connection->poll);
    g_hash_table_remove(channels->paused, connection);
    g_hash_table_remove(channels->connections, connection->name);
    g_queue_remove_all(&channels->unflushed, connection);
    while (!g_queue_is_empty(&connection->calls)) {
        struct channel_call *call = g_queue_peek_head(&connection->calls);
        bool unread = call->outgoing != NULL
                          ? call->outgoing->written == 0 || connection->unread_bytes > 0
                          : connection->written_bytes - call->end_offset < connection->unread_bytes;
        call_finish(call, unread ? CHANNEL_CLOSED : CHANNEL_ENDED, NULL);
    }
    while (!g_queue_is_empty(&connection->outgoing))
        outgoing_drop(connection, g_queue_peek_head(&connection->outgoing));
    if (connection->cut_off > 0)
        g_hash_table_insert(channels->cut_off, g_strdup(connection->name),
                            GUINT_TO_POINTER(connection->cut_off));
    uv_close((uv_handle_t *)&connection->poll, on_connection_closed);
}

/* ---------------------------------------------------------------- the mark */

/* The priority has no effect on a Unix socket, and changing it needs neither privileges nor a disk.
 */
static void store_mark(struct connection *connection)
{
    const GString *rest = connection->reader.rest;
    bool has_partial_state = channel_text_mentions_state(rest->str, rest->len, true);
    /* The next agent could not repeat it, and the process would wait forever. */
    bool owes_result = connection->blocked && connection->has_queued_result;
    enum channel_mark mark = has_partial_state || owes_result ? MARK_DIRTY : connection->mark;
    if (mark == connection->stored_mark) return;
    int fd = connection->original_fd >= 0 ? connection->original_fd : connection->fd;
    if (setsockopt(fd, SOL_SOCKET, SO_PRIORITY, &(int){(int)mark}, sizeof(int)) != 0)
        g_warning("cannot mark the channel name=%s: %s", connection->name, g_strerror(errno));
    connection->stored_mark = mark;
}

static enum channel_mark load_mark(int fd)
{
    int value = 0;
    if (getsockopt(fd, SOL_SOCKET, SO_PRIORITY, &value, &(socklen_t){sizeof value}) != 0)
        return MARK_DIRTY;
    return value >= MARK_NEW && value <= MARK_IN_CALL ? (enum channel_mark)value : MARK_DIRTY;
}

void channel_set_mark(struct channels *channels, const char *name, uint64_t epoch,
                      enum channel_mark mark)
{
    struct connection *connection = g_hash_table_lookup(channels->connections, name);
    if (connection == NULL || connection->epoch != epoch || connection->mark == mark) return;
    connection->mark = mark;
    store_mark(connection);
}

/* ---------------------------------------------------------------- reading */

static bool is_response(const struct channel_call *call, const struct channel_line *line)
{
    if (call->id == 0 || call->outgoing != NULL) return false; /* not sent yet */
    if (line->id == call->id && strcmp(line->type, "reply") == 0) return true;
    if (call->responses == NULL) return false;
    return (line->id == 0 || line->id == call->id) && g_strv_contains(call->responses, line->type);
}

static void warn_once(struct connection *connection, const char *what)
{
    if (connection->warned) return; /* once per process, or it could flood the log */
    connection->warned = true;
    g_warning("channel name=%s epoch=%" PRIu64 ": line skipped: %s", connection->name,
              connection->epoch, what);
}

static struct channel_origin origin_of(const struct connection *connection, uint64_t id)
{
    struct channel_origin origin = {
        .epoch = connection->epoch, .id = id, .incarnation = connection->incarnation};
    g_strlcpy(origin.name, connection->name, sizeof origin.name);
    return origin;
}

static void relay_call(struct connection *connection, const struct channel_line *line)
{
    if (line->id == 0 || connection->outgoing.length >= RESULTS_MAX) {
        warn_once(connection, "a call has no id, or the child does not read its results");
        return;
    }
    struct channel_origin origin = origin_of(connection, line->id);
    connection->own_calls++;
    bool busy = connection->own_calls > OWN_CALLS_MAX ||
                connection->waiting_bytes > 2 * CHANNEL_QUEUE_BYTES;
    connection->channels->relay(&origin, line, busy, connection->channels->relay_data);
}

static struct channel_call *find_answered(const struct connection *connection,
                                          const struct channel_line *line, bool is_answered)
{
    EACH_LINKED (struct channel_call, call, connection->calls.head)
        if (call->is_answered == is_answered && is_response(call, line)) return call;
    return NULL;
}

/* Whether a client or a child is still waiting for the reply to that line. */
static bool is_awaited_by_caller(const struct connection *connection, uint64_t id)
{
    EACH_LINKED (const struct channel_call, call, connection->calls.head)
        if (call->id == id) return call->has_caller && call->sender != SENDER_AGENT;
    return false;
}

static enum line_role role_of(const struct channel_line *line, const struct channel_call *answered)
{
    if (answered != NULL && answered->responses == NULL)
        return answered->awaited == AWAITS_NOTHING ? LINE_LATE_REPLY : LINE_REPLY;
    if (answered != NULL)
        return answered->is_handoff && strcmp(line->type, "ignore") != 0 ? LINE_HANDOFF
                                                                         : LINE_OTHER;
    if (strcmp(line->type, "reply") == 0) return LINE_LATE_REPLY;
    if (strcmp(line->type, "call") == 0) return LINE_CALL;
    if (strcmp(line->type, "send") == 0) return LINE_SEND;
    return strcmp(line->type, "save") == 0 ? LINE_WRITE : LINE_OTHER;
}

static void observe(const struct connection *connection, const GArray *lines)
{
    const struct channel_observer *observer = &connection->channels->observer;
    struct channel_origin origin = origin_of(connection, 0);
    if (observer->lines != NULL) observer->lines(&origin, lines, observer->data);
}

/* The child may believe that it has stored a state. During a hand-off, that just fails. */
static void observe_malformed(const struct connection *connection, const char *text, size_t size)
{
    bool is_lost_group = connection->reader.too_long && text[0] == '[';
    const GList *last = connection->calls.tail;
    bool is_handoff = last != NULL && ((const struct channel_call *)last->data)->is_handoff;
    if (is_handoff && text[0] != '[') return;
    if (!is_lost_group && !channel_text_mentions_state(text, size, false)) return;
    g_autoptr(GArray) lines = g_array_new(FALSE, FALSE, sizeof(struct channel_line));
    struct channel_line line = {.role = LINE_MALFORMED, .too_large = is_lost_group};
    observe(connection, g_array_append_val(lines, line));
}

static void dispatch(struct connection *connection, const struct channel_line *line)
{
    /* The warden writes this line after the process has exited: see WARDEN_UNREAD_LINE. */
    if (strcmp(line->type, "unread") == 0) connection->unread_bytes = line->id;
    if (line->role == LINE_CALL && connection->channels->relay != NULL)
        relay_call(connection, line);
    /* The callback of an earlier object may have ended the call. */
    struct channel_call *answered = find_answered(connection, line, true);
    if (answered == NULL) return;
    if (answered->awaited == AWAITS_NOTHING && line->error.size > 0)
        g_message("the child has replied with an error that nobody waits for name=%s",
                  connection->name);
    if (line->too_large) call_finish(answered, CHANNEL_TOO_LARGE, NULL);
    else call_finish(answered, CHANNEL_DONE, line);
}

static bool handle_line(const char *text, size_t size, void *data)
{
    struct connection *connection = data;
    struct fault fault = {.code = FAULT_NONE};
    g_autoptr(GArray) lines = channel_line_parse(text, size, &fault);
    connection->window_bytes += CHANNEL_OBJECT_COST_BYTES * (lines != NULL ? lines->len : 1);
    if (lines == NULL) {
        warn_once(connection, fault.detail);
        observe_malformed(connection, text, size);
        return true;
    }
    EACH_ELEMENT (struct channel_line, line, lines) {
        line->too_large |= connection->reader.too_long;
        struct channel_call *answered = find_answered(connection, line, false);
        if (answered != NULL) answered->is_answered = true;
        line->role = role_of(line, answered);
        if (line->passed_to != 0 && is_awaited_by_caller(connection, line->passed_to))
            line->error = (struct json_text){0};
    }
    observe(connection, lines);
    EACH_ELEMENT (const struct channel_line, line, lines)
        if (!connection->closing) dispatch(connection, line);
    return !connection->closing;
}

enum got { GOT_BYTES, GOT_NOTHING, GOT_END };

static enum got read_once(struct connection *connection)
{
    static char buffer[READ_BYTES];
    /* A state must stay in the socket until the mark shows that the agent may have lost one. */
    bool peeks = connection->mark != MARK_DIRTY;
    ssize_t size =
        recv(connection->fd, buffer, sizeof buffer, MSG_DONTWAIT | (peeks ? MSG_PEEK : 0));
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return GOT_NOTHING;
    /* The other end was closed with unread data. The kernel does not say how much. */
    if (size < 0 && errno == ECONNRESET)
        connection->unread_bytes = MAX(connection->unread_bytes, 1);
    if (size <= 0) return GOT_END;
    connection->active_ms = clock_boot_ms();
    connection->window_bytes += (size_t)size;
    channel_reader_feed(&connection->reader, buffer, (size_t)size, handle_line, connection);
    store_mark(connection);
    if (!peeks) return GOT_BYTES;
    ssize_t removed = recv(connection->fd, buffer, (size_t)size, MSG_DONTWAIT);
    return removed == size ? GOT_BYTES : GOT_END;
}

/* Pauses reading from a child that exceeds its rate. */
static void limit_rate(struct connection *connection)
{
    uint64_t now_ms = clock_boot_ms();
    if (now_ms >= connection->window_ms + CHANNEL_READ_MS) {
        connection->window_ms = now_ms;
        connection->window_bytes = 0;
    } else if (connection->window_bytes >= CHANNEL_READ_BYTES) {
        g_hash_table_add(connection->channels->paused, connection);
        watch(connection);
        wake_again(connection->channels);
    }
}

/* ---------------------------------------------------------------- writing */

/* Removes `size` written bytes from the queue. */
static void mark_written(struct connection *connection, size_t size)
{
    while (size > 0) {
        struct outgoing *outgoing = g_queue_peek_head(&connection->outgoing);
        size_t left = g_bytes_get_size(outgoing->line) - outgoing->written, part = MIN(size, left);
        outgoing->written += part;
        connection->written_bytes += part;
        size -= part;
        if (part < left) return;
        struct channel_call *call = outgoing->call;
        outgoing_drop(connection, outgoing);
        if (call == NULL) continue;
        call->outgoing = NULL;
        call->end_offset = connection->written_bytes;
        if (call->awaited == AWAITS_WRITE) call_release(call, CHANNEL_DONE);
    }
}

/* An error does not close the connection: the child's last replies have yet to be read. */
static void write_some(struct connection *connection)
{
    connection->blocked = false;
    while (!connection->closing && !g_queue_is_empty(&connection->outgoing)) {
        struct iovec parts[WRITE_LINES];
        struct msghdr message = {.msg_iov = parts};
        for (GList *link = connection->outgoing.head;
             link != NULL && message.msg_iovlen < WRITE_LINES; link = link->next) {
            const struct outgoing *outgoing = link->data;
            size_t size;
            char *line = (char *)g_bytes_get_data(outgoing->line, &size);
            parts[message.msg_iovlen++] =
                (struct iovec){line + outgoing->written, size - outgoing->written};
            /* Its callback may change the queue, so it must be the last of this write. */
            if (outgoing->call != NULL && outgoing->call->awaited == AWAITS_WRITE) break;
        }
        ssize_t written = sendmsg(connection->fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (written < 0) {
            connection->blocked = errno != EPIPE;
            break;
        }
        mark_written(connection, (size_t)written);
    }
    if (!connection->has_queued_result) return;
    connection->has_queued_result = !g_queue_is_empty(&connection->outgoing);
    store_mark(connection);
}

void channels_flush(struct channels *channels)
{
    while (!g_queue_is_empty(&channels->unflushed)) {
        struct connection *connection = g_queue_pop_head(&channels->unflushed);
        write_some(connection);
        watch(connection);
    }
}

static void on_flush(uv_idle_t *idle)
{
    channels_flush(idle->data);
    uv_idle_stop(idle);
}

void channels_hold(struct channels *channels)
{
    channels->holding = true;
}

void channel_suspend_reading(struct channels *channels, const char *name, bool is_suspended)
{
    struct connection *connection = g_hash_table_lookup(channels->connections, name);
    if (connection == NULL) return;
    connection->is_suspended = is_suspended;
    watch(connection);
}

static bool is_held(const struct connection *connection)
{
    if (connection->is_suspended) return true;
    return connection->channels->holding && connection->calls.length == 0 &&
           connection->reader.rest->len == 0;
}

static void read_rest(struct connection *connection)
{
    for (unsigned i = 0; i < ERROR_LINE_READS && !connection->closing; i++)
        if (read_once(connection) != GOT_BYTES) break;
}

void channel_read_now(struct channels *channels, const char *name)
{
    struct connection *connection = g_hash_table_lookup(channels->connections, name);
    int size = 0;
    if (connection == NULL || ioctl(connection->fd, FIONREAD, &size) != 0) return;
    for (; size > 0 && !connection->closing; size -= (int)READ_BYTES)
        if (read_once(connection) != GOT_BYTES) break;
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct connection *connection = poll->data;
    bool open = status == 0;
    if (!open) read_rest(connection);
    if (open && events & UV_READABLE && !is_held(connection))
        open = read_once(connection) != GOT_END;
    if (open && events & UV_WRITABLE) write_some(connection);
    if (connection->closing) return;
    if (!open) {
        g_message("channel name=%s epoch=%" PRIu64 " closed", connection->name, connection->epoch);
        connection_close(connection);
        return;
    }
    watch(connection);
    limit_rate(connection);
}

static void watch(struct connection *connection)
{
    if (connection->closing) return;
    bool paused =
        is_held(connection) || g_hash_table_contains(connection->channels->paused, connection);
    int events = (paused ? 0 : UV_READABLE) | (connection->blocked ? UV_WRITABLE : 0);
    if (events == connection->events) return; /* a restart takes two system calls */
    connection->events = events;
    if (events == 0) uv_poll_stop(&connection->poll);
    else uv_poll_start(&connection->poll, events, on_poll);
}

/* `type` is that of the line, and static. */
static struct outgoing *enqueue(struct connection *connection, const char *type, GBytes *line)
{
    connection->last_type = type;
    struct outgoing *outgoing = g_new0(struct outgoing, 1);
    outgoing->line = line;
    connection->waiting_bytes += g_bytes_get_size(line);
    connection->channels->waiting_bytes += g_bytes_get_size(line);
    g_queue_push_tail(&connection->outgoing, outgoing);
    /* It is written later, so `done` cannot run before the caller returns, and lines share a write.
     */
    if (connection->outgoing.length == 1) {
        g_queue_push_tail(&connection->channels->unflushed, connection);
        uv_idle_start(&connection->channels->flush, on_flush);
    }
    return outgoing;
}

/* ---------------------------------------------------------------- requests */

/* Late calls do not admit further ones, or a stream of them could delay the stop to its limit. */
static bool is_finishing_work(const struct connection *connection)
{
    EACH_LINKED (const struct channel_call, call, connection->calls.head)
        if (!call->is_late && !call->is_handoff) return true;
    return connection->own_calls > 0;
}

static bool passes_gate(struct connection *connection, const struct channel_request *request)
{
    const struct channels *channels = connection->channels;
    if (channels->holding &&
        (request->sender != SENDER_CHILD || !channels_have_own_calls(channels)))
        return false;
    enum channel_gate gate = gate_of(connection);
    if (gate == GATE_OPEN) connection->cut_off = 0;
    if (gate != GATE_FINISHING) return gate == GATE_OPEN;
    return request->sender == SENDER_CHILD && is_finishing_work(connection);
}

static struct connection *find(struct channels *channels, const struct channel_request *request,
                               enum channel_outcome *refusal)
{
    struct connection *connection = g_hash_table_lookup(channels->connections, request->name);
    *refusal = CHANNEL_NONE;
    if (connection == NULL || (request->epoch != 0 && request->epoch != connection->epoch))
        return NULL;
    if (request->control) return connection;
    *refusal = CHANNEL_TOO_LARGE;
    if (!request->is_stored && request->value.size > LIMIT_MESSAGE_BYTES) return NULL;
    *refusal = CHANNEL_CLOSED;
    if (!passes_gate(connection, request)) {
        connection->active_ms = clock_boot_ms() + CHANNEL_RETRY_WITHIN_MS;
        return NULL;
    }
    if (request->is_stored) return connection;
    *refusal = CHANNEL_BUSY;
    if (connection->calls.length >= CHANNEL_CALLS_MAX ||
        connection->waiting_bytes + request->value.size > CHANNEL_QUEUE_BYTES ||
        (connection->blocked &&
         channels->waiting_bytes + request->value.size > CHANNEL_QUEUES_BYTES)) {
        return NULL;
    }
    return connection;
}

static struct channel_call *begin(struct channels *channels, const struct channel_request *request,
                                  enum awaited awaited, const char *const *responses,
                                  enum channel_outcome *refusal)
{
    struct connection *connection = find(channels, request, refusal);
    if (connection == NULL) return NULL;
    struct channel_call *call = g_new0(struct channel_call, 1);
    call->connection = connection;
    call->awaited = awaited;
    call->due_ms = request->timeout_ms == 0 ? UINT64_MAX : clock_boot_ms() + request->timeout_ms;
    call->due = g_sequence_insert_sorted(channels->due, call, compare_due, NULL);
    if (awaited == AWAITS_RESPONSE || request->needs_reply) {
        channels->last_id += 2;
        call->id = channels->last_id + (request->is_idempotent ? 1 : 0);
    }
    call->sender = request->sender;
    call->is_handoff = request->is_handoff;
    call->has_caller = awaited == AWAITS_RESPONSE && !request->control;
    call->is_late = request->sender == SENDER_CHILD && gate_of(connection) != GATE_OPEN;
    call->responses = responses;
    call->done = request->done;
    call->data = request->data;
    g_queue_push_tail(&connection->calls, call);
    call->outgoing =
        enqueue(connection, request->type,
                channel_line_make(request->type, call->id, request->key, request->value));
    call->outgoing->call = call;
    wake_again(channels);
    return call;
}

struct channel_call *channel_send(struct channels *channels, const struct channel_request *request,
                                  enum channel_outcome *refusal)
{
    return begin(channels, request, AWAITS_WRITE, NULL, refusal);
}

struct channel_call *channel_request(struct channels *channels,
                                     const struct channel_request *request,
                                     const char *const *responses, enum channel_outcome *refusal)
{
    g_assert(responses != NULL && request->done != NULL);
    return begin(channels, request, AWAITS_RESPONSE, responses, refusal);
}

struct channel_call *channel_call(struct channels *channels, const struct channel_request *request,
                                  enum channel_outcome *refusal)
{
    return begin(channels, request, AWAITS_RESPONSE, NULL, refusal);
}

void channels_set_gate(struct channels *channels,
                       enum channel_gate (*find_gate)(const char *name, void *data), void *data)
{
    channels->gate_of = find_gate;
    channels->gate_data = data;
}

bool channel_has_calls(struct channels *channels, const char *name)
{
    const struct connection *connection = g_hash_table_lookup(channels->connections, name);
    return connection != NULL && connection->calls.length > 0;
}

bool channel_has_own_calls(struct channels *channels, const char *name)
{
    const struct connection *connection = g_hash_table_lookup(channels->connections, name);
    return connection != NULL && connection->own_calls > 0;
}

bool channels_have_own_calls(const struct channels *channels)
{
    EACH_HASH_VALUE (const struct connection, connection, channels->connections)
        if (connection->own_calls > 0) return true;
    return false;
}

bool channels_are_busy(const struct channels *channels)
{
    return channels->waiting_bytes > 0 || !g_sequence_is_empty(channels->due) ||
           channels_have_own_calls(channels);
}

static struct channel_call *find_awaited(const struct connection *connection)
{
    EACH_LINKED (struct channel_call, call, connection->calls.head)
        if (call->awaited != AWAITS_NOTHING) return call;
    return NULL;
}

void channel_expire_calls(struct channels *channels, const char *name)
{
    struct connection *connection = g_hash_table_lookup(channels->connections, name);
    if (connection == NULL) return;
    for (struct channel_call *call; (call = find_awaited(connection)) != NULL;)
        call_release(call, CHANNEL_TIMEOUT);
}

/* ---------------------------------------------------------------- opening and closing */

static struct connection *connection_of(struct channels *channels, const char *name, uint64_t epoch,
                                        uint32_t incarnation)
{
    struct connection *connection = g_hash_table_lookup(channels->connections, name);
    bool same =
        connection != NULL && connection->epoch == epoch && connection->incarnation == incarnation;
    return same ? connection : NULL;
}

bool channel_is_open(struct channels *channels, const char *name, uint64_t epoch,
                     uint32_t incarnation)
{
    return connection_of(channels, name, epoch, incarnation) != NULL;
}

bool channel_is_congested(struct channels *channels, const char *name)
{
    const struct connection *connection = g_hash_table_lookup(channels->connections, name);
    if (connection == NULL) return false;
    return connection->waiting_bytes > CHANNEL_QUEUE_BYTES / 2 ||
           (connection->blocked && channels->waiting_bytes > CHANNEL_QUEUES_BYTES);
}

void channels_attach(struct channels *channels, const char *name, uint64_t epoch,
                     uint32_t incarnation, int fd, bool adopted)
{
    if (fd < 0) return;
    if (connection_of(channels, name, epoch, incarnation) != NULL) {
        close(fd); /* another copy of the same socket */
        return;
    }
    struct connection *former = g_hash_table_lookup(channels->connections, name);
    if (former != NULL) connection_close(former);
    g_hash_table_remove(channels->cut_off, name);
    struct connection *connection = g_new0(struct connection, 1);
    if (uv_poll_init(channels->loop, &connection->poll, fd) != 0) {
        g_warning("cannot watch the channel name=%s", name);
        close(fd);
        g_free(connection);
        return;
    }
    connection->poll.data = connection;
    connection->channels = channels;
    connection->name = g_strdup(name);
    connection->active_ms = clock_boot_ms();
    connection->epoch = epoch;
    connection->incarnation = incarnation;
    connection->fd = fd;
    connection->original_fd = -1;
    connection->mark = adopted ? load_mark(fd) : MARK_NEW;
    connection->stored_mark = connection->mark;
    channel_reader_open(&connection->reader);
    g_hash_table_insert(channels->connections, connection->name, connection);
    /* A former agent may have died in the middle of a line. */
    if (adopted) enqueue(connection, "", g_bytes_new_static("\n", 1));
    watch(connection);
    struct channel_origin origin = origin_of(connection, 0);
    if (channels->observer.attached != NULL)
        channels->observer.attached(&origin, connection->mark, channels->observer.data);
}

bool channel_has_not_read(struct channels *channels, const char *name, const char *type)
{
    const struct connection *connection = g_hash_table_lookup(channels->connections, name);
    if (connection == NULL || g_strcmp0(connection->last_type, type) != 0) return false;
    int unread = 0;
    return ioctl(connection->fd, SIOCOUTQ, &unread) == 0 && unread > 0;
}

bool channel_is_in_use(struct channels *channels, const char *name)
{
    const struct connection *connection = g_hash_table_lookup(channels->connections, name);
    return connection != NULL && (connection->calls.length > 0 || connection->own_calls > 0);
}

uint64_t channel_used_ms(struct channels *channels, const char *name)
{
    const struct connection *connection = g_hash_table_lookup(channels->connections, name);
    return connection != NULL ? connection->active_ms : 0;
}

void channels_end(struct channels *channels, const char *name, uint64_t epoch, uint32_t incarnation)
{
    struct connection *connection = connection_of(channels, name, epoch, incarnation);
    if (connection == NULL) return;
    read_rest(connection);
    connection_close(connection);
}

unsigned channels_take_cut_off(struct channels *channels, const char *name)
{
    unsigned cut_off = GPOINTER_TO_UINT(g_hash_table_lookup(channels->cut_off, name));
    g_hash_table_remove(channels->cut_off, name);
    return cut_off;
}

void channels_redirect(struct channels *channels, const char *name, uint64_t epoch,
                       uint32_t incarnation, int socket, int peer)
{
    struct connection *connection = connection_of(channels, name, epoch, incarnation);
    int unread = 0, capacity = INT_MAX; /* the kernel's maximum, so that all unread bytes fit */
    if (connection == NULL) return;
    bool good = ioctl(peer, FIONREAD, &unread) == 0;
    if (unread > 0) {
        g_autofree char *bytes = g_malloc((size_t)unread);
        setsockopt(socket, SOL_SOCKET, SO_SNDBUF, &capacity, sizeof capacity);
        good = recv(peer, bytes, (size_t)unread, MSG_DONTWAIT) == unread;
        if (good) good = send(socket, bytes, (size_t)unread, MSG_DONTWAIT | MSG_NOSIGNAL) == unread;
    }
    uv_poll_stop(&connection->poll); /* the handle stays, because the descriptor's number does */
    connection->events = 0;
    if (connection->original_fd < 0)
        connection->original_fd = fcntl(connection->fd, F_DUPFD_CLOEXEC, 0);
    if (good && connection->original_fd >= 0) {
        if (dup3(socket, connection->fd, O_CLOEXEC) >= 0) {
            watch(connection);
            return;
        }
    }
    g_warning("cannot move the channel to its socket path name=%s", name);
    shutdown(socket, SHUT_RDWR);
    connection_close(connection);
}

void channels_set_relay(struct channels *channels, channel_relay relay, void *data)
{
    channels->relay = relay;
    channels->relay_data = data;
}

void channel_expect_result(struct channels *channels, const struct channel_origin *origin)
{
    struct connection *connection =
        connection_of(channels, origin->name, origin->epoch, origin->incarnation);
    if (connection != NULL) connection->own_calls++;
}

void channel_return(struct channels *channels, const struct channel_origin *origin, const char *key,
                    struct json_text value)
{
    struct connection *connection =
        connection_of(channels, origin->name, origin->epoch, origin->incarnation);
    if (connection == NULL) return;
    connection->own_calls -= 1;
    if (key == NULL) return;
    connection->active_ms = clock_boot_ms();
    enqueue(connection, "result", channel_line_make("result", origin->id, key, value));
    connection->has_queued_result = true;
    store_mark(connection);
}

void channel_confirm_write(struct channels *channels, const struct channel_origin *origin)
{
    struct connection *connection =
        connection_of(channels, origin->name, origin->epoch, origin->incarnation);
    if (connection == NULL || (connection->blocked && connection->outgoing.length >= RESULTS_MAX))
        return;
    enqueue(connection, "saved",
            channel_line_make("saved", origin->id, NULL, (struct json_text){0}));
}

void channels_set_observer(struct channels *channels, const struct channel_observer *observer)
{
    channels->observer = *observer;
}

struct channels *channels_open(uv_loop_t *loop)
{
    struct channels *channels = g_new0(struct channels, 1);
    channels->loop = loop;
    channels->connections = g_hash_table_new(g_str_hash, g_str_equal);
    channels->cut_off = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    channels->paused = g_hash_table_new(NULL, NULL);
    channels->due = g_sequence_new(NULL);
    channels->last_id = clock_boot_ms() << IDS_PER_MS_BITS;
    uv_idle_init(loop, &channels->flush);
    channels->flush.data = channels;
    deadline_open(&channels->timer, loop, on_timer, channels);
    return channels;
}

void channels_close(struct channels *channels)
{
    if (channels == NULL) return;
    g_autoptr(GList) connections = g_hash_table_get_values(channels->connections);
    EACH_LINKED (struct connection, connection, connections)
        connection_close(connection);
    deadline_set(&channels->timer, UINT64_MAX);
    HANDLES_CLOSE(channels_free, channels, &channels->flush, &channels->timer.timer);
}
