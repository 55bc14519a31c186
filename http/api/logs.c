/* logs.c — the output of a child, or the merged output of several children, at the client's
 * pace. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/log_places.h"
#include "http/api/log_source.h"
#include "http/api/name_filter.h"
#include "http/core/admission.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/keys.h"

#include <string.h>

#define LINE_BYTES                                                                                 \
    ((size_t)16 * 1024) /* longer lines are split, unless they are passed through                  \
                         */
#define BLOCK_BYTES 16384
#define KEEP_ALIVE_MS 15000 /* well within the 60 s after which proxies close a silent stream */
#define TAIL_DEFAULT 100
#define TAIL_MAX 1000000
#define SLEEPERS_MAX 100 /* whose earlier output is merged; each costs a request to an agent */

/* A child whose output is part of the response. */
struct input {
    struct log_source *source;
    struct log_position position; /* of the line at the head of its buffer; only when merging */
    bool in_line;                 /* that position has been consumed */
    bool has_warned;
};

struct log_stream {
    struct log_query query;
    bool started, merges, sse, until_end, shows_positions;
    GArray *inputs;   /* struct input */
    GHashTable *from; /* child's name → struct log_position; NULL once the inputs have sought */
    uint64_t updated_index; /* of the state, when the inputs were last updated */
    int name_width;
    GString *out;           /* to send */
    bool in_line;           /* what was put into `out` ends within a line */
    bool over;              /* the response ends when the inputs' buffers are empty */
    bool broken;            /* it then ends without its final chunk */
    bool is_review_due;     /* the inputs must be reviewed before more is sent */
    const char *keep_alive; /* what the client ignores between two lines; NULL: nothing */
    uint64_t keep_alive_ms; /* when it is sent next */
};

static struct input *input_at(const struct log_stream *log, guint i)
{
    return &g_array_index(log->inputs, struct input, i);
}

/* Parses "812.1732304929123". Returns the end of it, or NULL. */
static const char *parse_position(const char *text, struct log_position *position)
{
    char *end;
    if (!g_ascii_isdigit(text[0])) return NULL;
    position->epoch = g_ascii_strtoull(text, &end, 10);
    if (end[0] != '.' || !g_ascii_isdigit(end[1])) return NULL;
    position->ms = g_ascii_strtoull(end + 1, &end, 10);
    return MAX(position->epoch, position->ms) <= G_MAXINT64 ? end : NULL;
}

/* ------------------------------------------------------------------ towards the client */

static void put_line(struct log_stream *log, const char *name, struct log_position position,
                     const char *text, size_t size)
{
    if (log->sse) g_string_append(log->out, "data: ");
    if (log->merges && log->shows_positions)
        g_string_append_printf(log->out, "%s:%" G_GUINT64_FORMAT ".%" G_GUINT64_FORMAT " ", name,
                               position.epoch, position.ms);
    if (log->merges) g_string_append_printf(log->out, "%-*s | ", log->name_width, name);
    for (size_t i = 0; i < size; i++)
        if (text[i] != '\n' && !(log->sse && text[i] == '\r')) g_string_append_c(log->out, text[i]);
    g_string_append(log->out, log->sse ? "\n\n" : "\n");
}

/* The size of the input's next line, whose position it reads; 0 until all of it has arrived. */
static size_t next_line(const struct log_stream *log, struct input *input)
{
    size_t size;
    const char *text = log_source_peek(input->source, &size);
    const char *newline = memchr(text, '\n', MIN(size, LINE_BYTES + 1));
    if (newline == NULL && size <= LINE_BYTES) return 0;
    if (!log->merges || input->in_line)
        return newline != NULL ? (size_t)(newline - text) + 1 : LINE_BYTES;
    const char *end = parse_position(text, &input->position);
    if (end != NULL && *end == ' ') log_source_consume(input->source, (size_t)(end - text) + 1);
    input->in_line = true;
    return next_line(log, input);
}

/* One step of a k-way merge. Without ?follow it waits for every input, so the order is exact. */
static bool put_oldest_line(struct log_stream *log)
{
    struct input *oldest = NULL;
    for (guint i = 0; i < log->inputs->len; i++) {
        struct input *input = input_at(log, i);
        if (next_line(log, input) == 0) {
            if (!log->query.follow && !input->source->over) return false;
        } else if (oldest == NULL || input->position.ms < oldest->position.ms) {
            oldest = input;
        }
    }
    if (oldest == NULL) return false;
    size_t size = next_line(log, oldest);
    const char *text = log_source_peek(oldest->source, &(size_t){0});
    put_line(log, oldest->source->name, oldest->position, text, size);
    oldest->in_line = text[size - 1] != '\n';
    log_source_consume(oldest->source, size);
    return true;
}

/* Passes a single child's output through, so that a prompt is shown before its line ends. */
static bool put_bytes(struct log_stream *log)
{
    size_t size = 0;
    const char *text = log->inputs->len > 0 ? log_source_peek(input_at(log, 0)->source, &size) : "";
    if (size == 0) return false;
    size = MIN(size, BLOCK_BYTES);
    g_string_append_len(log->out, text, (gssize)size);
    log->in_line = text[size - 1] != '\n';
    log_source_consume(input_at(log, 0)->source, size);
    return true;
}

static void review(struct request *request);

static ssize_t read_log(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct log_stream *log = request->data;
    (void)position;

    if (request->disconnected) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (log->is_review_due && !request->thread->closing) review(request);
    bool more = true;
    while (more && log->out->len < BLOCK_BYTES)
        if (log->query.whole_lines) more = put_oldest_line(log);
        else more = put_bytes(log);
    size_t size = MIN(size_max, log->out->len);
    memcpy(out, log->out->str, size);
    g_string_erase(log->out, 0, (gssize)size);
    if (size > 0) return (ssize_t)size;
    if (request->thread->closing || (log->broken && (log->over || log->query.follow)))
        return MHD_CONTENT_READER_END_WITH_ERROR;
    if (log->over) return MHD_CONTENT_READER_END_OF_STREAM;
    request_suspend(request);
    return 0;
}

/* The response for a single child begins only when its agent has accepted the request. */
static void send_output(struct request *request)
{
    struct log_stream *log = request->data;
    for (guint i = 0; i < log->inputs->len; i++)
        log->broken = log->broken || input_at(log, i)->source->broken;
    if (log->started) {
        request_resume(request);
    } else if (log->merges || input_at(log, 0)->source->begun) {
        log->started = true;
        response_stream(request, log->sse ? "text/event-stream" : "text/plain; charset=utf-8",
                        BLOCK_BYTES, read_log);
        MHD_add_response_header(request->response.handle, "X-Content-Type-Options", "nosniff");
    }
}

/* ------------------------------------------------------------------ the inputs */

static struct log_position resume_position(const struct log_stream *log, const char *name)
{
    const struct log_position *position = g_hash_table_lookup(log->from, name);
    return position != NULL ? *position : (struct log_position){0};
}

static struct log_source *add_input(struct log_stream *log, const char *name, uint64_t created)
{
    struct input input = {.source = log_source_new(&log->query, name, created)};
    g_array_append_val(log->inputs, input);
    log->name_width = MAX(log->name_width, (int)strlen(name));
    return input.source;
}

/* During a rollout, a replica may be in another scope than its service. A child may also leave
 * the selection, for example by moving to another node. */
static bool may_read(const struct log_stream *log, const struct child_record *child)
{
    return selection_has_child(log->query.request->about, child) &&
           access_child(log->query.request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL);
}

/* Limits the query to the selected rollout, if there is one, and adds the children that it has
 * started so far. */
static void add_rollout_inputs(struct log_stream *log, const struct state *state)
{
    struct log_query *query = &log->query;
    const struct selection *about = query->request->about;
    if (about->kind != SELECTS(ROLLOUT) || query->previous || query->epoch > 0) return;
    const struct rollout *rollout = state_rollout(state, rollout_number(state, about->name));
    if (rollout == NULL) return;
    if (rollout->head->kind == ROLLOUT_KIND(RELOAD)) { /* it starts no process */
        query->since_ms = MAX(query->since_ms, rollout->head->created_at);
        return;
    }
    query->first_epoch = rollout->head->create_index;
    query->last_epoch = log_last_epoch_of(rollout);
    g_autoptr(GHashTable) places =
        log_places_of_rollout(state, rollout, query->request->caller.rules);
    log->broken = g_hash_table_size(places) > LIMIT_MERGED_LOGS;
    if (log->broken) return;
    GHashTableIter each;
    g_hash_table_iter_init(&each, places);
    for (void *name, *value; g_hash_table_iter_next(&each, &name, &value);) {
        const struct log_place *place = value;
        const struct child_record *child = state_child(state, name);
        bool exists = child != NULL && log_first_epoch(state, child) <= place->epoch;
        if (exists && !may_read(log, child)) continue;
        struct log_source *source =
            add_input(log, name, exists ? log_first_epoch(state, child) : 0);
        log_source_seek_place(source, state, place, resume_position(log, name));
    }
    g_clear_pointer(&log->from, g_hash_table_unref);
}

/* The children that may need an input. For a rollout, these are the ones that it may still start,
 * and the query learns of its end here. The caller unrefs the array. */
static GPtrArray *find_candidates(struct log_query *query, const struct state *state)
{
    if (query->first_epoch == 0) return selection_children(query->request->about, state);
    GPtrArray *children = g_ptr_array_new();
    const struct rollout *rollout = state_rollout(state, query->first_epoch);
    if (rollout == NULL || !query->follow || query->last_epoch != UINT64_MAX) return children;
    query->last_epoch = log_last_epoch_of(rollout);
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count) {
        g_autofree char *name = surge_name(step->name);
        const struct child_record *child = state_child(state, step->name);
        const struct child_record *surge = state_child(state, name);
        if (child != NULL) g_ptr_array_add(children, (void *)child);
        if (surge != NULL) g_ptr_array_add(children, (void *)surge);
    }
    return children;
}

/* Drops the inputs that are exhausted or out of scope. Returns the set of the names of those whose
 * child still exists, which borrows them from the inputs. */
static GHashTable *drop_finished_inputs(struct log_stream *log, const struct state *state)
{
    GHashTable *known = g_hash_table_new(g_str_hash, g_str_equal);
    for (guint i = log->inputs->len; i-- > 0;) {
        const struct log_source *source = input_at(log, i)->source;
        g_autoptr(child_scope) child = state_child_or_sleeper(state, source->name);
        bool exists = child != NULL && log_first_epoch(state, child) == source->created;
        bool is_finished = false;
        if (exists) is_finished = !may_read(log, child);
        else if (source->over) is_finished = next_line(log, input_at(log, i)) == 0;
        /* Otherwise the keys that come and go would use up the inputs. */
        if (exists && child_is_asleep(child) && child->epoch <= log->updated_index)
            is_finished |= log_source_has_read(source, child->epoch);
        if (is_finished) g_array_remove_index(log->inputs, i);
        else if (exists) g_hash_table_add(known, source->name);
    }
    return known;
}

/* Adds an input for the child, if it has output that is asked for. Too many break the stream. */
static void offer_input(struct log_stream *log, const struct state *state,
                        const struct child_record *child, uint64_t inputs_max)
{
    if (!may_read(log, child)) return;
    if (log->query.previous && log_previous_process(state, child->name).epoch == 0) return;
    log->broken |= log->inputs->len >= inputs_max;
    if (log->broken) return;
    struct log_source *source = add_input(log, child->name, log_first_epoch(state, child));
    if (log->from == NULL) {
        if (child->is_worker) log_source_skip(source, log->updated_index);
        return;
    }
    struct log_position from = resume_position(log, child->name);
    /* An older position is that of an earlier child, so all of this one's output is new. */
    if (from.epoch >= log_first_epoch(state, child)) log_source_seek(source, state, from);
    else if (from.epoch == 0 || !log->query.follow)
        log_source_seek(source, state, (struct log_position){0});
}

static void warn_of_omitted_keys(struct log_stream *log, size_t shown)
{
    g_autofree char *text = g_strdup_printf(
        "brood: of the sleeping keys, only the %zu that were used last are included; to read "
        "another, specify SERVICE/KEY",
        shown);
    put_line(log, log->query.request->about->name, (struct log_position){0}, text, strlen(text));
}

/* At first, adds the sleeping keys that were used last. Later, adds those that have woken and
 * fallen asleep again since the last update. */
static void add_sleepers(struct log_stream *log, const struct state *state, GHashTable *known,
                         uint64_t inputs_max)
{
    const struct request *request = log->query.request;
    bool is_first = log->from != NULL;
    if (is_first && log->query.tail == 0 && g_hash_table_size(log->from) == 0) return;
    size_t room = (size_t)(inputs_max - MIN(inputs_max, log->inputs->len));
    size_t limit = is_first ? MIN(room, SLEEPERS_MAX) : LIMIT_MERGED_LOGS;
    struct sleeper_range range = {log->updated_index, log->query.since_ms, limit + 1};
    g_autoptr(GPtrArray) keys =
        log_recent_sleepers(state, request->about, request->caller.rules, range);
    bool omits_keys = is_first && keys->len > limit;
    if (omits_keys) g_ptr_array_set_size(keys, (int)limit);
    EACH_POINTER (const struct key_record, key, keys) {
        if (g_hash_table_contains(known, key->name)) continue;
        g_autoptr(child_scope) child = key_as_child(state, key);
        offer_input(log, state, child, inputs_max);
    }
    if (omits_keys) warn_of_omitted_keys(log, limit);
}

/* Makes the inputs follow the selection's children and keys. */
static void update_inputs(struct log_stream *log, const struct state *state)
{
    g_autoptr(GHashTable) known = drop_finished_inputs(log, state);
    g_autoptr(GPtrArray) children = find_candidates(&log->query, state);
    struct request *request = log->query.request;
    /* Inputs that replace others need no additional room. */
    uint64_t inputs_max = request->ticket.held[SHARE_AGENT_CONNECTIONS];
    if (request_may_hold(request, SHARE_AGENT_CONNECTIONS)) inputs_max = LIMIT_MERGED_LOGS;
    EACH_POINTER (const struct child_record, child, children)
        if (!g_hash_table_contains(known, child->name)) offer_input(log, state, child, inputs_max);
    add_sleepers(log, state, known, inputs_max);
    request_hold(request, SHARE_AGENT_CONNECTIONS, log->inputs->len);
    g_clear_pointer(&log->from, g_hash_table_unref);
    log->updated_index = state_index(state);
}

/* One unreachable node must not hide the output of the others. */
static void warn_of_fault(struct log_stream *log, struct input *input)
{
    if (input->source->fault.code == FAULT_NONE || input->has_warned) return;
    g_autofree char *text = g_strconcat("brood: ", input->source->fault.detail, NULL);
    put_line(log, input->source->name, input->position, text, strlen(text));
    input->has_warned = true;
}

/* Sets log->over. Returns when it must be called again. */
static uint64_t advance_inputs(struct log_stream *log, const struct state *state)
{
    uint64_t deadline_ms = UINT64_MAX;
    guint over = 0, idle = 0;
    bool follows = log->merges && log->query.follow;
    bool may_grow = follows && selection_exists(log->query.request->about, state);
    /* Children outlive the record of their rollout, and can still leave the token's scope. */
    if (follows) update_inputs(log, state);
    for (guint i = 0; i < log->inputs->len; i++) {
        struct input *input = input_at(log, i);
        uint64_t next_ms = log_source_advance(input->source, state);
        deadline_ms = MIN(deadline_ms, next_ms);
        if (log->merges) warn_of_fault(log, input);
        over += input->source->over;
        idle += input->source->idle && log->until_end;
    }
    log->over = over + idle == log->inputs->len && (idle > 0 || !may_grow);
    return deadline_ms;
}

/* The changes that can add or end an input of merged output. */
static struct waiter_interest interest_in(const struct selection *about)
{
    struct waiter_interest interest = {WAITER_SERVICES, .state = -1};
    if (about->kind == SELECTS(APPLICATION)) interest.application = about->name;
    else if (about->kind == SELECTS(NODE)) interest.node = about->name;
    else if (about->kind != SELECTS(ROLLOUT)) interest.service = about->name;
    return interest;
}

/* A review of merged output examines every child of the selection. It is therefore left to the
 * stream's reader, which runs in the client's share of the time. */
static void schedule_review(struct request *request)
{
    struct log_stream *log = request->data;
    if (!log->merges || !log->started) {
        review(request);
        return;
    }
    log->is_review_due = true;
    request_resume(request);
}

static void on_woken(struct request *request, enum wake_reason reason)
{
    (void)reason;
    schedule_review(request);
}

/* A child has changed, an agent's response has ended, or a deadline has passed. */
static void review(struct request *request)
{
    struct log_stream *log = request->data;
    struct waiter *waiter = &request->wait.waiter;
    const char *name = request->arguments[0];
    uint64_t now_ms = http_thread_now_ms(request->thread);

    log->is_review_due = false;
    waiters_remove(request->thread->waiters, waiter);
    const struct state *state = shared_state_read(request->thread->plane->state);
    waiter->deadline_ms = advance_inputs(log, state);
    waiter->after = state_index(state);
    shared_state_done(request->thread->plane->state);
    const struct log_source *only = log->merges ? NULL : input_at(log, 0)->source;
    if (only != NULL && !only->begun && only->fault.code != FAULT_NONE) {
        if (only->fault.code == FAULT_OVERLOADED)
            admission_refuse(request, "open logs of one node");
        else response_fault(request, &only->fault);
        request_stop_waiting(request);
        return;
    }
    if (log->keep_alive != NULL && now_ms >= log->keep_alive_ms) {
        log->keep_alive_ms = now_ms + KEEP_ALIVE_MS;
        if (log->out->len == 0 && !log->in_line) g_string_append(log->out, log->keep_alive);
    }
    if (log->keep_alive != NULL) waiter->deadline_ms = MIN(waiter->deadline_ms, log->keep_alive_ms);
    waiter->interest = (struct waiter_interest){WAITER_CHILD, .name = name, .state = -1};
    if (log->merges) waiter->interest = interest_in(request->about);
    if (!log->over) request_wait(request, on_woken);
    send_output(request);
}

/* ------------------------------------------------------------------ the request */

static void input_clear(void *input)
{
    log_source_free(((struct input *)input)->source);
}

static void cancel_inputs(struct request *request)
{
    g_array_set_size(((struct log_stream *)request->data)->inputs, 0);
}

static void free_log(void *data)
{
    struct log_stream *log = data;
    g_array_unref(log->inputs);
    g_clear_pointer(&log->from, g_hash_table_unref);
    g_string_free(log->out, TRUE);
    g_free(log);
}

/* For merged output, ?from is a list of NAME:POSITION. */
static bool read_from(struct request *request, struct log_stream *log)
{
    const char *at = request_parameter(request, "from");
    while (at != NULL) {
        struct log_position position;
        const char *colon = log->merges ? strchr(at, ':') : NULL;
        const char *end = parse_position(colon != NULL ? colon + 1 : at, &position);
        if (end == NULL || log->merges != (colon != NULL) ||
            (*end != '\0' && !(log->merges && *end == ',')))
            return response_problem(request, FAULT_INVALID, "/from",
                                    "query parameter 'from' must be a line's position, such as "
                                    "%s812.1732304929123",
                                    log->merges ? "web-0:" : "");
        char *name =
            log->merges ? g_strndup(at, (gsize)(colon - at)) : g_strdup(request->arguments[0]);
        g_hash_table_insert(log->from, name, g_memdup2(&position, sizeof position));
        at = *end == ',' ? end + 1 : NULL;
    }
    return true;
}

/* Validated here, so that the errors do not depend on the agent. */
static bool read_parameters(struct request *request, struct log_stream *log)
{
    static const char *const streams[] = {"stdout", "stderr", "both", NULL};
    struct log_query *query = &log->query;
    if (request_parameter(request, "stream") != NULL)
        query->stream = request_parameter(request, "stream");
    if (!g_strv_contains(streams, query->stream))
        return response_problem(request, FAULT_INVALID, "/stream",
                                "query parameter 'stream' must be 'stdout', 'stderr' or 'both'");
    if (request_parameter(request, "since_time") != NULL) query->tail = TAIL_MAX;
    if (!request_number(request, "tail", 0, TAIL_MAX, &query->tail)) return false;
    if (!request_time(request, "since_time", &query->since_ms)) return false;
    if (!request_flag(request, "previous", &query->previous)) return false;
    if (!request_number(request, "epoch", 0, UINT64_MAX, &query->epoch)) return false;
    if (!request_flag(request, "follow", &query->follow)) return false;
    if (!request_flag(request, "until_end", &log->until_end)) return false;
    if (!request_flag(request, "timestamps", &query->timestamps)) return false;
    if (!request_flag(request, "positions", &log->shows_positions)) return false;
    if (!request_flag(request, "incarnations", &query->incarnations)) return false;
    return read_from(request, log);
}

/* The request owns the stream. Returns NULL after responding with a problem. */
static struct log_stream *open_stream(struct request *request, bool merges)
{
    const char *accept = request_header(request, MHD_HTTP_HEADER_ACCEPT);
    struct log_stream *log = g_new(struct log_stream, 1);
    *log =
        (struct log_stream){.query = {request, "both", TAIL_DEFAULT, .on_output = send_output,
                                      .on_end = schedule_review},
                            .merges = merges,
                            .sse = accept != NULL && strstr(accept, "text/event-stream") != NULL,
                            .inputs = g_array_new(FALSE, FALSE, sizeof(struct input)),
                            .from = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free),
                            .out = g_string_new(NULL),
                            .keep_alive_ms = http_thread_now_ms(request->thread) + KEEP_ALIVE_MS};
    g_array_set_clear_func(log->inputs, input_clear);
    request_set_data(request, log, free_log);
    if (!read_parameters(request, log)) return NULL;
    if (log->query.previous && (log->query.follow || log->query.epoch > 0)) {
        response_problem(request, FAULT_INVALID, "/previous",
                         "'previous' cannot be used with 'follow' or 'epoch'");
        return NULL;
    }
    if (!request_may_hold(request, SHARE_AGENT_CONNECTIONS)) {
        admission_refuse(request, "open logs");
        return NULL;
    }
    if (!merges) request_hold(request, SHARE_AGENT_CONNECTIONS, 1);
    log->query.positions = merges || log->shows_positions;
    log->query.whole_lines = merges || log->sse;
    if (log->sse) log->keep_alive = ": still here\n\n";
    else if ((log->query.positions || log->query.incarnations) &&
             request_header(request, "X-Brood-Keep-Alive") != NULL)
        log->keep_alive = "\n"; /* every line of output has a prefix */
    request->wait.cancel = cancel_inputs;
    return log;
}

static void respond_no_previous(struct request *request, const char *name)
{
    response_problem(request, FAULT_NOT_FOUND, "/previous",
                     "no process of '%s' is known to have ended", name);
}

void logs_get(struct request *request)
{
    const char *name = request->arguments[0];
    struct log_stream *log = open_stream(request, false);
    if (log == NULL) return;
    struct log_query *query = &log->query;
    query->node = request_parameter(request, "node");
    if (query->node != NULL && query->follow) {
        response_problem(request, FAULT_INVALID, "/node", "'node' cannot be used with 'follow'");
        return;
    }
    struct log_position from = resume_position(log, name);
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    uint64_t created = child != NULL ? log_first_epoch(state, child) : 0;
    /* ?from may point into the output of an earlier child of the same name. */
    bool known = child != NULL ? from.epoch == 0 || from.epoch >= created
                               : child_name_is_valid(name) &&
                                     (query->epoch > 0 || query->node != NULL || query->previous);
    /* So may ?epoch, and a removed child may have been in another scope. */
    if (known && (child == NULL || (query->epoch > 0 && query->epoch < created)))
        known = token_allows(request->caller.rules, BROOD__RULE__RIGHT__READ,
                             &(struct subject){.name = name});
    known = known && request->caller.denial == NULL;
    bool has_run = false;
    if (known) has_run = log_source_seek(add_input(log, name, created), state, from);
    request_read_unlock(request);
    if (has_run) review(request);
    else if (!known) children_respond_not_found(request, name);
    else if (query->previous) respond_no_previous(request, name);
    else if (query->node != NULL)
        response_problem(request, FAULT_NOT_FOUND, "/node", "node '%s' not found", query->node);
    else if (child == NULL)
        response_problem(request, FAULT_NOT_FOUND, "",
                         "'%s' not found; if it was removed, specify the node that ran it", name);
    else
        response_problem(request, FAULT_CONFLICT, "",
                         "'%s' has no output: it has not run on any known node", name);
}

void logs_get_merged(struct request *request)
{
    struct log_stream *log = open_stream(request, true);
    if (log == NULL) return;
    if (!name_filter_read(request, ABOUT_REQUIRED)) return;
    const struct state *state = request_read_lock(request);
    bool known = request->caller.denial == NULL;
    if (known) add_rollout_inputs(log, state);
    if (known) update_inputs(log, state);
    const char *name = request->about->name;
    request_read_unlock(request);
    if (log->broken)
        response_problem(request, FAULT_LIMIT, "",
                         "cannot merge the logs of more than %d children; specify one child",
                         LIMIT_MERGED_LOGS);
    else if (known && log->query.previous && log->inputs->len == 0)
        respond_no_previous(request, name);
    else if (known) review(request);
    else services_respond_not_found(request, name);
}
