#include "controlplane/decide/lease_planner.h"
#include "controlplane/decide/spread.h"
#include "lib/base/message.h"
#include "lib/model/lease_parameters.h"
#include <stdlib.h>
#include <string.h>

/* ---------------------------------------------------------------- choosing witnesses */

struct choice {
    const struct node_record *nodes[LIMIT_WITNESSES];
    size_t count;
};

static bool is_member(const Brood__WitnessSet *set, const char *name)
{
    for (size_t i = 0; i < witness_set_size(set); i++)
        if (strcmp(set->members[i]->name, name) == 0) return true;
    return false;
}

#define NO_CANDIDATE UINT_MAX

/* 0: the node stays; 1: it is draining, and may be turned off; 2: it is shutting down. */
static unsigned departure_of(const struct node_record *node)
{
    return node->leaving ? 2 : node->draining;
}

/* Lower is better. In order of importance: not departing, in a zone with few witnesses, and already
 * a witness. */
static unsigned rank_of(const struct node_record *node, const Brood__LeaseParameters *parameters,
                        const struct choice *choice)
{
    bool is_current = is_member(parameters->witnesses, node->name);
    bool is_next = is_member(parameters->next_witnesses, node->name);
    /* A silent witness stays until it is lost, so that a short interruption changes nothing. */
    if (node->registration->witness == NULL || node_is_gone(node) ||
        (node->state != BROOD__NODE_STATE__NODE_READY && !is_current && !is_next))
        return NO_CANDIDATE;
    unsigned in_zone = 0;
    for (size_t i = 0; i < choice->count; i++) {
        if (choice->nodes[i] == node) return NO_CANDIDATE;
        in_zone += strcmp(node_zone(choice->nodes[i]), node_zone(node)) == 0;
    }
    return departure_of(node) * 100 + in_zone * 10 + !is_current * 2u + !is_next;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp((*(const struct node_record *const *)a)->name,
                  (*(const struct node_record *const *)b)->name);
}

static struct choice choose_witnesses(const struct state *state)
{
    struct choice choice = {.count = 0};
    while (state_settings(state).max_outage_ms > 0 && choice.count < LIMIT_WITNESSES) {
        const struct node_record *best = NULL;
        unsigned best_rank = NO_CANDIDATE;
        for (struct node_cursor at = {0}; state_next_node(state, &at);) {
            unsigned rank = rank_of(at.node, state_lease_parameters(state), &choice);
            if (rank >= best_rank) continue;
            best = at.node;
            best_rank = rank;
        }
        if (best == NULL) break;
        /* A smaller set is better than one with a member that is about to disappear. */
        if (choice.count > 0 && departure_of(best) > departure_of(choice.nodes[0])) break;
        choice.nodes[choice.count++] = best;
    }
    qsort(choice.nodes, choice.count, sizeof choice.nodes[0], compare_names);
    return choice;
}

static bool has_same_members(const Brood__WitnessSet *set, const struct choice *choice)
{
    for (size_t i = 0; i < choice->count; i++)
        if (!is_member(set, choice->nodes[i]->name)) return false;
    return witness_set_size(set) == choice->count;
}

static Brood__WitnessSet *witness_set_new(const struct choice *choice)
{
    Brood__WitnessSet *set = message_new(&brood__witness_set__descriptor);
    set->members = g_new0(Brood__Witness *, choice->count + 1);
    for (; set->n_members < choice->count; set->n_members++) {
        set->members[set->n_members] = message_new(&brood__witness__descriptor);
        set->members[set->n_members]->name = g_strdup(choice->nodes[set->n_members]->name);
    }
    return set;
}

static bool is_chosen(const struct choice *choice, const struct node_record *node)
{
    for (size_t i = 0; i < choice->count; i++)
        if (choice->nodes[i] == node) return true;
    return false;
}

/* Whether the state's parameters have a live witness that is not chosen any more. */
static bool drops_live_witness(const struct state *state, const struct choice *choice)
{
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness =
            lease_parameters_witness(state_lease_parameters(state), slot);
        if (witness != NULL && !state_witness_is_gone(state, witness) &&
            !is_chosen(choice, state_node(state, witness->name)))
            return true;
    }
    return false;
}

/* A sole witness vouches for itself, so nobody else can report on it if it dies. A node must not
 * become the sole witness merely because the others are still starting. */
static bool must_wait(struct lease_planner *planner, const struct choice *choice,
                      const Brood__LeaseParameters *parameters, uint64_t now_ms)
{
    if (choice->count != 1 || parameters->handing_over ||
        has_same_members(parameters->witnesses, choice)) {
        planner->alone_since_ms = 0;
        return false;
    }
    if (planner->alone_since_ms == 0) planner->alone_since_ms = now_ms;
    return now_ms < planner->alone_since_ms + (uint64_t)parameters->lease_ms / 2;
}

static void plan_witnesses(Brood__LeaseParameters *parameters, const struct choice *choice,
                           bool acknowledged)
{
    bool was_announced =
        parameters->next_witnesses != NULL && has_same_members(parameters->next_witnesses, choice);
    if (was_announced && acknowledged) {
        message_free(parameters->witnesses);
        parameters->witnesses = g_steal_pointer(&parameters->next_witnesses);
    } else if (!was_announced) {
        g_clear_pointer(&parameters->next_witnesses, message_free);
        if (!has_same_members(parameters->witnesses, choice))
            parameters->next_witnesses = witness_set_new(choice);
    }
}

/* A witness has a new key, and perhaps a new port, after its warden was restarted. */
static void update_addresses(Brood__LeaseParameters *parameters, const struct state *state)
{
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        const struct node_record *node = witness != NULL ? state_node(state, witness->name) : NULL;
        if (node == NULL || node->registration->witness == NULL) continue;
        g_free(witness->address);
        g_free(witness->key);
        witness->address = g_strdup(node->registration->witness->address);
        witness->key = g_strdup(node->registration->witness->key);
    }
}

/* ---------------------------------------------------------------- the only node */

/* Whether no process can outlive the unfenced node's lease any more, given that the current
 * parameters do not suspend its fence. Unlike for other parameters, the end of its lease proves
 * nothing. */
static bool fences_again(const struct state *state, const struct leases *leases, uint64_t now_ms)
{
    const struct node_record *node = state_unfenced_node(state);
    if (node == NULL) return true;
    if (node_is_gone(node)) return !state_node_may_run_children(state, node);
    struct lease_status status;
    return leases_status(leases, node->name, node->session, now_ms, &status) && status.acknowledged;
}

/* Suspends the fence of the cluster's only node, and ends that in two steps: see
 * docs/design/leases.md. Returns whether there is nothing left to wait for. */
static bool plan_fence(Brood__LeaseParameters *parameters, const struct state *state,
                       const struct leases *leases, uint64_t now_ms)
{
    if (!parameters->fence_suspended && fences_again(state, leases, now_ms))
        g_clear_pointer(&parameters->unfenced_node, g_free);
    struct node_cursor only = {0};
    bool is_alone = state_node_count(state) == 1 && state_next_node(state, &only);
    /* The first node of a new cluster is not alone merely because the others are still starting. */
    if (is_alone && parameters->unfenced_node == NULL &&
        (only.children > 0 || lease_parameters_find_witness(parameters, only.node->name) != NULL))
        parameters->unfenced_node = g_strdup(only.node->name);
    parameters->has_fence_suspended = parameters->fence_suspended =
        is_alone && lease_parameters_is_unfenced(parameters, only.node->name);
    return is_alone ? parameters->fence_suspended : parameters->unfenced_node == NULL;
}

/* ---------------------------------------------------------------- settings */

/* Reduces `longest` to the durations of the parameters themselves. */
static void forget_longer(Brood__LeaseParameters *parameters)
{
    g_clear_pointer(&parameters->longest, message_free);
    lease_parameters_raise_longest(parameters);
}

static void plan_settings(Brood__LeaseParameters *parameters, const struct state *state,
                          uint64_t steady_ms)
{
    struct cluster_settings settings = state_settings(state);
    bool maintenance = steady_ms < settings.maintenance_until;
    MESSAGE_SET(parameters, maintenance_ms, maintenance ? settings.maintenance_ms : 0);
    MESSAGE_SET(parameters, maintenance_until, maintenance ? settings.maintenance_until : 0);
    state_fill_lease_parameters(state, parameters);
    while (parameters->n_node_networks > 0)
        g_free(parameters->node_networks[--parameters->n_node_networks]);
    g_clear_pointer(&parameters->node_networks, g_free);
    EACH_REPEATED (const char, network, settings.servers, node_networks)
        MESSAGE_APPEND(parameters, node_networks, g_strdup(network));
}

Brood__LeaseParameters *lease_planner_tick(struct lease_planner *planner, const struct state *state,
                                           const struct leases *leases, uint64_t now_ms,
                                           uint64_t steady_ms)
{
    if (planner->idle || state_era(state).settling) return NULL;
    const Brood__LeaseParameters *current = state_lease_parameters(state);
    message_autofree Brood__LeaseParameters *parameters = message_copy(&current->base);
    bool acknowledged = leases_all_acknowledged(leases);
    struct choice choice = choose_witnesses(state);
    /* The set may change again during a handover, for example because a successor is lost. */
    bool settled = acknowledged && has_same_members(current->witnesses, &choice);
    parameters->has_handing_over = parameters->handing_over =
        drops_live_witness(state, &choice) || (current->handing_over && !settled);
    bool waits = must_wait(planner, &choice, parameters, now_ms);

    if (acknowledged) forget_longer(parameters);
    plan_settings(parameters, state, steady_ms);
    if (!waits) plan_witnesses(parameters, &choice, acknowledged);
    update_addresses(parameters, state);
    bool fence_is_final = plan_fence(parameters, state, leases, now_ms);
    if (parameters->request_key == NULL || !message_equal(&parameters->base, &current->base))
        return g_steal_pointer(&parameters);

    forget_longer(parameters);
    planner->idle = fence_is_final && !waits && !parameters->handing_over &&
                    parameters->next_witnesses == NULL && parameters->maintenance_ms == 0 &&
                    message_equal(&parameters->longest->base, &current->longest->base);
    return NULL;
}

bool parameters_follow_settings(const struct state *state, uint64_t steady_ms)
{
    const Brood__LeaseParameters *current = state_lease_parameters(state);
    message_autofree Brood__LeaseParameters *parameters = message_copy(&current->base);
    plan_settings(parameters, state, steady_ms);
    if (parameters->n_node_networks != current->n_node_networks) return false;
    for (size_t i = 0; i < current->n_node_networks; i++)
        if (!g_str_equal(parameters->node_networks[i], current->node_networks[i])) return false;
    return parameters->lease_ms == current->lease_ms &&
           parameters->max_outage_ms == current->max_outage_ms &&
           parameters->maintenance_until == current->maintenance_until;
}

bool parameters_are_final(const struct state *state, uint64_t steady_ms)
{
    const Brood__LeaseParameters *current = state_lease_parameters(state);
    if (state_era(state).settling || current->request_key == NULL || current->handing_over)
        return false;
    const struct node_record *unfenced = state_unfenced_node(state);
    if (unfenced != NULL && !node_is_gone(unfenced) && state_node_count(state) > 1) return false;
    message_autofree Brood__LeaseParameters *parameters = message_copy(&current->base);
    struct choice choice = choose_witnesses(state);
    forget_longer(parameters);
    plan_settings(parameters, state, steady_ms);
    plan_witnesses(parameters, &choice, true);
    update_addresses(parameters, state);
    return message_equal(&parameters->base, &current->base);
}

bool parameters_await_handover(const struct state *state, const char *node)
{
    const Brood__LeaseParameters *parameters = state_lease_parameters(state);
    if (lease_parameters_find_witness(parameters, node) == NULL) return parameters->handing_over;
    struct choice choice = choose_witnesses(state);
    return !is_chosen(&choice, state_node(state, node));
}
