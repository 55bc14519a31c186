/* prepared_namespaces.h — the namespaces that an agent makes before a runner needs them: the system
 * root that all isolated children copy, and one spare network
 * (docs/design/isolation.md#what-is-prepared).
 *
 * A runner takes the descriptors out of the agent with pidfd_getfd(2), so it never waits for the
 * agent. If it gets nothing, it does the same work itself. The network waits in a socket as a
 * message, which the kernel delivers once; nothing ever puts one back. */
#ifndef BROOD_AGENT_ISOLATION_PREPARED_NAMESPACES_H
#define BROOD_AGENT_ISOLATION_PREPARED_NAMESPACES_H

#include "lib/model/schema/agent.pb-c.h"

/* ---------------------------------------------------------------- the agent */

struct prepared_namespaces;
/* Starts a thread that makes them. Returns NULL with errno. */
struct prepared_namespaces *prepared_namespaces_open(void);
/* Waits for that thread. Accepts NULL. */
void prepared_namespaces_close(struct prepared_namespaces *prepared);
/* What a runner needs to find them, for message_free. Any thread. */
Brood__PreparedNamespaces *prepared_namespaces_describe(const struct prepared_namespaces *prepared);

/* ---------------------------------------------------------------- a runner; `where` may be NULL */

/* Moves the calling process into the system root, which it must then unshare. Returns false if
 * there is none. */
bool prepared_namespaces_enter_root(const Brood__PreparedNamespaces *where);
/* Moves the calling process into a network from network_namespace_make that no other process has
 * had, and returns its TUN device. Returns -1 if there is none. */
int prepared_namespaces_enter_network(const Brood__PreparedNamespaces *where);

#endif
