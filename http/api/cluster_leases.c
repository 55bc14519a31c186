#include "http/api/cluster_leases.h"
#include "controlplane/decide/lease_planner.h"
#include "controlplane/decide/tolerance.h"
#include "http/api/servers.h"
#include "http/core/thread_state.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/base/threads/resolver.h"
#include "lib/model/lease_parameters.h"

struct lease_status cluster_leases_status(struct http_thread *thread,
                                          const struct node_record *node)
{
    struct lease_status status = {.state = LEASE_RUNS}; /* if it has only just registered */
    if (node_is_gone(node)) return (struct lease_status){.state = LEASE_OVER};
    leases_status(leader_loop_leases(thread->plane->leader), node->name, node->session,
                  clock_boot_ms(), &status);
    return status;
}

static bool fences_nothing(const struct state *state, const struct node_record *node)
{
    if (state_node_count(state) > 1) return false;
    EACH_CHILD (child, walk_assigned(state, node->name, 0))
        if (child->spec->partition == BROOD__PARTITION_POLICY__FENCE) return false;
    /* Without witnesses, the fence is suspended as soon as the node has a child. */
    const Brood__LeaseParameters *parameters = state_lease_parameters(state);
    return parameters->fence_suspended ||
           (parameters->max_outage_ms == 0 && state_node_child_count(state, node->name) == 0);
}

Brood__Tolerance *cluster_leases_tolerance(struct http_thread *thread, const struct state *state)
{
    if (!thread->status.leads) return NULL;
    struct server_peer peers[PEERS_MAX];
    struct tolerance_server servers[PEERS_MAX];
    g_autoptr(GPtrArray) resolved = g_ptr_array_new_with_free_func((GDestroyNotify)g_strfreev);
    g_autofree struct tolerance_node *nodes = g_new(struct tolerance_node, state_node_count(state));
    struct tolerance_input input = {
        .parameters = state_lease_parameters(state), .servers = servers, .nodes = nodes};

    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);
    for (size_t i = 0; i < count; i++) {
        char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
        if (!g_str_equal(peers[i].role, "voter")) continue;
        GStrv hosts =
            address_split(peers[i].raft, host, port) ? resolver_find(host).addresses : NULL;
        g_ptr_array_add(resolved, hosts);
        servers[input.server_count++] = (struct tolerance_server){hosts, peers[i].reachable};
    }
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        struct lease_status status = cluster_leases_status(thread, at.node);
        if (status.state != LEASE_RUNS) continue;
        input.fences_nothing = fences_nothing(state, at.node);
        const Brood__Witness *witness = at.node->registration->witness;
        nodes[input.node_count++] = (struct tolerance_node){
            .name = at.node->name,
            .address = witness != NULL ? witness->address : NULL,
            .isolated = status.isolated,
            .unreachable =
                status.applied_version == input.parameters->version ? status.unreachable : 0};
    }
    return tolerance_assess(&input);
}

static void describe_progress(Brood__Cluster *cluster, struct http_thread *thread,
                              const struct state *state, uint64_t steady_ms)
{
    uint64_t version = state_lease_parameters(state)->version;
    bool published = version != 0 && parameters_follow_settings(state, steady_ms);
    cluster->lease_pending = g_new(char *, LIMIT_NODES_NAMED);
    for (struct node_cursor at = {0};
         cluster->n_lease_pending < LIMIT_NODES_NAMED && state_next_node(state, &at);) {
        struct lease_status status = cluster_leases_status(thread, at.node);
        if (status.state != LEASE_OVER && (!published || status.applied_version != version))
            cluster->lease_pending[cluster->n_lease_pending++] = g_strdup(at.node->name);
    }
    MESSAGE_SET(cluster, lease_settled,
                cluster->n_lease_pending == 0 && parameters_are_final(state, steady_ms));
}

void cluster_leases_describe(Brood__Cluster *cluster, struct http_thread *thread,
                             const struct state *state)
{
    struct cluster_settings settings = state_settings(state);
    const Brood__WitnessSet *witnesses = state_lease_parameters(state)->witnesses;
    uint64_t steady_ms = shared_state_steady_ms(thread->plane->state);

    MESSAGE_SET(cluster, lease_ms, settings.lease_ms);
    MESSAGE_SET(cluster, kill_budget_ms, settings.kill_budget_ms);
    MESSAGE_SET(cluster, max_outage_ms, settings.max_outage_ms);
    if (steady_ms < settings.maintenance_until) {
        cluster->maintenance = message_new(&brood__maintenance_window__descriptor);
        MESSAGE_SET(cluster->maintenance, duration_ms, settings.maintenance_ms);
        MESSAGE_SET(cluster->maintenance, ends_at,
                    state_date_of(state, settings.maintenance_until));
    }
    for (size_t i = 0; i < witness_set_size(witnesses); i++)
        MESSAGE_APPEND(cluster, witnesses, g_strdup(witnesses->members[i]->name));
    if (thread->status.leads) describe_progress(cluster, thread, state, steady_ms);
    cluster->tolerance = cluster_leases_tolerance(thread, state);
}
