/* assignment_events.h — what the control plane wants vs. what the supervisor knows → events for it.
 * Pure. */
#ifndef BROOD_AGENT_DECIDE_ASSIGNMENT_EVENTS_H
#define BROOD_AGENT_DECIDE_ASSIGNMENT_EVENTS_H

#include "agent/decide/supervisor/supervisor.h"

/* In feeding order: stops before starts, so that ports are free. Events borrow from the response or
 * from `names`. */
struct assignment_events {
    GArray *events; /* struct supervisor_event */
    GPtrArray *names;
};
void assignment_events_open(struct assignment_events *batch);
void assignment_events_close(struct assignment_events *batch);

/* `whole`: the response holds all assignments of the node, so that what is not in it (or is there
 * with another epoch) is disowned. */
void assignment_events_from_assignments(struct assignment_events *batch,
                                        const struct supervisor *supervisor,
                                        const Brood__Assignments *response, bool whole);
/* Disowns the children that, by the response to a registration, run elsewhere now. */
void assignment_events_from_registration(struct assignment_events *batch,
                                         const Brood__AgentRegistered *response);

#endif
