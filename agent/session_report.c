#include "agent/log.h"
#include "agent/session_internal.h"
#include "base/clock.h"
#include <cjson/cJSON.h>

#include "model/json.h"

#define TIMEOUT_MS 2000
#define REFUSED_RETRY_MS 1000

/* The revision at which the reports were applied: older states know less than we have told. */
static uint64_t index_of(const struct client_answer *answer)
{
    cJSON *object = json_parse(answer->body, answer->size, NULL);
    const cJSON *index = cJSON_GetObjectItemCaseSensitive(object, "index");
    uint64_t value =
        cJSON_IsNumber(index) && index->valuedouble > 0 ? (uint64_t)index->valuedouble : 0;
    cJSON_Delete(object);
    return value;
}

static void ended_known(const Brood__ChildStatus *status, void *data)
{
    struct session *session = data;
    session->hooks.ended_known(status, session->hooks.data);
}

static void reported(struct session *session, const struct client_answer *answer)
{
    uint64_t index = index_of(answer);
    endpoints_answered(session->reporting.endpoints);
    session->report_failed = false;
    if (index > session->min_index) session->min_index = index;
    if (session->leaving) session->told = true;
    reports_arrived(session->reports, ended_known, session);
}

static void on_reported(const struct client_answer *answer, void *data)
{
    struct exchange *exchange = data;
    struct session *session = exchange->owner;
    if (answer->outcome == CLIENT_CANCELLED) return;
    exchange->call = NULL;
    if (answer_has_status(answer, 200)) {
        reported(session, answer);
        if (session->leaving && reports_idle(session->reports)) session_finish_leave(session);
        else session_report(session, 0);
        return;
    }
    reports_failed(session->reports);
    if (answer_has_status(answer, 409)) {
        if (session->leaving && session->told)
            session_finish_leave(session); /* the first batch has ended the session */
        else session_lost(session, "a report was refused");
        return;
    }
    uint64_t wait_ms = exchange_failed(exchange, "a report", answer);
    session->report_failed = true;
    bool refused = answer->outcome == CLIENT_ANSWERED && answer->status < 500;
    exchange_later(exchange, refused ? REFUSED_RETRY_MS : wait_ms);
}

void session_send_reports(void *data)
{
    struct exchange *exchange = data;
    struct session *session = exchange->owner;
    if (session->id == 0 || exchange->call != NULL) return;
    Brood__AgentReport report = BROOD__AGENT_REPORT__INIT;
    if (!session->leaving && !reports_ready(session->reports)) return;
    report.has_session = TRUE;
    report.session = session->id;
    report.has_sequence = TRUE;
    report.sequence = ++session->report_sequence;
    report.children =
        (Brood__ChildStatus **)(uintptr_t)reports_take(session->reports, &report.n_children);
    report.has_leaving = session->leaving;
    report.leaving = session->leaving;
    exchange_send(exchange, "POST", "/reports", &report.base, TIMEOUT_MS, on_reported);
}

void session_report(struct session *session, uint64_t wait_ms)
{
    if (session->id == 0 || session->reporting.call != NULL) return;
    if (session->holding && !session->leaving) return;
    if (!session->leaving && !reports_ready(session->reports)) return;
    uint64_t due_ms = clock_boot_ms() + wait_ms;
    struct deadline *next = &session->reporting.next;
    /* After a failure the wait stands: news do not make a server answer sooner. */
    if (next->due_ms == UINT64_MAX || (!session->report_failed && due_ms < next->due_ms))
        deadline_set(next, due_ms);
}

void session_hold(struct session *session)
{
    session->holding = true;
    exchange_cancel(&session->polling);
}

void session_leave(struct session *session, uint64_t limit_ms)
{
    session->holding = session->leaving = true;
    /* Nothing runs here that needs a lease; and a renewal that is refused because the leave is
     * known already, before its answer is here, would begin another session. */
    renewer_stop(session->renewer);
    deadline_set(&session->leave_limit, clock_boot_ms() + limit_ms);
    session_report(session, 0);
}
