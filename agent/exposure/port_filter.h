/* port_filter.h — keeps exposed ports off the network, whatever address their programs ask for
 * (docs/design/proxy.md#closed-ports). Two eBPF programs on the children's cgroup confine a socket
 * to the loopback interface when it is bound to such a port. They stay in effect while the agent
 * restarts. Loop thread only. */
#ifndef BROOD_AGENT_EXPOSURE_PORT_FILTER_H
#define BROOD_AGENT_EXPOSURE_PORT_FILTER_H

#include "lib/model/schema/agent.pb-c.h"

struct port_filter;
struct port_filter *port_filter_new(void);
/* Leaves the programs for the next agent. Accepts NULL. */
void port_filter_free(struct port_filter *filter);

/* Replaces the programs of the previous agent, whose children must have been added. `cgroup` is the
 * parent of the children's cgroups, and is copied; NULL: there is none. */
void port_filter_start(struct port_filter *filter, const char *cgroup);
/* Confines the child's exposed port, unless it is published, in place of the one that it had. */
void port_filter_add(struct port_filter *filter, const Brood__ChildSpec *spec,
                     const Brood__ChildStatus *status);
void port_filter_remove(struct port_filter *filter, const char *name);
/* Whether the ports that have been added are confined. That needs root, cgroups and Linux 5.14. */
bool port_filter_is_active(const struct port_filter *filter);

#endif
