#include "lib/model/lease_terms.h"
#include "lib/base/address.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <string.h>

#define KEY_TEXT_LENGTH 44 /* WITNESS_KEY_BYTES in base64 */
#define REQUEST_KEY_LENGTH_MAX 64
#define RENEW_LARGE_MS 2000
#define RENEW_MS_PER_NODE 4 /* 250 renewals per second, until RENEW_LARGE_MS is reached */

size_t witness_set_size(const Brood__WitnessSet *set)
{
    return set != NULL ? set->n_members : 0;
}

Brood__Witness *lease_terms_witness(const Brood__LeaseTerms *terms, unsigned slot)
{
    const Brood__WitnessSet *set =
        slot < LIMIT_WITNESSES ? terms->witnesses : terms->next_witnesses;
    size_t index = slot % LIMIT_WITNESSES;
    return slot < WITNESS_SLOTS && index < witness_set_size(set) ? set->members[index] : NULL;
}

const Brood__Witness *lease_terms_find_witness(const Brood__LeaseTerms *terms, const char *name)
{
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_terms_witness(terms, slot);
        if (witness != NULL && strcmp(witness->name, name) == 0) return witness;
    }
    return NULL;
}

bool lease_terms_may_hand_over(const Brood__LeaseTerms *terms, const char *node)
{
    if (terms->handing_over) return true;
    return lease_terms_find_witness(terms, node) != NULL &&
           witness_set_size(terms->witnesses) + witness_set_size(terms->next_witnesses) > 1;
}

bool lease_terms_is_unfenced(const Brood__LeaseTerms *terms, const char *node)
{
    return terms->unfenced_node != NULL && strcmp(terms->unfenced_node, node) == 0;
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

bool lease_terms_have_quorum(const Brood__LeaseTerms *terms, uint32_t missing)
{
    return set_has_quorum(terms->witnesses, missing) &&
           (terms->next_witnesses == NULL ||
            set_has_quorum(terms->next_witnesses, missing >> LIMIT_WITNESSES));
}

unsigned straggler_tag(const char *node)
{
    return 1 + (unsigned)(hash_pair(node, "") % (STRAGGLER_TAGS - 1));
}

int64_t lease_renew_interval_ms(int64_t lease_ms, size_t nodes)
{
    /* Doubling keeps the terms from changing with every node that joins. */
    int64_t interval_ms = lease_ms / 20;
    while (interval_ms < RENEW_LARGE_MS && interval_ms < (int64_t)nodes * RENEW_MS_PER_NODE)
        interval_ms *= 2;
    return MIN(interval_ms, RENEW_LARGE_MS);
}

int64_t lease_terms_duration_ms(const Brood__LeaseTerms *terms)
{
    return terms->lease_ms + MAX(terms->renew_ms - terms->lease_ms / 20, 0);
}

void lease_terms_raise_longest(Brood__LeaseTerms *terms)
{
    if (terms->longest == NULL) terms->longest = message_new(&brood__lease_durations__descriptor);
    Brood__LeaseDurations *longest = terms->longest;
    MESSAGE_SET(longest, lease_ms, MAX(longest->lease_ms, lease_terms_duration_ms(terms)));
    MESSAGE_SET(longest, maintenance_ms, MAX(longest->maintenance_ms, terms->maintenance_ms));
    MESSAGE_SET(longest, max_outage_ms, MAX(longest->max_outage_ms, terms->max_outage_ms));
}

bool witness_check(const Brood__Witness *witness, const char *path, struct fault *fault)
{
    if (witness->address == NULL || strlen(witness->address) >= WITNESS_ADDRESS_SIZE ||
        !address_is_reachable(witness->address))
        return fault_set(fault, FAULT_INVALID, path, "a witness's 'address' must be host:port");
    if (witness->key == NULL || strlen(witness->key) != KEY_TEXT_LENGTH) {
        return fault_set(fault, FAULT_INVALID, path,
                         "a witness's 'key' must be an Ed25519 public key in base64");
    }
    return true;
}

static bool set_check(const Brood__WitnessSet *set, const char *path, struct fault *fault)
{
    if (witness_set_size(set) > LIMIT_WITNESSES) {
        return fault_set(fault, FAULT_INVALID, path, "a witness set must not exceed %d members",
                         LIMIT_WITNESSES);
    }
    for (size_t i = 0; i < witness_set_size(set); i++) {
        const Brood__Witness *witness = set->members[i];
        if (witness->name == NULL || !name_is_valid(witness->name) ||
            (i > 0 && strcmp(set->members[i - 1]->name, witness->name) >= 0))
            return fault_set(fault, FAULT_INVALID, path,
                             "witnesses must have valid, unique names and be sorted by name");
        if (!witness_check(witness, path, fault)) return false;
    }
    return true;
}

static bool is_within(int64_t value, int64_t low, int64_t high)
{
    return value >= low && value <= high;
}

bool lease_terms_check(const Brood__LeaseTerms *terms, const char *path, struct fault *fault)
{
    const Brood__LeaseDurations *longest = terms->longest;
    if (longest == NULL || !is_within(terms->lease_ms, 1, LIMIT_LEASE_MAX_MS) ||
        !is_within(terms->kill_budget_ms, 0, LIMIT_LEASE_MAX_MS) ||
        !is_within(terms->renew_ms, 1, RENEW_LARGE_MS) || terms->maintenance_ms < 0 ||
        terms->max_outage_ms < 0 ||
        !is_within(longest->lease_ms, lease_terms_duration_ms(terms),
                   LIMIT_LEASE_MAX_MS + RENEW_LARGE_MS) ||
        !is_within(longest->maintenance_ms, terms->maintenance_ms, LIMIT_MAINTENANCE_MS) ||
        !is_within(longest->max_outage_ms, terms->max_outage_ms, LIMIT_OUTAGE_MAX_MS) ||
        (terms->request_key != NULL && strlen(terms->request_key) > REQUEST_KEY_LENGTH_MAX))
        return fault_set(fault, FAULT_INVALID, path, "a lease setting is out of range");
    if (terms->unfenced_node != NULL && !name_is_valid(terms->unfenced_node))
        return fault_set(fault, FAULT_INVALID, path, "'unfenced_node' must be a valid name");
    return set_check(terms->witnesses, path, fault) &&
           set_check(terms->next_witnesses, path, fault);
}
