/* private_network.h — the network namespace of an isolated child, with the relay for its ports and
 * the gateway for its outbound connections (docs/design/isolation.md). One thread; it lasts as long
 * as the process. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_PRIVATE_NETWORK_H
#define BROOD_AGENT_HELPERS_RUNNER_PRIVATE_NETWORK_H

#include "agent/helpers/runner/exec_context.h"
#include <poll.h>

#define PRIVATE_NETWORK_SOURCES 4

struct private_network;
/* Listens on the child's ports, and moves the calling process into a new network. Call it before
 * sandbox_make, and after isolation_begin. Borrows `context`. Returns NULL with `failure`. */
struct private_network *private_network_open(const struct exec_context *context,
                                             struct start_failure *failure);

/* Fills in what to wait for. After poll(2), pass the same array to private_network_run, which does
 * not block. It returns NULL, or a static text about a limit that the child has reached. */
void private_network_sources(const struct private_network *network,
                             struct pollfd sources[static PRIVATE_NETWORK_SOURCES]);
const char *private_network_run(struct private_network *network,
                                const struct pollfd sources[static PRIVATE_NETWORK_SOURCES]);

/* Refuses further connections to the child's ports. */
void private_network_close_ports(struct private_network *network);
/* Call it when the child has no processes left. Delivers what they have sent, for at most two
 * seconds, and waits for the gateway to exit. */
void private_network_finish(struct private_network *network);

#endif
