#include "http/agents/evictor.h"
#include "controlplane/decide/evictions.h"
#include "http/agents/agent_links.h"
#include "http/core/thread_state.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/worker_places.h"

/* The pause between two rounds doubles while they find nothing. The shortest one lets a burst of
 * requests share a round. */
#define PAUSE_MIN_MS 4
#define PAUSE_MAX_MS 64
/* A slow node is not awaited for longer than this, unless no other has listed a worker. */
#define SLOW_RESPONSE_MS 100
#define RESPONSE_TIMEOUT_MS 1000

enum evictor_phase {
    EVICTOR_IDLE,    /* until the state changes */
    EVICTOR_ASKING,  /* until the nodes have responded */
    EVICTOR_PAUSING, /* until the timer expires */
};

struct evictor {
    struct http_thread *thread;
    struct evictions *evictions;
    enum evictor_phase phase;
    uv_timer_t timer;
    uint64_t asked_ms, pause_ms;
    GHashTable *queries, *stops; /* sets of struct exchange that are in progress */
};

struct exchange {
    struct agent_message message; /* first, for its callback */
    struct evictor *evictor;
    char *node, *body;
};

static void exchange_free(void *data)
{
    struct exchange *exchange = data;
    if (exchange->message.link != NULL) agent_links_cancel(&exchange->message);
    g_free(exchange->node);
    g_free(exchange->body);
    g_free(exchange);
}

/* Takes ownership of the exchange, and keeps it in `set` unless the link is congested. */
static void send_exchange(struct evictor *evictor, const struct node_record *node,
                          struct exchange *exchange, GHashTable *set)
{
    exchange->evictor = evictor;
    exchange->node = g_strdup(node->name);
    if (agent_links_send(evictor->thread->links, node->registration->http,
                         node->registration->http_key, &exchange->message))
        g_hash_table_add(set, exchange);
    else exchange_free(exchange);
}

static void on_timer(uv_timer_t *timer);

static void begin_pause(struct evictor *evictor, bool has_progressed)
{
    evictor->pause_ms =
        CLAMP(has_progressed ? 0 : 2 * evictor->pause_ms, PAUSE_MIN_MS, PAUSE_MAX_MS);
    evictor->phase = EVICTOR_PAUSING;
    uv_timer_start(&evictor->timer, on_timer, evictor->pause_ms, 0);
}

/* ------------------------------------------------------------------ stops */

static void on_stop_result(struct agent_message *message, const struct link_frame *result,
                           const char *error)
{
    struct evictor *evictor = ((struct exchange *)message)->evictor;
    (void)error;
    if (result->kind == FRAME_DONE) {
        evictions_record_consent(evictor->evictions, message->frame.name);
    } else {
        evictions_record_refusal(evictor->evictions, message->frame.name);
        if (evictor->phase == EVICTOR_PAUSING) begin_pause(evictor, true);
    }
    g_hash_table_remove(evictor->stops, message);
}

static void send_stops(struct evictor *evictor, const struct state *state, const GPtrArray *workers)
{
    EACH_POINTER (const struct child_record, worker, workers) {
        struct exchange *stop = g_new0(struct exchange, 1);
        struct link_frame *frame = &stop->message.frame;
        *frame = (struct link_frame){.kind = FRAME_EVICT, .epoch = worker->epoch, .body = {"", 0}};
        g_strlcpy(frame->name, worker->name, sizeof frame->name);
        stop->message.done = on_stop_result;
        send_exchange(evictor, state_node(state, worker->node), stop, evictor->stops);
    }
}

static void end_round(struct evictor *evictor)
{
    struct http_thread *thread = evictor->thread;
    g_hash_table_remove_all(evictor->queries);
    const struct state *state = shared_state_read(thread->plane->state);
    g_autoptr(GPtrArray) chosen =
        evictions_choose(evictor->evictions, state, http_thread_now_ms(thread));
    send_stops(evictor, state, chosen);
    shared_state_done(thread->plane->state);
    begin_pause(evictor, chosen->len > 0);
}

/* ------------------------------------------------------------------ queries */

static void end_round_if_due(struct evictor *evictor)
{
    uint64_t waited_ms = http_thread_now_ms(evictor->thread) - evictor->asked_ms;
    bool has_enough = waited_ms >= SLOW_RESPONSE_MS && evictions_has_candidates(evictor->evictions);
    if (g_hash_table_size(evictor->queries) == 0 || has_enough || waited_ms >= RESPONSE_TIMEOUT_MS)
        end_round(evictor);
}

static void on_query_result(struct agent_message *message, const struct link_frame *result,
                            const char *error)
{
    struct exchange *query = (struct exchange *)message;
    struct evictor *evictor = query->evictor;
    (void)error;
    if (result->kind == FRAME_DONE) {
        struct fault fault;
        message_autofree Brood__UnusedWorkers *response = (void *)json_decode_tolerant(
            &brood__unused_workers__descriptor, result->body.text, result->body.size, &fault);
        if (response != NULL) evictions_add_response(evictor->evictions, query->node, response);
    }
    g_hash_table_remove(evictor->queries, query);
    end_round_if_due(evictor);
}

static void send_query(struct evictor *evictor, const struct unused_query *question)
{
    Brood__UnusedQuery body = BROOD__UNUSED_QUERY__INIT;
    body.service = (char *)question->service;
    MESSAGE_SET(&body, count, question->count);
    if (question->is_refusing) MESSAGE_SET(&body, is_refusing, true);
    struct exchange *query = g_new0(struct exchange, 1);
    size_t size;
    query->body = json_encode_text(&body.base, &size);
    query->message.frame =
        (struct link_frame){.kind = FRAME_LIST_UNUSED, .body = {query->body, size}};
    query->message.done = on_query_result;
    send_exchange(evictor, question->node, query, evictor->queries);
}

static void begin_round(struct evictor *evictor)
{
    struct http_thread *thread = evictor->thread;
    evictor->phase = EVICTOR_IDLE;
    if (!http_thread_status(thread)->leads) return;
    evictor->asked_ms = http_thread_now_ms(thread);
    const struct state *state = shared_state_read(thread->plane->state);
    bool is_crowded = state_has_crowded_service(state);
    if (is_crowded) {
        g_autoptr(GPtrArray) repeats =
            evictions_take_repeats(evictor->evictions, state, evictor->asked_ms);
        send_stops(evictor, state, repeats);
        g_autoptr(GArray) questions = evictions_begin(evictor->evictions, state, evictor->asked_ms);
        EACH_ELEMENT (const struct unused_query, question, questions)
            send_query(evictor, question);
    }
    shared_state_done(thread->plane->state);
    if (g_hash_table_size(evictor->queries) > 0) {
        evictor->phase = EVICTOR_ASKING;
        uv_timer_start(&evictor->timer, on_timer, SLOW_RESPONSE_MS, SLOW_RESPONSE_MS);
    } else if (is_crowded) {
        begin_pause(evictor, false); /* the stops in progress may fail without a change of state */
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct evictor *evictor = timer->data;
    if (evictor->phase == EVICTOR_ASKING) end_round_if_due(evictor);
    else begin_round(evictor);
}

/* ------------------------------------------------------------------ the interface */

void evictor_notify(struct evictor *evictor)
{
    if (evictor->phase == EVICTOR_IDLE) begin_round(evictor);
}

struct evictor *evictor_open(struct http_thread *thread)
{
    struct evictor *evictor = g_new0(struct evictor, 1);
    evictor->thread = thread;
    evictor->evictions = evictions_new();
    evictor->queries = g_hash_table_new_full(NULL, NULL, exchange_free, NULL);
    evictor->stops = g_hash_table_new_full(NULL, NULL, exchange_free, NULL);
    uv_timer_init(&thread->loop, &evictor->timer);
    evictor->timer.data = evictor;
    return evictor;
}

void evictor_close(struct evictor *evictor)
{
    g_hash_table_unref(evictor->queries);
    g_hash_table_unref(evictor->stops);
    evictions_free(evictor->evictions);
    HANDLES_CLOSE(g_free, evictor, &evictor->timer);
}
