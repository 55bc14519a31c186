/* transitions.h — the table of a child's states on the servers. A new child is pending. Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_TRANSITIONS_H
#define BROOD_RAFT_FSM_CHILD_TRANSITIONS_H

#include "raft_fsm/store/state.h"

enum child_event {
    ON_PLACED,       /* the leader has chosen a node */
    ON_UNPLACEABLE,  /* the leader has found no node */
    ON_REPORTED,     /* its agent's last report applies */
    ON_UNREACHABLE,  /* its node is silent or lost */
    ON_STOP_BEGUN,   /* its node is to stop it */
    ON_UNASSIGNED,   /* its assignment has ended, and it is placed again at once */
    ON_CRASHED,      /* the same, after a delay */
    ON_NODE_LOST,    /* its node's lease has ended */
    ON_SUCCEEDED,    /* it has exited successfully, and is not restarted */
    ON_IMPORTED,     /* it is created as completed */
    ON_STOP_ENDED,   /* it has stopped on request */
    ON_GIVEN_UP,     /* it is not restarted any more */
    ON_RETRIED,      /* a failed job has attempts left */
    ON_STARTED,      /* by a request, a new spec or a due time */
    ON_CANCELLED,    /* it is stopped while it has no node */
    ON_PUT_TO_SLEEP, /* a worker without a node is no longer wanted */
    ON_NOT_DUE,      /* it has a schedule, and no open run */
    ON_QUEUED,       /* it must wait for its siblings */
    ON_DELAYED,      /* its turn has come during its supervisor's back-off */
    CHILD_EVENTS
};

/* The only function that changes the state of a child. If the table does not allow the event in the
 * current state, the transition is made and reported as a defect (store/defect.h). */
void child_transition(struct child_record *next, enum child_event event);

#endif
