#include "controlplane/decide/receipts.h"
#include "lib/model/machine.h"
#include <glib.h>

#define ASSIGNMENTS_MIN_MS 10000 /* they may be megabytes, however short the lease is */
#define BLOCKED_MIN_MS 10000     /* a busy disk or leader must not cost a short lease */
#define SLOW_MIN_MS 500          /* a faster round trip endangers no lease */
#define SLOW_PERIOD_MS 10000     /* a machine that stalls for a moment is not worth a warning */

static void lag_update(struct lag *lag, uint64_t cited, uint64_t elapsed_ms)
{
    if (cited >= lag->awaited) *lag = (struct lag){0};
    else lag->lasted_ms += elapsed_ms;
}

void lag_await(struct lag *lag, uint64_t mark)
{
    if (lag->awaited == 0) lag->awaited = mark;
}

void receipts_record(struct receipts *receipts, struct receipt receipt, uint64_t lease_ms,
                     uint64_t now_ms)
{
    /* A long gap between requests is an interruption, which the lease deals with. It says nothing
     * about what arrives while the node is connected. */
    uint64_t elapsed_ms = MIN(now_ms - receipts->request_ms, lease_ms / 5);
    receipts->request_ms = now_ms;
    lag_update(&receipts->grants, receipt.stamp_ms, elapsed_ms);
    lag_update(&receipts->assignments, receipt.assignments_index, elapsed_ms);
    receipts->blocked_ms = receipt.blocked ? receipts->blocked_ms + MAX(elapsed_ms, 1) : 0;
    receipts->fails_over =
        receipt.may_fail_over && receipts->blocked_ms >= 2 * MAX(lease_ms, BLOCKED_MIN_MS);
    bool stays_slow =
        MIN(receipts->round_trip_ms, receipt.round_trip_ms) >= MAX(lease_ms / 25, SLOW_MIN_MS);
    receipts->slow_ms = stays_slow ? receipts->slow_ms + elapsed_ms : 0;
    receipts->round_trip_ms = receipt.round_trip_ms;
}

/* Grants may lag for T/2, which is before the node stops a child. Assignments may lag for T, in
 * which the agent has turned to another server. `factor` multiplies both limits. */
static const char *find_lag(const struct receipts *receipts, uint64_t lease_ms, unsigned factor)
{
    if (receipts->grants.lasted_ms >= factor * lease_ms / 2)
        return "its agent reaches the leader, but does not receive its lease; check the network "
               "from the servers to the node";
    if (receipts->assignments.lasted_ms >= factor * MAX(lease_ms, ASSIGNMENTS_MIN_MS))
        return "its agent reaches the leader, but does not receive its assignments; check whether "
               "the network drops large packets (MTU)";
    return receipts->fails_over ? machine_describe(MACHINE(EXITS_BLOCKED)) : NULL;
}

const char *receipts_describe_lag(const struct receipts *receipts, uint64_t lease_ms)
{
    return find_lag(receipts, lease_ms, 1);
}

bool receipts_are_overdue(const struct receipts *receipts, uint64_t lease_ms)
{
    return find_lag(receipts, lease_ms, 2) != NULL;
}

bool receipts_are_blocked(const struct receipts *receipts, uint64_t lease_ms)
{
    return receipts->blocked_ms >= MAX(lease_ms, BLOCKED_MIN_MS);
}

bool receipts_are_slow(const struct receipts *receipts)
{
    return receipts->slow_ms >= SLOW_PERIOD_MS;
}
