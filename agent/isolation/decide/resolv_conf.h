/* resolv_conf.h — the resolv.conf(5) of a private network. Pure. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_RESOLV_CONF_H
#define BROOD_AGENT_ISOLATION_DECIDE_RESOLV_CONF_H

/* Returns the node's file with its first name server of each address family replaced by the
 * gateway's, which forwards to that server even if it is on loopback. Further servers on loopback
 * are left out. For g_free. */
char *resolv_conf_for_private_network(const char *text);

#endif
