#include "agent/messages/handoff.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include <inttypes.h>
#include <string.h>

#define POLL_MAX_MS 20 /* between polls for the delivery of the stored state */

struct handoffs {
    struct channels *channels;
    struct states *states;
    const struct manager *manager;
    void (*feed)(const struct manager_event *event, void *data);
    void *data;
    GPtrArray *requests;   /* struct handoff_request */
    struct deadline timer; /* at the earliest due_ms of these */
    bool is_advancing;     /* the timer's callback is running */
};

struct handoff_request {
    struct handoffs *handoffs;
    char *name;
    uint64_t epoch;
    uint32_t incarnation;
    uint64_t index;             /* of the state to deliver */
    char *state;                /* to deliver; NULL: the state is requested */
    bool conflicts;             /* requested because the child was replaced */
    bool over;                  /* finished: to be freed */
    struct channel_call *call;  /* NULL: refused, or written */
    enum channel_outcome begun; /* the reason for a refusal */
    uint64_t due_ms;            /* when to call advance */
    uint64_t began_ms;
    bool is_unsent;
    Brood__HandoffResponse__Kind response; /* while its state is being committed */
    struct commit_wait commit;
    bool timed_out;
    bool lacks_quorum;
    bool may_cancel; /* the stop is cancelled if the hand-off fails */
    Brood__PlannedStop__Cause cause;
    uint64_t within_ms;
};

static void handoff_request_free(void *data)
{
    struct handoff_request *request = data;
    if (request->call != NULL) channel_cancel(request->call);
    commit_wait_cancel(&request->commit);
    g_free(request->state);
    g_free(request->name);
    g_free(request);
}

static struct handoff_request *handoff_request_new(struct handoffs *handoffs,
                                                   const struct manager_effect *effect)
{
    struct handoff_request *request = g_new(struct handoff_request, 1);
    *request = (struct handoff_request){.handoffs = handoffs,
                                        .name = g_strdup(effect->name),
                                        .epoch = effect->epoch,
                                        .incarnation = effect->incarnation,
                                        .is_unsent = true,
                                        .began_ms = clock_boot_ms(),
                                        .due_ms = UINT64_MAX};
    g_ptr_array_add(handoffs->requests, request);
    return request;
}

static void wake_again(struct handoffs *handoffs)
{
    uint64_t due_ms = UINT64_MAX;
    EACH_POINTER (const struct handoff_request, request, handoffs->requests)
        due_ms = MIN(due_ms, request->due_ms);
    /* libuv would run a timer that is due at once again, without polling in between. */
    if (handoffs->is_advancing) due_ms = MAX(due_ms, clock_boot_ms() + 1);
    deadline_set(&handoffs->timer, due_ms);
}

/* Callers wait at the closed gate meanwhile, so the first polls are close together. */
static void poll_again(struct handoff_request *request, uint64_t now_ms)
{
    request->due_ms = now_ms + MIN(1 + (now_ms - request->began_ms) / 8, POLL_MAX_MS);
}

/* A refusal is handled by the timer: no event may be fed while effects are being carried out. */
static void begun(struct handoff_request *request, struct channel_call *call,
                  enum channel_outcome refusal)
{
    request->is_unsent = false;
    request->call = call;
    request->begun = call != NULL ? CHANNEL_DONE : refusal;
    if (call == NULL) request->due_ms = clock_boot_ms();
    wake_again(request->handoffs);
}

static char *describe_outcome(enum channel_outcome outcome)
{
    switch (outcome) {
    case CHANNEL_DONE:
    case CHANNEL_BUSY: break;
    case CHANNEL_TIMEOUT: return g_strdup("the child did not respond in time");
    case CHANNEL_CLOSED:
    case CHANNEL_ENDED:
        return g_strdup("the child exited or closed its channel before it could respond");
    case CHANNEL_NONE: return g_strdup("the child's channel is not open");
    case CHANNEL_TOO_LARGE:
        return g_strdup_printf("the state exceeds the limit of %u bytes", LIMIT_STATE_BYTES);
    }
    return g_strdup("invalid response from the child");
}

/* ---------------------------------------------------------------- requests */

static const char *const responses[] = {"restart", "resume", "ignore", NULL};

#define RESPONSE(kind) BROOD__HANDOFF_RESPONSE__KIND__##kind

static void feed_response(struct handoff_request *request, Brood__HandoffResponse *response)
{
    request->over = true;
    request->due_ms = clock_boot_ms(); /* to be freed */
    g_message("handoff name=%s epoch=%" PRIu64 " response=%d reason=%s", request->name,
              request->epoch, (int)response->kind,
              response->reason != NULL ? response->reason : "");
    struct manager_event event = {.kind = request->conflicts ? EVENT_CONFLICT_RESPONSE
                                                             : EVENT_HANDOFF_RESPONSE,
                                  .name = request->name,
                                  .epoch = request->epoch,
                                  .incarnation = request->incarnation,
                                  .response = response,
                                  .timed_out = request->timed_out,
                                  .lacks_quorum = request->lacks_quorum};
    request->handoffs->feed(&event, request->handoffs->data);
    wake_again(request->handoffs);
}

static void feed_answer(struct handoff_request *request, char *state)
{
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.kind = request->response;
    response.state = state;
    feed_response(request, &response);
}

static void feed_failure(struct handoff_request *request, const char *reason, bool unanswered)
{
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.reason = (char *)reason;
    MESSAGE_SET(&response, unanswered, unanswered);
    feed_response(request, &response);
}

static void feed_no_response(struct handoff_request *request, enum channel_outcome outcome)
{
    g_autofree char *reason = describe_outcome(outcome);
    feed_failure(request, reason, outcome != CHANNEL_TOO_LARGE);
}

static void on_committed(enum write_outcome outcome, void *data)
{
    struct handoff_request *request = data;
    request->lacks_quorum = outcome == WRITE_UNKNOWN || outcome == WRITE_NO_QUORUM;
    /* In these cases the state itself is not at fault. */
    bool is_like_silence = request->lacks_quorum || outcome == WRITE_DISCARDED;
    if (outcome == WRITE_COMMITTED) feed_answer(request, NULL);
    else feed_failure(request, write_outcome_describe(outcome), is_like_silence);
}

/* A stop that cannot be cancelled does not wait for a leader. The write is still repeated, and
 * reaches the servers before the failure does. Nor does sleep wait: the worker serves again. */
static void await_commit(struct handoff_request *request)
{
    bool times_out = !request->may_cancel || request->cause == BROOD__PLANNED_STOP__CAUSE__IDLE;
    request->commit =
        (struct commit_wait){.done = on_committed, .data = request, .times_out = times_out};
    enum write_outcome outcome =
        states_await_commit(request->handoffs->states, request->name, &request->commit);
    if (outcome != WRITE_PENDING) on_committed(outcome, request);
}

static void parse_response(struct handoff_request *request, const struct channel_line *line)
{
    if (strcmp(line->type, "resume") == 0 && line->state.size == 0) {
        feed_failure(request, "the child's 'resume' response has no state", false);
        return;
    }
    request->response = line->state.size > 0 ? RESPONSE(RESUME) : RESPONSE(RESTART);
    if (strcmp(line->type, "ignore") == 0) request->response = RESPONSE(IGNORE);
    if (request->response != RESPONSE(RESUME)) {
        feed_answer(request, NULL);
        return;
    }
    /* A call that is answered after this point may be missing from the state. */
    channel_expire_calls(request->handoffs->channels, request->name);
    if (request->conflicts) {
        g_autofree char *state = g_strndup(line->state.text, line->state.size);
        feed_answer(request, state);
    } else {
        await_commit(request);
    }
}

static void on_response(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct handoff_request *request = data;
    request->call = NULL;
    request->timed_out = outcome == CHANNEL_TIMEOUT;
    if (outcome == CHANNEL_DONE) parse_response(request, line);
    else feed_no_response(request, outcome);
}

static void send_request(struct handoff_request *request)
{
    g_autofree char *cause = g_strdup_printf(
        "\"%s\"", json_enum_name(&brood__planned_stop__cause__descriptor, (int)request->cause));
    enum channel_outcome refusal;
    struct channel_request message = {.name = request->name,
                                      .epoch = request->epoch,
                                      .type =
                                          request->conflicts ? "resolve_conflict" : "begin_handoff",
                                      .key = request->conflicts ? NULL : "reason",
                                      .value = {cause, strlen(cause)},
                                      .timeout_ms = MAX(1, request->within_ms),
                                      .control = true,
                                      .is_handoff = !request->conflicts,
                                      .done = on_response,
                                      .data = request};
    g_message("%s name=%s epoch=%" PRIu64 " within_ms=%" PRIu64, message.type, message.name,
              message.epoch, message.timeout_ms);
    struct channel_call *call =
        channel_request(request->handoffs->channels, &message, responses, &refusal);
    begun(request, call, refusal);
}

void handoffs_request_state(struct handoffs *handoffs, const struct manager_effect *effect)
{
    const Brood__Assignment *assignment = manager_assignment(handoffs->manager, effect->name);
    struct handoff_request *request = handoff_request_new(handoffs, effect);
    request->may_cancel = effect->may_cancel;
    request->cause = effect->cause;
    request->within_ms = (uint64_t)assignment->spec->handoff_timeout_ms;
    request->due_ms = request->began_ms; /* after the state of a conflict that is being delivered */
    wake_again(handoffs);
}

void handoffs_resolve_conflict(struct handoffs *handoffs, const struct manager_effect *effect)
{
    const Brood__Assignment *assignment = manager_assignment(handoffs->manager, effect->name);
    struct handoff_request *request = handoff_request_new(handoffs, effect);
    request->conflicts = true;
    uint64_t timeout_ms = (uint64_t)assignment->spec->handoff_timeout_ms;
    request->within_ms = timeout_ms > 0 ? timeout_ms : LIMIT_CALL_DEFAULT_MS;
    send_request(request);
}

/* ---------------------------------------------------------------- delivery */

static void on_written(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct handoff_request *request = data;
    (void)line;
    request->call = NULL;
    request->due_ms = clock_boot_ms();
    request->begun = outcome;
    wake_again(request->handoffs);
}

static void send_conflict_state(struct handoff_request *request)
{
    enum channel_outcome refusal;
    struct channel_request message = {.name = request->name,
                                      .epoch = request->epoch,
                                      .type = "resolve_conflict",
                                      .key = "state",
                                      .value = {request->state, strlen(request->state)},
                                      .control = true,
                                      .done = on_written,
                                      .data = request};
    struct channel_call *call = channel_send(request->handoffs->channels, &message, &refusal);
    begun(request, call, refusal);
}

/* The state of a conflict is merged into the stored one, which must therefore come first. */
static void advance_delivery(struct handoff_request *request, uint64_t now_ms)
{
    struct handoffs *handoffs = request->handoffs;
    if (request->begun != CHANNEL_DONE ||
        !channel_is_open(handoffs->channels, request->name, request->epoch, request->incarnation)) {
        request->over = true; /* the next process gets it */
    } else if (states_owes_state(handoffs->states, request->name)) {
        poll_again(request, now_ms);
    } else if (request->is_unsent) {
        send_conflict_state(request);
    } else {
        struct manager_event event = {.kind = EVENT_CONFLICT_DELIVERED,
                                      .name = request->name,
                                      .epoch = request->epoch,
                                      .incarnation = request->incarnation,
                                      .conflict_index = request->index};
        request->over = true;
        handoffs->feed(&event, handoffs->data);
    }
}

void handoffs_deliver_conflict(struct handoffs *handoffs, const struct manager_effect *effect)
{
    const Brood__ConflictState *conflict =
        manager_assignment(handoffs->manager, effect->name)->conflict_state;
    struct handoff_request *request = handoff_request_new(handoffs, effect);
    request->index = conflict->index;
    request->state = g_strdup(conflict->text);
    request->due_ms = request->began_ms;
    wake_again(handoffs);
}

/* ---------------------------------------------------------------- the timer */

/* A process that is asked first and given its stored state next would hand off an empty one. */
static void begin_request(struct handoff_request *request)
{
    const struct handoffs *handoffs = request->handoffs;
    if (!channel_is_open(handoffs->channels, request->name, request->epoch, request->incarnation))
        feed_no_response(request, CHANNEL_ENDED);
    else if (states_owes_state(handoffs->states, request->name))
        feed_failure(request, "the child has not received its stored state yet", true);
    else send_request(request);
}

static void advance(struct handoff_request *request, uint64_t now_ms)
{
    request->due_ms = UINT64_MAX;
    if (request->over || request->call != NULL) return;
    if (request->state != NULL) advance_delivery(request, now_ms);
    else if (!request->is_unsent) feed_no_response(request, request->begun);
    else begin_request(request);
}

static void on_timer(void *data)
{
    struct handoffs *handoffs = data;
    uint64_t now_ms = clock_boot_ms();
    handoffs->is_advancing = true;
    EACH_POINTER (struct handoff_request, request, handoffs->requests) /* it may grow meanwhile */
        if (request->due_ms <= now_ms) advance(request, now_ms);
    for (guint i = handoffs->requests->len; i > 0; i--)
        if (((struct handoff_request *)handoffs->requests->pdata[i - 1])->over)
            g_ptr_array_remove_index(handoffs->requests, i - 1);
    wake_again(handoffs);
    handoffs->is_advancing = false;
}

static enum channel_gate find_gate(const char *name, void *manager)
{
    if (manager_admits_calls(manager, name)) return GATE_OPEN;
    return manager_lets_calls_finish(manager, name) ? GATE_FINISHING : GATE_CLOSED;
}

struct handoffs *handoffs_open(uv_loop_t *loop, struct channels *channels, struct states *states,
                               const struct manager *manager,
                               void (*feed)(const struct manager_event *event, void *data),
                               void *data)
{
    struct handoffs *handoffs = g_new(struct handoffs, 1);
    *handoffs = (struct handoffs){
        .channels = channels, .states = states, .manager = manager, .feed = feed, .data = data};
    handoffs->requests = g_ptr_array_new_with_free_func(handoff_request_free);
    deadline_open(&handoffs->timer, loop, on_timer, handoffs);
    channels_set_gate(channels, find_gate, (void *)manager);
    return handoffs;
}

void handoffs_close(struct handoffs *handoffs)
{
    if (handoffs == NULL) return;
    g_ptr_array_unref(handoffs->requests);
    deadline_close_and_free(&handoffs->timer);
}
