/* Recovery from an older copy of the state: see docs/design/recovery.md.
 *
 * The first history moves one child between two nodes, changes its policy and the witnesses, and is
 * copied at any moment. Then its servers stop for good, and a new era begins from the copy. The
 * child must never have two processes, and its epochs must increase.
 *
 * There are no clocks. A lease may end at any moment, and the model uses what leases.pml shows:
 * when a set of witnesses proves a gap, every lease that depends on this set has ended. */
#include "rules.pml"

mtype = {
    /* The index jumps above the lost history: `apply_begin_era` in `raft_fsm/commands/era.c`. */
    INDEX_JUMPS,
    /* Nothing is placed while the era settles, while the name has a stray, before each node of the
     * copy has returned or is confirmed dead, or before the list of nodes is confirmed:
     * `state_may_place` in `raft_fsm/store/era.c`. */
    SETTLE_FIRST, STRAY_BLOCKS, AWAIT_NODES, CONFIRM_NODES,
    /* A settling era takes the witnesses from the newest parameters that an agent reports:
     * `lease_parameters_adopt` in `raft_fsm/commands/lease_settings.c`. */
    ADOPT_WITNESSES,
    /* It needs a gap from both sets: `may_be_vouched` in `controlplane/decide/leases.c`. */
    GAP_IN_BOTH_SETS,
    /* Not enforced, but assumed: a node that knows the newest witnesses registers in time. */
    WITNESSES_ARE_REPORTED,
    /* An adopted process keeps its own policy: `must_hold` in `raft_fsm/child/adoption.c`. */
    ADOPT_POLICY,
    /* A held child that may restart is not reported as idle: `is_idle` in
     * `agent/life/decide/manager.c`. */
    RESTARTING_IS_LIVE,
    /* Nor is a held child that may yet start for the first time. */
    UNSTARTED_IS_LIVE,
    /* A node starts a new child only under the parameters with which the era has settled, because
     * an earlier grant names witnesses that nobody asks: `may_start` in
     * `agent/life/decide/manager_decisions.c`. */
    START_UNDER_SETTLED_PARAMETERS,

    /* Goals. */
    ADOPTED_AFTER_MOVE, PLACED_AFTER_RECOVERY, FAILOVER_AFTER_ADOPTION, STRAY_FOUND
}

#define NODES 2
#define NOWHERE NODES
#define OLD_EPOCHS 2 /* assignments in the first history */
#define NEW_EPOCHS 2

/* The versions of the lease parameters: the old set of witnesses, both sets, and the new set. */
#define OLD_SET 1
#define NEW_SET 2
#define SETS_OF(version) \
    ((version) == 0 -> OLD_SET : ((version) == 1 -> OLD_SET | NEW_SET : NEW_SET))

typedef Cluster {
    bool exists;          /* the child */
    bool knows[NODES];
    byte node = NOWHERE, epoch, parameters;
    bool is_held          /* the assignment outlasts the lease */
}
Cluster state, copy;
bool has_copy, is_recovered;
bool has_new_witnesses; /* some node had heard of them when the first history ended */
byte index;

/* What the new era adds to the state. */
bool is_settling, nodes_confirmed, is_found, has_stray[NODES], is_awaited[NODES];
bool has_session[NODES];
byte placements;

typedef Node {
    bool has_joined, has_lease;
    bool lease_is_old;    /* the node has had no grant in the new era */
    byte parameters;
    byte epoch;           /* of its assignment; 0: none */
    bool is_held, has_started, runs;
    bool has_response, must_kill /* the response to its registration is on its way */
}
Node nodes[NODES];
byte started_epoch;

#define ME nodes[me]
#define BOTH(test) (test(0) && test(1))
#define NOT_AWAITED(n) (!is_awaited[n])
#define NO_STRAY(n) (!has_stray[n])
#define KNOWS_ALL_NODES \
    ((nodes_confirmed || !RULE(CONFIRM_NODES)) && (BOTH(NOT_AWAITED) || !RULE(AWAIT_NODES)))

/* The leader sees a gap in each of `sets`. That says nothing about a lease that needs none. */
#define SEES_GAP(n, sets) (!nodes[n].has_lease || (SETS_OF(nodes[n].parameters) & (sets)) == 0)
#define CURRENT_SET (state.parameters == 2 -> NEW_SET : OLD_SET)
#define SETTLING_SETS (RULE(GAP_IN_BOTH_SETS) -> SETS_OF(state.parameters) : CURRENT_SET)
#define OLD_LEASE_SEEMS_OVER(n) (!nodes[n].lease_is_old || SEES_GAP(n, SETTLING_SETS))

/* The operator is trusted about held children, but may overlook a node that is merely cut off. */
#define HOLDS_NOTHING(n) (nodes[n].epoch == 0 || !nodes[n].is_held)
#define LISTED_OR_HARMLESS(n) (state.knows[n] || HOLDS_NOTHING(n))
#define HAS_APPLIED(n) (!nodes[n].has_lease || nodes[n].parameters == state.parameters)

#define MAY_RESTART (ME.is_held && ME.has_started)
#define IS_LIVE (ME.epoch != 0 && \
    (ME.runs || (MAY_RESTART && RULE(RESTARTING_IS_LIVE)) || \
     (ME.is_held && !ME.has_started && RULE(UNSTARTED_IS_LIVE))))

inline assign(to, from) {
    to.exists = from.exists; to.knows[0] = from.knows[0]; to.knows[1] = from.knows[1];
    to.node = from.node; to.epoch = from.epoch; to.parameters = from.parameters;
    to.is_held = from.is_held
}

inline end_assignment() {
    ME.epoch = 0; ME.is_held = false; ME.has_started = false; ME.runs = false
}

inline unassign() {
    state.node = NOWHERE; state.is_held = false
}

/* `apply_register_node` in `raft_fsm/commands/nodes.c` */
inline register_node() {
    if
    :: is_settling && RULE(ADOPT_WITNESSES) ->
        state.parameters = MAX(state.parameters, ME.parameters)
    :: else
    fi;
    if
    :: !IS_LIVE -> has_stray[me] = false
    :: IS_LIVE && (is_awaited[me] || !state.knows[me]) ->
        /* `era_adopt_processes` in `raft_fsm/commands/era.c` */
        if
        :: state.exists && !is_found && ME.epoch >= state.epoch &&
           (!nodes_confirmed || state.knows[me]) ->
            REACH(ADOPTED_AFTER_MOVE, state.node == 1 - me);
            state.is_held = (state.node == me && state.epoch == ME.epoch && state.is_held) ||
                            (ME.is_held && RULE(ADOPT_POLICY));
            state.node = me;
            state.epoch = ME.epoch;
            is_found = true
        :: else ->
            has_stray[me] = true;
            REACH(STRAY_FOUND, true)
        fi
    :: else
    fi;
    if /* `era_reconcile_children` in `raft_fsm/commands/era.c` */
    :: is_awaited[me] && state.node == me && !(IS_LIVE && ME.epoch == state.epoch) -> unassign()
    :: else
    fi;
    state.knows[me] = true;
    is_awaited[me] = false;
    ME.has_response = true;
    ME.must_kill = !(state.node == me && state.epoch == ME.epoch) && !has_stray[me]
}

/* What a node does in either history. */
proctype agent(byte me) {
    do
    :: d_step { /* `may_start` in `agent/life/decide/manager_decisions.c` */
        ME.epoch != 0 && !ME.runs && (ME.has_lease || MAY_RESTART) ->
        PROMISE(!nodes[1 - me].runs && ME.epoch >= started_epoch);
        started_epoch = ME.epoch;
        ME.runs = true;
        ME.has_started = true;
        REACH(PLACED_AFTER_RECOVERY, placements > 0)
    }
    :: d_step { ME.runs -> ME.runs = false }
    :: d_step { /* The lease ends, and the warden fences the child. */
        ME.has_lease ->
        ME.has_lease = false; ME.lease_is_old = false;
        if
        :: !ME.is_held -> end_assignment()
        :: else
        fi
    }
    :: d_step { /* A grant arrives. */
        has_session[me] ->
        ME.has_lease = true; ME.lease_is_old = false; ME.parameters = state.parameters
    }
    :: d_step { /* An assignment arrives. */
        has_session[me] && state.node == me && ME.epoch == 0 && ME.has_lease &&
        (!is_recovered || ME.parameters == state.parameters ||
         !RULE(START_UNDER_SETTLED_PARAMETERS)) ->
        ME.epoch = state.epoch; ME.is_held = state.is_held
    }
    :: d_step { /* The child is stopped, and its end is reported. */
        has_session[me] && (state.node == me || has_stray[me]) ->
        end_assignment();
        has_stray[me] = false;
        if
        :: state.node == me -> unassign()
        :: else
        fi
    }
    :: d_step {
        !is_recovered && !has_session[me] ->
        ME.has_joined = true; state.knows[me] = true; has_session[me] = true
    }
    :: d_step { is_recovered && ME.has_joined && !has_session[me] -> register_node() }
    :: d_step { /* The response arrives. */
        ME.has_response ->
        if
        :: ME.must_kill -> end_assignment()
        :: else
        fi;
        has_session[me] = true; ME.has_response = false; ME.must_kill = false
    }
    od
}

#define IS_PENDING (state.exists && state.node == NOWHERE)
#define MAY_PLACE (!is_recovered -> index < OLD_EPOCHS : \
    placements < NEW_EPOCHS && (!is_settling || !RULE(SETTLE_FIRST)) && \
    (BOTH(NO_STRAY) || !RULE(STRAY_BLOCKS)) && (is_found || KNOWS_ALL_NODES))

inline place(held) {
    index++;
    PROMISE(index > started_epoch);
    state.node = me; state.epoch = index; state.is_held = held;
    placements = placements + is_recovered;
    is_found = is_recovered
}

/* What the servers and the operator decide about a node. */
proctype decisions(byte me) {
    do
    :: d_step { IS_PENDING && has_session[me] && MAY_PLACE -> place(false) }
    :: d_step { IS_PENDING && has_session[me] && MAY_PLACE -> place(true) }
    :: d_step { /* `node_lose` in `raft_fsm/commands/nodes.c` */
        state.knows[me] && SEES_GAP(me, CURRENT_SET) &&
        (!is_settling || SEES_GAP(me, SETTLING_SETS)) ->
        has_session[me] = false; ME.has_response = false; ME.must_kill = false;
        if
        :: state.node == me && !state.is_held ->
            REACH(FAILOVER_AFTER_ADOPTION, is_found && placements == 0);
            unassign()
        :: else
        fi
    }
    :: d_step { /* `node_confirm_dead` in `raft_fsm/commands/nodes.c` */
        is_awaited[me] && HOLDS_NOTHING(me) ->
        is_awaited[me] = false;
        if
        :: state.node == me -> unassign()
        :: else
        fi
    }
    od
}

proctype servers() {
    do
    :: d_step { !state.exists -> state.exists = true }
    :: d_step { /* The witnesses change as in lease_parameters.pml. */
        !is_recovered && (state.parameters == 0 || (state.parameters == 1 && BOTH(HAS_APPLIED))) ->
        state.parameters++
    }
    :: d_step { !has_copy -> has_copy = true; assign(copy, state) }
    :: d_step { /* `apply_begin_era` in `raft_fsm/commands/era.c` */
        has_copy && !is_recovered ->
        has_new_witnesses = nodes[0].parameters > 0 || nodes[1].parameters > 0;
        assign(state, copy);
        index = (RULE(INDEX_JUMPS) -> OLD_EPOCHS : copy.epoch);
        is_recovered = true; is_settling = true;
        is_awaited[0] = state.knows[0]; has_session[0] = false;
        nodes[0].lease_is_old = nodes[0].has_lease;
        is_awaited[1] = state.knows[1]; has_session[1] = false;
        nodes[1].lease_is_old = nodes[1].has_lease;
        copy.exists = false; copy.knows[0] = false; copy.knows[1] = false;
        copy.node = NOWHERE; copy.epoch = 0; copy.parameters = 0; copy.is_held = false
    }
    :: d_step { /* `era_watch_tick` in `controlplane/decide/leases.c` */
        is_settling && BOTH(OLD_LEASE_SEEMS_OVER) &&
        (state.parameters > 0 || !has_new_witnesses || !RULE(WITNESSES_ARE_REPORTED) ||
         !RULE(ADOPT_WITNESSES)) ->
        is_settling = false; has_new_witnesses = false;
        nodes[0].lease_is_old = false; nodes[1].lease_is_old = false
    }
    :: d_step { is_recovered && BOTH(LISTED_OR_HARMLESS) -> nodes_confirmed = true }
    od
}

init {
    atomic {
        nodes[0].has_joined = true; state.knows[0] = true; /* the other node may join later */
        run servers(); run agent(0); run agent(1); run decisions(0); run decisions(1)
    }
}
