/* checks.h — runs the readiness and health checks that check_policy.h asks for. Loop thread only.
 */
#ifndef BROOD_AGENT_CHECKS_CHECKS_H
#define BROOD_AGENT_CHECKS_CHECKS_H

#include "agent/launch/launch.h"
#include "agent/life/decide/manager.h"
#include <uv.h>

struct child_checks_hooks {
    void *data;
    struct manager_watched (*watched)(const char *name, void *data);
    /* Receives the results of checks. Called from the loop or from child_checks_drain. */
    void (*feed)(const struct manager_event *event, void *data);
    /* Whether the exposed port must be closed to the network, but only its program can do that. */
    bool (*leaves_port_open)(const Brood__ChildSpec *spec, void *data);
    /* A check of the child begins. */
    void (*probing)(const char *name, void *data);
    /* Receives a runner's RunnerReport.exceeded_limit. */
    void (*exceeded_limit)(const char *name, const char *text, void *data);
};

struct child_checks;
/* Borrows `warden`, and `launch`, which prepares the commands of checks. Copies `hooks`. */
struct child_checks *child_checks_open(uv_loop_t *loop, const struct warden_facts *warden,
                                       struct launch *launch,
                                       const struct child_checks_hooks *hooks);
/* Freed by the loop's next turn. Accepts NULL. */
void child_checks_close(struct child_checks *checks);

/* The address at which others reach the node's children. */
void child_checks_set_address(struct child_checks *checks, const char *address);
/* Carries out EFFECT_CHECK: the checks that apply to this child have changed. */
void child_checks_update(struct child_checks *checks, const char *name);
/* Carries out EFFECT_BUSY_CHECK. */
void child_checks_ask_busy(struct child_checks *checks, const char *name);
/* Reports that the child's processes are frozen, or no longer. That time is not held against them.
 */
void child_checks_set_frozen(struct child_checks *checks, const char *name, bool frozen);
/* Gives a starting process more time to become ready, because other starts have delayed it. */
void child_checks_excuse_delay(struct child_checks *checks, const char *name, uint64_t lost_ms);
/* Takes ownership of a process's NOTIFY_SOCKET. */
void child_checks_attach(struct child_checks *checks, const struct warden_identity *identity,
                         int socket);
/* Immediately feeds what an exited process sent last: a runner's reports, or READY=1. */
void child_checks_drain(struct child_checks *checks, const struct warden_identity *identity);

/* The CONNECTION_KEY (port_listener.h) of each connection that a check has open, as a set that the
 * caller owns. */
GHashTable *child_checks_connections(struct child_checks *checks);

#endif
