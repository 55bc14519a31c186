#include "agent/isolation/node_flows.h"
#include "lib/base/clock.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include <fcntl.h>

#ifndef IP_LOCAL_PORT_RANGE
#define IP_LOCAL_PORT_RANGE 51 /* since Linux 6.3 */
#endif
#define REUSE_MS 100

/* A bound of 0 is that of the node. The option applies to IPv6 too. */
static bool set_last_port(int socket, uint16_t port)
{
    uint32_t range = (uint32_t)port << 16;
    return setsockopt(socket, IPPROTO_IP, IP_LOCAL_PORT_RANGE, &range, sizeof range) == 0;
}

static void read_port_range(struct node_flows *node)
{
    char text[32], *rest;
    if (!kernel_file_read(AT_FDCWD, "/proc/sys/net/ipv4/ip_local_port_range", text, sizeof text))
        return;
    node->first_port = (uint16_t)g_ascii_strtoull(text, &rest, 10);
    node->last_port = (uint16_t)g_ascii_strtoull(rest, NULL, 10);
}

static void read_node(struct node_flows *node)
{
    read_port_range(node);
    node->tracked_max = proc_sysctl("net/netfilter/nf_conntrack_max");
    node->tracked = proc_sysctl("net/netfilter/nf_conntrack_count");
    if (node->confines_ports) return;
    autoclose int probe = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    node->confines_ports = probe >= 0 && set_last_port(probe, 0);
}

void node_flows_update(struct outbound_flows *flows, unsigned sockets)
{
    uint64_t now_ms = clock_boot_ms();
    flows->share.sockets = sockets;
    flow_share_advance(&flows->share, now_ms);
    if (now_ms < flows->read_until_ms) return;
    flows->read_until_ms = now_ms + REUSE_MS;
    read_node(&flows->share.node);
}

void node_flows_confine(const struct outbound_flows *flows, int socket)
{
    if (flows->share.node.confines_ports)
        set_last_port(socket, flow_share_last_port(&flows->share));
}
