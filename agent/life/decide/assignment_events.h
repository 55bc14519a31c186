/* assignment_events.h — compares the control plane's assignments with the manager's children,
 * and produces the events that bring the manager up to date. Pure. */
#ifndef BROOD_AGENT_LIFE_DECIDE_ASSIGNMENT_EVENTS_H
#define BROOD_AGENT_LIFE_DECIDE_ASSIGNMENT_EVENTS_H

#include "agent/life/decide/manager.h"

/* In feeding order: stops before starts, so that ports are free. Events borrow from the response or
 * from `names`. */
struct assignment_events {
    GArray *events; /* struct manager_event */
    GPtrArray *names;
};
void assignment_events_open(struct assignment_events *batch);
void assignment_events_close(struct assignment_events *batch);

/* `whole` means that the response holds all assignments of the node. Any child that is missing from
 * it, or has another epoch in it, is then disowned. */
void assignment_events_from_assignments(struct assignment_events *batch,
                                        const struct manager *manager,
                                        const Brood__Assignments *response, bool whole);
/* Disowns the children that now run elsewhere, according to the registration response. */
void assignment_events_from_registration(struct assignment_events *batch,
                                         const Brood__AgentRegistered *response);

#endif
