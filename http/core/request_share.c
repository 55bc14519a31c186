#include "http/core/request_share.h"

#include "http/core/thread_state.h"

#define STREAM_READ_US 200
/* The most that one response counts for, so that it does not block its client's other requests. */
#define RESPONSE_BYTES_MAX ((uint64_t)12 << 20)

static uint64_t now_us(void)
{
    return uv_hrtime() / 1000;
}

/* ------------------------------------------------------------------ running steps */

/* A renewal takes several turns if it needs a new connection. The pause lets it, and the requests
 * of other clients, finish between two costly steps. */
static void charge(struct admission *admission, const struct share_step *step, uint64_t began_us)
{
    uint64_t ended_us = now_us();
    uint64_t cost_us = ended_us - began_us;
    admission->spent_us += cost_us;
    share_step_charge(step, cost_us);
    if (cost_us > COSTLY_US) admission->pause_until_us = ended_us + cost_us / 4;
}

static void run_step(struct request *request)
{
    struct admission_ticket *ticket = &request->ticket;
    uint64_t began_us = now_us();
    ticket->run(request);
    charge(&request->thread->admission, &ticket->step, began_us);
}

/* libmicrohttpd calls the reader later, so an estimate limits how many streams get one turn. */
static void resume_stream(struct request *request)
{
    struct admission_ticket *ticket = &request->ticket;
    uint64_t estimate_us = MAX(share_step_estimate_us(&ticket->step), STREAM_READ_US);
    request->thread->admission.spent_us += estimate_us;
    share_step_charge(&ticket->step, estimate_us);
    ticket->may_read = true;
    request_resume(request);
}

void request_take_turn(struct request *request)
{
    share_step_dequeue(&request->ticket.step);
    if (request->response.streaming) resume_stream(request);
    else run_step(request);
}

static bool may_run_now(const struct request *request)
{
    if (request->thread->closing) return true;
    return request->thread->admission.spent_us < TURN_US &&
           share_step_is_first(&request->ticket.step);
}

static enum share_lane lane_of(const struct request *request)
{
    if (request->method == HTTP_GET) return LANE_READS;
    if (request->ticket.run != request->dispatch) return LANE_CONTINUATIONS;
    return request->route->where == ON_LEADER ? LANE_WRITES : LANE_READS;
}

void request_run(struct request *request, void (*run)(struct request *request))
{
    struct admission_ticket *ticket = &request->ticket;
    if (ticket->step.client == NULL || ticket->step.position != NULL) {
        run(request);
        return;
    }
    ticket->run = run;
    ticket->step.lane = lane_of(request);
    if (may_run_now(request)) {
        run_step(request);
        return;
    }
    /* A request with several steps finishes before later ones begin to use memory. */
    ticket->step.order = request->started_ns;
    ticket->queued_ms = http_thread_now_ms(request->thread);
    share_step_enqueue(&ticket->step);
}

ssize_t request_read_stream(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct admission_ticket *ticket = &request->ticket;
    if (ticket->step.client == NULL) return ticket->reader(request, position, out, size_max);
    bool was_queued = ticket->step.position != NULL; /* and something else has resumed it */
    share_step_dequeue(&ticket->step);
    ticket->step.lane = LANE_CONTINUATIONS;
    if (!ticket->may_read && !request->disconnected && !may_run_now(request)) {
        if (!was_queued) ticket->step.order = uv_hrtime();
        share_step_enqueue(&ticket->step);
        request_suspend(request);
        return 0;
    }
    ticket->may_read = false;
    uint64_t began_us = now_us();
    ssize_t size = ticket->reader(request, position, out, size_max);
    charge(&request->thread->admission, &ticket->step, began_us);
    return size;
}

void request_dequeue(struct request *request)
{
    share_step_dequeue(&request->ticket.step);
}

/* ------------------------------------------------------------------ holding resources */

bool request_may_hold(const struct request *request, enum share_resource resource)
{
    const struct share_client *client = request->ticket.step.client;
    return client == NULL || share_has_capacity(client, resource);
}

void request_hold(struct request *request, enum share_resource resource, uint64_t amount)
{
    struct admission_ticket *ticket = &request->ticket;
    if (ticket->step.client == NULL) return;
    uint64_t held = ticket->held[resource];
    if (amount > held) share_acquire(ticket->step.client, resource, amount - held);
    if (amount < held) share_return(ticket->step.client, resource, held - amount);
    ticket->held[resource] = amount;
}

void request_hold_response(struct request *request, uint64_t bytes)
{
    request_hold(request, SHARE_RESPONSE_BYTES, MIN(bytes, RESPONSE_BYTES_MAX));
}

void request_release_share(struct request *request)
{
    request_dequeue(request);
    for (enum share_resource resource = 0; resource < SHARE_RESOURCES; resource++)
        request_hold(request, resource, 0);
    request->ticket.step.client = NULL;
}
