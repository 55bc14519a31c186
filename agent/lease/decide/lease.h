/* lease.h — the node's lease: when it expires, when to renew it, and what may be started under it.
 * Pure: times are CLOCK_BOOTTIME in milliseconds. A plain value. */
#ifndef BROOD_AGENT_LEASE_DECIDE_LEASE_H
#define BROOD_AGENT_LEASE_DECIDE_LEASE_H

#include "lib/model/schema/agent.pb-c.h"
#include <stdint.h>

struct lease {
    uint64_t end_ms;     /* 0: there has been none */
    uint64_t granted_ms; /* when the last request that a leader granted was sent */
    /* From the parameters; 0 until there are some. */
    uint64_t parameters_version;
    uint64_t lease_ms;       /* T */
    uint64_t kill_budget_ms; /* K */
    uint64_t renew_ms;       /* between two renewals */
    uint64_t duration_ms;    /* of an extension by witnesses */
    uint64_t max_outage_ms;
    bool fence_suspended; /* children with the policy `auto` outlive the lease */
};

/* Applies the durations of new parameters and drops the lease held under the previous parameters. A
 * grant must follow immediately. This is the only way to shorten a lease. */
void lease_set_parameters(struct lease *lease, const Brood__LeaseParameters *parameters);
/* A witness renews every T/20 even in a large cluster, so that it notices an outage before the
 * other nodes need it. */
void lease_set_witness(struct lease *lease);

/* A leader has granted `duration_ms` to the request that was sent at `sent_ms`. The end never moves
 * back. */
void lease_granted(struct lease *lease, uint64_t sent_ms, uint64_t duration_ms);
/* Records that enough witnesses have vouched for requests sent at `sent_ms` or later (0: none).
 * This extends only an unexpired lease, and not beyond the maximum outage. Returns whether the end
 * moved. */
bool lease_vouched(struct lease *lease, uint64_t sent_ms, uint64_t now_ms);

/* When to send the next renewal after a grant: within one interval, at a time that is `phase`
 * modulo the interval. Agents with different phases then do not stay in step after they have waited
 * for the same election. */
uint64_t lease_renew_at_ms(const struct lease *lease, uint64_t phase);

#define LEASE_REQUESTS_MAX 10 /* in flight at once */
/* What happens while a renewal has no response, counted from when it was sent. */
struct lease_limits {
    uint64_t hedge_ms;   /* T/20: another is sent, to the next server */
    uint64_t stall_ms;   /* T/5, at most 1.5 s: it fails if TCP gets nothing through */
    uint64_t busy_ms;    /* T/5: until then, a server that has received it is sent no other */
    uint64_t timeout_ms; /* T/2: it fails */
};
struct lease_limits lease_limits(const struct lease *lease);
/* The pause after a failed request: `wait_ms`, but at most T/50. */
uint64_t lease_retry_ms(const struct lease *lease, uint64_t wait_ms);

/* The age at which a lease is overdue: longer than an election takes, and early enough for
 * witnesses to extend it before any child is stopped. */
uint64_t lease_overdue_ms(const struct lease *lease);
/* When the node starts asking the witnesses; UINT64_MAX if they could not extend the lease. */
uint64_t lease_needs_witnesses_at_ms(const struct lease *lease);
/* Whether this node may vouch for any node. It must hold a lease, so that a lost node is known not
 * to vouch. And no leader may be renewing that lease, so that a single partitioned node is still
 * fenced. */
bool lease_may_vouch(const struct lease *lease, uint64_t now_ms);

/* False with less than K left. For a process that ends with the lease, also false once the warden
 * may be stopping such processes. */
bool lease_may_start(const struct lease *lease, uint64_t now_ms, bool ends_with_lease);

/* Detects a stalled event loop: the thread that renews the lease pings it, and it responds when it
 * runs. */
struct pulse {
    uint64_t pinged_ms; /* the oldest unanswered ping; 0: none */
    unsigned pings;     /* how many there are */
};
/* Counts a ping. Returns how long the loop has not responded. */
uint64_t pulse_ping(struct pulse *pulse, uint64_t now_ms);
void pulse_pong(struct pulse *pulse);
/* Whether the loop hangs. Several pings must be unanswered, because time also passes during a
 * system suspend. */
bool pulse_has_stopped(const struct pulse *pulse, uint64_t now_ms);

#endif
