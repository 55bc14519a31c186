#include "controlplane/decide/leases.h"
#include "controlplane/decide/clock_rate.h"
#include "controlplane/decide/receipts.h"
#include "lib/base/message.h"
#include "lib/model/lease_parameters.h"
#include <glib.h>

#define JUMP_MS 1000 /* a tick comes every 100 ms; a gap this long means that the loop stalled */
#define FIND_LEADER_MIN_MS 1000 /* the least time that an agent gets to find a new leader */

struct lease {
    char *node;
    uint64_t session, granted_ms;
    uint64_t heard_ms;        /* the last renewal that this leader saw, or 0 */
    uint64_t alive_ms;        /* the latest time at which one of those can have been sent */
    uint64_t duration_ms;     /* from granted_ms */
    uint64_t silent_after_ms; /* likewise, by the parameters that the node holds */
    uint64_t outage_from_ms;  /* as granted_ms, but not moved by a pause of this process */
    uint64_t applied_version; /* of the parameters, as the node has reported it; 0: none */
    uint32_t unreachable;     /* slots of that version */
    uint64_t isolated_ms; /* since when it has reached too few witnesses; 0: it reaches enough */
    struct quiet_period quiet;         /* any node may become a witness */
    struct stragglers stragglers;      /* for which `quiet` does not hold */
    bool assumed;                      /* granted_ms is a precaution, not a sign of life */
    bool over;                         /* leases_each has reported it */
    bool reports_pending;              /* at the last renewal */
    uint64_t report_sequence;          /* likewise */
    Brood__MachineResources resources; /* all zero until the node has reported them */
    struct agent_stall stall;
    struct receipts receipts; /* kept across sessions, since a registration repairs no network */
    uint64_t fence_recent_until_ms;
    int64_t clock_skew_ms;
    struct clock_rate clock_rate;
    uint64_t clock_session; /* in which that was measured; a reboot resets the clock */
};

struct leases {
    GPtrArray *items; /* owns them */
    GHashTable *by_node;
    Brood__LeaseParameters *parameters; /* NULL until leases_configure */
    bool settling;
    uint64_t settling_since_ms;      /* as far as this leader knows */
    uint64_t gone_ms[WITNESS_SLOTS]; /* since when the witness is known to be gone; 0: it is not */
    uint64_t ticked_ms;
    uint64_t first_stale_ms; /* no node's reports turn stale before */
};

static void lease_free(void *data)
{
    struct lease *lease = data;
    g_free(lease->node);
    g_free(lease);
}

struct leases *leases_new(void)
{
    struct leases *leases = g_new0(struct leases, 1);
    leases->items = g_ptr_array_new_with_free_func(lease_free);
    leases->by_node = g_hash_table_new(g_str_hash, g_str_equal);
    return leases;
}

void leases_free(struct leases *leases)
{
    if (leases == NULL) return;
    g_hash_table_unref(leases->by_node);
    g_ptr_array_unref(leases->items);
    message_free(leases->parameters);
    g_free(leases);
}

/* A witness that stays gone keeps its time, even if it changes slots. */
static void replace_parameters(struct leases *leases, const Brood__LeaseParameters *parameters)
{
    uint64_t gone_ms[WITNESS_SLOTS] = {0};
    for (unsigned slot = 0; leases->parameters != NULL && slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        for (unsigned old = 0; witness != NULL && old < WITNESS_SLOTS; old++) {
            const Brood__Witness *before = lease_parameters_witness(leases->parameters, old);
            if (before != NULL && g_str_equal(before->name, witness->name))
                gone_ms[slot] = leases->gone_ms[old];
        }
    }
    memcpy(leases->gone_ms, gone_ms, sizeof gone_ms);
    message_free(leases->parameters);
    leases->parameters = message_copy(&parameters->base);
}

static uint64_t longest_grant_ms(const struct leases *leases)
{
    return (uint64_t)(leases->parameters->longest->lease_ms +
                      leases->parameters->longest->maintenance_ms);
}

void leases_configure(struct leases *leases, const struct state *state, uint64_t now_ms)
{
    const Brood__LeaseParameters *parameters = state_lease_parameters(state);
    if (leases->parameters == NULL || !leases->settling) leases->settling_since_ms = now_ms;
    leases->settling = state_era(state).settling;
    /* Parameters without a version still change with the first settings. */
    if (leases->parameters == NULL || leases->parameters->version != parameters->version ||
        parameters->version == 0) {
        replace_parameters(leases, parameters);
        /* An agent has reported parameters of the lost history, whose leases may be longer. */
        for (guint i = 0; leases->settling && i < leases->items->len; i++) {
            struct lease *lease = g_ptr_array_index(leases->items, i);
            lease->duration_ms = MAX(lease->duration_ms, longest_grant_ms(leases));
        }
    }
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        if (witness == NULL || !state_witness_is_gone(state, witness)) leases->gone_ms[slot] = 0;
        else if (leases->gone_ms[slot] == 0) leases->gone_ms[slot] = now_ms;
    }
}

void leases_clear(struct leases *leases)
{
    g_hash_table_remove_all(leases->by_node);
    g_ptr_array_set_size(leases->items, 0);
    g_clear_pointer(&leases->parameters, message_free);
    leases->ticked_ms = leases->first_stale_ms = 0;
}

static struct lease *find(const struct leases *leases, const char *node)
{
    return g_hash_table_lookup(leases->by_node, node);
}

/* A node is marked silent before it can begin to stop its children, so that no stopped child is
 * shown as running. */
static uint64_t silent_after_ms(const Brood__LeaseParameters *parameters)
{
    return (uint64_t)(lease_parameters_duration_ms(parameters) - parameters->lease_ms / 2);
}

static uint64_t silence_ms(const struct lease *lease)
{
    return lease->granted_ms + lease->silent_after_ms;
}

static const char *describe_lag(const struct leases *leases, const struct lease *lease)
{
    return receipts_describe_lag(&lease->receipts, (uint64_t)leases->parameters->lease_ms);
}

/* A node whose lease is assumed may have been dead for the whole of an outage. So it gets only the
 * time that a live one needs to find the leader and renew, rather than half a lease. */
static uint64_t stale_ms(const struct leases *leases, const struct lease *lease)
{
    if (agent_stall_hangs(&lease->stall) || describe_lag(leases, lease) != NULL) return 0;
    if (!lease->assumed) return silence_ms(lease);
    int64_t due_ms =
        leases->parameters->renew_ms + MAX(leases->parameters->lease_ms / 6, FIND_LEADER_MIN_MS);
    return MIN(lease->granted_ms + (uint64_t)due_ms, silence_ms(lease));
}

/* Call whenever stale_ms may have become earlier. */
static void watch_staleness(struct leases *leases, const struct lease *lease)
{
    leases->first_stale_ms = MIN(leases->first_stale_ms, stale_ms(leases, lease));
}

static bool is_acknowledged(const struct leases *leases, const struct lease *lease)
{
    return lease->applied_version != 0 && lease->applied_version == leases->parameters->version;
}

/* A shorter lease than the one before does not shorten what the node already holds. */
static void restart(struct lease *lease, uint64_t now_ms, uint64_t duration_ms)
{
    lease->duration_ms = MAX(lease->granted_ms + lease->duration_ms, now_ms + duration_ms) - now_ms;
    lease->granted_ms = now_ms;
}

static struct lease *extend(struct leases *leases, const char *node, uint64_t session,
                            uint64_t now_ms, uint64_t duration_ms)
{
    struct lease *lease = find(leases, node);
    if (lease == NULL) {
        lease = g_new0(struct lease, 1);
        lease->node = g_strdup(node);
        lease->silent_after_ms = UINT64_MAX;
        g_ptr_array_add(leases->items, lease);
        g_hash_table_insert(leases->by_node, lease->node, lease);
    }
    if (lease->session != session) {
        lease->heard_ms = lease->alive_ms = lease->applied_version = lease->isolated_ms = 0;
        lease->stall = (struct agent_stall){.stalled_ms = 0};
        lease->reports_pending = false;
    }
    lease->session = session;
    if (lease->over) lease->receipts = (struct receipts){0};
    lease->over = lease->assumed = false;
    lease->outage_from_ms = now_ms;
    /* The grant may be lost, so a longer lease counts only once the node has the parameters. */
    lease->silent_after_ms = MIN(lease->silent_after_ms, silent_after_ms(leases->parameters));
    restart(lease, now_ms, duration_ms);
    watch_staleness(leases, lease);
    return lease;
}

void leases_assume(struct leases *leases, const char *node, uint64_t session, uint64_t now_ms)
{
    struct lease *lease = extend(leases, node, session, now_ms, longest_grant_ms(leases));
    lease->assumed = true;
    watch_staleness(leases, lease);
}

struct lease_renewal lease_renewal_of(const char *node, const Brood__LeaseRequest *request)
{
    struct lease_renewal renewal = {
        .session = request->session,
        .parameters_version = request->parameters_version,
        .parameters_applied = request->parameters_applied,
        .reports_pending = request->reports_pending,
        .records_stale = request->records_stale,
        .unreachable = request->unreachable,
        .stragglers = stragglers_of(request),
        .stall = {.stalled_ms = request->stalled_ms, .waited_ms = request->waited_ms},
        .has_receipts = request->has_assignments_index,
        .assignments_index = request->assignments_index,
        .has_fenced = request->has_since_fence_ms,
        .since_fence_ms = request->since_fence_ms,
    };
    if (request->resources != NULL) renewal.resources = *request->resources;
    if (request->witness != NULL) renewal.witness = *request->witness;
    g_strlcpy(renewal.node, node, sizeof renewal.node);
    g_strlcpy(renewal.stall.waits_for, request->waits_for != NULL ? request->waits_for : "",
              sizeof renewal.stall.waits_for);
    return renewal;
}

static uint64_t maintenance_left_ms(const Brood__LeaseParameters *parameters, uint64_t steady_ms)
{
    if (steady_ms >= parameters->maintenance_until) return 0;
    return MIN(parameters->maintenance_until - steady_ms, (uint64_t)parameters->maintenance_ms);
}

/* The latest time at which the agent can have sent the renewal, which may have waited in the
 * network or in a paused server. The grant whose stamp it cites arrived at most one round trip
 * after that stamp. */
static uint64_t latest_sent_ms(const struct lease_renewal *renewal, uint64_t term, uint64_t now_ms)
{
    const Brood__WitnessReport *report = &renewal->witness;
    if (report->term != term) return now_ms;
    uint64_t since_ms = MIN(report->round_trip_ms, now_ms) + MIN(report->since_stamp_ms, now_ms);
    return MIN(MIN(report->stamp_ms, now_ms) + clock_drift_max_ms(since_ms), now_ms);
}

/* Requests may overtake each other, so older information never replaces newer. */
static void record_renewal(struct lease *lease, const struct lease_renewal *renewal, uint64_t term,
                           uint64_t now_ms)
{
    lease->heard_ms = now_ms;
    lease->stall = renewal->stall;
    lease->reports_pending = renewal->reports_pending;
    if (renewal->witness.term != term) return;
    struct quiet_period quiet = quiet_period_of(&renewal->witness, now_ms);
    if (quiet.to_ms < lease->quiet.to_ms) return;
    lease->quiet = quiet;
    lease->stragglers = renewal->stragglers;
}

Brood__LeaseGrant *leases_renew(struct leases *leases, const struct lease_renewal *renewal,
                                uint64_t term, uint64_t now_ms, uint64_t steady_ms)
{
    const Brood__LeaseParameters *parameters = leases->parameters;
    struct lease *lease = find(leases, renewal->node);
    if (lease != NULL && lease->session == renewal->session && lease->over) return NULL;
    uint64_t duration_ms = (uint64_t)lease_parameters_duration_ms(parameters) +
                           maintenance_left_ms(parameters, steady_ms);
    lease = extend(leases, renewal->node, renewal->session, now_ms, duration_ms);
    record_renewal(lease, renewal, term, now_ms);
    lease->alive_ms = MAX(lease->alive_ms, latest_sent_ms(renewal, term, now_ms));
    watch_staleness(leases, lease);
    bool has_parameters =
        renewal->parameters_version != 0 && renewal->parameters_version == parameters->version;
    if (has_parameters) lease->silent_after_ms = silent_after_ms(parameters);
    if (has_parameters && renewal->parameters_applied) {
        lease->applied_version = parameters->version;
        lease->unreachable = renewal->unreachable;
        if (lease_parameters_have_quorum(parameters, renewal->unreachable)) lease->isolated_ms = 0;
        else if (lease->isolated_ms == 0) lease->isolated_ms = now_ms;
        /* New parameters replace the node's lease, so it holds none that is longer than they allow.
         * That is the whole of a maintenance window, since another leader's time of day may differ.
         */
        uint64_t allowed_ms =
            (uint64_t)(lease_parameters_duration_ms(parameters) + parameters->maintenance_ms);
        lease->duration_ms = MIN(lease->duration_ms, allowed_ms);
    }

    Brood__LeaseGrant *grant = message_new(&brood__lease_grant__descriptor);
    MESSAGE_SET(grant, duration_ms, (int64_t)duration_ms);
    MESSAGE_SET(grant, term, term);
    MESSAGE_SET(grant, stamp_ms, now_ms);
    if (!has_parameters) grant->parameters = message_copy(&parameters->base);
    return grant;
}

const struct agent_stall *leases_stall(const struct leases *leases, const char *node,
                                       uint64_t session)
{
    const struct lease *lease = find(leases, node);
    bool known = lease != NULL && lease->session == session;
    return known && (lease->stall.stalled_ms > 0 || lease->stall.waited_ms > 0) ? &lease->stall
                                                                                : NULL;
}

enum node_reports leases_node_reports(const struct leases *leases, const char *node,
                                      uint64_t now_ms)
{
    const struct lease *lease = find(leases, node);
    if (lease == NULL) return NODE_REPORTS_AWAITED;
    if (now_ms >= stale_ms(leases, lease)) return NODE_REPORTS_STALE;
    return lease->assumed || lease->reports_pending ? NODE_REPORTS_AWAITED : NODE_REPORTS_CURRENT;
}

bool leases_is_renewing(const struct leases *leases, const char *node, uint64_t session,
                        uint64_t now_ms)
{
    const struct lease *lease = find(leases, node);
    return lease != NULL && lease->session == session && lease->heard_ms != 0 &&
           now_ms < lease->heard_ms + lease->silent_after_ms;
}

bool agent_stall_hangs(const struct agent_stall *stall)
{
    return stall != NULL && stall->stalled_ms >= AGENT_HANGS_MS;
}

char *agent_stall_describe(const struct agent_stall *stall)
{
    const char *what = stall->waits_for;
    if (stall->stalled_ms > 0) {
        return g_strdup_printf("the agent is not responding%s%s; running children continue, "
                               "but none can be started or stopped",
                               what[0] != '\0' ? " while " : "", what);
    }
    return g_strdup_printf("%s has been in progress for %" G_GINT64_FORMAT " s", what,
                           stall->waited_ms / 1000);
}

void leases_forget(struct leases *leases, const char *node)
{
    struct lease *lease = find(leases, node);
    if (g_hash_table_remove(leases->by_node, node)) g_ptr_array_remove_fast(leases->items, lease);
}

/* How long after the start of a lease the node's processes may still run. */
static uint64_t longest_run_ms(const struct leases *leases, uint64_t duration_ms)
{
    return clock_drift_max_ms(duration_ms) + (uint64_t)leases->parameters->kill_budget_ms;
}

static uint64_t end_ms(const struct leases *leases, const struct lease *lease)
{
    return lease->granted_ms + longest_run_ms(leases, lease->duration_ms);
}

uint64_t leases_end_ms(const struct leases *leases, const char *node, uint64_t session)
{
    const struct lease *lease = find(leases, node);
    return lease != NULL && lease->session == session ? end_ms(leases, lease) : 0;
}

static bool is_silent(const struct lease *lease, uint64_t now_ms)
{
    return now_ms >= silence_ms(lease);
}

/* Whether the witnesses of the set that begins at `first_slot` prove that the lease had a gap. */
static bool set_proves_gap(const struct leases *leases, unsigned first_slot,
                           const struct lease *lease, uint64_t now_ms)
{
    const Brood__LeaseParameters *parameters = leases->parameters;
    struct quiet_period periods[LIMIT_WITNESSES] = {{0}};
    unsigned size = 0;
    for (; size < LIMIT_WITNESSES; size++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, first_slot + size);
        if (witness == NULL) break;
        const struct lease *reporter = find(leases, witness->name);
        uint64_t gone_ms = leases->gone_ms[first_slot + size];
        if (gone_ms != 0) periods[size] = (struct quiet_period){gone_ms, now_ms};
        else if (reporter != NULL && !stragglers_include(&reporter->stragglers, lease->node))
            periods[size] = reporter->quiet;
    }
    int64_t vouched_ms = is_acknowledged(leases, lease) ? lease_parameters_duration_ms(parameters)
                                                        : parameters->longest->lease_ms;
    return quiet_periods_prove_gap(periods, size,
                                   lease->granted_ms + clock_drift_max_ms(lease->duration_ms),
                                   longest_run_ms(leases, (uint64_t)vouched_ms));
}

static bool may_be_vouched(const struct leases *leases, const struct lease *lease, uint64_t now_ms)
{
    const Brood__LeaseParameters *parameters = leases->parameters;
    if (now_ms >= lease->outage_from_ms +
                      longest_run_ms(leases, (uint64_t)parameters->longest->max_outage_ms))
        return false;
    bool current = set_proves_gap(leases, 0, lease, now_ms);
    if (parameters->next_witnesses == NULL) return !current;
    bool next = set_proves_gap(leases, LIMIT_WITNESSES, lease, now_ms);
    /* After a recovery it is not known whether the change of witnesses was completed. */
    if (leases->settling) return !current || !next;
    /* Every node needs the current set, and one that knows of the change needs both. */
    return !current && !(next && is_acknowledged(leases, lease));
}

static enum lease_state state_of(const struct leases *leases, const struct lease *lease,
                                 uint64_t now_ms)
{
    if (lease->over) return LEASE_OVER;
    if (now_ms >= end_ms(leases, lease))
        return may_be_vouched(leases, lease, now_ms) ? LEASE_UNCONFIRMED : LEASE_OVER;
    return is_silent(lease, now_ms) ? LEASE_SILENT : LEASE_RUNS;
}

bool leases_status(const struct leases *leases, const char *node, uint64_t session, uint64_t now_ms,
                   struct lease_status *status)
{
    const struct lease *lease = find(leases, node);
    if (lease == NULL || lease->session != session) return false;
    *status = (struct lease_status){.state = state_of(leases, lease, now_ms),
                                    .acknowledged = is_acknowledged(leases, lease),
                                    .applied_version = lease->applied_version,
                                    .unreachable = lease->unreachable};
    uint64_t lease_ms = (uint64_t)leases->parameters->lease_ms;
    status->isolated = lease->isolated_ms != 0 && lease->heard_ms >= lease->isolated_ms + lease_ms;
    status->stuck =
        status->state == LEASE_UNCONFIRMED && now_ms >= end_ms(leases, lease) + lease_ms;
    if (status->state != LEASE_RUNS) return true;
    status->round_trip_ms = lease->receipts.round_trip_ms;
    status->slow = receipts_are_slow(&lease->receipts);
    status->fenced = now_ms < lease->fence_recent_until_ms;
    status->clock_skew_ms = lease->clock_skew_ms;
    status->clock_deviation = clock_rate_deviation(&lease->clock_rate);
    return true;
}

bool leases_is_straggler(const struct leases *leases, const char *node, uint64_t now_ms)
{
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(leases->parameters, slot);
        const struct lease *lease = witness != NULL ? find(leases, witness->name) : NULL;
        if (lease != NULL && !is_silent(lease, now_ms) &&
            stragglers_include(&lease->stragglers, node))
            return true;
    }
    return false;
}

bool leases_era_is_stuck(const struct leases *leases, uint64_t now_ms)
{
    if (leases->parameters == NULL || !leases->settling) return false;
    return now_ms >= leases->settling_since_ms + longest_run_ms(leases, longest_grant_ms(leases)) +
                         (uint64_t)leases->parameters->lease_ms;
}

bool leases_all_acknowledged(const struct leases *leases)
{
    EACH_POINTER (const struct lease, lease, leases->items) {
        if (!lease->over && !is_acknowledged(leases, lease)) return false;
    }
    return true;
}

bool leases_may_have_heard(const struct leases *leases, const char *node, uint64_t session,
                           int64_t within_ms, uint64_t now_ms)
{
    const struct lease *lease = find(leases, node);
    if (lease == NULL || lease->session != session) return false;
    if (lease->heard_ms == 0) return !is_silent(lease, now_ms);
    return within_ms > 0 && now_ms < lease->alive_ms + (uint64_t)within_ms;
}

void leases_excuse_stall(struct leases *leases, uint64_t stall_ms, uint64_t now_ms)
{
    if (stall_ms <= JUMP_MS) return;
    EACH_POINTER (struct lease, lease, leases->items) {
        if (lease->over) continue;
        restart(lease, now_ms, (uint64_t)lease_parameters_duration_ms(leases->parameters));
        lease->assumed = true;
        watch_staleness(leases, lease);
    }
}

void leases_tick(struct leases *leases, uint64_t now_ms)
{
    if (leases->ticked_ms != 0 && now_ms > leases->ticked_ms)
        leases_excuse_stall(leases, now_ms - leases->ticked_ms, now_ms);
    leases->ticked_ms = now_ms;
}

void leases_each(struct leases *leases, uint64_t now_ms, lease_visitor visit, void *data)
{
    leases_tick(leases, now_ms);
    leases->first_stale_ms = UINT64_MAX;
    EACH_POINTER (struct lease, lease, leases->items) {
        enum lease_state state = state_of(leases, lease, now_ms);
        lease->over = state == LEASE_OVER;
        watch_staleness(leases, lease);
        visit(lease->node, lease->session, state, data);
    }
}

bool leases_all_run(const struct leases *leases, uint64_t now_ms)
{
    return now_ms < leases->first_stale_ms;
}

/* ---- nodes that do not receive */

/* Records a request, and returns whether it may extend the lease. A refusal only serves to move the
 * node's children. So there is none during maintenance, and if the witnesses cannot confirm the
 * loss, the node gets another grant, with which it can show that it has recovered. */
static bool admit(struct leases *leases, struct lease *lease, struct receipt receipt,
                  uint64_t now_ms)
{
    uint64_t lease_ms = (uint64_t)leases->parameters->lease_ms;
    receipts_record(&lease->receipts, receipt, lease_ms, now_ms);
    watch_staleness(leases, lease);
    if (receipts_are_overdue(&lease->receipts, lease_ms) && !lease->over &&
        leases->parameters->longest->maintenance_ms == 0 &&
        now_ms < end_ms(leases, lease) + lease_ms) {
        lease->heard_ms = lease->alive_ms = now_ms; /* it must not pass for dead or rebooted */
        return false;
    }
    lag_await(&lease->receipts.grants, now_ms);
    return true;
}

static void measure_clock(struct lease *lease, const struct lease_renewal *renewal, uint64_t term)
{
    const Brood__WitnessReport *report = &renewal->witness;
    if (lease->clock_session != renewal->session) lease->clock_rate = (struct clock_rate){0};
    lease->clock_session = renewal->session;
    if (report->term != term || !report->has_received_ms) return;
    clock_rate_record(&lease->clock_rate,
                      (struct clock_sample){.stamp_ms = report->stamp_ms,
                                            .received_ms = report->received_ms,
                                            .round_trip_ms = report->round_trip_ms});
}

bool leases_admit(struct leases *leases, const struct lease_renewal *renewal,
                  uint64_t pending_index, uint64_t term, uint64_t now_ms)
{
    struct lease *lease = find(leases, renewal->node);
    if (lease == NULL) return true;
    if (renewal->has_fenced && renewal->since_fence_ms < RECENT_FENCE_MS)
        lease->fence_recent_until_ms = now_ms + RECENT_FENCE_MS - renewal->since_fence_ms;
    lease->clock_skew_ms = renewal->clock_skew_ms;
    measure_clock(lease, renewal, term);
    struct receipt receipt = {.stamp_ms = UINT64_MAX, .assignments_index = UINT64_MAX};
    if (renewal->resources.base.descriptor != NULL) lease->resources = renewal->resources;
    bool reports_stuck =
        renewal->reports_pending && renewal->report_sequence == lease->report_sequence;
    lease->report_sequence = renewal->report_sequence;
    receipt.blocked = renewal->records_stale || (reports_stuck && renewal->stall.stalled_ms == 0);
    receipt.may_fail_over = renewal->may_fail_over;
    if (!renewal->has_receipts) return admit(leases, lease, receipt, now_ms);

    const Brood__WitnessReport *report = &renewal->witness;
    receipt.stamp_ms = report->term == term ? MIN(report->stamp_ms, now_ms) : 0;
    /* The age of the cited grant, less the time for which the node has held it. */
    uint64_t age_ms = receipt.stamp_ms != 0 ? now_ms - receipt.stamp_ms : 0;
    receipt.round_trip_ms = age_ms - MIN(age_ms, report->since_stamp_ms);
    /* A stalled agent reads no assignments. It has its own reason, and keeps its children. */
    if (pending_index != 0 && renewal->stall.stalled_ms == 0)
        receipt.assignments_index = renewal->assignments_index;
    bool admitted = admit(leases, lease, receipt, now_ms);
    lag_await(&lease->receipts.assignments, pending_index);
    return admitted;
}

/* An agent that receives no response registers again and again. It takes no lease from a
 * registration, so the lease of the former session still bounds what it holds. */
void leases_grant(struct leases *leases, const char *node, uint64_t session, uint64_t now_ms)
{
    struct lease *lease = find(leases, node);
    if (lease != NULL && lease->session != session &&
        !admit(leases, lease, (struct receipt){0}, now_ms)) {
        lease->session = session;
        lease->applied_version = 0;
        return;
    }
    extend(leases, node, session, now_ms,
           (uint64_t)lease_parameters_duration_ms(leases->parameters));
}

const char *leases_describe_lag(const struct leases *leases, const char *node)
{
    const struct lease *lease = find(leases, node);
    return lease != NULL ? describe_lag(leases, lease) : NULL;
}

const Brood__MachineResources *leases_resources(const struct leases *leases, const char *node)
{
    const struct lease *lease = find(leases, node);
    return lease != NULL && lease->resources.base.descriptor != NULL ? &lease->resources : NULL;
}

Brood__Machine__Condition leases_condition(const struct leases *leases,
                                           const struct node_record *node)
{
    const struct lease *lease = find(leases, node->name);
    Brood__Machine__Condition condition =
        node->condition < MACHINE(UNRELIABLE) ? node->condition : MACHINE(NONE);
    if (lease == NULL || lease->heard_ms == 0) return condition;
    bool blocked =
        machine_is_broken(condition)
            ? lease->receipts.blocked_ms > 0
            : receipts_are_blocked(&lease->receipts, (uint64_t)leases->parameters->lease_ms);
    if (lease->resources.base.descriptor != NULL || condition == MACHINE(EXITS_BLOCKED))
        condition = machine_condition(&lease->resources, condition);
    return blocked && condition != MACHINE(READ_ONLY) ? MACHINE(EXITS_BLOCKED) : condition;
}

/* ---- the brake */

#define MISSING_MIN 3

bool brake_tick(struct brake *brake, uint64_t now_ms, const struct brake_count *count)
{
    g_assert(count->missing <= count->nodes);
    bool mass = count->missing >= MISSING_MIN && 2 * count->missing > count->nodes;
    if (!mass) brake->spent = false;
    if (brake->until_ms != 0) {
        if (now_ms < brake->until_ms && count->missing > 0) return true;
        brake->until_ms = 0;
        brake->spent = mass;
        return false;
    }
    if (!mass || count->over == 0 || brake->spent) return false;
    brake->until_ms = now_ms + BRAKE_MS;
    return true;
}

/* ---- the era watch */

bool era_watch_tick(struct era_watch *watch, const struct state *state, const struct leases *leases,
                    uint64_t now_ms)
{
    struct era era = state_era(state);
    if (!era.settling) {
        *watch = (struct era_watch){.number = 0};
        return false;
    }
    if (watch->number != era.number)
        *watch = (struct era_watch){.number = era.number, .since_ms = now_ms};
    const struct lease unknown = {.granted_ms = watch->since_ms,
                                  .outage_from_ms = watch->since_ms,
                                  .duration_ms = longest_grant_ms(leases)};
    return state_of(leases, &unknown, now_ms) == LEASE_OVER;
}
