/* membership.h — decides the next change of Raft's configuration. Pure.
 *
 * The replicated state lists the servers, and the leader makes Raft's configuration follow it, one
 * change at a time. A new server is added as a spare, catches up as a standby, and becomes a voter.
 * A leaving server transfers leadership, is removed from Raft, and then from the state. Each step
 * is derived from the current view, so a new leader continues where the previous one stopped.
 *
 * A leader also hands over to a healthier voter (docs/design/consensus.md#unhealthy-leaders). */
#ifndef BROOD_CONTROLPLANE_DECIDE_MEMBERSHIP_H
#define BROOD_CONTROLPLANE_DECIDE_MEMBERSHIP_H

#include "controlplane/decide/server_health.h"
#include "lib/model/fault.h"
#include <stddef.h>
#include <stdint.h>

/* A standby at most this many log entries behind is promoted; libraft sends it the rest. */
#define MEMBERSHIP_CLOSE 2000
/* Between two attempts to yield, if the first has failed or an impairment has returned. */
#define MEMBERSHIP_YIELD_PAUSE_MS 60000

enum membership_role { MEMBERSHIP_SPARE, MEMBERSHIP_STANDBY, MEMBERSHIP_VOTER };

/* A server as the state knows it. */
struct membership_server {
    uint64_t id;
    bool awaited, leaving;
    uint64_t replaces;   /* the server with its address, which must go first; or 0 */
    const char *machine; /* borrowed from the state; NULL if it has no name */
};

/* A server as Raft knows it. */
struct membership_peer {
    uint64_t id;
    enum membership_role role;
    bool reachable;
    uint64_t behind; /* entries that it lacks */
    enum server_health health;
    uint64_t polled_ms; /* when its last report of that was requested; 0: there is none */
};

struct membership_view {
    uint64_t self; /* the leader */
    const struct membership_server *servers;
    size_t server_count;
    const struct membership_peer *peers;
    size_t peer_count;
    /* Of the leader. Times are from its CLOCK_BOOTTIME. */
    enum server_health health;
    uint64_t now_ms, health_changed_ms, elected_ms;
    uint64_t yielded_ms; /* its last MEMBERSHIP_YIELD; 0: none */
    bool yield_failed;   /* that was in the current term */
};

enum membership_action {
    MEMBERSHIP_NOTHING,
    MEMBERSHIP_ADD,       /* as a spare */
    MEMBERSHIP_CATCH_UP,  /* make it a standby */
    MEMBERSHIP_PROMOTE,   /* make it a voter */
    MEMBERSHIP_HAND_OVER, /* transfer leadership to `id`: this server is leaving */
    MEMBERSHIP_YIELD,     /* transfer leadership to `id`, which is healthier */
    MEMBERSHIP_REMOVE,
    MEMBERSHIP_FORGET, /* remove it from the state: Raft has dropped it */
};
struct membership_step {
    enum membership_action action;
    uint64_t id;
};
struct membership_step membership_next(const struct membership_view *view);
/* The voter that should lead if this server stops: the healthiest of those that respond, and then
 * the most up to date. 0 if there is none. */
uint64_t membership_successor(const struct membership_view *view);

/* Whether server `id` may be added, or removed, now. If not, sets the fault. Errors that the state
 * machine detects (a used or unknown id) are not checked here. */
bool membership_may_add(const struct membership_view *view, uint64_t id, struct fault *fault);
/* `replaces` is the server that has lost its files and is being replaced; 0: none. */
bool membership_may_replace(const struct membership_view *view, uint64_t id, uint64_t replaces,
                            struct fault *fault);
bool membership_may_remove(const struct membership_view *view, uint64_t id, struct fault *fault);

/* A server that has died counts as reachable for an election timeout, and one that has returned may
 * take long to store the log. So a voter is removed only when a majority of the others has stored
 * an entry that is newer than the decision. `since` entries have been appended after that one.
 * Returns a voter that the removal of `id` still waits for, or 0. */
uint64_t membership_awaited_voter(const struct membership_view *view, uint64_t id, uint64_t since);

#endif
