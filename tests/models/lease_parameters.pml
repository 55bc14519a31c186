/* Changing the witnesses and the duration of the lease: see docs/design/leases.md.
 *
 * leases.pml shows that a set of witnesses behaves like a single one, whose reports are never late,
 * so here each set is one witness. The promise is the same: the warden of a lost node holds no
 * lease. */
#include "rules.pml"

mtype = {
    /* A new set is announced beside the old one, and replaces it only after every node has applied
     * that: `plan_witnesses` in `controlplane/decide/lease_planner.c`. */
    ANNOUNCE_FIRST,
    /* A node that knows two sets needs both: `vouches_quorum_ms` in `agent/lease/decide/vouches.c`. */
    BOTH_SETS,
    /* The next set proves a loss only if the node knows of it: `may_be_vouched` in
     * `controlplane/decide/leases.c`. */
    NEXT_NEEDS_ACKNOWLEDGEMENT,
    /* Longer durations are remembered until every node has applied the shorter ones:
     * `lease_planner_tick` in `controlplane/decide/lease_planner.c`. */
    REMEMBER_LONGEST,
    /* A new leader assumes the longest lease: `leases_assume` in `controlplane/decide/leases.c`. */
    ASSUME_LONGEST,
    /* The gap is as long as the longest lease, unless the node has applied the parameters:
     * `set_proves_gap` in `controlplane/decide/leases.c`. */
    LONGEST_GAP,
    /* A shorter grant does not shorten the leader's wait: `restart` in
     * `controlplane/decide/leases.c`. */
    GRANT_NEVER_SHORTENS,
    /* New parameters replace the node's lease: `lease_set_parameters` in `agent/lease/decide/lease.c`. */
    PARAMETERS_REPLACE_LEASE,
    /* They count as applied only when the warden has them: `lease_holder_fill_request` in
     * `agent/lease/lease_holder.c`. */
    WARDEN_APPLIES,
    /* They cancel all other requests: `supersede_others` in `agent/session/renewer.c`. */
    SUPERSEDE_REQUESTS,

    /* Goals. */
    LOSS_WITH_NEW_SET, LOSS_BY_NEXT_SET, LOSS_WITH_SHORTER_LEASE
}

#define SHORT 1
#define LONG 2
#define VERSIONS 4
#define SETS 2
#define NO_SET SETS
#define GRANTS 2
#define PROMPT 0
#define DELAYED 1

/* Each version of the parameters. Version 0 stands for none. */
typedef Parameters { byte current, next, duration, longest }
Parameters issued[VERSIONS + 1];
byte newest = 1;

/* The agent, and the warden, which kills the child and hands its lease to the next agent. */
byte lease, version = 1;
byte warden_lease, warden_version = 1;
bool has_session = true;
byte vouch_age[SETS] = LONG;

/* A version of 0 stands for no grant. */
typedef Grant { byte number, age; bool has_parameters }
Grant grants[GRANTS];

/* The leader. */
byte wait = LONG;  /* until the granted lease expires */
bool has_applied;  /* the node has reported that of the newest version */
bool is_lost;
byte quiet[SETS] = LONG;

hidden byte i;

#define CURRENT issued[newest].current
#define NEXT issued[newest].next
#define DURATION issued[newest].duration
#define MAY_ISSUE (newest < VERSIONS && !is_lost)

inline drop(slot) {
    grants[slot].number = 0; grants[slot].age = 0; grants[slot].has_parameters = false
}

inline forget_vouches() {
    vouch_age[0] = LONG; vouch_age[1] = LONG
}

/* A version that nobody holds any more is erased, so that it does not multiply the states. */
inline erase_unused() {
    for (i : 1 .. newest - 1) {
        if
        :: i != version && i != warden_version && i != grants[0].number && i != grants[1].number ->
            issued[i].current = 0; issued[i].next = 0; issued[i].duration = 0; issued[i].longest = 0
        :: else
        fi
    }
    skip
}

inline issue(new_current, new_next, new_duration) {
    issued[newest + 1].current = new_current;
    issued[newest + 1].next = new_next;
    issued[newest + 1].duration = new_duration;
    i = (has_applied -> DURATION : issued[newest].longest);
    i = (RULE(REMEMBER_LONGEST) -> i : 0);
    issued[newest + 1].longest = MAX(i, issued[newest + 1].duration);
    newest++;
    has_applied = false;
    erase_unused()
}

proctype clock() {
    do
    :: d_step {
        COUNT_DOWN(lease); COUNT_DOWN(warden_lease); COUNT_DOWN(wait);
        for (i : 0 .. SETS - 1) { GROW_OLDER(vouch_age[i], LONG); GROW_OLDER(quiet[i], LONG) }
        for (i : 0 .. GRANTS - 1) {
            grants[i].age = (grants[i].number != 0 -> MIN(grants[i].age + 1, LONG) : 0)
        }
        skip
    }
    od
}

/* `leases_renew` in `controlplane/decide/leases.c` */
inline grant(slot) {
    wait = (RULE(GRANT_NEVER_SHORTENS) -> MAX(wait, DURATION) : DURATION);
    grants[slot].number = newest;
    grants[slot].age = 0;
    grants[slot].has_parameters = !has_session || version != newest;
    if
    :: !grants[slot].has_parameters && (warden_version == version || !RULE(WARDEN_APPLIES)) ->
        has_applied = true;
        wait = DURATION
    :: else
    fi
}

/* `lease_holder_apply_grant` in `agent/lease/lease_holder.c` */
inline receive(slot) {
    if
    :: grants[slot].has_parameters ->
        version = grants[slot].number;
        has_session = true;
        lease = (RULE(PARAMETERS_REPLACE_LEASE) -> 0 : lease);
        forget_vouches();
        if
        :: RULE(SUPERSEDE_REQUESTS) -> drop(1 - slot)
        :: else
        fi
    :: else
    fi;
    i = issued[grants[slot].number].duration;
    lease = MAX(lease, i - MIN(grants[slot].age, i));
    drop(slot)
}

/* Only responses are delayed, as in leases.pml, and one at a time. Others may overtake it. */
proctype renewals() {
    do
    :: d_step { !is_lost -> grant(PROMPT); receive(PROMPT); erase_unused() }
    :: d_step { !is_lost -> grant(DELAYED); erase_unused() }
    :: d_step { grants[DELAYED].number != 0 -> receive(DELAYED); erase_unused() }
    od
}

proctype node() {
    do
    :: d_step { /* The warden reads the agent's message. */
        warden_lease = lease; warden_version = version; erase_unused()
    }
    :: d_step { /* The agent restarts, and registers again. */
        lease = warden_lease; version = warden_version;
        has_session = false;
        forget_vouches(); drop(0); drop(1); erase_unused()
    }
    :: d_step { vouch_age[0] = 0; quiet[0] = 0 }
    :: d_step { vouch_age[1] = 0; quiet[1] = 0 }
    :: d_step { /* Responses of the witnesses arrive. */
        lease > 0 ->
        i = vouch_age[issued[version].current];
        if
        :: issued[version].next != NO_SET && RULE(BOTH_SETS) ->
            i = MAX(i, vouch_age[issued[version].next])
        :: else
        fi;
        lease = MAX(lease, issued[version].duration - MIN(i, issued[version].duration))
    }
    od
}

#define GAP (has_applied || !RULE(LONGEST_GAP) -> DURATION : issued[newest].longest)

proctype leader() {
    do
    :: d_step { /* It announces another set, or gives up the one that it has announced. */
        MAY_ISSUE ->
        i = (NEXT == NO_SET -> 1 - CURRENT : NO_SET);
        issue(CURRENT, i, DURATION)
    }
    :: d_step {
        MAY_ISSUE && NEXT != NO_SET && (has_applied || !RULE(ANNOUNCE_FIRST)) ->
        issue(NEXT, NO_SET, DURATION)
    }
    :: d_step { MAY_ISSUE -> issue(CURRENT, NEXT, SHORT) }
    :: d_step { MAY_ISSUE -> issue(CURRENT, NEXT, LONG) }
    :: d_step { /* Another server is elected. */
        !is_lost ->
        wait = (RULE(ASSUME_LONGEST) -> issued[newest].longest : DURATION);
        has_applied = false
    }
    :: d_step {
        !is_lost && wait == 0 && quiet[CURRENT] >= GAP ->
        is_lost = true;
        REACH(LOSS_WITH_NEW_SET, CURRENT == 1);
        REACH(LOSS_WITH_SHORTER_LEASE, GAP == SHORT)
    }
    :: d_step {
        !is_lost && wait == 0 && NEXT != NO_SET && quiet[NEXT] >= GAP &&
        (has_applied || !RULE(NEXT_NEEDS_ACKNOWLEDGEMENT)) ->
        is_lost = true;
        REACH(LOSS_BY_NEXT_SET, quiet[CURRENT] < GAP)
    }
    :: d_step { is_lost -> PROMISE(warden_lease == 0) }
    od
}

init {
    atomic {
        issued[1].next = NO_SET; issued[1].duration = LONG; issued[1].longest = LONG;
        run clock(); run node(); run leader(); run renewals()
    }
}
