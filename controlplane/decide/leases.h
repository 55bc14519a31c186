/* leases.h — the leader's record of node leases: grants renewals, and decides when a node is silent
 * or lost. Pure; times are CLOCK_BOOTTIME in milliseconds.
 *
 * Let T be the lease, ρ = 1 % the clock drift, and K the kill budget. An agent counts its lease
 * from when it sent the renewal; the leader counts from the grant, which is later. So once
 * T(1+2ρ)+K has passed on the leader, T has passed on the agent, even if each clock drifts by 1 %,
 * and the agent's cgroups are empty. Witnesses may have extended the lease, so it ends only when
 * enough of them have also reported that they did not (witness_reports.h). */
#ifndef BROOD_CONTROLPLANE_DECIDE_LEASES_H
#define BROOD_CONTROLPLANE_DECIDE_LEASES_H

#include "controlplane/decide/witness_reports.h"
#include "raft_fsm/store/era.h"
#include <stddef.h>
#include <stdint.h>

struct leases;
struct leases *leases_new(void);
void leases_free(struct leases *leases);

/* Takes the lease parameters from the state, and notes which witnesses are gone. Call it before any
 * of the functions below whenever the state may have changed. O(1). */
void leases_configure(struct leases *leases, const struct state *state, uint64_t now_ms);

/* Forgets everything: for a server that has just been elected, before it adds the nodes that may
 * hold a lease. */
void leases_clear(struct leases *leases);
/* Another leader may have granted the longest possible lease to this session at `now_ms`. */
void leases_assume(struct leases *leases, const char *node, uint64_t session, uint64_t now_ms);
/* The session has registered at `now_ms`, which counts as a grant unless leases_admit would refuse
 * one. */
void leases_grant(struct leases *leases, const char *node, uint64_t session, uint64_t now_ms);
void leases_forget(struct leases *leases, const char *node);

#define AGENT_HANGS_MS 3000 /* an agent hangs when its main loop has been stalled this long */

/* What an agent reported with its last renewal. A hanging agent still renews its lease. */
struct agent_stall {
    int64_t stalled_ms; /* how long its main loop has been stalled, or 0 */
    int64_t waited_ms;  /* how long it has waited for `waits_for`, or 0 */
    char waits_for[128];
};

/* A LeaseRequest as a plain value. */
struct lease_renewal {
    char node[64];
    uint64_t session;
    uint64_t parameters_version;
    bool parameters_applied;
    bool reports_pending, records_stale;
    Brood__MachineResources resources; /* all zero if the request has none */
    /* The leader adds these two: state_node_report_sequence and bad_node_may_fail_over. */
    uint64_t report_sequence;
    bool may_fail_over;
    uint32_t unreachable;
    Brood__WitnessReport witness; /* `term` is 0 if the request has none */
    struct stragglers stragglers;
    struct agent_stall stall;
    bool has_receipts, has_fenced; /* whether the request has the next two fields */
    uint64_t assignments_index, since_fence_ms;
    int64_t clock_skew_ms; /* how far the node's time of day is ahead; set by the caller */
};
struct lease_renewal lease_renewal_of(const char *node, const Brood__LeaseRequest *request);

/* Records what the node has received (receipts.h), and returns whether leases_renew should follow.
 * If not, the renewal extends nothing, as if it had been dropped, and the node is eventually lost.
 * `pending_index` is that of an assignment which the node lacks according to the renewal, or 0. */
bool leases_admit(struct leases *leases, const struct lease_renewal *renewal,
                  uint64_t pending_index, uint64_t term, uint64_t now_ms);
/* What the node last reported to this leader, or NULL. Borrowed until the lease changes. */
const Brood__MachineResources *leases_resources(const struct leases *leases, const char *node);
/* The condition that the node's renewals show, which is never UNRELIABLE or CHILDREN_FAIL. Until
 * they show anything, the recorded condition stands. */
Brood__Machine__Condition leases_condition(const struct leases *leases,
                                           const struct node_record *node);
/* As receipts_describe_lag; also NULL if the node is unknown. */
const char *leases_describe_lag(const struct leases *leases, const char *node);

/* Grants a renewal, as the leader of Raft's `term`. `steady_ms`, the steady time, only decides
 * how much of a maintenance window is left. Returns the grant without `assignments_index` and the
 * addresses, for message_free. Returns NULL once leases_each has reported the lease as over: the
 * leader acts on that, so the lease must not revive, and the node has to register again. */
Brood__LeaseGrant *leases_renew(struct leases *leases, const struct lease_renewal *renewal,
                                uint64_t term, uint64_t now_ms, uint64_t steady_ms);

/* NULL if there is no stall, or the session is unknown. Borrowed until the lease changes. */
const struct agent_stall *leases_stall(const struct leases *leases, const char *node,
                                       uint64_t session);
/* Accepts NULL. */
bool agent_stall_hangs(const struct agent_stall *stall);
/* In a sentence, for g_free. */
char *agent_stall_describe(const struct agent_stall *stall);

/* Whether the statuses that a node has reported for its children can be believed. */
enum node_reports {
    NODE_REPORTS_CURRENT,
    /* Not known yet, so the node's state should stay as it is: the agent has more to report, or it
     * has not had the time to renew since an election or a gap between ticks. */
    NODE_REPORTS_AWAITED,
    /* A child could have ended without the leader being told: the agent hangs or lags, or its
     * renewal is overdue. This says nothing about the end of the lease. */
    NODE_REPORTS_STALE,
};
/* NODE_REPORTS_AWAITED if the node is unknown. */
enum node_reports leases_node_reports(const struct leases *leases, const char *node,
                                      uint64_t now_ms);

/* Whether this leader has seen a renewal of the session within about half a lease. The node is then
 * alive, even if it is silent because of its reports. */
bool leases_is_renewing(const struct leases *leases, const char *node, uint64_t session,
                        uint64_t now_ms);

/* When the last grant has expired, including all margins; 0 if the session is unknown. */
uint64_t leases_end_ms(const struct leases *leases, const char *node, uint64_t session);

/* Whether a renewal that this leader has seen may have been sent within the last `within_ms`. A new
 * leader that has seen none yet assumes so for half a lease. */
bool leases_may_have_heard(const struct leases *leases, const char *node, uint64_t session,
                           int64_t within_ms, uint64_t now_ms);

#define RECENT_FENCE_MS 600000

enum lease_state {
    LEASE_RUNS,
    LEASE_SILENT,      /* no renewal for T/2; the node may begin to stop its children */
    LEASE_UNCONFIRMED, /* the grant has expired, but witnesses may have extended it */
    LEASE_OVER,
};
struct lease_status {
    enum lease_state state;
    bool acknowledged;        /* the node has applied the current parameters */
    uint64_t applied_version; /* the last parameters that it has applied; 0: none in this session */
    uint32_t unreachable;     /* a bit for each slot of those whose witness it cannot reach */
    /* These two have lasted for a whole lease. Shorter periods are normal: a node that has just
     * joined has not probed yet, and a witness that has just started cannot report yet. */
    bool isolated; /* it reaches too few witnesses to have its lease extended */
    bool stuck;    /* LEASE_UNCONFIRMED */
    /* The margins of a lease that runs. */
    uint64_t round_trip_ms; /* of the last renewal; 0: not known */
    bool slow;              /* as receipts_are_slow */
    bool fenced;            /* it has fenced a child within RECENT_FENCE_MS */
    int64_t clock_skew_ms;  /* at the last renewal */
    double clock_deviation; /* as clock_rate_deviation */
};
/* False if the session is unknown. Changes nothing. */
bool leases_status(const struct leases *leases, const char *node, uint64_t session, uint64_t now_ms,
                   struct lease_status *status);
/* Whether a witness that reaches the leader still vouches for `node`, or for any node if it is
 * NULL. */
bool leases_is_straggler(const struct leases *leases, const char *node, uint64_t now_ms);
/* Whether the era should have settled a lease ago, and so waits for witnesses. */
bool leases_era_is_stuck(const struct leases *leases, uint64_t now_ms);
/* Whether every node that may hold a lease has applied the current parameters. O(nodes). */
bool leases_all_acknowledged(const struct leases *leases);

typedef void (*lease_visitor)(const char *node, uint64_t session, enum lease_state state,
                              void *data);
/* Call on every tick of the loop, even when leases_each cannot be called. After a gap between ticks
 * (the process was paused, or the machine slept), every lease counts as granted now, because
 * renewals may be waiting unread. Waiting for a commit is not such a gap, and extends no lease. */
void leases_tick(struct leases *leases, uint64_t now_ms);
/* The same for a thread that receives renewals, and has read none for the last `stall_ms`. */
void leases_excuse_stall(struct leases *leases, uint64_t stall_ms, uint64_t now_ms);
/* Visits every lease at `now_ms`. It is a tick too. */
void leases_each(struct leases *leases, uint64_t now_ms, lease_visitor visit, void *data);
/* True only if every lease ran at the last leases_each and still runs, and no node has
 * NODE_REPORTS_STALE. O(1). */
bool leases_all_run(const struct leases *leases, uint64_t now_ms);

/* ---- The brake holds back moves when many nodes are lost at once.
 *
 * A failed switch or an isolated leader looks like the death of many nodes, and their children
 * would all be started on the rest. So when more than half of the nodes, and at least three, are
 * lost within one lease, nothing moves for a minute. A node that returns in time keeps its
 * children. Silent nodes count too: leases of nodes that vanish together end up to one renewal
 * apart, and the first must already be held. The brake is not replicated; a new leader waits
 * out every lease again and reaches the same decision. */

#define BRAKE_MS 60000

/* A plain value; all zero at first. */
struct brake {
    uint64_t until_ms; /* moves are held until then; 0: they are not */
    bool spent;        /* already applied once in this outage */
};

struct brake_count {
    size_t nodes;   /* that were alive one lease ago */
    size_t missing; /* of these: silent, or lost since */
    size_t over;    /* of these: whose lease has ended */
};

/* Whether moves are held at `now_ms`. */
bool brake_tick(struct brake *brake, uint64_t now_ms, const struct brake_count *count);

/* ---- The era watch decides when an era that began from an older copy of the state
 * (raft_fsm/store/era.h) is settled: once every lease that was granted before this leader knew of
 * the era is over. */

struct era_watch {
    uint64_t number;   /* the era that settles; 0: none does */
    uint64_t since_ms; /* since when this leader has known of it */
};

/* Call on each tick; a new leader starts with a zeroed watch. True: propose SettleEra. */
bool era_watch_tick(struct era_watch *watch, const struct state *state, const struct leases *leases,
                    uint64_t now_ms);

#endif
