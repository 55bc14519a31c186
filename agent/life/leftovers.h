/* leftovers.h — kills the processes that a dead warden has left behind. */
#ifndef BROOD_AGENT_LIFE_LEFTOVERS_H
#define BROOD_AGENT_LIFE_LEFTOVERS_H

#include "agent/life/decide/manager.h"
#include "agent/processes/warden_link.h"

/* Blocks for a few seconds at most. Returns false if some survive. Loop thread only. */
bool leftovers_kill(const struct warden_facts *warden, const struct manager *manager);

#endif
