/* fake_agent_links.h — http/agents/agent_links.h over the simulated network. It carries the frames
 * of the leader's evictor to the agents' real server_link.c. */
#ifndef BROOD_SIMULATION_FAKE_AGENT_LINKS_H
#define BROOD_SIMULATION_FAKE_AGENT_LINKS_H

#include "lib/httpd/link_frame.h"

/* The evictor's frames have ids from here on, because they share a link with those of callers.h. */
#define EVICTOR_FIRST_ID (UINT64_C(1) << 32)
/* Followed by the number of a node, and a port. */
#define AGENT_ADDRESS_PREFIX "10.0.1."

/* Called when a world begins and when it ends. */
void fake_agent_links_open(void);
void fake_agent_links_close(void);
/* An agent has sent the result of one of the evictor's frames. */
void fake_agent_links_take_result(const struct link_frame *result);

#endif
