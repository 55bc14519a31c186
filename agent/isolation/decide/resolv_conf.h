/* resolv_conf.h — the name servers of a private network
 * (docs/design/isolation.md#name-resolution). Each of the node's name servers has an *alias* there,
 * which depends only on its family and its position. IPv4 addresses are mapped to IPv6. Pure. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_RESOLV_CONF_H
#define BROOD_AGENT_ISOLATION_DECIDE_RESOLV_CONF_H

#include <netinet/in.h>

#define DNS_PORT 53
#define NAME_SERVERS_MAX 3 /* of each family; resolv.conf(5) ignores more */
#define NAME_SERVER_ALIASES (2 * NAME_SERVERS_MAX)

/* For each alias: the address for which it stands, or all zero. */
struct name_servers {
    struct in6_addr addresses[NAME_SERVER_ALIASES];
};

struct in6_addr name_server_alias(unsigned number);
/* Returns the number of this alias, or -1. */
int name_server_find_alias(const struct in6_addr *address);

/* Both take the text of the node's resolv.conf(5). */
struct name_servers resolv_conf_name_servers(const char *text);
/* Returns the text with the aliases, for g_free. */
char *resolv_conf_for_private_network(const char *text);

#endif
