#include "agent/session/renewer.h"
#include "agent/loop_thread.h"
#include "agent/session/request_slot.h"
#include "agent/session/waits.h"
#include "agent/warden_link.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/hash.h"
#include "lib/base/log/trace.h"
#include "lib/base/message.h"

#define REPORTED_STALL_MS 1000 /* longer stalls are reported to the leader */
#define ACKNOWLEDGE_MS 20      /* after new terms: time for the warden to read them */

/* From the owner to the thread. A newer instruction replaces an older one. */
struct instruction {
    bool given;
    uint64_t session; /* 0: nothing is to be renewed */
    uint64_t lease_ms;
    struct lease_holder_options *start; /* NULL: none */
    char **servers;                     /* NULL: as before */
    char *cluster_id;                   /* likewise */
    bool close;
};

/* From the thread to the owner. A newer result replaces an older one. */
struct result {
    uint64_t session;         /* that it concerns */
    Brood__LeaseGrant *grant; /* NULL: none */
    bool refused;
    char *failed; /* the error; NULL: no failure */
    bool foreign; /* it has failed because the server belongs to another cluster */
    char *server;
};

/* One request for a renewal. */
struct attempt {
    struct request_slot slot; /* its owner is the attempt */
    struct renewer *renewer;
    struct attempt *other;
    uint64_t sent_ms;
    char server[ADDRESS_HOST_SIZE + 16];
};

struct renewer {
    struct loop_thread *thread;
    char *node;
    /* Used only by the renewer thread. */
    struct client *client;
    struct tls_watch *tls; /* borrowed; may be NULL */
    struct endpoints *servers;
    /* While no server responds, the two alternate, so that a request is sent every T/20. */
    struct attempt attempts[2];
    struct lease_holder *holder; /* NULL before the start and after the leave */
    char *cluster_id;
    uint64_t session, lease_ms;
    int socket;
    uv_async_t instructed;
    /* Used only by the owner's loop. */
    struct renewer_hooks hooks;
    uint64_t begun; /* the session of the last instruction */
    bool closed;
    uv_async_t notified;
    /* Shared. */
    GMutex mutex; /* never held across a blocking call */
    struct instruction instruction;
    struct result result;
    struct lease_view view;
    bool view_changed, given_up;
    atomic_bool leaving, reports_pending;
    _Atomic uint64_t assignments_index, fenced_ms; /* 0: none */
    struct pulse pulse;                            /* of the owner's loop */
};

/* ---------------------------------------------------------------- to the owner */

static void result_clear(struct result *result)
{
    message_free(result->grant);
    g_free(result->failed);
    g_free(result->server);
    *result = (struct result){.session = 0};
}

static void notify_owner(struct renewer *renewer, struct result result)
{
    result.session = renewer->session;
    g_mutex_lock(&renewer->mutex);
    struct result previous = renewer->result;
    renewer->result = result;
    g_mutex_unlock(&renewer->mutex);
    result_clear(&previous);
    uv_async_send(&renewer->notified);
}

static void on_lease_changed(const struct lease_view *view, void *data)
{
    struct renewer *renewer = data;
    g_mutex_lock(&renewer->mutex);
    renewer->view = *view;
    renewer->view_changed = true;
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->notified);
}

struct lease_view renewer_view(struct renewer *renewer)
{
    g_mutex_lock(&renewer->mutex);
    struct lease_view view = renewer->view;
    g_mutex_unlock(&renewer->mutex);
    return view;
}

static void on_notified(uv_async_t *async)
{
    struct renewer *renewer = async->data;
    const struct renewer_hooks *hooks = &renewer->hooks;
    g_mutex_lock(&renewer->mutex);
    struct result result = renewer->result;
    renewer->result = (struct result){.session = 0};
    struct lease lease = renewer->view.lease;
    bool lease_changed = renewer->view_changed;
    renewer->view_changed = false;
    bool given_up = renewer->given_up;
    renewer->given_up = false;
    pulse_pong(&renewer->pulse);
    g_mutex_unlock(&renewer->mutex);
    if (!renewer->closed && lease_changed) hooks->lease(&lease, hooks->data);
    if (!renewer->closed && result.session != 0 && result.session == renewer->begun) {
        if (result.grant != NULL) hooks->granted(result.grant, result.server, hooks->data);
        if (result.failed != NULL)
            hooks->failed(result.server, result.failed, result.foreign, hooks->data);
        if (result.refused) hooks->refused(hooks->data);
    }
    if (!renewer->closed && given_up) hooks->given_up(hooks->data);
    result_clear(&result);
}

/* ---------------------------------------------------------------- renewals */

static void stop(struct renewer *renewer)
{
    request_slot_cancel(&renewer->attempts[0].slot);
    request_slot_cancel(&renewer->attempts[1].slot);
}

/* The lease, for its timeouts. */
static struct lease timing_of(const struct renewer *renewer)
{
    const struct lease *lease = lease_holder_lease(renewer->holder);
    return lease->lease_ms != 0 ? *lease : (struct lease){.lease_ms = renewer->lease_ms};
}

static void handle_grant(struct attempt *attempt, Brood__LeaseGrant *grant, const char *server)
{
    struct renewer *renewer = attempt->renewer;
    const struct lease *lease = lease_holder_lease(renewer->holder);
    uint64_t now_ms = clock_boot_ms();
    uint64_t next_ms = lease_renew_at_ms(lease, hash_pair(renewer->node, ""));
    trace_note(TRACE_LEASE, "renewed left_ms=%lld", (long long)(lease->end_ms - now_ms));
    stop(renewer);
    endpoints_select(renewer->servers, server);
    endpoints_succeeded(renewer->servers);
    endpoints_update(renewer->servers, (const char *const *)grant->servers, grant->n_servers);
    char *current = g_strdup(endpoints_current(renewer->servers));
    endpoints_follow(renewer->servers, grant->leader); /* forwarding would triple the cost */
    /* The leader's address may be silent. Try it early, so that the next request is on time. */
    if (!g_str_equal(current, endpoints_current(renewer->servers)))
        next_ms -= MIN(next_ms, lease_timeout_ms(lease) / 2);
    if (grant->terms != NULL) next_ms = now_ms + ACKNOWLEDGE_MS;
    deadline_set(&attempt->slot.next, next_ms);
    notify_owner(renewer, (struct result){.grant = grant, .server = current});
}

static void handle_failure(struct attempt *attempt, const struct call_response *response)
{
    struct renewer *renewer = attempt->renewer;
    const struct attempt *other = attempt->other;
    struct lease timing = timing_of(renewer);
    trace_note(TRACE_LEASE, "not renewed status=%u", response->status);
    notify_owner(renewer,
                 (struct result){.failed = request_slot_describe_error(response),
                                 .foreign = call_failed_with(response, FAULT_WRONG_CLUSTER),
                                 .server = g_strdup(response->server)});
    /* The other request has gone to the next server already, and has set this one's timer. */
    if (other->slot.call != NULL && other->sent_ms >= attempt->sent_ms) return;
    request_slot_schedule(&attempt->slot,
                          lease_retry_ms(&timing, endpoints_failed(renewer->servers)));
}

static void on_response(struct request_slot *slot, struct call_response *response)
{
    struct attempt *attempt = slot->owner;
    struct renewer *renewer = attempt->renewer;
    if (response->message != NULL &&
        lease_holder_apply_grant(renewer->holder, response->message, attempt->sent_ms)) {
        handle_grant(attempt, g_steal_pointer(&response->message), response->server);
    } else if (response->status == 409) {
        trace_note(TRACE_LEASE, "refused");
        stop(renewer);
        notify_owner(renewer, (struct result){.refused = true});
        renewer->session = 0;
    } else {
        handle_failure(attempt, response);
    }
}

/* Pings the main loop, and reports how long it has been stalled. */
static void add_pulse(struct renewer *renewer, Brood__LeaseRequest *request)
{
    uint64_t now_ms = clock_boot_ms();
    g_mutex_lock(&renewer->mutex);
    uint64_t silent_ms = pulse_ping(&renewer->pulse, now_ms);
    bool has_stopped = pulse_has_stopped(&renewer->pulse, now_ms);
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->notified);
    request->has_stalled_ms = silent_ms >= REPORTED_STALL_MS;
    request->stalled_ms = (int64_t)silent_ms;
    if (has_stopped && !waits_any_uninterruptible()) warden_send_hanging(renewer->socket);
}

/* For g_free; NULL if there is none. It quotes paths, which need not be UTF-8 as JSON must. */
static char *get_credentials_error(const struct renewer *renewer)
{
    char text[TLS_ERROR_SIZE];
    tls_watch_get_error(renewer->tls, text, sizeof text);
    return text[0] != '\0' ? g_utf8_make_valid(text, -1) : NULL;
}

static void send_renewal(void *data)
{
    struct request_slot *slot = data;
    struct attempt *attempt = slot->owner;
    struct renewer *renewer = attempt->renewer;
    struct lease timing = timing_of(renewer);
    uint64_t timeout_ms = lease_timeout_ms(&timing), now_ms = clock_boot_ms();
    if (slot->call != NULL) {
        notify_owner(renewer, (struct result){.failed = g_strdup("the request timed out"),
                                              .server = g_strdup(attempt->server)});
    }
    request_slot_cancel(slot);
    /* The other request has had no response within half of its timeout. */
    if (attempt->other->slot.call != NULL && attempt->other->sent_ms >= attempt->sent_ms)
        endpoints_failed(renewer->servers);

    Brood__LeaseRequest request = BROOD__LEASE_REQUEST__INIT;
    Brood__WitnessReport report;
    char waits_for[WAITS_TEXT_SIZE];
    MESSAGE_SET(&request, session, renewer->session);
    add_pulse(renewer, &request);
    request.has_reports_pending = request.reports_pending = renewer->reports_pending;
    MESSAGE_SET(&request, assignments_index, renewer->assignments_index);
    uint64_t fenced_ms = renewer->fenced_ms;
    if (fenced_ms != 0) MESSAGE_SET(&request, since_fence_ms, clock_boot_ms() - fenced_ms);
    request.waited_ms = (int64_t)waits_longest(waits_for);
    request.has_waited_ms = request.waited_ms >= REPORTED_STALL_MS;
    if (request.has_waited_ms) request.waits_for = waits_for;
    g_autofree char *credentials_error = get_credentials_error(renewer);
    request.credentials_error = credentials_error;
    lease_holder_fill_request(renewer->holder, &request, &report);
    attempt->sent_ms = now_ms;
    g_strlcpy(attempt->server, endpoints_current(renewer->servers), sizeof attempt->server);
    deadline_set(&attempt->other->slot.next, now_ms + timeout_ms / 2);
    slot->cluster_id = renewer->cluster_id;
    request_slot_send(slot, "POST", "/lease", &request.base, timeout_ms);
}

/* ---------------------------------------------------------- instructions */

static void close_parts(struct renewer *renewer)
{
    request_slot_close(&renewer->attempts[0].slot);
    request_slot_close(&renewer->attempts[1].slot);
    lease_holder_close(g_steal_pointer(&renewer->holder));
    client_close(g_steal_pointer(&renewer->client), NULL, NULL);
    uv_close((uv_handle_t *)&renewer->instructed, NULL);
}

static void give_up(struct renewer *renewer)
{
    if (renewer->holder == NULL || !lease_holder_give_up(g_steal_pointer(&renewer->holder))) return;
    g_mutex_lock(&renewer->mutex);
    renewer->given_up = true;
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->notified);
}

static void on_instruction(uv_async_t *async)
{
    struct renewer *renewer = async->data;
    g_mutex_lock(&renewer->mutex);
    struct instruction instruction = renewer->instruction;
    renewer->instruction = (struct instruction){.given = false};
    g_mutex_unlock(&renewer->mutex);
    if (instruction.servers != NULL) {
        endpoints_update(renewer->servers, (const char *const *)instruction.servers,
                         g_strv_length(instruction.servers));
        g_strfreev(instruction.servers);
    }
    if (instruction.cluster_id != NULL) {
        g_free(renewer->cluster_id);
        renewer->cluster_id = instruction.cluster_id;
    }
    if (instruction.start != NULL)
        renewer->holder = lease_holder_open(loop_thread_loop(renewer->thread), instruction.start);
    g_free(instruction.start);
    if (renewer->leaving) {
        stop(renewer);
        give_up(renewer);
    } else if (instruction.given) {
        stop(renewer);
        renewer->session = instruction.session;
        renewer->lease_ms = instruction.lease_ms;
        lease_holder_new_session(renewer->holder);
        if (instruction.session != 0) request_slot_schedule(&renewer->attempts[0].slot, 0);
    }
    if (instruction.close) close_parts(renewer);
}

static void send_instruction(struct renewer *renewer, uint64_t session, uint64_t lease_ms)
{
    renewer->begun = session;
    if (session != 0) uv_ref((uv_handle_t *)&renewer->notified);
    else uv_unref((uv_handle_t *)&renewer->notified); /* let the owner's loop end */
    g_mutex_lock(&renewer->mutex);
    renewer->instruction.given = true;
    renewer->instruction.session = session;
    renewer->instruction.lease_ms = lease_ms;
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->instructed);
}

void renewer_start(struct renewer *renewer, const struct warden_lease *inherited,
                   struct witness_socket *socket)
{
    const struct lease_holder_options options = {.node = renewer->node,
                                                 .warden = renewer->socket,
                                                 .socket = socket,
                                                 .inherited = *inherited,
                                                 .leaving = &renewer->leaving,
                                                 .changed = on_lease_changed,
                                                 .data = renewer};
    const struct lease_view view = {.lease = lease_of_message(inherited), .message = *inherited};
    g_mutex_lock(&renewer->mutex);
    renewer->view = view;
    renewer->instruction.start = g_memdup2(&options, sizeof options);
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->instructed);
}

void renewer_begin(struct renewer *renewer, const char *cluster_id, uint64_t session,
                   uint64_t lease_ms)
{
    g_assert(session != 0 && !renewer->closed);
    g_mutex_lock(&renewer->mutex);
    g_free(renewer->instruction.cluster_id);
    renewer->instruction.cluster_id = g_strdup(cluster_id);
    g_mutex_unlock(&renewer->mutex);
    send_instruction(renewer, session, lease_ms);
}

void renewer_stop(struct renewer *renewer)
{
    send_instruction(renewer, 0, 0);
}

void renewer_leave(struct renewer *renewer)
{
    renewer->leaving = true;
    renewer_stop(renewer);
}

void renewer_set_assignments_index(struct renewer *renewer, uint64_t index)
{
    renewer->assignments_index = index;
}

void renewer_note_fence(struct renewer *renewer)
{
    renewer->fenced_ms = clock_boot_ms();
}

void renewer_set_reports_pending(struct renewer *renewer, bool pending)
{
    renewer->reports_pending = pending;
}

void renewer_set_servers(struct renewer *renewer, char *const *servers, size_t count)
{
    char **copy = g_new0(char *, count + 1);
    for (size_t i = 0; i < count; i++)
        copy[i] = g_strdup(servers[i]);
    g_mutex_lock(&renewer->mutex);
    char **previous = renewer->instruction.servers;
    renewer->instruction.servers = copy;
    g_mutex_unlock(&renewer->mutex);
    g_strfreev(previous);
    uv_async_send(&renewer->instructed);
}

/* ---------------------------------------------------------------- opening and closing */

static void open_attempt(struct renewer *renewer, size_t i)
{
    struct attempt *attempt = &renewer->attempts[i];
    *attempt = (struct attempt){.slot = {.owner = attempt,
                                         .client = renewer->client,
                                         .node = renewer->node,
                                         .endpoints = renewer->servers,
                                         .response_type = &brood__lease_grant__descriptor,
                                         .send = send_renewal,
                                         .done = on_response},
                                .renewer = renewer,
                                .other = &renewer->attempts[1 - i]};
    request_slot_open(&attempt->slot, loop_thread_loop(renewer->thread));
}

static void renewer_free(uv_handle_t *handle)
{
    struct renewer *renewer = handle->data;
    result_clear(&renewer->result);
    endpoints_free(renewer->servers);
    g_mutex_clear(&renewer->mutex);
    g_free(renewer->cluster_id);
    g_free(renewer->node);
    g_free(renewer);
}

struct renewer *renewer_open(uv_loop_t *owner, const char *servers, struct tls_watch *tls,
                             const char *token, const char *node, int socket,
                             const struct renewer_hooks *hooks, GError **error)
{
    struct loop_thread *thread = loop_thread_new();
    struct client *client = client_open(loop_thread_loop(thread), error);
    if (client == NULL) {
        loop_thread_join(thread);
        return NULL;
    }
    struct renewer *renewer = g_new0(struct renewer, 1);
    g_mutex_init(&renewer->mutex);
    renewer->thread = thread;
    renewer->client = client;
    renewer->tls = tls;
    client_set_tls(client, tls);
    client_set_token(client, token);
    renewer->node = g_strdup(node);
    renewer->servers = endpoints_new(servers);
    endpoints_spread(renewer->servers, node);
    renewer->socket = socket;
    renewer->hooks = *hooks;
    renewer->instructed.data = renewer->notified.data = renewer;
    open_attempt(renewer, 0);
    open_attempt(renewer, 1);
    uv_async_init(loop_thread_loop(thread), &renewer->instructed, on_instruction);
    uv_async_init(owner, &renewer->notified, on_notified);
    uv_unref((uv_handle_t *)&renewer->notified);
    if (loop_thread_run(thread, error)) return renewer;
    renewer_close(renewer);
    return NULL;
}

void renewer_close(struct renewer *renewer)
{
    if (renewer == NULL) return;
    renewer->closed = true;
    g_mutex_lock(&renewer->mutex);
    renewer->instruction.close = true;
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->instructed);
    loop_thread_join(renewer->thread);
    uv_close((uv_handle_t *)&renewer->notified, renewer_free);
}
