/* vouches.h — schedules a node's requests to its witnesses, and computes how far their responses
 * extend the lease (docs/guides/outages.md). Pure: times are CLOCK_BOOTTIME in milliseconds.
 *
 * While a leader renews the lease, the node only probes each witness occasionally, so that an
 * operator notices a blocking firewall before an outage. */
#ifndef BROOD_AGENT_LEASE_DECIDE_VOUCHES_H
#define BROOD_AGENT_LEASE_DECIDE_VOUCHES_H

#include "agent/lease/decide/lease.h"
#include "lib/model/lease_parameters.h"

/* A plain value, indexed by the slots of the parameters; all zero at first. Each time is that at
 * which a request was sent. */
struct vouches {
    struct vouches_slot {
        uint64_t sent_ms;    /* the last request */
        uint64_t reached_ms; /* the last that got a response */
        uint64_t vouched_ms; /* the last that was vouched for */
    } slots[WITNESS_SLOTS];
};

/* Keeps what is known of the witnesses that are in both parameters. `former` may be NULL. */
void vouches_change_parameters(struct vouches *vouches, const Brood__LeaseParameters *former,
                               const Brood__LeaseParameters *parameters);

struct vouches_due {
    uint64_t at_ms; /* may have passed */
    bool is_probe;  /* otherwise the witness is asked to vouch */
};
/* The next request to the witness in `slot`. */
struct vouches_due vouches_next(const struct vouches *vouches, unsigned slot,
                                const struct lease *lease, uint64_t now_ms);

/* Records an authentic response to the request that was sent at `sent_ms`. */
void vouches_record_response(struct vouches *vouches, unsigned slot, uint64_t sent_ms,
                             bool vouched);
/* The time for lease_vouched: the latest such that V witnesses of the current set, and of the next
 * set if there is one, have vouched for a request that was sent then or later. 0: there is none. */
uint64_t vouches_quorum_ms(const struct vouches *vouches, const Brood__LeaseParameters *parameters);
/* A bit for each slot whose witness has not responded for three leases, or not yet. */
uint32_t vouches_unreachable(const struct vouches *vouches,
                             const Brood__LeaseParameters *parameters, uint64_t now_ms);

#endif
