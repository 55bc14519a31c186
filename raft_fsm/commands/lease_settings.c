/* lease_settings.c — the cluster's lease and retention settings, the maintenance window, and the
 * lease parameters that the leader derives from them (docs/guides/outages.md). */
#include "lib/base/message.h"
#include "lib/model/lease_parameters.h"
#include "raft_fsm/commands/handlers.h"
#include <string.h>

static bool check_range(bool is_set, int64_t value, int64_t low, int64_t high, const char *field,
                        struct fault *fault)
{
    if (!is_set || (value >= low && value <= high)) return true;
    return fault_set(fault, FAULT_INVALID, field,
                     "'%s' must be between %" G_GINT64_FORMAT " and %" G_GINT64_FORMAT, field + 1,
                     low, high);
}

bool lease_settings_check(const struct state *state, const Brood__PutCluster *command,
                          struct fault *fault)
{
    if (!check_range(command->has_lease_ms, command->lease_ms, LIMIT_LEASE_MIN_MS,
                     LIMIT_LEASE_MAX_MS, "/lease_ms", fault))
        return false;
    if (!check_range(command->has_kill_budget_ms, command->kill_budget_ms, 0, LIMIT_LEASE_MAX_MS,
                     "/kill_budget_ms", fault))
        return false;
    if (!check_range(command->has_max_outage_ms, command->max_outage_ms, 0, LIMIT_OUTAGE_MAX_MS,
                     "/max_outage_ms", fault))
        return false;
    if (!check_range(command->has_maintenance_ms, command->maintenance_ms, 0, LIMIT_MAINTENANCE_MS,
                     "/maintenance_ms", fault))
        return false;
    if (!check_range(command->has_retention_ms, command->retention_ms, LIMIT_RETENTION_MIN_MS,
                     LIMIT_RETENTION_MAX_MS, "/retention_ms", fault))
        return false;
    if (!check_range(command->has_node_retention_ms, command->node_retention_ms,
                     LIMIT_RETENTION_MIN_MS, LIMIT_RETENTION_MAX_MS, "/node_retention_ms", fault))
        return false;
    if (!check_range(command->has_certificate_lifetime_ms, command->certificate_lifetime_ms,
                     LIMIT_CERTIFICATE_MIN_MS, LIMIT_CERTIFICATE_MAX_MS, "/certificate_lifetime_ms",
                     fault))
        return false;
    if (command->has_certificate_lifetime_ms && state->authority == NULL)
        return fault_set(fault, FAULT_CONFLICT, "/certificate_lifetime_ms",
                         "this cluster does not issue its own certificates");
    if (command->parameters == NULL) return true;
    if (command->parameters->version != state->lease_parameters->version || state->era.settling)
        return fault_set(fault, FAULT_CONFLICT, "/parameters",
                         "the lease settings changed while this update was being prepared");
    return lease_parameters_check(command->parameters, "/parameters", fault);
}

static void set_duration(struct state *state, int64_t *setting, int64_t value, const char *name)
{
    /* The initial settings, which the first leader stores with the cluster id, are not a change. */
    if (value != *setting && state->cluster_id[0] != '\0') {
        g_autofree char *reason = g_strdup_printf(
            "changed from %" G_GINT64_FORMAT " to %" G_GINT64_FORMAT, *setting, value);
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", name, -1, -1, reason);
    }
    *setting = value;
}

static void set_maintenance(struct state *state, int64_t maintenance_ms)
{
    if (maintenance_ms == 0 && state->maintenance_ms == 0) return;
    state->maintenance_ms = maintenance_ms;
    state->maintenance_until = maintenance_ms > 0 ? state->steady_ms + (uint64_t)maintenance_ms : 0;
    g_autofree char *reason = maintenance_ms > 0 ? g_strdup_printf("on for %" G_GINT64_FORMAT " s",
                                                                   (maintenance_ms + 999) / 1000)
                                                 : g_strdup("off");
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "maintenance", -1, -1, reason);
}

static void store_parameters(struct state *state, const Brood__LeaseParameters *parameters)
{
    Brood__LeaseParameters *former = state->lease_parameters; /* `parameters` may borrow from it */
    state->lease_parameters = message_copy(&parameters->base);
    message_free(former);
}

void lease_settings_apply(struct state *state, const Brood__PutCluster *command)
{
    if (command->has_lease_ms) set_duration(state, &state->lease_ms, command->lease_ms, "lease_ms");
    if (command->has_kill_budget_ms) state->kill_budget_ms = command->kill_budget_ms;
    if (command->has_max_outage_ms)
        set_duration(state, &state->max_outage_ms, command->max_outage_ms, "max_outage_ms");
    if (command->has_retention_ms)
        set_duration(state, &state->retention_ms, command->retention_ms, "retention_ms");
    if (command->has_node_retention_ms)
        set_duration(state, &state->node_retention_ms, command->node_retention_ms,
                     "node_retention_ms");
    if (command->has_certificate_lifetime_ms) {
        state->tokens->longest_certificate_ms = certificates_longest_ms(state);
        set_duration(state, &state->authority->lifetime_ms, command->certificate_lifetime_ms,
                     "certificate_lifetime_ms");
        state->authority->version++;
    }
    if (command->has_maintenance_ms) set_maintenance(state, command->maintenance_ms);
    if (command->parameters != NULL) {
        store_parameters(state, command->parameters);
        MESSAGE_SET(state->lease_parameters, version, state->index);
        if (state->steady_ms >= state->maintenance_until) set_maintenance(state, 0);
    } else if (state->lease_parameters->version == 0 && state_node_count(state) == 0) {
        /* No lease has been granted yet, so the defaults leave no trace. */
        g_clear_pointer(&state->lease_parameters->longest, message_free);
        state_fill_lease_parameters(state, state->lease_parameters);
    }
}

/* ---------------------------------------------------------------- while an era settles */

/* A node that registers after the era has settled may keep its children, and then be cut off before
 * it receives the parameters that end the suspension of its fence. */
static void adopt_suspension(struct state *state, const Brood__LeaseParameters *parameters)
{
    if (!parameters->fence_suspended || !state_index_is_lost(state, parameters->version) ||
        state->lease_parameters->unfenced_node != NULL)
        return;
    state->lease_parameters->unfenced_node = g_strdup(parameters->unfenced_node);
    MESSAGE_SET(state->lease_parameters, version, state->index);
    state->cluster_index = state->index;
}

void lease_parameters_adopt(struct state *state, const Brood__AgentRegistration *registration)
{
    const Brood__LeaseParameters *parameters =
        registration->past != NULL ? registration->past->parameters : NULL;
    struct fault fault;
    if (parameters == NULL || parameters->version > LIMIT_INDEX ||
        !lease_parameters_check(parameters, "", &fault))
        return;
    if (!state->era.settling) adopt_suspension(state, parameters);
    if (!state->era.settling || parameters->version <= state->lease_parameters->version) return;
    /* New grants keep the durations in the state: an agent can only lengthen the wait. */
    Brood__LeaseParameters merged = *state->lease_parameters;
    Brood__LeaseDurations longest = *merged.longest;
    longest.lease_ms = MAX(longest.lease_ms, parameters->longest->lease_ms);
    longest.maintenance_ms = MAX(longest.maintenance_ms, parameters->longest->maintenance_ms);
    longest.max_outage_ms = MAX(longest.max_outage_ms, parameters->longest->max_outage_ms);
    merged.longest = &longest;
    merged.witnesses = parameters->witnesses;
    merged.next_witnesses = parameters->next_witnesses;
    if (parameters->unfenced_node != NULL) {
        merged.unfenced_node = parameters->unfenced_node;
        merged.has_fence_suspended = merged.fence_suspended = parameters->fence_suspended;
    }
    if (merged.request_key == NULL) merged.request_key = parameters->request_key;
    MESSAGE_SET(&merged, version, parameters->version);
    store_parameters(state, &merged);
    lease_parameters_forget_deaths(state);
    state->cluster_index = state->index;
}

void lease_parameters_forget_deaths(struct state *state)
{
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        Brood__Witness *witness = lease_parameters_witness(state->lease_parameters, slot);
        if (witness != NULL) witness->has_confirmed_dead = witness->confirmed_dead = false;
    }
}

bool lease_parameters_await_witness(const struct state *state, const char *node)
{
    return state->era.settling &&
           lease_parameters_find_witness(state->lease_parameters, node) != NULL;
}

void lease_parameters_mark_dead(struct state *state, const char *node, bool dead)
{
    for (unsigned slot = 0; state->era.settling && slot < WITNESS_SLOTS; slot++) {
        Brood__Witness *witness = lease_parameters_witness(state->lease_parameters, slot);
        if (witness != NULL && strcmp(witness->name, node) == 0)
            witness->has_confirmed_dead = witness->confirmed_dead = dead;
    }
}
