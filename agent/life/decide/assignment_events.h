/* assignment_events.h — compares the control plane's assignments with the manager's children,
 * and produces the events that bring the manager up to date. Pure.
 *
 * The results are arrays of struct manager_event, for g_array_unref. They are in feeding order:
 * stops before starts, so that ports are free. The events borrow assignments from the response. */
#ifndef BROOD_AGENT_LIFE_DECIDE_ASSIGNMENT_EVENTS_H
#define BROOD_AGENT_LIFE_DECIDE_ASSIGNMENT_EVENTS_H

#include "agent/life/decide/manager.h"

/* `whole` means that the response holds all assignments of the node. Any child that is missing from
 * it, or has another epoch in it, is then disowned. */
GArray *assignment_events_from_assignments(const struct manager *manager,
                                           const Brood__Assignments *response, bool whole);
/* Disowns the children that now run elsewhere, according to the registration response. */
GArray *assignment_events_from_registration(const Brood__AgentRegistered *response);

#endif
