#include "raft_fsm/child/transitions.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/defect.h"

#define STATE(name) BROOD__CHILD_STATE__##name
#define IN(name) (1u << STATE(name))

/* A back-off can be spent on a node or without one. */
#define ASSIGNED (IN(STARTING) | IN(RUNNING) | IN(STOPPING) | IN(BACKOFF) | IN(UNKNOWN))
#define WAITING (IN(PENDING) | IN(BACKOFF) | IN(LOST))
#define AT_REST (IN(STOPPED) | IN(COMPLETED) | IN(FAILED) | IN(SCHEDULED))
#define AS_REPORTED (-1) /* starting, running, stopping or backoff */

static const struct transition {
    unsigned from; /* the set of states in which the event may occur */
    int to;
} transitions[CHILD_EVENTS] = {
    [ON_PLACED] = {WAITING, STATE(STARTING)},
    [ON_UNPLACEABLE] = {WAITING, STATE(PENDING)},
    [ON_REPORTED] = {ASSIGNED, AS_REPORTED},
    [ON_UNREACHABLE] = {ASSIGNED, STATE(UNKNOWN)},
    [ON_STOP_BEGUN] = {ASSIGNED, STATE(STOPPING)},
    [ON_UNASSIGNED] = {ASSIGNED, STATE(PENDING)},
    [ON_CRASHED] = {ASSIGNED, STATE(BACKOFF)},
    [ON_NODE_LOST] = {ASSIGNED, STATE(LOST)},
    [ON_SUCCEEDED] = {ASSIGNED, STATE(COMPLETED)},
    [ON_IMPORTED] = {IN(PENDING), STATE(COMPLETED)},
    [ON_STOP_ENDED] = {ASSIGNED, STATE(STOPPED)},
    [ON_GIVEN_UP] = {ASSIGNED | IN(PENDING) | IN(LOST), STATE(FAILED)},
    [ON_RETRIED] = {IN(FAILED), STATE(BACKOFF)},
    [ON_STARTED] = {WAITING | AT_REST, STATE(PENDING)},
    [ON_CANCELLED] = {WAITING | IN(COMPLETED) | IN(SCHEDULED), STATE(STOPPED)},
    [ON_PUT_TO_SLEEP] = {WAITING | AT_REST, STATE(STOPPED)},
    [ON_NOT_DUE] = {WAITING, STATE(SCHEDULED)},
    [ON_QUEUED] = {WAITING, STATE(PENDING)},
    [ON_DELAYED] = {IN(PENDING), STATE(BACKOFF)},
};

void child_transition(struct child_record *next, enum child_event event)
{
    const struct transition *row = &transitions[event];
    Brood__ChildState to =
        row->to == AS_REPORTED ? next->reported_state : (Brood__ChildState)row->to;
    if ((row->from & (1u << next->state)) == 0)
        report_defect("event %d must not take child '%s' from %s to %s", event, next->name,
                      json_enum_name(&brood__child_state__descriptor, (int)next->state),
                      json_enum_name(&brood__child_state__descriptor, (int)to));
    next->state = to;
}
