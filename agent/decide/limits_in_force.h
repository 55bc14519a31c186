/* limits_in_force.h — by what a child's limits are in force, in the words of its status. Pure. */
#ifndef BROOD_AGENT_DECIDE_LIMITS_IN_FORCE_H
#define BROOD_AGENT_DECIDE_LIMITS_IN_FORCE_H

#include "agent/warden/protocol.h"
#include "model/brood.pb-c.h"

/* Replaces status->limits_in_force: "memory:cgroup1" …, one for each limit that was asked for. */
void limits_in_force_set(Brood__ChildStatus *status, const uint8_t limits[WARDEN_RESOURCES]);
void limits_in_force_clear(Brood__ChildStatus *status);

#endif
