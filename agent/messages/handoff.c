#include "agent/messages/handoff.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include <inttypes.h>
#include <string.h>

#define READ_STEP_MS 20        /* how often to poll whether the state has been read */
#define READ_STEP_LATE_MS 1000 /* the same, after the timeout */
#define DELIVER_WITHIN_MS 5000 /* if the spec has no handoff_timeout_ms */

struct handoffs {
    struct channels *channels;
    const struct supervisor *supervisor;
    void (*feed)(const struct supervisor_event *event, void *data);
    void *data;
    GPtrArray *requests;   /* struct handoff_request */
    struct deadline timer; /* at the earliest due_ms of these */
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
    uint64_t limit_ms;          /* by when the state should be read; 0: an error was reported */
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
                                        .due_ms = UINT64_MAX};
    g_ptr_array_add(handoffs->requests, request);
    return request;
}

static void wake_again(struct handoffs *handoffs)
{
    uint64_t due_ms = UINT64_MAX;
    for (guint i = 0; i < handoffs->requests->len; i++)
        due_ms = MIN(due_ms, ((struct handoff_request *)handoffs->requests->pdata[i])->due_ms);
    deadline_set(&handoffs->timer, due_ms);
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
    case CHANNEL_DONE: break;
    case CHANNEL_TIMEOUT: return g_strdup_printf("the child did not %s in time", does);
    case CHANNEL_ENDED:
        return g_strdup_printf("the child exited or closed its channel before it could %s", does);
    case CHANNEL_NONE: return g_strdup("the child's channel is not open");
    case CHANNEL_BUSY: return g_strdup("too many messages are queued for the child");
    case CHANNEL_TOO_LARGE: return g_strdup("the state is too large");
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

static void send_request(struct handoffs *handoffs, const struct supervisor_effect *effect,
                         const char *type, uint64_t index, int64_t within_ms)
{
    struct handoff_request *request = handoff_request_new(handoffs, effect, false, index);
    enum channel_outcome refusal;
    struct channel_order order = {.name = effect->name,
                                  .epoch = effect->epoch,
                                  .type = type,
                                  .timeout_ms = (uint64_t)MAX(1, within_ms),
                                  .done = on_response,
                                  .data = request};
    request->conflicts = index == 0;
    g_message("%s name=%s epoch=%" PRIu64 " within_ms=%" PRIu64, type, effect->name, effect->epoch,
              order.timeout_ms);
    struct channel_call *call = channel_request(handoffs->channels, &order, responses, &refusal);
    begun(request, call, refusal);
}

void handoffs_request_state(struct handoffs *handoffs, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(handoffs->supervisor, effect->name);
    send_request(handoffs, effect, "begin_handoff", assignment->handoff,
                 assignment->handoff_within_ms);
}

void handoffs_resolve_conflict(struct handoffs *handoffs, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(handoffs->supervisor, effect->name);
    send_request(handoffs, effect, "resolve_conflict", 0, assignment->spec->handoff_timeout_ms);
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

static void on_written(enum channel_outcome outcome, const struct channel_line *line, void *data);

static void send_state(struct handoff_request *request)
{
    const Brood__Assignment *assignment =
        supervisor_assignment(request->handoffs->supervisor, request->name);
    const Brood__HandoffState *waiting = assignment != NULL ? assignment->handoff_state : NULL;
    if (waiting == NULL || waiting->text == NULL || waiting->index != request->index) {
        request->over = true;
        return;
    }
    enum channel_outcome refusal;
    struct channel_order order = {.name = request->name,
                                  .epoch = request->epoch,
                                  .type = waiting->conflict ? "resolve_conflict" : "end_handoff",
                                  .key = "state",
                                  .value = {waiting->text, strlen(waiting->text)},
                                  .timeout_ms = request->within_ms,
                                  .done = on_written,
                                  .data = request};
    struct channel_call *call = channel_send(request->handoffs->channels, &order, &refusal);
    begun(request, call, refusal);
}

/* Reports the error once. Delivery continues, so a slow reader still gets its state. */
static void report_error(struct handoff_request *request, enum channel_outcome outcome)
{
    if (request->limit_ms == 0) return;
    g_autofree char *error_text = describe_outcome(request, outcome);
    request->limit_ms = 0;
    feed_delivered(request, error_text);
}

static void not_written(struct handoff_request *request, enum channel_outcome outcome)
{
    report_error(request, outcome);
    request->over = outcome != CHANNEL_TIMEOUT && outcome != CHANNEL_BUSY;
    request->begun = CHANNEL_BUSY; /* to be sent again */
    request->due_ms = clock_boot_ms() + (request->over ? 0 : READ_STEP_LATE_MS);
}

static void on_written(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct handoff_request *request = data;
    (void)line;
    request->call = NULL;
    request->due_ms = clock_boot_ms();
    if (outcome != CHANNEL_DONE) not_written(request, outcome);
    wake_again(request->handoffs);
}

/* Unread bytes are lost when the process exits, so the state counts as delivered only once it has
 * been read. */
static void poll_read(struct handoff_request *request, uint64_t now_ms)
{
    enum channel_unread unread = channel_unread(request->handoffs->channels, request->name,
                                                request->epoch, request->incarnation);
    if (unread == CHANNEL_UNREAD_NONE) {
        request->over = true;
        feed_delivered(request, NULL);
    } else if (unread == CHANNEL_UNREAD_GONE) {
        request->over = true; /* its next process is given the state */
    } else if (now_ms < request->limit_ms) {
        request->due_ms = now_ms + READ_STEP_MS;
    } else {
        report_error(request, CHANNEL_TIMEOUT);
        request->due_ms = now_ms + READ_STEP_LATE_MS;
    }
}

/* Reports a failed send, then retries while the process lives. */
static void retry_send(struct handoff_request *request)
{
    bool again = request->limit_ms == 0;
    if (channel_unread(request->handoffs->channels, request->name, request->epoch,
                       request->incarnation) == CHANNEL_UNREAD_GONE &&
        again) {
        request->over = true;
    } else if (again) {
        send_state(request);
        if (request->call == NULL) request->due_ms = clock_boot_ms() + READ_STEP_LATE_MS;
    } else {
        not_written(request, request->begun);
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
    send_state(request);
}

/* ---------------------------------------------------------------- the timer */

static void advance(struct handoff_request *request, uint64_t now_ms)
{
    request->due_ms = UINT64_MAX;
    if (request->over || request->call != NULL) return;
    bool refused = request->begun != CHANNEL_DONE;
    if (request->delivers && refused) retry_send(request);
    else if (request->delivers) poll_read(request, now_ms);
    else if (refused) feed_no_response(request, request->begun);
}

static void on_timer(void *data)
{
    struct handoffs *handoffs = data;
    uint64_t now_ms = clock_boot_ms();
    for (guint i = 0; i < handoffs->requests->len; i++) { /* it may grow meanwhile */
        struct handoff_request *request = handoffs->requests->pdata[i];
        if (request->due_ms <= now_ms) advance(request, now_ms);
    }
    for (guint i = handoffs->requests->len; i > 0; i--)
        if (((struct handoff_request *)handoffs->requests->pdata[i - 1])->over)
            g_ptr_array_remove_index(handoffs->requests, i - 1);
    wake_again(handoffs);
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
    return handoffs;
}

void handoffs_close(struct handoffs *handoffs)
{
    g_ptr_array_unref(handoffs->requests);
    deadline_close_and_free(&handoffs->timer);
}
