#include "agent/session/renewer.h"
#include "agent/processes/warden_link.h"
#include "agent/session/loop_thread.h"
#include "agent/session/request_slot.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/hash.h"
#include "lib/base/lock_scope.h"
#include "lib/base/log/trace.h"
#include "lib/base/message.h"
#include "lib/base/threads/waits.h"

#define REPORTED_STALL_MS 1000 /* longer stalls are reported to the leader */
#define ACKNOWLEDGE_MS 20      /* after new parameters: time for the warden to read them */
#define ONE_SYN_MS 950         /* TCP repeats a SYN after a second */

/* From the owner to the thread. A newer instruction replaces an older one. */
struct instruction {
    bool given;
    uint64_t session; /* 0: nothing is to be renewed */
    uint64_t lease_ms;
    struct lease_holder_options *start; /* NULL: none */
    char **servers;                     /* NULL: as before */
    char *cluster_id;                   /* likewise */
    uint64_t era_id;                    /* 0: as before */
    bool close;
};

/* From the thread to the owner. A newer result replaces an older one. */
struct result {
    uint64_t session;         /* that it concerns */
    Brood__LeaseGrant *grant; /* NULL: none */
    bool refused;
    char *failed; /* the error; NULL: no failure */
    enum request_failure failure;
    char *server;
};

/* One request for a renewal. */
struct attempt {
    struct request_slot slot; /* its owner is the attempt */
    struct renewer *renewer;
    /* It was sent while the lease was overdue. Then all nodes may be about to reconnect at once,
     * and TLS handshakes are what limits the servers, so such a request causes as few as possible.
     */
    bool is_overdue;
    bool is_superseded; /* its response is ignored; it runs on to keep its connection open */
    char server[ADDRESS_HOST_SIZE + 16];
};

struct renewer {
    struct loop_thread *thread;
    char *node;
    /* Used only by the renewer thread. */
    struct client *client;
    struct tls_watch *tls; /* borrowed; may be NULL */
    struct endpoints *servers;
    char *balancer; /* the source of the last grant, if that is no server's own address; or NULL */
    struct attempt attempts[LEASE_REQUESTS_MAX];
    struct attempt *newest;                    /* the one that was sent last */
    uint64_t switched_ms;                      /* since when attempts have gone to its server */
    uint64_t round_trip_ms;                    /* of the last grant */
    struct deadline next;                      /* of the next renewal, hedge or retry */
    struct lease_holder *holder;               /* NULL before the start and after the leave */
    Brood__LeaseParameters *missed_parameters; /* of a grant that the owner did not see; or NULL */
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
    char *certificate_error;           /* NULL: none */
    Brood__ProcessFindings *findings;  /* NULL: none */
    Brood__MachineResources resources; /* all zero once they have been sent */
    atomic_bool leaving, reports_pending, records_stale;
    _Atomic uint64_t assignments_index, erased_index, fenced_ms; /* 0: none */
    struct pulse pulse;                                          /* of the owner's loop */
};

/* ---------------------------------------------------------------- to the owner */

static void result_clear(struct result *result)
{
    message_free(result->grant);
    g_free(result->failed);
    g_free(result->server);
    *result = (struct result){.session = 0};
}

/* Only one grant has new parameters, and the owner needs them even if it misses that grant. */
static void pass_on_parameters(struct renewer *renewer, Brood__LeaseGrant *missed,
                               Brood__LeaseGrant *next)
{
    if (missed != NULL && missed->parameters != NULL) {
        message_free(renewer->missed_parameters);
        renewer->missed_parameters = g_steal_pointer(&missed->parameters);
    }
    if (next == NULL) return;
    if (next->parameters == NULL) next->parameters = g_steal_pointer(&renewer->missed_parameters);
    g_clear_pointer(&renewer->missed_parameters, message_free);
}

static void notify_owner(struct renewer *renewer, struct result result)
{
    result.session = renewer->session;
    g_mutex_lock(&renewer->mutex);
    struct result previous = renewer->result;
    pass_on_parameters(renewer, previous.grant, result.grant);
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
    LOCK_SCOPE(&renewer->mutex);
    return renewer->view;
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
            hooks->failed(result.server, result.failed, result.failure, hooks->data);
        if (result.refused) hooks->refused(hooks->data);
    }
    if (!renewer->closed && given_up) hooks->given_up(hooks->data);
    result_clear(&result);
}

/* ---------------------------------------------------------------- renewals */

static void stop(struct renewer *renewer)
{
    deadline_set(&renewer->next, UINT64_MAX);
    for (size_t i = 0; i < LEASE_REQUESTS_MAX; i++)
        request_slot_cancel(&renewer->attempts[i].slot);
}

static bool is_awaited(const struct attempt *attempt)
{
    return attempt->slot.call != NULL && !attempt->is_superseded;
}

/* The lease, for its timeouts. */
static struct lease timing_of(const struct renewer *renewer)
{
    const struct lease *lease = lease_holder_lease(renewer->holder);
    return lease->lease_ms != 0 ? *lease : (struct lease){.lease_ms = renewer->lease_ms};
}

static bool is_overdue(const struct renewer *renewer)
{
    const struct lease *lease = lease_holder_lease(renewer->holder);
    uint64_t now_ms = clock_boot_ms();
    return now_ms >= lease->granted_ms + lease_overdue_ms(lease) && now_ms < lease->end_ms;
}

static void supersede_others(const struct attempt *granted, bool has_parameters)
{
    EACH_IN (struct attempt, other, granted->renewer->attempts, LEASE_REQUESTS_MAX) {
        if (other->slot.call == NULL) continue;
        other->is_superseded |= has_parameters || other->slot.sent_ms <= granted->slot.sent_ms;
        if (granted->is_overdue && client_call_is_stalled(other->slot.call))
            request_slot_cancel(&other->slot);
    }
}

static void handle_grant(struct attempt *attempt, Brood__LeaseGrant *grant, const char *server)
{
    struct renewer *renewer = attempt->renewer;
    const struct lease *lease = lease_holder_lease(renewer->holder);
    uint64_t now_ms = clock_boot_ms();
    uint64_t next_ms = lease_renew_at_ms(lease, hash_pair(renewer->node, ""));
    trace_record(TRACE_LEASE, "renewed left_ms=%lld", (long long)(lease->end_ms - now_ms));
    endpoints_select(renewer->servers, server);
    renewer->round_trip_ms = now_ms - attempt->slot.sent_ms;
    g_free(renewer->balancer);
    renewer->balancer = endpoints_is_unlisted(renewer->servers) ? g_strdup(server) : NULL;
    endpoints_succeeded(renewer->servers);
    endpoints_update(renewer->servers, (const char *const *)grant->servers, grant->n_servers);
    char *current = g_strdup(endpoints_current(renewer->servers));
    /* Forwarding triples the cost of a renewal. */
    if (!attempt->is_overdue) endpoints_follow(renewer->servers, grant->leader);
    /* The leader's address may be silent. Try it early, so that the next request is on time. */
    if (!g_str_equal(current, endpoints_current(renewer->servers)))
        next_ms -= MIN(next_ms, lease_limits(lease).hedge_ms);
    if (is_awaited(renewer->newest)) next_ms = MAX(next_ms, renewer->next.due_ms);
    if (grant->parameters != NULL) next_ms = now_ms + ACKNOWLEDGE_MS;
    deadline_set(&renewer->next, next_ms);
    notify_owner(renewer, (struct result){.grant = grant, .server = current});
}

static void handle_failure(struct attempt *attempt, const struct call_response *response)
{
    struct renewer *renewer = attempt->renewer;
    struct lease timing = timing_of(renewer);
    trace_record(TRACE_LEASE, "not renewed status=%u", response->status);
    notify_owner(renewer, (struct result){.failed = request_slot_describe_error(response),
                                          .failure = request_slot_classify_error(response),
                                          .server = g_strdup(response->server)});
    if (attempt != renewer->newest) return; /* it has been hedged already */
    uint64_t now_ms = clock_boot_ms(), hedge_ms = lease_limits(&timing).hedge_ms;
    bool awaits_election = attempt->is_overdue && call_failed_with(response, FAULT_NO_LEADER) &&
                           now_ms < renewer->switched_ms + hedge_ms;
    uint64_t wait_ms = awaits_election ? hedge_ms : endpoints_failed(renewer->servers);
    deadline_set(&renewer->next, now_ms + lease_retry_ms(&timing, wait_ms));
}

static void on_response(struct request_slot *slot, struct call_response *response)
{
    struct attempt *attempt = slot->owner;
    struct renewer *renewer = attempt->renewer;
    if (attempt->is_superseded) return;
    const Brood__LeaseGrant *grant = response->message;
    bool is_granted = false;
    if (grant != NULL) is_granted = lease_holder_apply_grant(renewer->holder, grant, slot->sent_ms);
    if (is_granted) {
        supersede_others(attempt, grant->parameters != NULL);
        handle_grant(attempt, g_steal_pointer(&response->message), response->server);
    } else if (response->status == 409) {
        trace_record(TRACE_LEASE, "refused");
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
    if (has_stopped && !waits_any_uninterruptible())
        warden_send_header(renewer->socket, WARDEN_HANGING);
}

/* For g_free; NULL if there is none. It quotes paths, which need not be UTF-8 as JSON must. */
static char *get_credentials_error(const struct renewer *renewer)
{
    char text[TLS_ERROR_SIZE];
    tls_watch_get_error(renewer->tls, text, sizeof text);
    return text[0] != '\0' ? g_utf8_make_valid(text, -1) : NULL;
}

/* Whether the server is working on a request that was sent within the last `within_ms`. */
static bool is_busy(struct renewer *renewer, const char *server, uint64_t within_ms)
{
    EACH_IN (struct attempt, attempt, renewer->attempts, LEASE_REQUESTS_MAX) {
        if (is_awaited(attempt) && g_str_equal(attempt->server, server) &&
            clock_boot_ms() < attempt->slot.sent_ms + within_ms &&
            !client_call_is_stalled(attempt->slot.call))
            return true;
    }
    return false;
}

/* Returns an unused attempt, for which it may have to cancel the oldest. */
static struct attempt *take_attempt(struct renewer *renewer)
{
    struct attempt *oldest = renewer->attempts;
    EACH_IN (struct attempt, attempt, renewer->attempts, LEASE_REQUESTS_MAX) {
        if (attempt->slot.call == NULL) return attempt;
        if (attempt->slot.sent_ms < oldest->slot.sent_ms) oldest = attempt;
    }
    request_slot_cancel(&oldest->slot);
    return oldest;
}

/* Makes `server` current and sends it a renewal. Returns false, and does neither, if it is busy. */
static bool send_renewal(struct renewer *renewer, const char *server,
                         const struct lease_limits *limits)
{
    if (is_busy(renewer, server, limits->busy_ms)) return false;
    if (!g_str_equal(server, renewer->newest->server)) renewer->switched_ms = clock_boot_ms();
    struct attempt *attempt = renewer->newest = take_attempt(renewer);
    struct request_slot *slot = &attempt->slot;
    Brood__LeaseRequest request = BROOD__LEASE_REQUEST__INIT;
    Brood__WitnessReport report;
    char waits_for[WAITS_TEXT_SIZE];
    MESSAGE_SET(&request, session, renewer->session);
    add_pulse(renewer, &request);
    request.has_reports_pending = request.reports_pending = renewer->reports_pending;
    request.has_records_stale = request.records_stale = renewer->records_stale;
    g_mutex_lock(&renewer->mutex);
    Brood__MachineResources resources = renewer->resources;
    renewer->resources = (Brood__MachineResources){0};
    g_autofree char *certificate_error = g_strdup(renewer->certificate_error);
    message_autofree Brood__ProcessFindings *findings =
        renewer->findings != NULL ? message_copy(&renewer->findings->base) : NULL;
    g_mutex_unlock(&renewer->mutex);
    if (resources.base.descriptor != NULL) request.resources = &resources;
    MESSAGE_SET(&request, assignments_index, renewer->assignments_index);
    if (renewer->erased_index != 0) MESSAGE_SET(&request, erased_index, renewer->erased_index);
    MESSAGE_SET(&request, clock_ms, clock_wall_ms());
    uint64_t fenced_ms = renewer->fenced_ms;
    if (fenced_ms != 0) MESSAGE_SET(&request, since_fence_ms, clock_boot_ms() - fenced_ms);
    request.waited_ms = (int64_t)waits_longest(waits_for);
    request.has_waited_ms = request.waited_ms >= REPORTED_STALL_MS;
    if (request.has_waited_ms) request.waits_for = waits_for;
    g_autofree char *credentials_error = get_credentials_error(renewer);
    request.credentials_error = credentials_error;
    request.renewal_error = certificate_error;
    request.findings = findings;
    lease_holder_fill_request(renewer->holder, &request, &report);
    attempt->is_overdue = is_overdue(renewer);
    attempt->is_superseded = false;
    g_strlcpy(attempt->server, server, sizeof attempt->server);
    endpoints_select(renewer->servers, server);
    slot->cluster_id = renewer->cluster_id;
    slot->stall_ms = limits->stall_ms;
    /* A repeated SYN would connect in addition to the hedge. Only a slow link needs that long. */
    if (attempt->is_overdue && renewer->round_trip_ms < ONE_SYN_MS / 2)
        slot->stall_ms = MIN(slot->stall_ms, ONE_SYN_MS);
    slot->doublings = 0; /* an even later grant would be of no use */
    request_slot_send(slot, "POST", "/lease", &request.base, limits->timeout_ms);
    return true;
}

static void on_renewal_due(void *data)
{
    struct renewer *renewer = data;
    struct lease timing = timing_of(renewer);
    struct lease_limits limits = lease_limits(&timing);
    deadline_set(&renewer->next, clock_boot_ms() + limits.hedge_ms);
    const struct attempt *newest = renewer->newest;
    if (newest->is_overdue && is_busy(renewer, newest->server, 3 * limits.hedge_ms / 2)) return;
    if (is_awaited(newest) && g_str_equal(newest->server, endpoints_current(renewer->servers)))
        endpoints_failed(renewer->servers);
    g_auto(GStrv) servers = endpoints_urls(renewer->servers, "");
    /* The other addresses are probably unreachable, so the balancer does not wait for its turn. */
    if (is_overdue(renewer) && renewer->balancer != NULL &&
        !g_str_equal(renewer->balancer, servers[0]))
        send_renewal(renewer, renewer->balancer, &limits);
    for (size_t i = 0; servers[i] != NULL; i++)
        if (send_renewal(renewer, servers[i], &limits)) break;
}

/* ---------------------------------------------------------- instructions */

static void close_parts(struct renewer *renewer)
{
    deadline_close(&renewer->next);
    for (size_t i = 0; i < LEASE_REQUESTS_MAX; i++)
        request_slot_close(&renewer->attempts[i].slot);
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
    if (instruction.era_id != 0) client_set_era(renewer->client, instruction.era_id);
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
        if (instruction.session != 0) deadline_set(&renewer->next, clock_boot_ms());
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
                                                 .records_stale = &renewer->records_stale,
                                                 .changed = on_lease_changed,
                                                 .data = renewer};
    const struct lease_view view = {.lease = lease_of_message(inherited), .message = *inherited};
    g_mutex_lock(&renewer->mutex);
    renewer->view = view;
    renewer->instruction.start = g_memdup2(&options, sizeof options);
    g_mutex_unlock(&renewer->mutex);
    uv_async_send(&renewer->instructed);
}

void renewer_begin(struct renewer *renewer, const char *cluster_id, uint64_t era_id,
                   uint64_t session, uint64_t lease_ms)
{
    g_assert(session != 0 && !renewer->closed);
    g_mutex_lock(&renewer->mutex);
    string_set(&renewer->instruction.cluster_id, cluster_id);
    renewer->instruction.era_id = era_id;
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

void renewer_set_erased_index(struct renewer *renewer, uint64_t index)
{
    renewer->erased_index = index;
}

void renewer_set_assignments_index(struct renewer *renewer, uint64_t index)
{
    renewer->assignments_index = index;
}

void renewer_record_fence(struct renewer *renewer)
{
    renewer->fenced_ms = clock_boot_ms();
}

void renewer_set_reports_pending(struct renewer *renewer, bool pending)
{
    renewer->reports_pending = pending;
}

void renewer_set_certificate_error(struct renewer *renewer, const char *error)
{
    LOCK_SCOPE(&renewer->mutex);
    g_free(renewer->certificate_error);
    renewer->certificate_error = error != NULL ? g_utf8_make_valid(error, -1) : NULL;
}

void renewer_set_findings(struct renewer *renewer, const Brood__ProcessFindings *findings)
{
    bool is_empty = protobuf_c_message_get_packed_size(&findings->base) == 0;
    LOCK_SCOPE(&renewer->mutex);
    message_free(renewer->findings);
    renewer->findings = is_empty ? NULL : message_copy(&findings->base);
}

void renewer_set_resources(struct renewer *renewer, const Brood__MachineResources *resources)
{
    LOCK_SCOPE(&renewer->mutex);
    renewer->resources = *resources;
}

void renewer_set_records_stale(struct renewer *renewer, bool stale)
{
    renewer->records_stale = stale;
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

static void open_attempt(struct renewer *renewer, struct attempt *attempt)
{
    *attempt = (struct attempt){.slot = {.owner = attempt,
                                         .client = renewer->client,
                                         .node = renewer->node,
                                         .endpoints = renewer->servers,
                                         .response_type = &brood__lease_grant__descriptor,
                                         .done = on_response},
                                .renewer = renewer};
    request_slot_open(&attempt->slot, loop_thread_loop(renewer->thread));
}

static void renewer_free(uv_handle_t *handle)
{
    struct renewer *renewer = handle->data;
    result_clear(&renewer->result);
    endpoints_free(renewer->servers);
    g_mutex_clear(&renewer->mutex);
    g_free(renewer->cluster_id);
    g_free(renewer->balancer);
    g_free(renewer->certificate_error);
    message_free(renewer->findings);
    message_free(renewer->missed_parameters);
    g_free(renewer->node);
    g_free(renewer);
}

struct renewer *renewer_open(uv_loop_t *owner, const char *servers, struct tls_watch *tls,
                             const char *node, int socket, const struct renewer_hooks *hooks,
                             GError **error)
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
    renewer->node = g_strdup(node);
    renewer->servers = endpoints_new(servers);
    endpoints_spread(renewer->servers, node);
    renewer->socket = socket;
    renewer->hooks = *hooks;
    renewer->instructed.data = renewer->notified.data = renewer;
    for (size_t i = 0; i < LEASE_REQUESTS_MAX; i++)
        open_attempt(renewer, &renewer->attempts[i]);
    renewer->newest = renewer->attempts;
    deadline_open(&renewer->next, loop_thread_loop(thread), on_renewal_due, renewer);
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
