#include "agent/log.h"
#include "agent/session_internal.h"
#include "base/clock.h"
#include <inttypes.h>

#define REGISTER_TIMEOUT_MS 5000
#define CONFLICT_RETRY_MS 1000
#define LOG_AGAIN_MS 10000

/* ---------------------------------------------------------------- exchanges */

static void log_silence(struct session *session, const char *what, const char *server,
                        const char *why)
{
    uint64_t now_ms = clock_boot_ms();
    if (session->silence_logged_ms != 0 && now_ms - session->silence_logged_ms <= LOG_AGAIN_MS)
        return;
    session->silence_logged_ms = now_ms;
    log_warning("%s failed server=%s why=%s", what, server, why);
}

uint64_t exchange_failed(struct exchange *exchange, const char *what,
                         const struct client_answer *answer)
{
    g_autofree char *why = answer_describe_fault(answer);
    log_silence(exchange->owner, what, endpoints_current(exchange->endpoints), why);
    return endpoints_failed(exchange->endpoints);
}

ProtobufCMessage *exchange_decode(const struct client_answer *answer,
                                  const ProtobufCMessageDescriptor *type)
{
    struct fault fault;
    ProtobufCMessage *message = answer_decode(answer, type, &fault);
    if (fault.code != FAULT_NONE)
        log_warning("an answer is not understood field=%s why=%s", fault.field, fault.detail);
    return message;
}

/* Nothing is asked or told any more. */
static void fall_silent(struct session *session)
{
    exchange_cancel(&session->registering);
    renewer_stop(session->renewer);
    exchange_cancel(&session->polling);
    exchange_cancel(&session->reporting);
}

void session_take_servers(struct session *session, char **servers, size_t count)
{
    endpoints_update(session->servers, (const char *const *)servers, count);
    endpoints_update(session->poll_servers, (const char *const *)servers, count);
    g_autoptr(GString) known = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(known, "%s%s", i > 0 ? "," : "", servers[i]);
    if (count == 0 || g_strcmp0(known->str, session->known_servers) == 0) return;
    g_free(session->known_servers);
    session->known_servers = g_strdup(known->str);
    if (session->hooks.servers != NULL) session->hooks.servers(known->str, session->hooks.data);
}

/* ---------------------------------------------------------------- the lease */

/* A server answers again: what waits for another try need not wait longer. */
static void try_again(struct session *session)
{
    struct exchange *const exchanges[] = {&session->reporting, &session->polling};
    for (size_t i = 0; i < G_N_ELEMENTS(exchanges); i++)
        if (exchanges[i]->call == NULL && exchanges[i]->next.due_ms != UINT64_MAX)
            exchange_later(exchanges[i], 0);
}

static void on_granted(const struct lease *lease, const Brood__LeaseGrant *grant,
                       const char *server, void *data)
{
    struct session *session = data;
    session->lease = *lease;
    endpoints_select(session->servers, server);
    if (session->silence_logged_ms != 0) try_again(session);
    session->silence_logged_ms = 0;
    session->hooks.lease(lease, session->hooks.data);
    session_take_servers(session, grant->servers, grant->n_servers);
    session_note_newest(session, grant->assignments_index);
}

static void on_refused(void *data)
{
    session_lost(data, "a renewal was refused");
}

static void on_renewal_failed(const char *server, const char *why, void *data)
{
    log_silence(data, "renewal", server, why);
}

/* ---------------------------------------------------------------- registration */

static void take_registration(struct session *session, const Brood__AgentRegistered *answer)
{
    session->id = answer->session;
    session->index = 0;
    session->min_index = answer->index;
    session->behind = 0;
    session->report_sequence = 0;
    session->silence_logged_ms = 0;
    log_info("registered node=%s session=%" PRIu64 " adopt=%zu kill=%zu", session->node,
             answer->session, answer->n_adopt, answer->n_kill);
    session_take_servers(session, answer->servers, answer->n_servers);
    lease_configure(&session->lease, clock_boot_ms(), (uint64_t)answer->lease_ms,
                    (uint64_t)answer->kill_budget_ms);
    reports_clear(session->reports);
    session->hooks.registered(answer, session->hooks.data);
    renewer_set_servers(session->renewer, answer->servers, answer->n_servers);
    if (!session->leaving) renewer_begin(session->renewer, session->id, &session->lease);
    if (!session->holding) exchange_later(&session->polling, 0);
    session->report_failed = false;
    session_report(session, 0);
}

static void log_conflict(struct session *session, const struct client_answer *answer)
{
    uint64_t now_ms = clock_boot_ms();
    if (session->conflict_logged_ms != 0 && now_ms - session->conflict_logged_ms < LOG_AGAIN_MS)
        return;
    g_autofree char *why = answer_describe_fault(answer);
    session->conflict_logged_ms = now_ms;
    log_warning("the name is refused node=%s why=%s", session->node, why);
}

static void on_registered(const struct client_answer *answer, void *data)
{
    struct exchange *exchange = data;
    struct session *session = exchange->owner;
    if (answer->outcome == CLIENT_CANCELLED) return;
    exchange->call = NULL;
    Brood__AgentRegistered *registered =
        (Brood__AgentRegistered *)exchange_decode(answer, &brood__agent_registered__descriptor);
    if (registered != NULL && registered->session != 0 && registered->lease_ms > 0) {
        endpoints_answered(exchange->endpoints);
        take_registration(session, registered);
    } else if (answer_has_status(answer, 409) || answer_has_status(answer, 400)) {
        log_conflict(session, answer);
        exchange_later(exchange, CONFLICT_RETRY_MS);
    } else {
        exchange_later(exchange, exchange_failed(exchange, "registration", answer));
    }
    if (registered != NULL) brood__agent_registered__free_unpacked(registered, NULL);
}

static void send_registration(void *data)
{
    struct exchange *exchange = data;
    struct session *session = exchange->owner;
    Brood__AgentRegistration *registration = session->hooks.describe(session->hooks.data);
    exchange_send(exchange, "PUT", "", &registration->base, REGISTER_TIMEOUT_MS, on_registered);
    brood__agent_registration__free_unpacked(registration, NULL);
}

void session_lost(struct session *session, const char *why)
{
    if (session->id == 0) return;
    log_info("the session is over node=%s why=%s", session->node, why);
    session->id = 0;
    renewer_stop(session->renewer);
    exchange_cancel(&session->polling);
    exchange_cancel(&session->reporting);
    reports_failed(session->reports);
    exchange_later(&session->registering, 0);
}

/* ---------------------------------------------------------------- opening and closing */

static void open_exchange(struct session *session, struct exchange *exchange,
                          struct endpoints *endpoints, void (*send)(void *data))
{
    *exchange = (struct exchange){
        .owner = session, .client = session->client, .node = session->node, .endpoints = endpoints};
    exchange_open(exchange, session->loop, send);
}

static void leave_limit_passed(void *data)
{
    struct session *session = data;
    log_warning("the leave could not be reported node=%s", session->node);
    session_finish_leave(session);
}

void session_finish_leave(struct session *session)
{
    deadline_set(&session->leave_limit, UINT64_MAX);
    fall_silent(session); /* a refused renewal would register the node that has just left */
    session->hooks.left(session->told, session->hooks.data);
}

static void session_free(void *data)
{
    struct session *session = data;
    endpoints_free(session->servers);
    endpoints_free(session->poll_servers);
    g_free(session->known_servers);
    g_free(session->node);
    g_free(session);
}

struct session *session_open(uv_loop_t *loop, const char *servers, const char *node,
                             int lease_socket, struct reports *reports,
                             const struct session_hooks *hooks, GError **error)
{
    struct session *session = g_new0(struct session, 1);
    const struct renewer_hooks renewer_hooks = {session, on_granted, on_refused, on_renewal_failed};
    session->loop = loop;
    session->node = g_strdup(node);
    session->reports = reports;
    session->hooks = *hooks;
    session->servers = endpoints_new(servers);
    session->poll_servers = endpoints_new(servers);
    if (session->servers == NULL) {
        g_set_error(error, G_IO_CHANNEL_ERROR, G_IO_CHANNEL_ERROR_INVAL,
                    "'%s' is not a list of servers (host:port,host:port)", servers);
        goto fail;
    }
    endpoints_spread(session->servers, node);
    endpoints_spread(session->poll_servers, node);
    if ((session->client = client_open(loop, error)) == NULL) goto fail;
    session->renewer = renewer_open(loop, servers, node, lease_socket, &renewer_hooks, error);
    if (session->renewer == NULL) goto close_client;
    open_exchange(session, &session->registering, session->servers, send_registration);
    open_exchange(session, &session->polling, session->poll_servers, session_poll);
    open_exchange(session, &session->reporting, session->servers, session_send_reports);
    deadline_open(&session->poll_begins, loop, session_poll_is_late, session);
    deadline_open(&session->leave_limit, loop, leave_limit_passed, session);
    return session;
close_client:
    client_close(session->client, session_free, session);
    return NULL;
fail:
    session_free(session);
    return NULL;
}

void session_start(struct session *session, const struct lease *lease)
{
    session->lease = *lease;
    exchange_later(&session->registering, 0);
}

uint64_t session_newest_index(const struct session *session)
{
    return session->min_index;
}

static void last_closed(uv_handle_t *handle)
{
    const struct deadline *last = handle->data;
    session_free(last->data);
}

/* The loop gives handles back in no order that one could rely on. So the last one is closed once it
 * has come round for all others. */
static void client_closed(void *data)
{
    struct session *session = data;
    uv_close((uv_handle_t *)&session->leave_limit.timer, last_closed);
}

void session_close(struct session *session)
{
    if (session == NULL) return;
    session->closing = true;
    renewer_close(session->renewer);
    exchange_close(&session->registering);
    exchange_close(&session->polling);
    exchange_close(&session->reporting);
    deadline_close(&session->poll_begins);
    deadline_set(&session->leave_limit, UINT64_MAX);
    client_close(session->client, client_closed, session);
}
