#include "tests/simulation/lease_checks.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "raft_fsm/store/era.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/network.h"
#include "tests/simulation/node.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"
#include <string.h>

/* What is known of one node. */
struct holder {
    Brood__LeaseParameters *parameters; /* that it received last; NULL: none */
    moment sent, received;              /* its last request that was granted, and the grant */
    moment parameters_received;
    uint64_t vouched_end_ms; /* the last that witnesses have set */
    bool lost;               /* and it has not registered since */
    bool awaited;            /* it has not registered since the last recovery */
    bool exempt;
};

static struct {
    struct holder holders[NODES_MAX + 1];
    int64_t first_lease_ms;
    uint64_t last_version;      /* of the parameters, while no era was settling */
    bool last_parameters_known; /* to the servers, since the last recovery */
} leases;

void lease_checks_open(int64_t lease_ms)
{
    memset(&leases, 0, sizeof leases);
    leases.first_lease_ms = lease_ms;
    leases.last_parameters_known = true;
}

void lease_checks_close(void)
{
    for (unsigned i = 1; i <= NODES_MAX; i++)
        message_free(leases.holders[i].parameters);
}

bool lease_checks_is_exempt(unsigned node)
{
    return leases.holders[node].exempt;
}

/* ---- no child is fenced while enough witnesses are connected and no leader is
 *
 * Sets of nodes are bit masks, by their numbers. */

/* Whether a leader has renewed the node's lease until `since`, and it has run without a fault from
 * then on. A prompt restart of its agent is no fault, unless its records may be stale. */
static bool is_intact(unsigned number, const Brood__LeaseParameters *parameters, moment since)
{
    const struct agent_node *node = node_get(number);
    const struct holder *holder = &leases.holders[number];
    if (node->disk.stale_at > since) return false;
    return holder->parameters != NULL && holder->parameters->version == parameters->version &&
           holder->sent >= since &&
           holder->received - holder->sent <= (moment)parameters->lease_ms * MILLISECOND / 8 &&
           !node->leaving && node->witness_socket != NULL &&
           process_has_run_since(&node->warden, since) &&
           process_has_run_since(&node->renewer, since);
}

static bool reaches_quorum(unsigned number, const Brood__WitnessSet *set, unsigned nodes,
                           moment since)
{
    size_t reached = 0;
    for (size_t i = 0; i < witness_set_size(set); i++) {
        const struct agent_node *witness = node_named(set->members[i]->name);
        unsigned from = node_get(number)->network, to = witness->network;
        if (!(nodes & 1u << witness->number)) continue;
        const Brood__Witness *identity = witness_socket_identity(witness->witness_socket);
        reached += strcmp(identity->key, set->members[i]->key) == 0 &&
                   network_is_good_since(from, to, since) && network_is_good_since(to, from, since);
    }
    /* V, from the table in docs/guides/outages.md. */
    static const size_t quorums[LIMIT_WITNESSES + 1] = {1, 1, 2, 3, 3, 4};
    return reached >= quorums[witness_set_size(set)];
}

/* Whether the node is one of a group that has lost the leader together, after which no node has had
 * a grant, and in which everybody has been connected to enough witnesses of the group. */
static bool is_protected(unsigned number)
{
    const Brood__LeaseParameters *parameters = leases.holders[number].parameters;
    if (parameters == NULL) return false;
    moment lease = (moment)parameters->lease_ms * MILLISECOND, last_grant = 0;
    for (unsigned i = 1; i <= nodes_count(); i++)
        last_grant = MAX(last_grant, leases.holders[i].sent);
    moment since = last_grant - MIN(last_grant, lease / 8);
    if (world_now() + 2 * lease >
        since + (moment)parameters->max_outage_ms * MILLISECOND * 98 / 100)
        return false;
    unsigned group = 0, former;
    for (unsigned i = 1; i <= nodes_count(); i++)
        if (is_intact(i, parameters, since)) group |= 1u << i;
    do {
        former = group;
        for (unsigned i = 1; i <= nodes_count(); i++)
            if (!reaches_quorum(i, parameters->witnesses, group, since) ||
                (parameters->next_witnesses != NULL &&
                 !reaches_quorum(i, parameters->next_witnesses, group, since)))
                group &= ~(1u << i);
    } while (group != former);
    return (group & 1u << number) != 0;
}

void lease_checks_fenced(unsigned node)
{
    if (is_protected(node))
        world_fail("n%u fences a child, though enough witnesses are connected and no leader is",
                   node);
}

/* ---- a lease is extended */

static void check_grant(const struct agent_node *node, uint64_t term, uint64_t end_ms)
{
    const struct server *leader = servers_leader();
    /* A stale leader may be the only one that still runs. */
    if (leader == NULL || raft_node_term(leader->node) < term) return;
    uint64_t leader_ms = leases_end_ms(leader_loop_leases(leader->plane->leader),
                                       node->machine.name, session_id(node->running->session));
    if (leader_ms == 0) return; /* the node has registered again, or has left */
    moment here = machine_when_boot(&node->machine, end_ms * 1000);
    moment there = machine_when_boot(&leader->machine, leader_ms * 1000);
    if (here <= there) return;
    world_fail("the leader ends the lease of n%u %.3f s before the node does", node->number,
               (double)(here - there) / 1e6);
}

/* A node that acknowledges a new lease has the networks that were set with it. */
static void check_node_networks(unsigned number, const Brood__LeaseParameters *parameters)
{
    if (parameters->lease_ms == leases.first_lease_ms) return;
    g_autofree char *network = workload_network_of(parameters->lease_ms);
    if (parameters->n_node_networks != 1 || !g_str_equal(parameters->node_networks[0], network))
        world_fail("n%u has got other node networks than were set", number);
}

/* The linker wraps the product's functions with these (see local.mk). */
typeof(lease_holder_apply_grant) __real_lease_holder_apply_grant, __wrap_lease_holder_apply_grant;
typeof(lease_vouched) __real_lease_vouched, __wrap_lease_vouched;

bool __wrap_lease_holder_apply_grant(struct lease_holder *real, const Brood__LeaseGrant *grant,
                                     uint64_t sent_ms)
{
    const struct agent_node *node = node_of_process(world_current());
    const struct lease *lease = lease_holder_lease(real);
    struct holder *holder = &leases.holders[node->number];
    uint64_t former_end_ms = lease->end_ms;
    if (!__real_lease_holder_apply_grant(real, grant, sent_ms)) return false;
    holder->received = world_now();
    holder->sent = world_now() - MIN(world_now(), (clock_boot_ms() - sent_ms) * MILLISECOND);
    if (grant->parameters != NULL) {
        trace("n%u: parameters %" G_GUINT64_FORMAT, node->number, grant->parameters->version);
        /* After a recovery, a later request may rightly get an older version. */
        if (holder->parameters != NULL && holder->sent < holder->parameters_received &&
            grant->parameters->version < holder->parameters->version)
            world_fail("a late grant has given n%u older parameters", node->number);
        check_node_networks(node->number, grant->parameters);
        holder->parameters_received = world_now();
        message_free(holder->parameters);
        holder->parameters = message_copy(&grant->parameters->base);
    }
    if (lease->end_ms < former_end_ms) coverage_count(COVERED_LEASE_SHORTENED);
    if (grant->duration_ms > (int64_t)lease->duration_ms) coverage_count(COVERED_MAINTENANCE);
    /* A grant may leave an end in place that witnesses have set. */
    if (lease->end_ms != former_end_ms && lease->end_ms != holder->vouched_end_ms)
        check_grant(node, grant->term, lease->end_ms);
    return true;
}

bool __wrap_lease_vouched(struct lease *lease, uint64_t sent_ms, uint64_t now_ms)
{
    if (!__real_lease_vouched(lease, sent_ms, now_ms)) return false;
    unsigned number = node_of_process(world_current())->number;
    struct holder *holder = &leases.holders[number];
    holder->vouched_end_ms = lease->end_ms;
    coverage_count(COVERED_LEASE_VOUCHED);
    if (is_protected(number)) coverage_count(COVERED_OUTAGE_PROTECTED);
    if (holder->parameters->next_witnesses != NULL) coverage_count(COVERED_VOUCHED_BY_TWO_SETS);
    if (node_get(number)->agent_since > holder->received)
        coverage_count(COVERED_VOUCHED_AFTER_RESTART);
    if (lease->end_ms == lease->granted_ms + lease->max_outage_ms)
        coverage_count(COVERED_OUTAGE_TOO_LONG);
    if (holder->lost && !holder->exempt)
        world_fail("witnesses extend the lease of n%u, which is lost", number);
    return true;
}

/* ---- the servers take a lease to be over */

/* In the warden or in the agent, whichever has the later end. */
static uint64_t lease_left_ms(const struct agent_node *node)
{
    uint64_t end_ms = kernel_lease_end_ms(node->kernel);
    uint64_t now_ms = machine_boot_us(&node->machine) / 1000;
    if (node->running != NULL && node->running->warden.has_listed)
        end_ms = MAX(end_ms, renewer_view(session_renewer(node->running->session)).lease.end_ms);
    return end_ms - MIN(end_ms, now_ms);
}

static void check_over(unsigned number, const char *conclusion)
{
    struct holder *holder = &leases.holders[number];
    uint64_t left_ms = lease_left_ms(node_get(number));
    if (left_ms == 0 || holder->exempt) return;
    if (leases.last_parameters_known) {
        world_fail("n%u %s, and its lease runs for another %" G_GUINT64_FORMAT " ms", number,
                   conclusion, left_ms);
        return;
    }
    trace("n%u is exempt: the recovered servers have not learned the last parameters", number);
    holder->exempt = true;
    checks_exempt(number, true);
}

static void record_registration(const Brood__RegisterNode *command)
{
    struct holder *holder = &leases.holders[node_named(command->name)->number];
    const Brood__AgentPast *past = command->registration->past;
    if (holder->lost) coverage_count(COVERED_NODE_RETURNED);
    holder->lost = holder->awaited = false;
    if (past != NULL && past->parameters != NULL &&
        past->parameters->version == leases.last_version)
        leases.last_parameters_known = true;
}

static void record_node_change(const Brood__NodeChange *change)
{
    unsigned number = node_named(change->name)->number;
    if (change->kind == BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD)
        coverage_count(COVERED_CONFIRMED_DEAD);
    if (change->kind != BROOD__NODE_CHANGE__KIND__LOST) return;
    coverage_count(COVERED_NODE_LOST);
    check_over(number, "is declared lost");
    leases.holders[number].lost = true;
}

void lease_checks_applied(const struct state *state, const Brood__Command *command,
                          const struct apply_result *result)
{
    const Brood__LeaseParameters *parameters = state_lease_parameters(state);
    switch (command->kind_case) {
    case BROOD__COMMAND__KIND_REGISTER_NODE:
        if (result->registered != NULL) record_registration(command->register_node);
        break;
    case BROOD__COMMAND__KIND_NODE_CHANGE:
        if (result->changed) record_node_change(command->node_change);
        break;
    case BROOD__COMMAND__KIND_PUT_CLUSTER:
        if (command->put_cluster->parameters == NULL) break;
        trace("parameters %" G_GUINT64_FORMAT ": lease %" G_GINT64_FORMAT
              " ms, witnesses %zu and %zu",
              parameters->version, parameters->lease_ms, witness_set_size(parameters->witnesses),
              witness_set_size(parameters->next_witnesses));
        if (parameters->witnesses != NULL && parameters->next_witnesses != NULL)
            coverage_count(COVERED_WITNESS_CHANGE);
        break;
    case BROOD__COMMAND__KIND_BEGIN_ERA:
        leases.last_parameters_known = parameters->version == leases.last_version;
        for (unsigned i = 1; i <= nodes_count(); i++)
            leases.holders[i].awaited = true;
        break;
    case BROOD__COMMAND__KIND_SETTLE_ERA:
        for (unsigned i = 1; result->changed && i <= nodes_count(); i++)
            if (leases.holders[i].awaited) check_over(i, "has not registered when the era settles");
        break;
    default: break;
    }
    if (state_era(state).settling || checks_precedes_era(state)) return;
    leases.last_version = parameters->version;
    leases.last_parameters_known = true;
}
