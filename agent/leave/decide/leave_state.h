/* leave_state.h — the stages by which an agent ends, and their transitions. Pure. */
#ifndef BROOD_AGENT_LEAVE_DECIDE_LEAVE_STATE_H
#define BROOD_AGENT_LEAVE_DECIDE_LEAVE_STATE_H

/* A leave never returns to an earlier state. */
enum leave_state {
    LEAVE_STAYING,
    LEAVE_RESTARTING,     /* only the agent exits, after its calls; the warden starts another */
    LEAVE_REQUESTED,      /* it begins when the warden has listed its processes */
    LEAVE_ANNOUNCING,     /* the servers remove the children from discovery */
    LEAVE_AWAITING_SURGE, /* and start surge replicas on other nodes */
    LEAVE_STOPPING,       /* the children, and their clean-ups */
    LEAVE_SAVING,         /* their files; a killed process may still be exiting */
    LEAVE_TIMED_OUT,      /* the agent exits with its lease, and the warden kills the rest */
    LEAVE_HANDING_OVER,   /* the witness role. From here on, no later warden gets the lease */
    LEAVE_REPORTING,      /* the final report, which releases the lease */
    LEAVE_UNSAVED,        /* as the next, but the servers lack some files or stored states */
    LEAVE_DONE,
    LEAVE_STATES
};

bool leave_state_may_follow(enum leave_state from, enum leave_state to);
/* The invariant: whether `state` is possible while the warden has listed its processes or not, and
 * a child is alive or not. */
bool leave_state_is_possible(enum leave_state state, bool has_listed, bool any_alive);

#endif
