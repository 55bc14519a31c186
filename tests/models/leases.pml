/* Leases with a fixed set of witnesses: see docs/design/leases.md.
 *
 * One node runs a child whenever it holds a lease, and the child starts elsewhere as soon as that
 * node is lost. So no name runs twice if a lost node never holds a lease. Each step may be delayed
 * for ever, which covers partitions, lost messages and pauses. Clocks are exact, and a kill takes
 * no time. */
#include "rules.pml"

mtype = {
    /* A lease counts from the sending of its request: `lease_granted` in `agent/lease/decide/lease.c`. */
    FROM_SENDING,
    /* A deposed leader grants nothing: `leader_loop_renew` in `controlplane/leader_loop.c`, which
     * runs after a majority has confirmed the leadership. */
    CONFIRMED_LEADER,
    /* A new leader takes every lease as granted now: `assume_leases` in
     * `controlplane/leader_loop.c`. */
    ASSUMED_LEASE,
    /* A lease that is over is not renewed, even before the loss is committed: `leases_renew` in
     * `controlplane/decide/leases.c`. */
    OVER_IS_FINAL,
    /* Vouching revives no lease: `lease_vouched` in `agent/lease/decide/lease.c`. */
    NO_REVIVAL,
    /* Vouching ends max_outage_ms after the last grant: `outage_end_ms` in
     * `agent/lease/decide/lease.c`. */
    LIMITED_OUTAGE,
    /* V + C exceeds the number of witnesses: `witness_vouch_quorum` in
     * `lib/model/lease_parameters.c`. */
    QUORUMS_INTERSECT,
    /* A witness vouches only while it holds a lease, so a lost one counts as quiet:
     * `vouch_log_request` in `agent/lease/decide/vouch_log.c`. */
    WITNESS_HAS_LEASE,
    /* A new agent reports as if it had just vouched: `lease_holder_open` in
     * `agent/lease/lease_holder.c`. */
    RESTART_COUNTS,
    /* A report does not count for the stragglers that it lists: `set_proves_gap` in
     * `controlplane/decide/leases.c`. */
    STRAGGLERS_LISTED,
    /* A quiet period ends when the report was made, not when it arrives: `quiet_period_of` in
     * `controlplane/decide/witness_reports.c`. */
    REPORT_IS_DATED,
    /* The gap lasts a whole lease, ends no earlier than the granted lease, and is the same for all
     * C witnesses: `quiet_periods_prove_gap` in `controlplane/decide/witness_reports.c`. */
    WHOLE_GAP, GAP_AFTER_EXPIRY, COMMON_GAP,

    /* Goals. */
    OUTAGE_SURVIVED, LOSS_BY_REPORTS, LOSS_BY_TIMEOUT
}

#define T 2          /* the lease, in ticks */
#define MAX_OUTAGE 4
#define OLD (T + 1)  /* ages from here on are not distinguished */

/* Four is the smallest number for which a failover needs two reports. Witness 0 is the node itself.
 * Its reports come with its renewals, so they never end after its lease and are left out. */
#define WITNESSES 4
#define C 2
#define V (RULE(QUORUMS_INTERSECT) -> WITNESSES + 1 - C : WITNESSES - C)
/* To keep the model small, one witness has stragglers and restarts, one can be lost, and the
 * reports of one are delayed. */
#define RESTARTING 1
#define MORTAL 2
#define DISTANT 3

/* The node. */
byte lease = T, outage = MAX_OUTAGE; /* what is left of each */
byte grant_age = T;                  /* of the request whose grant is on its way; T: none */
byte vouch_age[WITNESSES] = T;       /* of the last request for which each witness has vouched */

/* The witnesses. */
byte quiet[WITNESSES] = OLD; /* the time since any_ms */
byte straggler_age = OLD;    /* of the last vouch for the node as a straggler; OLD: not listed */
bool is_gone;

/* A report on its way. */
byte report_from, report_age, report_quiet;

/* The leader. Bit i of gaps[w] says that w was quiet for a whole lease that ended i ticks ago. */
byte granted_age;
byte gaps[WITNESSES];
bool is_over, is_lost;

hidden byte i, w, count;

inline forget_reports() {
    for (w : 1 .. WITNESSES - 1) { gaps[w] = 0 }
    skip /* a loop must not end a d_step */
}

/* The period began `from` ticks ago, and ended `to` ticks ago. */
inline record_period(reporter, from, to) {
    for (i : to .. T) {
        if
        :: from >= i + (RULE(WHOLE_GAP) -> T : T - 1) &&
           (granted_age >= i + T || !RULE(GAP_AFTER_EXPIRY)) ->
            gaps[reporter] = gaps[reporter] | 1 << i
        :: else
        fi
    }
    skip
}

active proctype clock() {
    do
    :: d_step {
        COUNT_DOWN(lease);
        COUNT_DOWN(outage);
        GROW_OLDER(grant_age, T);
        GROW_OLDER(granted_age, MAX_OUTAGE);
        GROW_OLDER(straggler_age, OLD);
        for (w : 1 .. WITNESSES - 1) {
            GROW_OLDER(vouch_age[w], T);
            GROW_OLDER(quiet[w], OLD);
            gaps[w] = (gaps[w] << 1) % (1 << OLD)
        }
        if
        :: report_from != 0 && report_age < T -> report_age++
        :: else -> report_from = 0; report_age = 0; report_quiet = 0
        fi
    }
    od
}

active proctype node() {
    do
    :: d_step { /* A grant arrives. */
        grant_age < T ->
        lease = MAX(lease, (RULE(FROM_SENDING) -> T - grant_age : T));
        outage = MAX(outage, MAX_OUTAGE - grant_age);
        grant_age = T
    }
    :: d_step { /* Responses arrive, at any time after the witnesses have vouched. */
        lease > 0 || !RULE(NO_REVIVAL) ->
        for (i : 0 .. T - 1) {
            count = 1; /* it vouches for itself, and keeps no record of that */
            for (w : 1 .. WITNESSES - 1) { count = count + (vouch_age[w] <= i) }
            if
            :: count >= V ->
                lease = MAX(lease, (RULE(LIMITED_OUTAGE) -> MIN(T - i, outage) : T - i))
            :: else
            fi
        }
        REACH(OUTAGE_SURVIVED, lease > 0 && granted_age > T)
    }
    od
}

#define IS_GONE (me == MORTAL && is_gone)
#define MAY_REPORT (me != RESTARTING || straggler_age == OLD || !RULE(STRAGGLERS_LISTED))

/* A delayed request gives a shorter lease and a later record, so requests arrive at once. */
proctype witness(byte me) {
    do
    :: d_step { !IS_GONE -> vouch_age[me] = 0; quiet[me] = 0 }
    :: d_step { IS_GONE && !RULE(WITNESS_HAS_LEASE) -> vouch_age[me] = 0 }
    :: d_step { /* It vouches for the node as a straggler. */
        me == RESTARTING && (straggler_age < OLD || quiet[me] < OLD) ->
        vouch_age[me] = 0;
        straggler_age = 0
    }
    :: d_step { /* Its agent restarts. */
        me == RESTARTING ->
        quiet[me] = (RULE(RESTART_COUNTS) -> 0 : OLD);
        straggler_age = OLD
    }
    :: d_step { /* It is lost, by this same protocol. The leader counts its silence from now. */
        me == MORTAL && !is_gone -> is_gone = true; quiet[me] = 0
    }
    :: d_step { !is_lost && MAY_REPORT -> record_period(me, quiet[me], 0) }
    :: d_step {
        me == DISTANT && report_from == 0 && quiet[me] >= T ->
        report_from = me;
        report_quiet = quiet[me]
    }
    od
}

active proctype leader() {
    do
    :: d_step { /* It grants a renewal. As for vouches, only the response is delayed. */
        !is_lost && (!is_over || !RULE(OVER_IS_FINAL)) ->
        grant_age = 0;
        granted_age = 0;
        forget_reports()
    }
    :: d_step { !RULE(CONFIRMED_LEADER) -> grant_age = 0 }
    :: d_step { /* Another server is elected. A loss that was not committed is forgotten. */
        !is_lost ->
        granted_age = (RULE(ASSUMED_LEASE) -> 0 : MAX_OUTAGE);
        is_over = false;
        forget_reports()
    }
    :: d_step { /* The delayed report arrives. Its duration is counted back from the arrival. */
        report_from != 0 ->
        report_age = (RULE(REPORT_IS_DATED) -> report_age : 0);
        record_period(report_from, report_quiet, report_age);
        report_from = 0; report_age = 0; report_quiet = 0
    }
    :: d_step { /* `state_of` in `controlplane/decide/leases.c` */
        !is_over && granted_age >= T ->
        for (i : 0 .. T) {
            count = 0;
            for (w : 1 .. WITNESSES - 1) {
                count = count + (RULE(COMMON_GAP) -> gaps[w] >> i & 1 : gaps[w] != 0)
            }
            is_over = is_over || count >= C
        }
        REACH(LOSS_BY_REPORTS, is_over);
        REACH(LOSS_BY_TIMEOUT, !is_over && granted_age == MAX_OUTAGE);
        is_over = is_over || granted_age == MAX_OUTAGE
    }
    :: d_step { is_over -> is_lost = true; forget_reports() }
    :: d_step { is_lost -> PROMISE(lease == 0) }
    od
}

init {
    atomic { run witness(1); run witness(2); run witness(3) }
}
