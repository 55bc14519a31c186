/* receipts.h — whether a node receives what the leader has for it. That the node's requests arrive
 * does not prove this, so each renewal cites the last grant and the last assignments that the node
 * has received. See docs/design/leases.md#faulty-links.
 *
 * Pure; times are the leader's CLOCK_BOOTTIME in milliseconds, and `lease_ms` is the lease T. */
#ifndef BROOD_CONTROLPLANE_DECIDE_RECEIPTS_H
#define BROOD_CONTROLPLANE_DECIDE_RECEIPTS_H

#include <stdint.h>

struct lag {
    uint64_t awaited;   /* the stamp or index that the node should cite next; 0: none */
    uint64_t lasted_ms; /* for how long its requests have cited less */
};

/* The leader's record of one node. A plain value; all zero at first. */
struct receipts {
    uint64_t request_ms; /* when the last request arrived */
    struct lag grants, assignments;
    uint64_t round_trip_ms; /* as of that request */
    uint64_t slow_ms;       /* for how long every round trip has been slow */
    uint64_t blocked_ms;    /* for how long every request has been `blocked`; 0: the last was not */
    bool fails_over;        /* that has lasted so long that the lease is left to expire */
};

/* What one request shows. UINT64_MAX: the node lacks nothing of that kind. */
struct receipt {
    uint64_t stamp_ms;          /* of its last grant from this leader; 0: none */
    uint64_t assignments_index; /* of its last assignments; 0: none */
    uint64_t round_trip_ms;     /* 0: not known */
    bool blocked;       /* the node cannot record an exit, or its reports make no progress */
    bool may_fail_over; /* see bad_node_may_fail_over */
};

/* Records a request that has arrived at `now_ms`. */
void receipts_record(struct receipts *receipts, struct receipt receipt, uint64_t lease_ms,
                     uint64_t now_ms);
/* Expects the node to cite `mark` or a later one, unless an earlier one is still awaited. */
void lag_await(struct lag *lag, uint64_t mark);

/* What the node has not received for too long, as a static reason for people; NULL: nothing. */
const char *receipts_describe_lag(const struct receipts *receipts, uint64_t lease_ms);
/* Whether a lag has lasted twice that long, so that the node's lease should be left to expire. */
bool receipts_are_overdue(const struct receipts *receipts, uint64_t lease_ms);
/* Whether requests have been `blocked` for long enough to give the node a condition. */
bool receipts_are_blocked(const struct receipts *receipts, uint64_t lease_ms);
/* Whether renewals have been slow for long enough to warn of it. */
bool receipts_are_slow(const struct receipts *receipts);

#endif
