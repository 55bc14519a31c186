#include "agent/session/renewer.h"
#include "agent/loop_thread.h"
#include "agent/session/request_slot.h"
#include "agent/session/waits.h"
#include "agent/warden_link.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/log/trace.h"
#include "base/message.h"

#define REPORTED_STALL_MS 1000 /* longer stalls are reported to the leader */

/* From the owner to the thread. A newer instruction replaces an older one. */
struct instruction {
    bool given;
    uint64_t session; /* 0: nothing is to be renewed */
    struct lease lease;
    char **servers; /* NULL: as before */
    bool close;
};

/* From the thread to the owner. A newer result replaces an older one. */
struct result {
    uint64_t session; /* that it concerns */
    struct lease lease;
    Brood__LeaseGrant *grant; /* NULL: none */
    bool refused;
    char *failed; /* why; NULL: it has not */
    char *server;
};

struct renewer {
    struct loop_thread *thread;
    char *node;
    /* The thread's. */
    struct client *client;
    struct endpoints *servers;
    struct request_slot first, second; /* the second hedges a slow first, to another server */
    struct lease lease;
    uint64_t session;
    int socket;
    uv_async_t instructed;
    /* The owner's. */
    struct renewer_hooks hooks;
    uint64_t begun; /* the session of the last instruction */
    bool closed;
    uv_async_t notified;
    /* Shared. */
    GMutex mutex; /* never held across a blocking call */
    struct instruction instruction;
    struct result result;
    struct pulse pulse; /* of the owner's loop */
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
    result.lease = renewer->lease;
    g_mutex_lock(&renewer->mutex);
    struct result previous = renewer->result;
    renewer->result = result;
    g_mutex_unlock(&renewer->mutex);
    result_clear(&previous);
    uv_async_send(&renewer->notified);
}

static void on_notified(uv_async_t *async)
{
    struct renewer *renewer = async->data;
    const struct renewer_hooks *hooks = &renewer->hooks;
    g_mutex_lock(&renewer->mutex);
    struct result result = renewer->result;
    renewer->result = (struct result){.session = 0};
    pulse_pong(&renewer->pulse);
    g_mutex_unlock(&renewer->mutex);
    if (!renewer->closed && result.session != 0 && result.session == renewer->begun) {
        if (result.grant != NULL)
            hooks->granted(&result.lease, result.grant, result.server, hooks->data);
        if (result.failed != NULL) hooks->failed(result.server, result.failed, hooks->data);
        if (result.refused) hooks->refused(hooks->data);
    }
    result_clear(&result);
}

/* ---------------------------------------------------------------- renewals */

static void stop(struct renewer *renewer)
{
    request_slot_cancel(&renewer->first);
    request_slot_cancel(&renewer->second);
    renewer->lease.sent_ms = renewer->lease.second_ms = 0;
}

static void apply_grant(struct renewer *renewer, const struct request_slot *slot,
                        Brood__LeaseGrant *grant)
{
    uint64_t now_ms = clock_boot_ms();
    uint64_t lease_ms = (uint64_t)grant->lease_ms, budget_ms = (uint64_t)grant->kill_budget_ms;
    if (slot->is_hedge) {
        endpoints_failed(renewer->servers); /* the second is quicker, so it is the current one */
        lease_second_granted(&renewer->lease, now_ms, lease_ms, budget_ms);
    } else {
        lease_granted(&renewer->lease, now_ms, lease_ms, budget_ms);
    }
    lease_keep_phase(&renewer->lease, hash_pair(renewer->node, ""));
    endpoints_succeeded(renewer->servers);
    trace_note(TRACE_LEASE, "renewed left_ms=%lld", (long long)(renewer->lease.end_ms - now_ms));
    request_slot_cancel(&renewer->second);
    request_slot_cancel(&renewer->first);
    warden_send_lease(renewer->socket, renewer->lease.end_ms, renewer->lease.lease_ms);
    endpoints_update(renewer->servers, (const char *const *)grant->servers, grant->n_servers);
    char *server = g_strdup(endpoints_current(renewer->servers));
    endpoints_follow(renewer->servers, grant->leader); /* forwarding would triple the cost */
    /* The leader's address may be silent. Try it early, so that the hedged request is on time. */
    if (!g_str_equal(server, endpoints_current(renewer->servers)))
        renewer->lease.renew_at_ms -=
            MIN(renewer->lease.renew_at_ms, lease_try_ms(&renewer->lease) / 2);
    notify_owner(renewer, (struct result){.grant = grant, .server = server});
}

/* No retry is scheduled while the other request is still in flight. */
static void handle_failure(struct renewer *renewer, const struct request_slot *slot,
                           const struct call_response *response)
{
    uint64_t wait_ms = 0;
    if (!slot->is_hedge) {
        char *server = g_strdup(endpoints_current(renewer->servers));
        wait_ms = endpoints_failed(renewer->servers);
        notify_owner(renewer, (struct result){.failed = request_slot_describe_error(response),
                                              .server = server});
        if (renewer->second.call == NULL) request_slot_cancel(&renewer->second);
    }
    if (renewer->first.call != NULL || renewer->second.call != NULL) return;
    trace_note(TRACE_LEASE, "not renewed status=%u", response->status);
    lease_failed(&renewer->lease, clock_boot_ms(), wait_ms);
}

static void on_renewed(struct request_slot *slot, struct call_response *response)
{
    struct renewer *renewer = slot->owner;
    const Brood__LeaseGrant *grant = response->message;
    if (grant != NULL && grant->lease_ms > 0) {
        apply_grant(renewer, slot, g_steal_pointer(&response->message));
    } else if (response->status == 409) {
        trace_note(TRACE_LEASE, "refused");
        stop(renewer);
        notify_owner(renewer, (struct result){.refused = true});
        renewer->session = 0;
    } else {
        handle_failure(renewer, slot, response);
    }
    if (renewer->session != 0)
        deadline_set(&renewer->first.next, lease_renew_at_ms(&renewer->lease));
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

static void send_renewal(struct request_slot *slot)
{
    struct renewer *renewer = slot->owner;
    Brood__LeaseRequest request = BROOD__LEASE_REQUEST__INIT;
    char waits_for[WAITS_TEXT_SIZE];
    request.has_session = TRUE;
    request.session = renewer->session;
    add_pulse(renewer, &request);
    request.waited_ms = (int64_t)waits_longest(waits_for);
    request.has_waited_ms = request.waited_ms >= REPORTED_STALL_MS;
    if (request.has_waited_ms) request.waits_for = waits_for;
    request_slot_send(slot, "POST", "/lease", &request.base, lease_try_ms(&renewer->lease));
}

static void send_first(void *data)
{
    struct request_slot *slot = data;
    struct renewer *renewer = slot->owner;
    lease_sent(&renewer->lease, clock_boot_ms());
    deadline_set(&renewer->second.next, lease_second_at_ms(&renewer->lease));
    send_renewal(slot);
}

/* The first request has had no response within half of its timeout. */
static void send_second(void *data)
{
    struct request_slot *slot = data;
    struct renewer *renewer = slot->owner;
    if (renewer->first.call == NULL ||
        g_str_equal(endpoints_second(renewer->servers), endpoints_current(renewer->servers)))
        return;
    lease_second_sent(&renewer->lease, clock_boot_ms());
    send_renewal(slot);
}

/* ---------------------------------------------------------- instructions */

static void close_parts(struct renewer *renewer)
{
    request_slot_close(&renewer->first);
    request_slot_close(&renewer->second);
    client_close(g_steal_pointer(&renewer->client), NULL, NULL);
    uv_close((uv_handle_t *)&renewer->instructed, NULL);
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
    if (instruction.close) {
        close_parts(renewer);
    } else if (instruction.given) {
        stop(renewer);
        renewer->session = instruction.session;
        renewer->lease = instruction.lease;
        if (instruction.session != 0)
            deadline_set(&renewer->first.next, lease_renew_at_ms(&renewer->lease));
    }
}

static void send_instruction(struct renewer *renewer, uint64_t session, const struct lease *lease)
{
    renewer->begun = session;
    if (session != 0) uv_ref((uv_handle_t *)&renewer->notified);
    else uv_unref((uv_handle_t *)&renewer->notified); /* let the owner's loop end */
    g_mutex_lock(&renewer->mutex);
    renewer->instruction.given = true;
    renewer->instruction.session = session;
    if (lease != NULL) renewer->instruction.lease = *lease;
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->instructed);
}

void renewer_begin(struct renewer *renewer, uint64_t session, const struct lease *lease)
{
    g_assert(session != 0 && !renewer->closed);
    send_instruction(renewer, session, lease);
}

void renewer_stop(struct renewer *renewer)
{
    send_instruction(renewer, 0, NULL);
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

static void open_slot(struct renewer *renewer, struct request_slot *slot, bool second,
                      void (*send)(void *slot))
{
    *slot = (struct request_slot){.owner = renewer,
                                  .client = renewer->client,
                                  .node = renewer->node,
                                  .endpoints = renewer->servers,
                                  .is_hedge = second,
                                  .response_type = &brood__lease_grant__descriptor,
                                  .send = send,
                                  .done = on_renewed};
    request_slot_open(slot, loop_thread_loop(renewer->thread));
}

static void renewer_free(uv_handle_t *handle)
{
    struct renewer *renewer = handle->data;
    result_clear(&renewer->result);
    endpoints_free(renewer->servers);
    g_mutex_clear(&renewer->mutex);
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
    client_set_tls(client, tls);
    client_set_token(client, token);
    renewer->node = g_strdup(node);
    renewer->servers = endpoints_new(servers);
    endpoints_spread(renewer->servers, node);
    renewer->socket = socket;
    renewer->hooks = *hooks;
    renewer->instructed.data = renewer->notified.data = renewer;
    open_slot(renewer, &renewer->first, false, send_first);
    open_slot(renewer, &renewer->second, true, send_second);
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
