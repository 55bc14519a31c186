#include "http/api/log_source.h"
#include "http/agents/agent_calls.h"
#include "http/core/thread_state.h"
#include "raft_fsm/store/keys.h"

#define BUFFER_BYTES ((size_t)128 * 1024) /* held here before the agent is made to wait */
#define RESPONSE_MS 10000                 /* for the first agent to begin its response */
#define SILENCE_MS 2000 /* of an agent whose child has moved on, until it is considered lost */
#define RETRY_MS 1000   /* before a broken connection to an agent is retried */
#define RETRY_DOUBLINGS_MAX 4u /* while the agent refuses; each attempt costs a handshake */
#define DEFER_MS 20            /* while the client has too many handshakes in progress */
#define HANDSHAKE_MS 250       /* after this, an agent that hangs no longer delays other sources */
#define TAIL_ALL 1000000000

/* ------------------------------------------------------------------ the buffer */

static uint64_t now_ms(const struct log_source *source)
{
    return http_thread_now_ms(source->query->request->thread);
}

const char *log_source_peek(const struct log_source *source, size_t *size)
{
    *size = source->buffer->len - source->taken;
    return source->buffer->str + source->taken;
}

void log_source_consume(struct log_source *source, size_t size)
{
    source->taken += size;
    if (!source->paused || source->buffer->len - source->taken > BUFFER_BYTES / 2) return;
    source->paused = false;
    source->heard_ms = now_ms(source);
    client_resume(source->call);
}

static void end_line(struct log_source *source)
{
    if (source->in_line) g_string_append_c(source->buffer, '\n');
    source->in_line = false;
}

/* ------------------------------------------------------------------ one agent */

static bool follows_epochs(const struct log_source *source)
{
    return source->query->follow && source->query->epoch == 0;
}

static void set_connecting(struct log_source *source, bool connecting)
{
    if (source->connecting == connecting) return;
    source->connecting = connecting;
    struct request *request = source->query->request;
    uint64_t held = request->ticket.held[SHARE_AGENT_HANDSHAKES];
    request_hold(request, SHARE_AGENT_HANDSHAKES, connecting ? held + 1 : held - 1);
}

static void on_header(struct client_call *call, const char *line, void *data)
{
    struct log_source *source = data;
    (void)line;
    set_connecting(source, false);
    if (client_call_status(call) != MHD_HTTP_OK) return;
    source->refusals = 0;
    /* The agent is back, and would repeat lines. */
    if (source->lost && source->received) source->over = source->broken = true;
    source->lost = false;
    source->begun = source->begun || source->may_be_empty;
    source->query->on_output(source->query->request);
}

static bool on_body(struct client_call *call, const char *bytes, size_t size, void *data)
{
    struct log_source *source = data;
    if (source->over || client_call_status(call) != MHD_HTTP_OK) return true;
    source->paused = source->buffer->len - source->taken > BUFFER_BYTES;
    if (source->paused) return false;
    g_string_erase(source->buffer, 0, (gssize)source->taken);
    g_string_append_len(source->buffer, bytes, (gssize)size);
    source->taken = 0;
    source->begun = source->received = true;
    source->in_line = bytes[size - 1] != '\n';
    source->heard_ms = now_ms(source);
    source->query->on_output(source->query->request);
    return true;
}

/* The first agent's response has ended without any output. */
static void evaluate_empty(struct log_source *source, const struct client_response *response)
{
    const struct log_query *query = source->query;
    if (response->outcome != CLIENT_RESPONDED) {
        fault_set(&source->fault, FAULT_UNAVAILABLE, "", "the agent cannot be reached: %s",
                  response->outcome == CLIENT_CANCELLED ? "it does not respond" : response->error);
    } else if (response->status != MHD_HTTP_OK && response->status != MHD_HTTP_NOT_FOUND) {
        fault_set(&source->fault, FAULT_UNAVAILABLE, "", "the agent responded with status %u",
                  response->status);
    } else if (query->epoch > 0 && (query->follow || !source->may_be_empty)) {
        fault_set(&source->fault, FAULT_NOT_FOUND, "/epoch",
                  "node '%s' has no output of epoch %" G_GUINT64_FORMAT " of '%s'", source->node,
                  query->epoch, source->name);
    } else if (!source->may_be_empty) {
        fault_set(&source->fault, FAULT_NOT_FOUND, "", "node '%s' has no output of '%s'",
                  source->node, source->name);
    } else { /* it has written nothing, or is about to be started there */
        source->begun = true;
    }
}

/* A source that follows repeats the same request later, so that it skips no epoch. */
static void handle_refusal(struct log_source *source)
{
    fault_set(&source->fault, FAULT_OVERLOADED, "", "this client reads too many logs on node '%s'",
              source->node);
    if (!follows_epochs(source)) {
        source->over = source->broken = true;
        return;
    }
    int32_t pause_ms = RETRY_MS << MIN(source->refusals, RETRY_DOUBLINGS_MAX);
    source->refusals += 1;
    source->deferred = true;
    source->retry_ms = now_ms(source) + (uint64_t)g_random_int_range(pause_ms, 2 * pause_ms);
}

static void on_done(const struct client_response *response, void *data)
{
    struct log_source *source = data;
    source->call = NULL;
    source->paused = false;
    set_connecting(source, false);
    if (response->status == MHD_HTTP_TOO_MANY_REQUESTS) {
        handle_refusal(source);
        source->query->on_end(source->query->request);
        return;
    }
    if (!source->begun) evaluate_empty(source, response);
    if (source->query->whole_lines) end_line(source);
    source->lost = response->outcome != CLIENT_RESPONDED || !source->begun;
    source->retry_ms = now_ms(source) + RETRY_MS;
    if (!follows_epochs(source)) {
        source->over = true;
        source->broken = source->lost;
    }
    if (response->outcome != CLIENT_CANCELLED) source->query->on_end(source->query->request);
}

/* The node is looked up each time, because a restarted agent may listen elsewhere. */
static void request_output(struct log_source *source, const struct state *state)
{
    source->deferred = !request_may_hold(source->query->request, SHARE_AGENT_HANDSHAKES);
    if (source->deferred) {
        source->retry_ms = now_ms(source) + DEFER_MS;
        return;
    }
    struct client_request call = {
        .data = source, .on_header = on_header, .on_body = on_body, .done = on_done};
    source->call = send_to_agent_for(source->query->request, state_node(state, source->node),
                                     source->path, call);
    source->heard_ms = now_ms(source);
    source->retry_ms = source->heard_ms + RETRY_MS;
    set_connecting(source, true);
    if (source->call == NULL) /* the node has been removed meanwhile */
        on_done(&(struct client_response){.outcome = CLIENT_CANCELLED}, source);
}

/* `range` holds the agent's parameters that select epochs. */
static void read_node(struct log_source *source, const struct state *state, const char *node,
                      uint64_t tail, uint64_t from_ms, const char *range)
{
    const struct log_query *query = source->query;
    end_line(source);
    source->received = source->moved = source->lost = false;
    g_free(source->node);
    g_free(source->path);
    source->node = g_strdup(node);
    g_autofree char *escaped = g_uri_escape_string(source->name, NULL, FALSE);
    source->path = g_strdup_printf(
        "/v1/children/%s/logs?stream=%s&tail=%" G_GUINT64_FORMAT "&from_ms=%" G_GUINT64_FORMAT
        "&%s%s%s%s%s",
        escaped, query->stream, tail, MAX(from_ms, query->since_ms), range,
        query->follow ? "&follow" : "", query->timestamps ? "&timestamps" : "",
        query->positions ? "&positions" : "", query->incarnations ? "&incarnations" : "");
    request_output(source, state);
}

/* ------------------------------------------------------------------ from epoch to epoch */

bool log_source_seek(struct log_source *source, const struct state *state, struct log_position from)
{
    const struct log_query *query = source->query;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, source->name);
    struct log_process process = {.epoch = query->epoch};
    if (query->previous) process = log_previous_process(state, source->name);
    if (query->previous && process.epoch == 0) return false;
    uint64_t epoch = from.epoch > 0 ? from.epoch : process.epoch;
    const char *node = query->node != NULL ? query->node : log_place_of(state, source->name, epoch);
    if (child != NULL) {
        bool started = child->incarnation > 0 || child->node == NULL;
        if (from.epoch > 0) source->epoch = from.epoch;
        else source->epoch = started ? child->epoch : child->epoch - 1;
        /* For a past epoch, no output means that the node does not know it. */
        source->may_be_empty = query->epoch == 0 || (query->epoch == child->epoch &&
                                                     (!query->follow || child->node != NULL));
    }
    source->may_be_empty |= query->since_ms > 0;
    if (node == NULL || !node_has_agent(state_node(state, node))) return false;
    source->begun = source->over = false;
    /* `since` leaves out the output of a removed child of the same name. */
    g_autoptr(GString) range = g_string_new(epoch > 0 ? "epoch=" : "since=");
    g_string_append_printf(range, "%" G_GUINT64_FORMAT, epoch > 0 ? epoch : source->created);
    if (process.incarnation > 0)
        g_string_append_printf(range, "&incarnation=%u", process.incarnation);
    if (epoch == 0 && query->follow)
        g_string_append_printf(range, "&until=%" G_GUINT64_FORMAT, source->epoch);
    read_node(source, state, node, from.epoch > 0 ? TAIL_ALL : query->tail, from.ms, range->str);
    return true;
}

void log_source_seek_place(struct log_source *source, const struct state *state,
                           const struct log_place *place, struct log_position from)
{
    const struct log_query *query = source->query;
    uint64_t since = MAX(source->created, query->first_epoch);
    source->epoch = place->epoch;
    source->may_be_empty = true;
    if (!node_has_agent(state_node(state, place->node))) return;
    source->begun = source->over = false;
    g_autofree char *range =
        source->created == 0 || place->epoch <= since
            ? g_strdup_printf("epoch=%" G_GUINT64_FORMAT, place->epoch)
            : g_strdup_printf("since=%" G_GUINT64_FORMAT "&until=%" G_GUINT64_FORMAT, since,
                              place->epoch);
    read_node(source, state, place->node, from.epoch > 0 ? TAIL_ALL : query->tail, from.ms, range);
}

void log_source_skip(struct log_source *source, uint64_t index)
{
    /* This may precede `created`: the command that creates a key also begins its first epoch. */
    source->epoch = MAX(index, source->query->first_epoch);
}

bool log_source_has_read(const struct log_source *source, uint64_t epoch)
{
    return source->epoch >= epoch && source->call == NULL && !source->deferred && !source->lost &&
           source->taken == source->buffer->len;
}

/* Nodes that are no longer known are skipped. */
static enum log_next find_next_epoch(const struct log_source *source, const struct state *state,
                                     struct log_place *next)
{
    enum log_next outcome;
    if (!follows_epochs(source)) return LOG_NEXT_NONE;
    uint64_t last = source->query->last_epoch;
    if (last != 0 && source->created == 0) return LOG_NEXT_REMOVED;
    next->epoch = source->epoch;
    do {
        outcome = log_place_next(state, source->name, source->created, next->epoch, next);
    } while (outcome == LOG_NEXT_EPOCH && !node_has_agent(state_node(state, next->node)));
    if (outcome == LOG_NEXT_EPOCH && last != 0 && next->epoch > last) return LOG_NEXT_REMOVED;
    return outcome;
}

/* When the agent of the open request is given up. */
static uint64_t call_deadline_ms(const struct log_source *source)
{
    if (source->moved) return (source->paused ? now_ms(source) : source->heard_ms) + SILENCE_MS;
    return source->begun ? UINT64_MAX : source->heard_ms + RESPONSE_MS;
}

uint64_t log_source_advance(struct log_source *source, const struct state *state)
{
    struct log_place next = {0};
    enum log_next outcome = find_next_epoch(source, state, &next);
    source->idle = false;
    if (source->deferred && now_ms(source) >= source->retry_ms) request_output(source, state);
    if (source->deferred) return source->retry_ms;
    if (outcome != LOG_NEXT_NONE && !source->moved) {
        source->moved = true;
        source->heard_ms = now_ms(source);
    }
    if (source->call != NULL) {
        uint64_t slow_at_ms = source->heard_ms + HANDSHAKE_MS;
        if (source->connecting && now_ms(source) < slow_at_ms) return slow_at_ms;
        set_connecting(source, false);
        if (now_ms(source) < call_deadline_ms(source)) return call_deadline_ms(source);
        client_cancel(source->call);
    }
    source->over = source->over || outcome == LOG_NEXT_REMOVED;
    if (source->over) return UINT64_MAX;
    if (outcome == LOG_NEXT_EPOCH) {
        g_autofree char *range = g_strdup_printf("epoch=%" G_GUINT64_FORMAT, next.epoch);
        source->epoch = next.epoch;
        source->begun = true;
        read_node(source, state, next.node, TAIL_ALL, 0, range);
        return log_source_advance(source, state); /* that epoch may have ended too */
    }
    if (source->lost) {
        if (now_ms(source) >= source->retry_ms) request_output(source, state);
        return source->connecting ? source->heard_ms + HANDSHAKE_MS : source->retry_ms;
    }
    const struct child_record *child = state_child(state, source->name);
    if (child == NULL) return UINT64_MAX; /* a sleeping key */
    Brood__ChildState current = child->state;
    source->idle =
        current == BROOD__CHILD_STATE__COMPLETED || current == BROOD__CHILD_STATE__FAILED;
    return UINT64_MAX;
}

struct log_source *log_source_new(const struct log_query *query, const char *name, uint64_t created)
{
    struct log_source *source = g_new0(struct log_source, 1);
    source->query = query;
    source->name = g_strdup(name);
    source->created = created;
    source->epoch = MAX(created, query->first_epoch);
    source->buffer = g_string_new(NULL);
    source->begun = true;
    source->over = !query->follow;
    return source;
}

void log_source_free(struct log_source *source)
{
    if (source->call != NULL) client_cancel(source->call);
    g_string_free(source->buffer, TRUE);
    g_free(source->name);
    g_free(source->node);
    g_free(source->path);
    g_free(source);
}
