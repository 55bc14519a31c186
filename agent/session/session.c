#include "agent/session/session.h"
#include "agent/session/request_slot.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/base/threads/resolver.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include <inttypes.h>
#include <malloc.h>

#define REGISTER_TIMEOUT_MS 5000
#define CONFLICT_RETRY_MS 1000
#define LOG_AGAIN_MS 10000
#define POLL_WAIT_MAX_MS 30000
#define SLACK_MIN_MS 1000
#define WHOLE_MS 10000     /* for all assignments, which may be megabytes */
#define LARGE_COUNT 100    /* assignments in one response */
#define POLL_PAUSE_MS 100  /* after an unusable response */
#define POLL_ROUND_TRIPS 4 /* for TCP, TLS and the request */
#define REPORT_TIMEOUT_MS 2000
#define REFUSED_RETRY_MS 1000
#define HANDOVER_GRANT_MS 2000 /* a handover is abandoned when a grant is this late */
#define UNREAD_RETRY_MS 5      /* no event signals that the warden has read everything */
#define SURGE_POLL_MS 500      /* between the reports of a shutdown that waits for surge replicas */
#define SURGE_SILENCE_MS 5000  /* it continues after this time without a response */

enum leave_notice { NOTICE_NONE, NOTICE_ANNOUNCED, NOTICE_FINAL };

struct session {
    struct client *client;
    struct endpoints *servers;      /* for requests to the leader */
    struct endpoints *poll_servers; /* for polls, which any server handles */
    char *known_servers;            /* as last received from the cluster; NULL: never */
    char *node;
    char *cluster_id; /* NULL: the node has never registered */
    uint64_t era_id;
    char *wrong_cluster; /* see session_wrong_cluster */
    struct reports *reports;
    struct report_writes writes;
    GPtrArray *downloads; /* Brood__DownloadResult that have yet to arrive */
    guint downloads_sent; /* how many of them the last report had */
    struct session_hooks hooks;
    struct lease lease;
    struct renewer *renewer;
    Brood__Witness *witness; /* this node's address and key; NULL: it cannot be a witness */
    struct request_slot registering, polling, reporting;
    struct deadline poll_begins; /* by when the response to a poll must begin */
    struct deadline renewals_begin, leave_limit;
    uint64_t id;           /* of the session; 0: not registered */
    uint64_t index;        /* of the assignments last applied; 0: none in this session */
    uint64_t min_index;    /* responses below it are stale */
    uint64_t polled_index; /* min_index, as the last poll has stated it */
    uint64_t behind;       /* index of the newest known assignment not yet received */
    uint64_t behind_since_ms;
    uint64_t patience_ms;     /* with a server that is behind; grows until assignments arrive */
    uint64_t report_due_ms;   /* the earliest deadline requested during the last report; 0: none */
    uint64_t report_sequence; /* of the last report in this session */
    uint64_t handover_until_ms; /* 0: SESSION_HANDED_OVER is not awaited */
    uint64_t boot_date_ms;      /* when CLOCK_BOOTTIME was 0, by the server's clock; 0: unknown */
    uint64_t conflict_logged_ms, failure_logged_ms;
    enum leave_notice leave;              /* the node's current stage */
    enum leave_notice leave_sent;         /* what the last report has said */
    enum leave_notice leave_acknowledged; /* what the leader knows */
    bool awaits_announcement;             /* SESSION_ANNOUNCED is still to come */
    uint64_t surge_until_ms;              /* the servers may postpone it until then */
    bool lease_given_up;                  /* no later agent can continue it */
    bool report_failed;                   /* the last report failed and will be retried */
    bool partition_ended;                 /* a grant came after a gap; see resend_report */
};

/* ----------------------------------------------------------------- requests */

static void log_failure(struct session *session, const char *what, const char *server,
                        const char *why, bool foreign)
{
    if (foreign) {
        g_free(session->wrong_cluster);
        session->wrong_cluster =
            g_strdup_printf("request refused by %s with status %s", server, why);
        session->hooks.wrong_cluster(session->hooks.data);
        return;
    }
    uint64_t now_ms = clock_boot_ms();
    if (session->failure_logged_ms != 0 && now_ms - session->failure_logged_ms <= LOG_AGAIN_MS)
        return;
    session->failure_logged_ms = now_ms;
    g_warning("%s failed server=%s error=%s", what, server, why);
}

/* Logs the failure and switches to the next server. Returns how long to wait, in ms. */
static uint64_t fail_over(struct request_slot *slot, const char *what,
                          const struct call_response *response)
{
    g_autofree char *why = request_slot_describe_error(response);
    log_failure(slot->owner, what, response->server, why,
                call_failed_with(response, FAULT_WRONG_CLUSTER));
    /* A grant may have selected another server meanwhile. Moving on from that one could lead back
     * to the one that has failed, every time. */
    if (!g_str_equal(response->server, endpoints_current(slot->endpoints))) return 0;
    return endpoints_failed(slot->endpoints);
}

/* The announcement has arrived, or its time is up. */
static void session_finish_announcement(struct session *session)
{
    deadline_set(&session->leave_limit, UINT64_MAX);
    session->awaits_announcement = false;
    session->hooks.leave_progressed(SESSION_ANNOUNCED, session->hooks.data);
}

/* The final report has arrived, or its time is up. */
static void session_finish_leave(struct session *session)
{
    deadline_set(&session->leave_limit, UINT64_MAX);
    request_slot_cancel(&session->registering);
    session->id = 0;                /* nothing more is sent */
    renewer_stop(session->renewer); /* a refused renewal would register the node again */
    request_slot_cancel(&session->polling);
    request_slot_cancel(&session->reporting);
    bool is_reported = session->leave_acknowledged == NOTICE_FINAL;
    session->hooks.leave_progressed(is_reported ? SESSION_LEFT : SESSION_LEFT_UNREPORTED,
                                    session->hooks.data);
}

static void fail_report(struct session *session, bool may_be_applied)
{
    reports_failed(session->reports);
    session->writes.fail_report(may_be_applied, session->writes.data);
}

/* The session has ended, so register again. */
static void session_lost(struct session *session, const char *why)
{
    if (session->id == 0) return;
    g_message("session ended node=%s reason=%s", session->node, why);
    session->id = 0;
    renewer_stop(session->renewer);
    request_slot_cancel(&session->polling);
    request_slot_cancel(&session->reporting);
    fail_report(session, true);
    request_slot_schedule(&session->registering, 0);
}

static void session_update_servers(struct session *session, char **servers, size_t count)
{
    endpoints_update(session->servers, (const char *const *)servers, count);
    endpoints_update(session->poll_servers, (const char *const *)servers, count);
    g_autoptr(GString) known = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        resolver_prefetch(servers[i]); /* the name server may fail together with the leader */
        if (i > 0) g_string_append_c(known, ',');
        g_string_append(known, servers[i]);
    }
    if (count == 0 || g_strcmp0(known->str, session->known_servers) == 0) return;
    string_set(&session->known_servers, known->str);
    if (session->hooks.servers != NULL) session->hooks.servers(known->str, session->hooks.data);
}

/* ---------------------------------------------------------------- assignments */

static void apply_assignments(struct session *session, const Brood__Assignments *assignments)
{
    bool whole = session->index == 0;
    session->index = assignments->index;
    renewer_set_assignments_index(session->renewer, session->index);
    session->patience_ms = 0;
    if (assignments->index > session->min_index) session->min_index = assignments->index;
    session->hooks.assignments(assignments, whole, session->hooks.data);
}

/* The long poll timed out with no change. */
static bool is_quiet(const struct session *session, const Brood__Assignments *assignments)
{
    return assignments->session == session->id && session->index > 0 &&
           assignments->index == session->index && assignments->n_assignments == 0;
}

/* Is it for this session, and at least as new as what we know? */
static bool is_usable(const struct session *session, const Brood__Assignments *assignments)
{
    return assignments->session == session->id && assignments->index >= session->min_index &&
           assignments->index >= session->index;
}

static void poll_after_stale_response(struct session *session, uint64_t index)
{
    /* The response was as new as requested, but a report has since raised min_index. The server is
     * not at fault. */
    if (index >= session->polled_index && index < session->min_index) {
        request_slot_schedule(&session->polling, 0);
        return;
    }
    g_message("stale assignments ignored index=%" PRIu64 " known=%" PRIu64, index,
              session->min_index);
    endpoints_failed(session->poll_servers);
    request_slot_schedule(&session->polling, POLL_PAUSE_MS);
}

static void on_assignments(struct request_slot *slot, struct call_response *response)
{
    struct session *session = slot->owner;
    if (response->clock_skew_ms != 0)
        session->boot_date_ms =
            clock_wall_ms() + (uint64_t)response->clock_skew_ms - clock_boot_ms();
    Brood__Assignments *assignments = g_steal_pointer(&response->message);
    if (assignments == NULL) {
        request_slot_schedule(slot, fail_over(slot, "fetching assignments", response));
    } else if (assignments->session > session->id) {
        session_lost(session, "a newer registration of this node replaced the session");
    } else if (is_quiet(session, assignments)) {
        endpoints_succeeded(slot->endpoints);
        /* Do not spin on a server that responds at once. */
        request_slot_schedule(slot,
                              clock_boot_ms() - slot->sent_ms < POLL_PAUSE_MS ? POLL_PAUSE_MS : 0);
    } else if (!is_usable(session, assignments)) {
        /* Otherwise a node whose reports follow each other closely would get no messages. */
        if (assignments->session == session->id && assignments->index > session->index &&
            session->writes.take_arrivals != NULL)
            session->writes.take_arrivals(assignments, session->writes.data);
        poll_after_stale_response(session, assignments->index);
    } else {
        endpoints_succeeded(slot->endpoints);
        apply_assignments(session, assignments);
        if (session->id != 0 && session->leave != NOTICE_FINAL) request_slot_schedule(slot, 0);
    }
    if (assignments == NULL) return;
    bool was_large = assignments->n_assignments > LARGE_COUNT;
    message_free(assignments);
    if (was_large) malloc_trim(0); /* return the memory of a large response */
}

/* The polled server may fail together with another node, whose children are reassigned after about
 * T at the earliest. To switch servers by then, poll for 2T/3 and time out T/5 later. */
static uint64_t wait_ms_of(const struct session *session)
{
    return MIN(session->lease.lease_ms * 2 / 3, POLL_WAIT_MAX_MS);
}

static uint64_t slack_ms_of(const struct session *session)
{
    return MAX(session->lease.lease_ms / 5, SLACK_MIN_MS);
}

static void session_poll(void *data)
{
    struct request_slot *slot = data;
    struct session *session = slot->owner;
    uint64_t wait_ms = wait_ms_of(session);
    uint64_t slack_ms = session->index == 0 ? WHOLE_MS : slack_ms_of(session);
    g_autofree char *path =
        g_strdup_printf("/assignments?index=%" PRIu64 "&wait_ms=%" PRIu64 "&min_index=%" PRIu64,
                        session->index, wait_ms, session->min_index);
    session->polled_index = session->min_index;
    /* A full list may be slow to transfer, but must begin on time. */
    deadline_set(&session->poll_begins, clock_boot_ms() + wait_ms + slack_ms_of(session));
    request_slot_send(slot, "GET", path, NULL, wait_ms + slack_ms);
}

static void poll_next_server(struct session *session)
{
    request_slot_cancel(&session->polling);
    endpoints_failed(session->poll_servers);
    session->behind = 0;
    request_slot_schedule(&session->polling, 0);
}

static void session_poll_is_late(void *data)
{
    struct session *session = data;
    const struct client_call *call = session->polling.call;
    if (call == NULL || client_call_status(call) != 0) return;
    g_message("requesting assignments from another server: the previous server did not respond");
    poll_next_server(session);
}

/* The leader knows of an assignment that we have not received. That is normal for a moment; if it
 * is still so at a later renewal, and a slow link does not explain it, the server that we poll is
 * behind. */
static void session_record_newest(struct session *session, uint64_t index)
{
    if (index <= session->index || session->index == 0 || session->leave == NOTICE_FINAL) {
        session->behind = 0;
        return;
    }
    uint64_t now_ms = clock_boot_ms(), round_trip_ms = now_ms - session->lease.granted_ms;
    if (session->behind <= session->index) {
        session->behind = index;
        session->behind_since_ms = now_ms;
        return;
    }
    uint64_t waited_ms = now_ms - session->behind_since_ms;
    if (waited_ms < MAX(session->patience_ms, POLL_ROUND_TRIPS * round_trip_ms)) return;
    session->patience_ms = MIN(2 * waited_ms, slack_ms_of(session));
    g_message("requesting assignments from another server: the previous server is out of date "
              "known=%" PRIu64 " newest=%" PRIu64,
              session->index, index);
    if (index > session->min_index) session->min_index = index;
    poll_next_server(session);
}

/* ---------------------------------------------------------------- reports */

/* The index is the index that applied the reports: older states do not reflect them. */
static void reported(struct session *session, const Brood__ReportResponse *result)
{
    endpoints_succeeded(session->reporting.endpoints);
    session->report_failed = false;
    g_ptr_array_remove_range(session->downloads, 0, session->downloads_sent);
    session->min_index = MAX(session->min_index, result->index);
    if (!result->awaits_surge) session->leave_acknowledged = session->leave_sent;
    reports_arrived(session->reports, session->hooks.ended_known, session->hooks.data);
    renewer_set_reports_pending(session->renewer, !reports_idle(session->reports));
    if (!session->awaits_announcement || session->leave_sent != NOTICE_ANNOUNCED) return;
    if (result->awaits_surge) {
        deadline_set(&session->leave_limit, clock_boot_ms() + SURGE_SILENCE_MS);
        session->hooks.leave_progressed(SESSION_AWAITS_SURGE, session->hooks.data);
    } else {
        session_finish_announcement(session);
    }
}

static bool has_report(const struct session *session)
{
    /* The leader assumes that a node that has left no longer vouches. That would be false if this
     * agent died after the report and the next agent inherited the lease. */
    if (session->leave == NOTICE_FINAL && !session->lease_given_up) return false;
    return session->leave != session->leave_acknowledged || reports_ready(session->reports) ||
           session->downloads->len > 0 || session->writes.are_waiting(session->writes.data);
}

static void report_by(struct session *session, uint64_t due_ms)
{
    if (session->id == 0 || !has_report(session)) return;
    struct deadline *next = &session->reporting.next;
    /* New statuses do not shorten the back-off after a failure. */
    if (next->due_ms == UINT64_MAX || (!session->report_failed && due_ms < next->due_ms))
        deadline_set(next, due_ms);
}

static bool may_be_applied(const struct call_response *response)
{
    return response->outcome != CLIENT_UNREACHABLE &&
           !call_failed_with(response, FAULT_NO_LEADER) &&
           !call_failed_with(response, FAULT_UNAVAILABLE);
}

static void on_reported(struct request_slot *slot, struct call_response *response)
{
    struct session *session = slot->owner;
    const Brood__ReportResponse *result = response->message;
    if (result != NULL) {
        session->writes.end_report(result, session->writes.data);
        reported(session, result);
        if (session->leave_acknowledged == NOTICE_FINAL && reports_idle(session->reports))
            session_finish_leave(session);
        else if (session->writes.are_waiting(session->writes.data)) report_by(session, 0);
        else if (result->awaits_surge) report_by(session, clock_boot_ms() + SURGE_POLL_MS);
        else report_by(session, session->report_due_ms);
        return;
    }
    fail_report(session, may_be_applied(response));
    if (response->status == 409) {
        if (session->leave_acknowledged == NOTICE_FINAL)
            session_finish_leave(session); /* the final report has ended the session */
        else session_lost(session, "a server refused the agent's status report");
        return;
    }
    uint64_t wait_ms = fail_over(slot, "status report", response);
    session->report_failed = true;
    bool refused = response->status != 0 && response->status < 500;
    request_slot_schedule(slot, refused ? REFUSED_RETRY_MS : wait_ms);
}

static void session_send_reports(void *data)
{
    struct request_slot *slot = data;
    struct session *session = slot->owner;
    if (session->id == 0 || slot->call != NULL || !has_report(session)) return;
    Brood__AgentReport report = BROOD__AGENT_REPORT__INIT;
    session->report_due_ms = 0;
    session->report_sequence += 1;
    MESSAGE_SET(&report, session, session->id);
    MESSAGE_SET(&report, sequence, session->report_sequence);
    bool allows_statuses = session->writes.begin_report(&report, session->writes.data);
    if (allows_statuses)
        report.children = (Brood__ChildStatus **)(uintptr_t)reports_begin_batch(session->reports,
                                                                                &report.n_children);
    session->downloads_sent = MIN(session->downloads->len, LIMIT_REPORT_CHILDREN);
    report.downloads = (Brood__DownloadResult **)session->downloads->pdata;
    report.n_downloads = session->downloads_sent;
    /* The final report ends the session, so it must follow all statuses and their states. */
    bool is_early = session->leave == NOTICE_FINAL && reports_remain(session->reports);
    session->leave_sent = is_early ? NOTICE_ANNOUNCED : session->leave;
    report.has_shutting_down = report.shutting_down = session->leave != NOTICE_NONE;
    if (session->awaits_announcement && clock_boot_ms() < session->surge_until_ms)
        MESSAGE_SET(&report, can_await_surge, true);
    report.has_leaving = report.leaving = session->leave_sent == NOTICE_FINAL;
    request_slot_send(slot, "POST", "/reports", &report.base, REPORT_TIMEOUT_MS);
}

void session_report(struct session *session, uint64_t wait_ms)
{
    uint64_t due_ms = clock_boot_ms() + wait_ms;
    renewer_set_reports_pending(session->renewer, !reports_idle(session->reports));
    if (session->reporting.call == NULL) report_by(session, due_ms);
    else if (session->report_due_ms == 0 || due_ms < session->report_due_ms)
        session->report_due_ms = due_ms;
}

void session_report_download(struct session *session, const Brood__DownloadResult *result)
{
    g_ptr_array_add(session->downloads, message_copy(&result->base));
    session_report(session, 0);
}

void session_announce_leave(struct session *session, uint64_t limit_ms, uint64_t surge_ms)
{
    session->leave = NOTICE_ANNOUNCED;
    session->awaits_announcement = true;
    session->surge_until_ms = clock_boot_ms() + surge_ms;
    deadline_set(&session->leave_limit, clock_boot_ms() + limit_ms);
    session_report(session, 0);
}

static void finish_handover(struct session *session)
{
    deadline_set(&session->leave_limit, UINT64_MAX);
    session->handover_until_ms = 0;
    session->hooks.leave_progressed(SESSION_HANDED_OVER, session->hooks.data);
}

/* Only a leader can replace a witness, so the wait lasts only while grants arrive. */
static void await_handover(struct session *session)
{
    uint64_t late_ms = session->lease.granted_ms + session->lease.renew_ms + HANDOVER_GRANT_MS;
    /* This may run in the timer's own callback, which must not restart it with no delay. */
    late_ms = MAX(late_ms, clock_boot_ms() + 1);
    deadline_set(&session->leave_limit, MIN(session->handover_until_ms, late_ms));
}

void session_hand_over(struct session *session, uint64_t limit_ms)
{
    g_assert(!session->awaits_announcement);
    struct lease_view view = renewer_view(session->renewer);
    message_autofree Brood__LeaseNote *note = lease_note_unpack(&view.message);
    if (note == NULL || !lease_parameters_may_hand_over(note->parameters, session->node)) {
        finish_handover(session);
        return;
    }
    session->leave = NOTICE_ANNOUNCED;
    session->handover_until_ms = clock_boot_ms() + limit_ms;
    await_handover(session);
    session_report(session, 0);
}

void session_leave(struct session *session, uint64_t limit_ms)
{
    g_assert(!session->awaits_announcement);
    session->leave = NOTICE_FINAL;
    request_slot_cancel(&session->polling);
    /* No child needs the lease now. And once the leader has applied the leave it refuses renewals,
     * which would make us register again. */
    renewer_leave(session->renewer);
    deadline_set(&session->leave_limit, clock_boot_ms() + limit_ms);
}

/* ---------------------------------------------------------------- the lease */

/* A server is reachable again: retry at once. */
static void try_again(struct session *session)
{
    struct request_slot *const slots[] = {&session->reporting, &session->polling};
    for (size_t i = 0; i < G_N_ELEMENTS(slots); i++)
        if (slots[i]->call == NULL && slots[i]->next.due_ms != UINT64_MAX)
            request_slot_schedule(slots[i], 0);
}

/* A report that was sent into a partition would wait for its timeout, and the leader would show
 * the former states of the children until then. The server that granted the lease must have been
 * selected, or the report would go into the partition again. */
static void resend_report(struct session *session)
{
    session->partition_ended = false;
    if (session->reporting.call == NULL) return;
    request_slot_cancel(&session->reporting);
    fail_report(session, true);
    request_slot_schedule(&session->reporting, 0);
}

static void on_lease(const struct lease *lease, void *data)
{
    struct session *session = data;
    uint64_t granted_ms = session->lease.granted_ms;
    if (granted_ms != 0 && lease->granted_ms >= granted_ms + lease->duration_ms / 2)
        session->partition_ended = true;
    session->lease = *lease;
    session->hooks.lease(lease, session->hooks.data);
}

/* Grants come through a load balancer, so a poll need not try each server's own address first. */
static void poll_through(struct session *session, const char *balancer)
{
    if (session->polling.call == NULL || !client_call_is_stalled(session->polling.call) ||
        g_str_equal(balancer, endpoints_current(session->poll_servers)))
        return;
    poll_next_server(session);
    endpoints_select(session->poll_servers, balancer);
}

static void on_granted(const Brood__LeaseGrant *grant, const char *server, void *data)
{
    struct session *session = data;
    endpoints_select(session->servers, server);
    if (session->partition_ended) resend_report(session);
    if (endpoints_is_unlisted(session->servers)) poll_through(session, server);
    if (session->failure_logged_ms != 0 || session->wrong_cluster != NULL) try_again(session);
    g_clear_pointer(&session->wrong_cluster, g_free);
    session->failure_logged_ms = 0;
    session_update_servers(session, grant->servers, grant->n_servers);
    session_record_newest(session, grant->assignments_index);
    if (session->hooks.granted != NULL) session->hooks.granted(grant, session->hooks.data);
    if (grant->renew_certificate && session->id != 0)
        session->hooks.certificate_due(session->hooks.data);
    if (session->handover_until_ms == 0) return;
    if (grant->may_leave) finish_handover(session);
    else await_handover(session);
}

static void on_refused(void *data)
{
    session_lost(data, "a server refused to renew the lease");
}

static void on_given_up(void *data)
{
    struct session *session = data;
    session->lease_given_up = true;
    session_report(session, 0);
}

static void on_renewal_failed(const char *server, const char *why, enum request_failure failure,
                              void *data)
{
    struct session *session = data;
    log_failure(session, "renewal", server, why, failure == REQUEST_WRONG_CLUSTER);
    if (session->hooks.failed != NULL) session->hooks.failed(server, failure, session->hooks.data);
}

/* ---------------------------------------------------------------- registration */

/* Leases have their own socket, so a new one could overtake a start that a paused warden has not
 * read. If the old lease has ended, that child may run elsewhere: let the warden refuse it first.
 */
static void begin_renewals(void *data)
{
    struct session *session = data;
    uint64_t now_ms = clock_boot_ms();
    if (session->id == 0 || session->leave == NOTICE_FINAL) return;
    bool waits =
        now_ms >= session->lease.end_ms && !session->hooks.warden_has_read(session->hooks.data);
    deadline_set(&session->renewals_begin, waits ? now_ms + UNREAD_RETRY_MS : UINT64_MAX);
    if (!waits)
        renewer_begin(session->renewer, session->cluster_id, session->era_id, session->id,
                      session->lease.lease_ms);
}

/* Only the first id is kept. `id` may be NULL. */
static void adopt_cluster(struct session *session, const char *id)
{
    if (session->cluster_id != NULL || id == NULL || !name_is_valid(id)) return;
    session->cluster_id = g_strdup(id);
    session->registering.cluster_id = session->polling.cluster_id = session->reporting.cluster_id =
        session->cluster_id;
}

static void apply_registration(struct session *session, const Brood__AgentRegistered *registered)
{
    adopt_cluster(session, registered->cluster_id);
    session_raise_era(session, registered->era_id);
    session->id = registered->session;
    session->index = 0;
    renewer_set_assignments_index(session->renewer, 0);
    session->min_index = registered->index;
    session->behind = 0;
    session->report_sequence = 0;
    session->leave_acknowledged = NOTICE_NONE;
    session->failure_logged_ms = 0;
    g_message("registered node=%s session=%" PRIu64 " adopt=%zu kill=%zu", session->node,
              registered->session, registered->n_adopt, registered->n_kill);
    session_update_servers(session, registered->servers, registered->n_servers);
    if (session->lease.lease_ms == 0) session->lease.lease_ms = (uint64_t)registered->lease_ms;
    reports_clear(session->reports);
    session->writes.begin_session(session->writes.data);
    session->hooks.registered(registered, session->hooks.data);
    renewer_set_servers(session->renewer, registered->servers, registered->n_servers);
    begin_renewals(session);
    if (session->leave != NOTICE_FINAL) request_slot_schedule(&session->polling, 0);
    session->report_failed = false;
    session_report(session, 0);
}

static void log_conflict(struct session *session, const struct call_response *response)
{
    uint64_t now_ms = clock_boot_ms();
    if (session->conflict_logged_ms != 0 && now_ms - session->conflict_logged_ms < LOG_AGAIN_MS)
        return;
    g_autofree char *why = request_slot_describe_error(response);
    session->conflict_logged_ms = now_ms;
    g_warning("registration refused node=%s error=%s", session->node, why);
}

/* Witnesses do not begin to vouch while they have a leader, so a node that must register first has
 * to find that leader as quickly as a renewal would. */
static bool has_lease_to_lose(const struct session *session)
{
    return clock_boot_ms() < session->lease.end_ms;
}

static void on_registered(struct request_slot *slot, struct call_response *response)
{
    struct session *session = slot->owner;
    const Brood__AgentRegistered *registered = response->message;
    if (registered != NULL && registered->session != 0 && registered->lease_ms > 0) {
        endpoints_succeeded(slot->endpoints);
        apply_registration(session, registered);
    } else if (response->status == 409 || response->status == 400) {
        log_conflict(session, response);
        request_slot_schedule(slot, CONFLICT_RETRY_MS);
    } else {
        if (session->hooks.failed != NULL)
            session->hooks.failed(response->server, request_slot_classify_error(response),
                                  session->hooks.data);
        uint64_t wait_ms = fail_over(slot, "registration", response);
        if (has_lease_to_lose(session)) wait_ms = lease_retry_ms(&session->lease, wait_ms);
        request_slot_schedule(slot, wait_ms);
    }
}

static void send_registration(void *data)
{
    struct request_slot *slot = data;
    struct session *session = slot->owner;
    Brood__AgentRegistration *registration = session->hooks.describe(session->hooks.data);
    struct lease_view view = renewer_view(session->renewer);
    message_autofree Brood__LeaseNote *note = lease_note_unpack(&view.message);
    registration->has_shutting_down = registration->shutting_down = session->leave != NOTICE_NONE;
    if (session->witness != NULL) registration->witness = message_copy(&session->witness->base);
    if (note != NULL && registration->past != NULL)
        registration->past->parameters = g_steal_pointer(&note->parameters);
    slot->stall_ms = has_lease_to_lose(session) ? lease_limits(&session->lease).stall_ms : 0;
    request_slot_send(slot, "PUT", "", &registration->base, REGISTER_TIMEOUT_MS);
    message_free(registration);
}

/* ---------------------------------------------------------------- opening and closing */

static void open_slots(struct session *session, uv_loop_t *loop)
{
    session->registering =
        (struct request_slot){.endpoints = session->servers,
                              .response_type = &brood__agent_registered__descriptor,
                              .send = send_registration,
                              .done = on_registered};
    session->polling = (struct request_slot){.endpoints = session->poll_servers,
                                             .response_type = &brood__assignments__descriptor,
                                             .send = session_poll,
                                             .done = on_assignments};
    session->reporting = (struct request_slot){.endpoints = session->servers,
                                               .response_type = &brood__report_response__descriptor,
                                               .send = session_send_reports,
                                               .done = on_reported};
    struct request_slot *const slots[] = {&session->registering, &session->polling,
                                          &session->reporting};
    for (size_t i = 0; i < G_N_ELEMENTS(slots); i++) {
        slots[i]->owner = session;
        slots[i]->client = session->client;
        slots[i]->node = session->node;
        request_slot_open(slots[i], loop);
    }
}

static void leave_limit_passed(void *data)
{
    struct session *session = data;
    if (session->awaits_announcement) {
        g_warning("no server has acknowledged the shutdown; stopping the children node=%s",
                  session->node);
        session_finish_announcement(session);
    } else if (session->handover_until_ms != 0) {
        g_warning("leaving before the witness role was handed over node=%s", session->node);
        finish_handover(session);
    } else {
        g_warning("cannot report to the servers that the node has left node=%s", session->node);
        session_finish_leave(session);
    }
}

static void session_free(void *data)
{
    struct session *session = data;
    endpoints_free(session->servers);
    endpoints_free(session->poll_servers);
    message_free(session->witness);
    g_ptr_array_unref(session->downloads);
    g_free(session->known_servers);
    g_free(session->cluster_id);
    g_free(session->wrong_cluster);
    g_free(session->node);
    g_free(session);
}

struct session *session_open(uv_loop_t *loop, const char *servers, struct tls_watch *tls,
                             const char *node, int lease_socket, struct reports *reports,
                             const struct session_hooks *hooks, GError **error)
{
    struct session *session = g_new0(struct session, 1);
    const struct renewer_hooks renewer_hooks = {session,    on_lease,          on_granted,
                                                on_refused, on_renewal_failed, on_given_up};
    session->node = g_strdup(node);
    session->reports = reports;
    session->downloads = g_ptr_array_new_with_free_func(message_free);
    session->hooks = *hooks;
    session->servers = endpoints_new(servers);
    session->poll_servers = endpoints_new(servers);
    if (session->servers == NULL) {
        error_set(error, ERROR_INVALID, "invalid server list '%s': expected host:port,host:port",
                  servers);
        goto fail;
    }
    endpoints_spread(session->servers, node);
    endpoints_spread(session->poll_servers, node);
    session->client = client_open(loop, error);
    if (session->client == NULL) goto fail;
    client_set_tls(session->client, tls);
    session->renewer = renewer_open(loop, servers, tls, node, lease_socket, &renewer_hooks, error);
    if (session->renewer == NULL) goto close_client;
    open_slots(session, loop);
    deadline_open(&session->poll_begins, loop, session_poll_is_late, session);
    deadline_open(&session->renewals_begin, loop, begin_renewals, session);
    deadline_open(&session->leave_limit, loop, leave_limit_passed, session);
    return session;
close_client:
    client_close(session->client, session_free, session);
    return NULL;
fail:
    session_free(session);
    return NULL;
}

void session_start(struct session *session, const char *cluster_id,
                   const struct warden_lease *inherited, const char *listen, const char *advertise)
{
    g_assert(session->id == 0);
    g_autoptr(GError) error = NULL;
    struct fault fault;
    message_autofree Brood__LeaseNote *note = lease_note_unpack(inherited);
    struct witness_socket *socket = witness_socket_open(listen, advertise, note, &error);
    if (socket == NULL) {
        g_warning("this node cannot reach witnesses, so it will stop its children if the servers "
                  "become unavailable: %s",
                  error->message);
    } else if (witness_check(witness_socket_identity(socket), "", &fault)) {
        session->witness = message_copy(&witness_socket_identity(socket)->base);
        session->witness->name = g_strdup(session->node);
    }
    adopt_cluster(session, cluster_id);
    session->lease = lease_of_message(inherited);
    renewer_start(session->renewer, inherited, socket);
    request_slot_schedule(&session->registering, 0);
}

struct renewer *session_renewer(const struct session *session)
{
    return session->renewer;
}

void session_carry_writes(struct session *session, struct report_writes writes)
{
    session->writes = writes;
}

uint64_t session_id(const struct session *session)
{
    return session->id;
}

const char *session_cluster_id(const struct session *session)
{
    return session->cluster_id;
}

uint64_t session_era_id(const struct session *session)
{
    return session->era_id;
}

void session_raise_era(struct session *session, uint64_t era_id)
{
    session->era_id = MAX(session->era_id, era_id);
    client_set_era(session->client, session->era_id);
}

const char *session_wrong_cluster(const struct session *session)
{
    return session->wrong_cluster;
}

char **session_urls(const struct session *session, const char *path)
{
    return endpoints_urls(session->poll_servers, path);
}

uint64_t session_date_ms(const struct session *session)
{
    if (session == NULL || session->boot_date_ms == 0) return clock_wall_ms();
    return clock_corrected_ms(clock_skew_ms(session->boot_date_ms + clock_boot_ms()));
}

uint64_t session_newest_index(const struct session *session)
{
    return session->min_index;
}

/* libuv calls close callbacks in no fixed order, so the handle that frees the session closes
 * last. */
static void client_closed(void *data)
{
    struct session *session = data;
    HANDLES_CLOSE(session_free, session, &session->leave_limit.timer);
}

void session_send(struct session *session, struct call_request request)
{
    if (session->id != 0 || request.server != NULL) request_slot_call(&session->reporting, request);
}

void session_close(struct session *session)
{
    if (session == NULL) return;
    renewer_close(session->renewer);
    request_slot_close(&session->registering);
    request_slot_close(&session->polling);
    request_slot_close(&session->reporting);
    deadline_close(&session->poll_begins);
    deadline_close(&session->renewals_begin);
    deadline_set(&session->leave_limit, UINT64_MAX);
    client_close(session->client, client_closed, session);
}
