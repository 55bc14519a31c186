#include "lib/model/lease_parameters.h"
#include "lib/base/address.h"
#include "lib/base/each.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/server_settings.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <inttypes.h>
#include <string.h>

#define KEY_TEXT_LENGTH 44 /* WITNESS_KEY_BYTES in base64 */
#define REQUEST_KEY_LENGTH_MAX 64
#define RENEW_LARGE_MS 2000
#define RENEW_MS_PER_NODE 4 /* 250 renewals per second, until RENEW_LARGE_MS is reached */

size_t witness_set_size(const Brood__WitnessSet *set)
{
    return set != NULL ? set->n_members : 0;
}

Brood__Witness *lease_parameters_witness(const Brood__LeaseParameters *parameters, unsigned slot)
{
    const Brood__WitnessSet *set =
        slot < LIMIT_WITNESSES ? parameters->witnesses : parameters->next_witnesses;
    size_t index = slot % LIMIT_WITNESSES;
    return slot < WITNESS_SLOTS && index < witness_set_size(set) ? set->members[index] : NULL;
}

const Brood__Witness *lease_parameters_find_witness(const Brood__LeaseParameters *parameters,
                                                    const char *name)
{
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        if (witness != NULL && strcmp(witness->name, name) == 0) return witness;
    }
    return NULL;
}

bool lease_parameters_may_hand_over(const Brood__LeaseParameters *parameters, const char *node)
{
    if (parameters->handing_over) return true;
    return lease_parameters_find_witness(parameters, node) != NULL &&
           witness_set_size(parameters->witnesses) + witness_set_size(parameters->next_witnesses) >
               1;
}

bool lease_parameters_is_unfenced(const Brood__LeaseParameters *parameters, const char *node)
{
    return parameters->unfenced_node != NULL && strcmp(parameters->unfenced_node, node) == 0;
}

size_t witness_report_quorum(size_t size)
{
    /* With up to three nodes, a single survivor must be enough for a failover. */
    return size <= 3 ? MIN(size, 1) : 2;
}

size_t witness_vouch_quorum(size_t size)
{
    return size + 1 - witness_report_quorum(size);
}

static bool set_has_quorum(const Brood__WitnessSet *set, uint32_t missing)
{
    size_t size = witness_set_size(set), present = 0;
    for (size_t i = 0; i < size; i++)
        present += (missing & 1u << i) == 0;
    return present >= witness_vouch_quorum(size);
}

bool lease_parameters_have_quorum(const Brood__LeaseParameters *parameters, uint32_t missing)
{
    return set_has_quorum(parameters->witnesses, missing) &&
           (parameters->next_witnesses == NULL ||
            set_has_quorum(parameters->next_witnesses, missing >> LIMIT_WITNESSES));
}

unsigned straggler_tag(const char *node)
{
    return 1 + (unsigned)(hash_pair(node, "") % (STRAGGLER_TAGS - 1));
}

int64_t lease_renew_interval_ms(int64_t lease_ms, size_t nodes)
{
    /* Doubling keeps the parameters from changing with every node that joins. */
    int64_t interval_ms = lease_ms / 20;
    while (interval_ms < RENEW_LARGE_MS && interval_ms < (int64_t)nodes * RENEW_MS_PER_NODE)
        interval_ms *= 2;
    return MIN(interval_ms, RENEW_LARGE_MS);
}

int64_t lease_parameters_duration_ms(const Brood__LeaseParameters *parameters)
{
    return parameters->lease_ms + MAX(parameters->renew_ms - parameters->lease_ms / 20, 0);
}

void lease_parameters_raise_longest(Brood__LeaseParameters *parameters)
{
    if (parameters->longest == NULL)
        parameters->longest = message_new(&brood__lease_durations__descriptor);
    Brood__LeaseDurations *longest = parameters->longest;
    MESSAGE_SET(longest, lease_ms,
                MAX(longest->lease_ms, lease_parameters_duration_ms(parameters)));
    MESSAGE_SET(longest, maintenance_ms, MAX(longest->maintenance_ms, parameters->maintenance_ms));
    MESSAGE_SET(longest, max_outage_ms, MAX(longest->max_outage_ms, parameters->max_outage_ms));
}

bool witness_check(const Brood__Witness *witness, const char *path, struct fault *fault)
{
    if (witness->address == NULL)
        return fault_set(fault, FAULT_INVALID, path, "a witness's 'address' is required");
    if (strlen(witness->address) >= WITNESS_ADDRESS_SIZE)
        return fault_set(fault, FAULT_INVALID, path, "a witness's 'address' is too long");
    if (!address_is_reachable(witness->address))
        return fault_set(fault, FAULT_INVALID, path, "a witness's 'address' must be host:port");
    if (witness->key == NULL)
        return fault_set(fault, FAULT_INVALID, path, "a witness's 'key' is required");
    if (strlen(witness->key) != KEY_TEXT_LENGTH) {
        return fault_set(fault, FAULT_INVALID, path,
                         "a witness's 'key' must be an Ed25519 public key in base64");
    }
    return true;
}

static bool check_witness_set(const Brood__WitnessSet *set, const char *path, struct fault *fault)
{
    if (witness_set_size(set) > LIMIT_WITNESSES) {
        return fault_set(fault, FAULT_INVALID, path, "a witness set must not exceed %d members",
                         LIMIT_WITNESSES);
    }
    for (size_t i = 0; i < witness_set_size(set); i++) {
        const Brood__Witness *witness = set->members[i];
        if (witness->name == NULL || !name_is_valid(witness->name))
            return fault_set(fault, FAULT_INVALID, path, "a witness's 'name' must be a valid name");
        int order = i > 0 ? strcmp(set->members[i - 1]->name, witness->name) : -1;
        if (order == 0)
            return fault_set(fault, FAULT_INVALID, path, "the witness '%s' is listed twice",
                             witness->name);
        if (order > 0)
            return fault_set(fault, FAULT_INVALID, path, "witnesses must be sorted by name");
        if (!witness_check(witness, path, fault)) return false;
    }
    return true;
}

struct range {
    const char *field;
    int64_t value, min, max;
};

static bool check_ranges(const struct range *ranges, size_t count, const char *path,
                         struct fault *fault)
{
    EACH_IN (const struct range, range, ranges, count) {
        if (range->value >= range->min && range->value <= range->max) continue;
        return fault_set(fault, FAULT_INVALID, path,
                         "'%s' is %" PRId64 ", but must be between %" PRId64 " and %" PRId64,
                         range->field, range->value, range->min, range->max);
    }
    return true;
}

static bool check_durations(const Brood__LeaseParameters *parameters, const char *path,
                            struct fault *fault)
{
    const struct range ranges[] = {
        {"lease_ms", parameters->lease_ms, 1, LIMIT_LEASE_MAX_MS},
        {"kill_budget_ms", parameters->kill_budget_ms, 0, LIMIT_LEASE_MAX_MS},
        {"renew_ms", parameters->renew_ms, 1, RENEW_LARGE_MS},
        {"maintenance_ms", parameters->maintenance_ms, 0, LIMIT_MAINTENANCE_MS},
        {"max_outage_ms", parameters->max_outage_ms, 0, LIMIT_OUTAGE_MAX_MS},
    };
    return check_ranges(ranges, G_N_ELEMENTS(ranges), path, fault);
}

/* Call check_durations first, so that computing the duration of the lease cannot overflow. */
static bool check_longest(const Brood__LeaseParameters *parameters, const char *path,
                          struct fault *fault)
{
    const Brood__LeaseDurations *longest = parameters->longest;
    if (longest == NULL) return fault_set(fault, FAULT_INVALID, path, "'longest' is required");
    const struct range ranges[] = {
        {"longest.lease_ms", longest->lease_ms, lease_parameters_duration_ms(parameters),
         LIMIT_LEASE_MAX_MS + RENEW_LARGE_MS},
        {"longest.maintenance_ms", longest->maintenance_ms, parameters->maintenance_ms,
         LIMIT_MAINTENANCE_MS},
        {"longest.max_outage_ms", longest->max_outage_ms, parameters->max_outage_ms,
         LIMIT_OUTAGE_MAX_MS},
    };
    return check_ranges(ranges, G_N_ELEMENTS(ranges), path, fault);
}

bool lease_parameters_check(const Brood__LeaseParameters *parameters, const char *path,
                            struct fault *fault)
{
    if (!check_durations(parameters, path, fault)) return false;
    if (!check_longest(parameters, path, fault)) return false;
    if (parameters->request_key != NULL && strlen(parameters->request_key) > REQUEST_KEY_LENGTH_MAX)
        return fault_set(fault, FAULT_INVALID, path, "'request_key' must not exceed %d bytes",
                         REQUEST_KEY_LENGTH_MAX);
    if (parameters->unfenced_node != NULL && !name_is_valid(parameters->unfenced_node))
        return fault_set(fault, FAULT_INVALID, path, "'unfenced_node' must be a valid name");
    if (!server_settings_check_networks(parameters->node_networks, parameters->n_node_networks,
                                        fault))
        return false;
    if (!check_witness_set(parameters->witnesses, path, fault)) return false;
    return check_witness_set(parameters->next_witnesses, path, fault);
}
