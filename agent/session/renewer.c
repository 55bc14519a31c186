#include "agent/session/renewer.h"
#include "agent/decide/pulse.h"
#include "agent/loop_thread.h"
#include "agent/session/request_slot.h"
#include "agent/session/waits.h"
#include "agent/warden_link.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/message.h"
#include "base/trace.h"

#define TOLD_MS 1000 /* longer stalls are reported to the leader */

/* From the owner to the thread. A newer order replaces an older one. */
struct order {
    bool given;
    uint64_t session; /* 0: nothing is to be renewed */
    struct lease lease;
    char **servers; /* NULL: as before */
    bool close;
};

/* From the thread to the owner. A newer result replaces an older one. */
struct news {
    uint64_t session; /* that they are about */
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
    uv_async_t ordered;
    /* The owner's. */
    struct renewer_hooks hooks;
    uint64_t begun; /* the session of the last order */
    bool closed;
    uv_async_t heard;
    /* Shared. */
    GMutex mutex; /* never held across a blocking call */
    struct order order;
    struct news news;
    struct pulse pulse; /* of the owner's loop */
};

/* ---------------------------------------------------------------- to the owner */

static void news_clear(struct news *news)
{
    message_free(news->grant);
    g_free(news->failed);
    g_free(news->server);
    *news = (struct news){.session = 0};
}

static void tell(struct renewer *renewer, struct news news)
{
    news.session = renewer->session;
    news.lease = renewer->lease;
    g_mutex_lock(&renewer->mutex);
    struct news former = renewer->news;
    renewer->news = news;
    g_mutex_unlock(&renewer->mutex);
    news_clear(&former);
    uv_async_send(&renewer->heard);
}

static void on_heard(uv_async_t *async)
{
    struct renewer *renewer = async->data;
    const struct renewer_hooks *hooks = &renewer->hooks;
    g_mutex_lock(&renewer->mutex);
    struct news news = renewer->news;
    renewer->news = (struct news){.session = 0};
    pulse_answer(&renewer->pulse);
    g_mutex_unlock(&renewer->mutex);
    if (!renewer->closed && news.session != 0 && news.session == renewer->begun) {
        if (news.grant != NULL) hooks->granted(&news.lease, news.grant, news.server, hooks->data);
        if (news.failed != NULL) hooks->failed(news.server, news.failed, hooks->data);
        if (news.refused) hooks->refused(hooks->data);
    }
    news_clear(&news);
}

/* ---------------------------------------------------------------- renewals */

static void stop(struct renewer *renewer)
{
    request_slot_cancel(&renewer->first);
    request_slot_cancel(&renewer->second);
    renewer->lease.sent_ms = renewer->lease.second_ms = 0;
}

static void take_grant(struct renewer *renewer, const struct request_slot *slot,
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
    warden_tell_lease(renewer->socket, renewer->lease.end_ms, renewer->lease.lease_ms);
    endpoints_update(renewer->servers, (const char *const *)grant->servers, grant->n_servers);
    char *server = g_strdup(endpoints_current(renewer->servers));
    endpoints_follow(renewer->servers, grant->leader); /* forwarding would triple the cost */
    /* The leader's address may be silent. Try it early, so that the hedged request is on time. */
    if (!g_str_equal(server, endpoints_current(renewer->servers)))
        renewer->lease.renew_at_ms -=
            MIN(renewer->lease.renew_at_ms, lease_try_ms(&renewer->lease) / 2);
    tell(renewer, (struct news){.grant = grant, .server = server});
}

/* No retry is scheduled while the other request is still in flight. */
static void take_failure(struct renewer *renewer, const struct request_slot *slot,
                         const struct call_response *answer)
{
    uint64_t wait_ms = 0;
    if (!slot->is_hedge) {
        char *server = g_strdup(endpoints_current(renewer->servers));
        wait_ms = endpoints_failed(renewer->servers);
        tell(renewer,
             (struct news){.failed = request_slot_describe_error(answer), .server = server});
        if (renewer->second.call == NULL) request_slot_cancel(&renewer->second);
    }
    if (renewer->first.call != NULL || renewer->second.call != NULL) return;
    trace_note(TRACE_LEASE, "not renewed status=%u", answer->status);
    lease_failed(&renewer->lease, clock_boot_ms(), wait_ms);
}

static void on_renewed(struct request_slot *slot, struct call_response *answer)
{
    struct renewer *renewer = slot->owner;
    const Brood__LeaseGrant *grant = answer->message;
    if (grant != NULL && grant->lease_ms > 0) {
        take_grant(renewer, slot, g_steal_pointer(&answer->message));
    } else if (answer->status == 409) {
        trace_note(TRACE_LEASE, "refused");
        stop(renewer);
        tell(renewer, (struct news){.refused = true});
        renewer->session = 0;
    } else {
        take_failure(renewer, slot, answer);
    }
    if (renewer->session != 0)
        deadline_set(&renewer->first.next, lease_renew_at_ms(&renewer->lease));
}

/* Pings the main loop, and reports how long it has been stalled. */
static void add_pulse(struct renewer *renewer, Brood__LeaseRequest *request)
{
    uint64_t now_ms = clock_boot_ms();
    g_mutex_lock(&renewer->mutex);
    uint64_t silent_ms = pulse_ask(&renewer->pulse, now_ms);
    bool has_stopped = pulse_has_stopped(&renewer->pulse, now_ms);
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->heard);
    request->has_stalled_ms = silent_ms >= TOLD_MS;
    request->stalled_ms = (int64_t)silent_ms;
    if (has_stopped && !waits_any_uninterruptible()) warden_tell_hanging(renewer->socket);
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
    request.has_waited_ms = request.waited_ms >= TOLD_MS;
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

/* The first has not answered in half of its time. */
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

/* ---------------------------------------------------------------- orders */

static void close_parts(struct renewer *renewer)
{
    request_slot_close(&renewer->first);
    request_slot_close(&renewer->second);
    client_close(g_steal_pointer(&renewer->client), NULL, NULL);
    uv_close((uv_handle_t *)&renewer->ordered, NULL);
}

static void on_ordered(uv_async_t *async)
{
    struct renewer *renewer = async->data;
    g_mutex_lock(&renewer->mutex);
    struct order order = renewer->order;
    renewer->order = (struct order){.given = false};
    g_mutex_unlock(&renewer->mutex);
    if (order.servers != NULL) {
        endpoints_update(renewer->servers, (const char *const *)order.servers,
                         g_strv_length(order.servers));
        g_strfreev(order.servers);
    }
    if (order.close) {
        close_parts(renewer);
    } else if (order.given) {
        stop(renewer);
        renewer->session = order.session;
        renewer->lease = order.lease;
        if (order.session != 0)
            deadline_set(&renewer->first.next, lease_renew_at_ms(&renewer->lease));
    }
}

static void give_order(struct renewer *renewer, uint64_t session, const struct lease *lease)
{
    renewer->begun = session;
    if (session != 0) uv_ref((uv_handle_t *)&renewer->heard);
    else uv_unref((uv_handle_t *)&renewer->heard); /* let the owner's loop end */
    g_mutex_lock(&renewer->mutex);
    renewer->order.given = true;
    renewer->order.session = session;
    if (lease != NULL) renewer->order.lease = *lease;
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->ordered);
}

void renewer_begin(struct renewer *renewer, uint64_t session, const struct lease *lease)
{
    g_assert(session != 0 && !renewer->closed);
    give_order(renewer, session, lease);
}

void renewer_stop(struct renewer *renewer)
{
    give_order(renewer, 0, NULL);
}

void renewer_set_servers(struct renewer *renewer, char *const *servers, size_t count)
{
    char **copy = g_new0(char *, count + 1);
    for (size_t i = 0; i < count; i++)
        copy[i] = g_strdup(servers[i]);
    g_mutex_lock(&renewer->mutex);
    char **former = renewer->order.servers;
    renewer->order.servers = copy;
    g_mutex_unlock(&renewer->mutex);
    g_strfreev(former);
    uv_async_send(&renewer->ordered);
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
    news_clear(&renewer->news);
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
    renewer->ordered.data = renewer->heard.data = renewer;
    open_slot(renewer, &renewer->first, false, send_first);
    open_slot(renewer, &renewer->second, true, send_second);
    uv_async_init(loop_thread_loop(thread), &renewer->ordered, on_ordered);
    uv_async_init(owner, &renewer->heard, on_heard);
    uv_unref((uv_handle_t *)&renewer->heard);
    if (loop_thread_run(thread, error)) return renewer;
    renewer_close(renewer);
    return NULL;
}

void renewer_close(struct renewer *renewer)
{
    if (renewer == NULL) return;
    renewer->closed = true;
    g_mutex_lock(&renewer->mutex);
    renewer->order.close = true;
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->ordered);
    loop_thread_join(renewer->thread);
    uv_close((uv_handle_t *)&renewer->heard, renewer_free);
}
