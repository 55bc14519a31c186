/* witness_reports.h — decides from the witnesses' reports that they cannot have kept a lease alive.
 * Pure; times are the leader's CLOCK_BOOTTIME in milliseconds.
 *
 * Witnesses extend a lease only while it runs. So once a lease has had a gap, it has ended for
 * good. Every extension needs V witnesses, and V + C exceeds their number. If C witnesses have
 * vouched for nobody during one whole lease, up to a time when the leader's own grant had expired,
 * then the lease had a gap at that time. The witnesses report only on the past and promise nothing,
 * so they need no memory beyond the time at which they last vouched. A report may exclude some
 * nodes, the stragglers, and then proves nothing about those. */
#ifndef BROOD_CONTROLPLANE_DECIDE_WITNESS_REPORTS_H
#define BROOD_CONTROLPLANE_DECIDE_WITNESS_REPORTS_H

#include "lib/model/lease_parameters.h"
#include <stdint.h>

/* A period in which a witness has vouched for no other node. All zero: none is known. */
struct quiet_period {
    uint64_t from_ms, to_ms;
};

/* The tags of the nodes that a report excludes. A plain value; all zero: none. */
struct stragglers {
    bool any;
    uint8_t bits[STRAGGLER_TAGS / 8];
};
struct stragglers stragglers_of(const Brood__LeaseRequest *request);
/* Whether `node` may be one of them. NULL stands for a node whose name is unknown. */
bool stragglers_include(const struct stragglers *stragglers, const char *node);

/* The most time that passes on one clock while `duration_ms` pass on another. */
uint64_t clock_drift_max_ms(uint64_t duration_ms);

/* The period that a report proves. It must carry a stamp of this leader, and has arrived by
 * `now_ms`. */
struct quiet_period quiet_period_of(const Brood__WitnessReport *report, uint64_t now_ms);

/* Whether C of the `size` witnesses of one set were all quiet during the same `gap_ms`, and that
 * period ended at or after `expired_ms`. True for an empty set, which cannot vouch. */
bool quiet_periods_prove_gap(const struct quiet_period *periods, size_t size, uint64_t expired_ms,
                             uint64_t gap_ms);

#endif
