/* session.h — the agent's talk with the servers: register, fetch assignments, send reports; the
 * lease is renewed by a thread of its own (renewer.h). Loop thread only. */
#ifndef BROOD_AGENT_SESSION_H
#define BROOD_AGENT_SESSION_H

#include "agent/decide/lease.h"
#include "agent/decide/reports.h"
#include "model/brood.pb-c.h"
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

/* Answers are borrowed for the time of the call. */
struct session_hooks {
    void *data;
    /* What the agent is now, packed into a message for brood__agent_registration__free_unpacked. */
    Brood__AgentRegistration *(*describe)(void *data);
    /* Registered: kill what belongs elsewhere, and put all statuses into the reports again. */
    void (*registered)(const Brood__AgentRegistered *answer, void *data);
    void (*lease)(const struct lease *lease, void *data); /* it has moved, as the warden knows */
    void (*assignments)(const Brood__Assignments *answer, bool whole, void *data);
    void (*ended_known)(const Brood__ChildStatus *status,
                        void *data);     /* an end has been reported */
    void (*left)(bool told, void *data); /* after session_leave */
    /* The cluster has other servers than before: "host:port,host:port". May be NULL. */
    void (*servers)(const char *servers, void *data);
};

struct session;
/* `servers`: as endpoints_new takes them; `lease_socket`: WARDEN_LEASE_FD, which is taken over, or
 * -1. Borrows `reports`. */
struct session *session_open(uv_loop_t *loop, const char *servers, const char *node,
                             int lease_socket, struct reports *reports,
                             const struct session_hooks *hooks, GError **error);
/* 0: not registered. */
uint64_t session_id(const struct session *session);
/* The newest revision that any server has told it of; 0: none has yet. */
uint64_t session_newest_index(const struct session *session);
/* Freed by the loop's later turns, which must still be run. No hook is called any more. */
void session_close(struct session *session);

/* Begins; registers until a server takes it, and again whenever the session is over. `lease` is
 * what is known of an earlier one. */
void session_start(struct session *session, const struct lease *lease);

/* Something has been put into the reports: send it within `wait_ms`, with what comes meanwhile. */
void session_report(struct session *session, uint64_t wait_ms);
/* No more reports from now on but the last: children that are stopping are not to be placed anew
 * here. Assignments are not fetched any more, the lease is renewed still. */
void session_hold(struct session *session);
/* Sends what the reports hold as the last word; `left` is called once it is known, or after
 * `limit_ms`. */
void session_leave(struct session *session, uint64_t limit_ms);

#endif
