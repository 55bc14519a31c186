#include "agent/messages/handoff.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/model/json/json.h"
#include <inttypes.h>
#include <string.h>

#define POLL_MAX_MS 20 /* between polls for the end of the calls, or for the read of the state */
#define READ_STEP_LATE_MS 1000 /* the same, after the timeout */
#define DELIVER_WITHIN_MS 5000 /* if the spec has no handoff_timeout_ms */

struct handoffs {
    struct channels *channels;
    const struct supervisor *supervisor;
    void (*feed)(const struct supervisor_event *event, void *data);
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
    uint64_t index; /* of the request, or of the state */
    bool delivers;
    bool conflicts;             /* requested because the child was replaced */
    bool over;                  /* finished: to be freed */
    struct channel_call *call;  /* NULL: refused, or written */
    enum channel_outcome begun; /* the reason for a refusal */
    uint64_t due_ms;            /* when to call advance */
    uint64_t limit_ms; /* for the calls to end, or the state to be read; 0: an error was reported */
    uint64_t began_ms;
    bool awaits_calls; /* begin_handoff has not been sent yet */
    bool was_read;     /* the state, but not yet the empty line after it */
    bool may_cancel;   /* the stop is cancelled if the hand-off fails */
    Brood__PlannedStop__Cause cause;
    uint64_t within_ms;
};

static void handoff_request_free(void *data)
{
    struct handoff_request *request = data;
    if (request->call != NULL) channel_cancel(request->call);
    g_free(request->name);
    g_free(request);
}

static struct handoff_request *handoff_request_new(struct handoffs *handoffs,
                                                   const struct supervisor_effect *effect,
                                                   bool delivers, uint64_t index)
{
    struct handoff_request *request = g_new0(struct handoff_request, 1);
    *request = (struct handoff_request){.handoffs = handoffs,
                                        .name = g_strdup(effect->name),
                                        .epoch = effect->epoch,
                                        .incarnation = effect->incarnation,
                                        .index = index,
                                        .delivers = delivers,
                                        .began_ms = clock_boot_ms(),
                                        .due_ms = UINT64_MAX};
    g_ptr_array_add(handoffs->requests, request);
    return request;
}

static void wake_again(struct handoffs *handoffs)
{
    uint64_t due_ms = UINT64_MAX;
    for (guint i = 0; i < handoffs->requests->len; i++)
        due_ms = MIN(due_ms, ((struct handoff_request *)handoffs->requests->pdata[i])->due_ms);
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
    request->call = call;
    request->begun = call != NULL ? CHANNEL_DONE : refusal;
    if (call == NULL) request->due_ms = clock_boot_ms();
    wake_again(request->handoffs);
}

static char *describe_outcome(const struct handoff_request *request, enum channel_outcome outcome)
{
    const char *does = request->delivers ? "read the state" : "respond";
    switch (outcome) {
    case CHANNEL_DONE:
    case CHANNEL_BUSY: break;
    case CHANNEL_TIMEOUT: return g_strdup_printf("the child did not %s in time", does);
    case CHANNEL_CLOSED:
    case CHANNEL_ENDED:
        return g_strdup_printf("the child exited or closed its channel before it could %s", does);
    case CHANNEL_NONE: return g_strdup("the child's channel is not open");
    case CHANNEL_TOO_LARGE:
        return g_strdup_printf("the state exceeds the limit of %u bytes", LIMIT_HANDOFF_BYTES);
    }
    return g_strdup("invalid response from the child");
}

/* ---------------------------------------------------------------- requests */

static const char *const responses[] = {"restart", "resume", "ignore", NULL};

static void feed_response(struct handoff_request *request, Brood__HandoffResponse__Kind kind,
                          char *state, char *reason)
{
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.index = request->index;
    response.kind = kind;
    response.state = state;
    response.reason = reason;
    request->over = true;
    g_message("handoff name=%s epoch=%" PRIu64 " response=%d bytes=%zu reason=%s", request->name,
              request->epoch, (int)kind, state != NULL ? strlen(state) : 0,
              reason != NULL ? reason : "");
    request->handoffs->feed(&(struct supervisor_event){.kind = request->conflicts
                                                                   ? EVENT_CONFLICT_RESPONSE
                                                                   : EVENT_HANDOFF_RESPONSE,
                                                       .name = request->name,
                                                       .epoch = request->epoch,
                                                       .incarnation = request->incarnation,
                                                       .response = &response},
                            request->handoffs->data);
}

static void feed_no_response(struct handoff_request *request, enum channel_outcome outcome)
{
    g_autofree char *reason = describe_outcome(request, outcome);
    feed_response(request, BROOD__HANDOFF_RESPONSE__KIND__NOTHING, NULL, reason);
}

static void parse_response(struct handoff_request *request, const struct channel_line *line)
{
    if (strcmp(line->type, "restart") == 0) {
        feed_response(request, BROOD__HANDOFF_RESPONSE__KIND__RESTART, NULL, NULL);
    } else if (strcmp(line->type, "ignore") == 0) {
        feed_response(request, BROOD__HANDOFF_RESPONSE__KIND__IGNORE, NULL, NULL);
    } else if (line->state.size > 0) {
        /* A call that is answered after this point may be missing from the state. */
        channel_expire_calls(request->handoffs->channels, request->name);
        g_autofree char *state = g_strndup(line->state.text, line->state.size);
        feed_response(request, BROOD__HANDOFF_RESPONSE__KIND__RESUME, state, NULL);
    } else {
        feed_response(request, BROOD__HANDOFF_RESPONSE__KIND__NOTHING, NULL,
                      (char *)"the child's 'resume' response has no state");
    }
}

static void on_response(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct handoff_request *request = data;
    request->call = NULL;
    request->due_ms = clock_boot_ms(); /* to be freed */
    if (outcome == CHANNEL_DONE) parse_response(request, line);
    else feed_no_response(request, outcome);
    wake_again(request->handoffs);
}

static void send_request(struct handoff_request *request)
{
    g_autofree char *cause = g_strdup_printf(
        "\"%s\"", json_enum_name(&brood__planned_stop__cause__descriptor, (int)request->cause));
    enum channel_outcome refusal;
    struct channel_order order = {.name = request->name,
                                  .epoch = request->epoch,
                                  .type = request->conflicts ? "resolve_conflict" : "begin_handoff",
                                  .key = request->conflicts ? NULL : "reason",
                                  .value = {cause, strlen(cause)},
                                  .timeout_ms = MAX(1, request->within_ms),
                                  .control = true,
                                  .done = on_response,
                                  .data = request};
    request->awaits_calls = false;
    g_message("%s name=%s epoch=%" PRIu64 " within_ms=%" PRIu64, order.type, order.name,
              order.epoch, order.timeout_ms);
    struct channel_call *call =
        channel_request(request->handoffs->channels, &order, responses, &refusal);
    begun(request, call, refusal);
}

/* If the stop cannot be cancelled, a call that does not finish must not cost the whole state. */
static void await_calls(struct handoff_request *request, uint64_t now_ms)
{
    struct channels *channels = request->handoffs->channels;
    bool has_calls = channel_has_calls(channels, request->name);
    if (channel_unread(channels, request->name, request->epoch, request->incarnation) ==
        CHANNEL_UNREAD_GONE)
        feed_no_response(request, CHANNEL_ENDED);
    else if (has_calls && now_ms < request->limit_ms) poll_again(request, now_ms);
    else if (has_calls && request->may_cancel)
        feed_response(request, BROOD__HANDOFF_RESPONSE__KIND__NOTHING, NULL,
                      (char *)"the calls in progress did not finish in time");
    else send_request(request);
}

void handoffs_request_state(struct handoffs *handoffs, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(handoffs->supervisor, effect->name);
    struct handoff_request *request =
        handoff_request_new(handoffs, effect, false, assignment->handoff);
    request->awaits_calls = true;
    request->may_cancel = assignment->want == BROOD__ASSIGNMENT__WANT__UP;
    request->cause = assignment->handoff_cause;
    request->within_ms = (uint64_t)assignment->spec->handoff_timeout_ms;
    request->limit_ms = request->began_ms + effect->delay_ms;
    request->due_ms = request->began_ms;
    wake_again(handoffs);
}

void handoffs_resolve_conflict(struct handoffs *handoffs, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(handoffs->supervisor, effect->name);
    struct handoff_request *request = handoff_request_new(handoffs, effect, false, 0);
    request->conflicts = true;
    request->within_ms = (uint64_t)assignment->spec->handoff_timeout_ms;
    send_request(request);
}

/* ---------------------------------------------------------------- delivery */

static void feed_delivered(struct handoff_request *request, const char *error_text)
{
    g_message("end_handoff name=%s epoch=%" PRIu64 " error=%s", request->name, request->epoch,
              error_text != NULL ? error_text : "");
    request->handoffs->feed(&(struct supervisor_event){.kind = EVENT_HANDOFF_DELIVERED,
                                                       .name = request->name,
                                                       .epoch = request->epoch,
                                                       .incarnation = request->incarnation,
                                                       .handoff_state_index = request->index,
                                                       .error_text = error_text},
                            request->handoffs->data);
}

/* Reports the error once. Delivery continues, so a slow reader still gets its state. */
static void report_error(struct handoff_request *request, enum channel_outcome outcome)
{
    if (request->limit_ms == 0) return;
    g_autofree char *error_text = describe_outcome(request, outcome);
    request->limit_ms = 0;
    feed_delivered(request, error_text);
}

static void on_written(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct handoff_request *request = data;
    (void)line;
    request->call = NULL;
    request->due_ms = clock_boot_ms();
    request->begun = outcome;
    wake_again(request->handoffs);
}

/* A process may exit before it reads the state, or crash on a state that it does not understand.
 * The state therefore counts as delivered only when the process comes back for another line. That
 * line is written after the read of the state, or a buffered reader would take both at once. */
static void poll_read(struct handoff_request *request, uint64_t now_ms)
{
    enum channel_unread unread = channel_unread(request->handoffs->channels, request->name,
                                                request->epoch, request->incarnation);
    const Brood__ChildStatus *status =
        supervisor_status(request->handoffs->supervisor, request->name);
    if (status != NULL && status->state == BROOD__CHILD_STATE__STARTING)
        request->limit_ms = now_ms + request->within_ms; /* the time counts from its readiness */
    if (unread == CHANNEL_UNREAD_NONE && !request->was_read) {
        request->was_read = true;
        request->began_ms = now_ms;
        channel_send_empty_line(request->handoffs->channels, request->name);
        poll_again(request, now_ms);
    } else if (unread == CHANNEL_UNREAD_NONE) {
        request->over = true;
        feed_delivered(request, NULL);
    } else if (unread == CHANNEL_UNREAD_GONE) {
        request->over = true; /* its next process is given the state */
    } else if (now_ms < request->limit_ms) {
        poll_again(request, now_ms);
    } else {
        report_error(request, CHANNEL_TIMEOUT);
        request->due_ms = now_ms + READ_STEP_LATE_MS;
    }
}

void handoffs_deliver_state(struct handoffs *handoffs, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(handoffs->supervisor, effect->name);
    struct handoff_request *request =
        handoff_request_new(handoffs, effect, true, assignment->handoff_state->index);
    int64_t within_ms = assignment->spec->handoff_timeout_ms;
    request->within_ms = within_ms > 0 ? (uint64_t)within_ms : DELIVER_WITHIN_MS;
    request->limit_ms = clock_boot_ms() + request->within_ms;
    const Brood__HandoffState *waiting = assignment->handoff_state;
    enum channel_outcome refusal;
    struct channel_order order = {.name = request->name,
                                  .epoch = request->epoch,
                                  .type = waiting->conflict ? "resolve_conflict" : "end_handoff",
                                  .key = "state",
                                  .value = {waiting->text, strlen(waiting->text)},
                                  .timeout_ms = UINT32_MAX, /* while the process lives */
                                  .control = true,
                                  .done = on_written,
                                  .data = request};
    struct channel_call *call = channel_send(handoffs->channels, &order, &refusal);
    begun(request, call, refusal);
}

/* ---------------------------------------------------------------- the timer */

static void advance(struct handoff_request *request, uint64_t now_ms)
{
    request->due_ms = UINT64_MAX;
    if (request->over || request->call != NULL) return;
    bool refused = request->begun != CHANNEL_DONE;
    if (request->awaits_calls) {
        await_calls(request, now_ms);
    } else if (!request->delivers) {
        feed_no_response(request, request->begun);
    } else if (refused) {
        request->over = true;
        report_error(request, request->begun);
    } else {
        poll_read(request, now_ms);
    }
}

static void on_timer(void *data)
{
    struct handoffs *handoffs = data;
    uint64_t now_ms = clock_boot_ms();
    handoffs->is_advancing = true;
    for (guint i = 0; i < handoffs->requests->len; i++) { /* it may grow meanwhile */
        struct handoff_request *request = handoffs->requests->pdata[i];
        if (request->due_ms <= now_ms) advance(request, now_ms);
    }
    for (guint i = handoffs->requests->len; i > 0; i--)
        if (((struct handoff_request *)handoffs->requests->pdata[i - 1])->over)
            g_ptr_array_remove_index(handoffs->requests, i - 1);
    wake_again(handoffs);
    handoffs->is_advancing = false;
}

static bool gate_is_open(const char *name, void *supervisor)
{
    return supervisor_admits_calls(supervisor, name);
}

struct handoffs *handoffs_open(uv_loop_t *loop, struct channels *channels,
                               const struct supervisor *supervisor,
                               void (*feed)(const struct supervisor_event *event, void *data),
                               void *data)
{
    struct handoffs *handoffs = g_new(struct handoffs, 1);
    *handoffs = (struct handoffs){
        .channels = channels, .supervisor = supervisor, .feed = feed, .data = data};
    handoffs->requests = g_ptr_array_new_with_free_func(handoff_request_free);
    deadline_open(&handoffs->timer, loop, on_timer, handoffs);
    channels_set_gate(channels, gate_is_open, (void *)supervisor);
    return handoffs;
}

void handoffs_close(struct handoffs *handoffs)
{
    g_ptr_array_unref(handoffs->requests);
    deadline_close_and_free(&handoffs->timer);
}
