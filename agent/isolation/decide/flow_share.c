#include "agent/isolation/decide/flow_share.h"
#include "lib/base/threshold.h"

#define KNOWN_DATAGRAMS_MAX 65536 /* in one period. Beyond that, each datagram counts as a flow */
#define LARGE_PART 32             /* of the ports */

struct flow {
    struct in6_addr destination;
    uint16_t source_port, port;
};

static void forget_previous_period(struct flow_share *share)
{
    g_clear_pointer(&share->previous.datagrams, g_hash_table_unref);
    share->previous = share->current;
    share->current = (struct flow_period){};
}

void flow_share_advance(struct flow_share *share, uint64_t now_ms)
{
    uint64_t period = now_ms / FLOW_PERIOD_MS;
    if (period > share->period) forget_previous_period(share);
    if (period > share->period + 1) forget_previous_period(share);
    share->period = period;
}

static uint64_t held_flows(const struct flow_share *share)
{
    return MAX(share->sockets, share->current.flows + share->previous.flows);
}

static unsigned count_ports(const struct node_flows *node)
{
    return node->first_port != 0 ? node->last_port - node->first_port + 1u : 0;
}

/* A quarter of the table is left to the node, and to the connections that come in. Those may also
 * be what fills it, and refusing a small holder would free nothing. */
static bool has_room_in_table(const struct flow_share *share)
{
    const struct node_flows *node = &share->node;
    if (node->tracked_max == 0 || !flow_share_is_large(share)) return true;
    return threshold_allows(MIN(held_flows(share), node->tracked), node->tracked,
                            node->tracked_max - node->tracked_max / 4);
}

/* Where the kernel cannot refuse a port, each flow is assumed to have one. */
static bool has_free_port(const struct flow_share *share)
{
    unsigned ports = count_ports(&share->node);
    return share->node.confines_ports || ports == 0 || held_flows(share) < ports / 2;
}

bool flow_share_admit_connection(struct flow_share *share)
{
    if (share->sockets >= share->sockets_max || !has_room_in_table(share) || !has_free_port(share))
        return false;
    share->current.flows += 1;
    return true;
}

static bool has_flow(const struct flow_period *period, const GBytes *flow)
{
    return period->datagrams != NULL && g_hash_table_contains(period->datagrams, flow);
}

static void remember_flow(struct flow_period *period, GBytes *flow)
{
    if (period->datagrams == NULL)
        period->datagrams =
            g_hash_table_new_full(g_bytes_hash, g_bytes_equal, (GDestroyNotify)g_bytes_unref, NULL);
    if (g_hash_table_size(period->datagrams) < KNOWN_DATAGRAMS_MAX)
        g_hash_table_add(period->datagrams, g_bytes_ref(flow));
}

bool flow_share_admit_datagram(struct flow_share *share, const struct packet_header *header)
{
    const struct flow fields = {header->destination, header->source_port, header->port};
    g_autoptr(GBytes) flow = g_bytes_new(&fields, sizeof fields);
    if (has_flow(&share->current, flow)) return true;
    if (has_flow(&share->previous, flow)) share->current.flows += 1;
    else if (!flow_share_admit_connection(share)) return false;
    remember_flow(&share->current, flow);
    return true;
}

/* The top eighth is the node's, and the lower half is everybody's. Between them, the bound falls by
 * one step whenever the child's flows double. */
uint16_t flow_share_last_port(const struct flow_share *share)
{
    unsigned ports = count_ports(&share->node);
    if (ports == 0) return 0;
    unsigned between = ports / 2 - ports / 8, steps = g_bit_storage(between);
    unsigned step = MIN(g_bit_storage((gulong)held_flows(share)), steps);
    return (uint16_t)(share->node.last_port - ports / 8 - between * step / steps);
}

bool flow_share_is_large(const struct flow_share *share)
{
    return held_flows(share) > MAX(count_ports(&share->node) / LARGE_PART, THRESHOLD_LITTLE);
}
