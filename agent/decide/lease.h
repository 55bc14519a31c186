/* lease.h — when to renew the node's lease, until when it runs, and what may be started under it.
 * Pure: times are CLOCK_BOOTTIME in milliseconds. A plain value. */
#ifndef BROOD_AGENT_DECIDE_LEASE_H
#define BROOD_AGENT_DECIDE_LEASE_H

#include <stdbool.h>
#include <stdint.h>

struct lease {
    uint64_t end_ms;         /* 0: there has been none */
    uint64_t lease_ms;       /* T; 0 until the first grant or registration */
    uint64_t kill_budget_ms; /* K */
    uint64_t renew_at_ms;    /* when to send the next request */
    uint64_t sent_ms;        /* when the request under way was sent; 0: none is */
    uint64_t second_ms;      /* the same for the hedged request to a second server */
};

/* Sets T and K, and makes a renewal due at once. */
void lease_configure(struct lease *lease, uint64_t now_ms, uint64_t lease_ms,
                     uint64_t kill_budget_ms);
/* Takes over a lease that was granted to the previous agent. */
void lease_recall(struct lease *lease, uint64_t end_ms, uint64_t lease_ms);

/* A request leaves at `now_ms`: the lease will count from this moment. */
void lease_sent(struct lease *lease, uint64_t now_ms);
/* It was granted: the end moves to (when it was sent) + T, never back. */
void lease_granted(struct lease *lease, uint64_t now_ms, uint64_t lease_ms,
                   uint64_t kill_budget_ms);
/* After a grant: brings the next renewal forward to a time that is `phase` modulo T/5. Agents with
 * different phases then do not stay in step after they have waited for the same election. */
void lease_keep_phase(struct lease *lease, uint64_t phase);
/* It was not: retry after `wait_ms`, at most T/50. */
void lease_failed(struct lease *lease, uint64_t now_ms, uint64_t wait_ms);

/* When to send a hedged request to a second server: after T/20 without a response. */
uint64_t lease_second_at_ms(const struct lease *lease);
void lease_second_sent(struct lease *lease, uint64_t now_ms);
/* The second one was granted: the end counts from when that was sent. Nothing is under way then. */
void lease_second_granted(struct lease *lease, uint64_t now_ms, uint64_t lease_ms,
                          uint64_t kill_budget_ms);

/* How long one try may take: T/10. */
uint64_t lease_try_ms(const struct lease *lease);
/* When to send the next request; UINT64_MAX while one is under way. */
uint64_t lease_renew_at_ms(const struct lease *lease);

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
/* Does the loop hang? That takes several unanswered pings, since time also passes in a suspend. */
bool pulse_has_stopped(const struct pulse *pulse, uint64_t now_ms);

#endif
