/* session.h — the agent's session with the servers: registers, polls for assignments, sends
 * reports. Another thread renews the lease (renewer.h). Loop thread only. */
#ifndef BROOD_AGENT_SESSION_SESSION_H
#define BROOD_AGENT_SESSION_SESSION_H

#include "agent/session/decide/reports.h"
#include "agent/session/renewer.h"
#include "lib/client/call.h"
#include "lib/model/schema/agent.pb-c.h"
#include "lib/tls/watch.h"
#include <glib.h>
#include <stdint.h>
#include <uv.h>

/* Of a leave. */
enum session_progress {
    SESSION_AWAITS_SURGE,    /* repeatedly, while SESSION_ANNOUNCED is postponed */
    SESSION_ANNOUNCED,       /* after session_announce_leave */
    SESSION_HANDED_OVER,     /* after session_hand_over */
    SESSION_LEFT,            /* after session_leave */
    SESSION_LEFT_UNREPORTED, /* the same, if no server has acknowledged it */
};

/* Messages are borrowed for the duration of the call. */
struct session_hooks {
    void *data;
    /* Builds the registration. The session frees it. */
    Brood__AgentRegistration *(*describe)(void *data);
    /* Registered: kill what belongs elsewhere, and put all statuses into the reports again. */
    void (*registered)(const Brood__AgentRegistered *registered, void *data);
    void (*lease)(const struct lease *lease, void *data);        /* extended or replaced */
    void (*granted)(const Brood__LeaseGrant *grant, void *data); /* may be NULL */
    void (*assignments)(const Brood__Assignments *assignments, bool whole, void *data);
    void (*ended_known)(const Brood__ChildStatus *status,
                        void *data); /* an end has been reported */
    void (*leave_progressed)(enum session_progress progress, void *data);
    /* The cluster has other servers than before: "host:port,host:port". May be NULL. */
    void (*servers)(const char *servers, void *data);
    bool (*warden_has_read)(void *data); /* all that the agent has sent or queued for it */
    void (*wrong_cluster)(void *data);   /* see session_wrong_cluster. It keeps trying */
    void (*certificate_due)(void *data); /* the leader asks for a renewal of the certificate */
    /* A registration or a lease renewal has failed, and will be repeated. May be NULL. */
    void (*failed)(const char *server, enum request_failure failure, void *data);
};

/* The writes of stored states, which travel in the reports. One report is in flight at most. */
struct report_writes {
    void *data;
    bool (*are_waiting)(void *data);
    /* Sets report->states, which is borrowed until the report has ended. Returns false if the
     * report must have no statuses, because a write that must precede one of them did not fit. */
    bool (*begin_report)(Brood__AgentReport *report, void *data);
    void (*end_report)(const Brood__ReportResponse *response, void *data);
    /* The report in flight, if there is one, gets no response. */
    void (*fail_report)(bool may_be_applied, void *data);
    /* The node has registered, and no report is in flight. */
    void (*begin_session)(void *data);
    /* A report has overtaken these assignments, which will be fetched again. */
    void (*take_arrivals)(const Brood__Assignments *assignments, void *data);
};

struct session;
/* `servers`: as for endpoints_new; `lease_socket`: WARDEN_LEASE_FD, or -1. Borrows `reports`. */
struct session *session_open(uv_loop_t *loop, const char *servers, struct tls_watch *tls,
                             const char *node, int lease_socket, struct reports *reports,
                             const struct session_hooks *hooks, GError **error);
/* Call it once, before session_start. */
void session_carry_writes(struct session *session, struct report_writes writes);
/* 0: not registered. */
uint64_t session_id(const struct session *session);
/* Of the node's cluster. NULL: it has none yet. Borrowed, and constant once it is set. */
const char *session_cluster_id(const struct session *session);
/* The latest era in which the node has registered. Servers of earlier eras refuse its requests. */
uint64_t session_era_id(const struct session *session);
/* Makes `era_id` that era, unless a later one is known. */
void session_raise_era(struct session *session, uint64_t era_id);
/* The refusal by a server of another cluster, if there was one since the last grant; else NULL.
 * Borrowed until the loop's next turn. */
const char *session_wrong_cluster(const struct session *session);
/* The newest index received from any server; 0: none yet. */
uint64_t session_newest_index(const struct session *session);
/* The time of day in ms since 1970, for the dates in statuses. It is the server's if the node's
 * clock is clearly different, because clients compute ages by that. `session` may be NULL. */
uint64_t session_date_ms(const struct session *session);
/* Returns endpoints_urls for the servers, starting with the one that sent the last assignments. */
char **session_urls(const struct session *session, const char *path);
/* Sends a request once, with a path below /v1/agents/{node}. Does nothing unless the node is
 * registered or the request names a server. */
void session_send(struct session *session, struct call_request request);
/* Freed by the loop's later turns, which must still be run. No hook is called any more. */
void session_close(struct session *session);

/* Starts the session: registers until a server accepts, and again whenever the session is over.
 * `cluster_id` is that of the node's cluster; with NULL, the first cluster that accepts becomes the
 * node's. `inherited` is the lease of the previous agent, or all zero. `listen` and `advertise` are
 * as for witness_socket_open. */
void session_start(struct session *session, const char *cluster_id,
                   const struct warden_lease *inherited, const char *listen, const char *advertise);
/* Borrowed, for reading the lease and for adding facts to the renewals. */
struct renewer *session_renewer(const struct session *session);

/* Sends the queued statuses within `wait_ms`, together with any that come meanwhile. */
void session_report(struct session *session, uint64_t wait_ms);
/* Sends a copy of the result with the next report, and again until one has arrived. */
void session_report_download(struct session *session, const Brood__DownloadResult *result);
/* Tells the servers that the node is shutting down. SESSION_ANNOUNCED follows once: when they have
 * acknowledged it, or after `limit_ms`. The servers may postpone that for `surge_ms` while surge
 * replicas start. Polls, reports and renewals go on. */
void session_announce_leave(struct session *session, uint64_t limit_ms, uint64_t surge_ms);
/* After the children have stopped: if the node is a witness, keeps it vouching until the leader has
 * replaced it. SESSION_HANDED_OVER follows once, possibly before it returns: when that is done,
 * when no leader responds, or after `limit_ms`. */
void session_hand_over(struct session *session, uint64_t limit_ms);
/* Gives the lease up and sends the final report. SESSION_LEFT follows when it is acknowledged, or
 * after `limit_ms`. */
void session_leave(struct session *session, uint64_t limit_ms);

#endif
