#include "agent/lease/decide/vouches.h"
#include <glib.h>

#define PROBE_LEASES 2
#define UNREACHABLE_LEASES 3

void vouches_change_parameters(struct vouches *vouches, const Brood__LeaseParameters *former,
                               const Brood__LeaseParameters *parameters)
{
    struct vouches kept = {0};
    for (unsigned slot = 0; former != NULL && slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        for (unsigned old = 0; witness != NULL && old < WITNESS_SLOTS; old++) {
            const Brood__Witness *before = lease_parameters_witness(former, old);
            if (before != NULL && g_str_equal(before->key, witness->key) &&
                g_str_equal(before->address, witness->address))
                kept.slots[slot].reached_ms = vouches->slots[old].reached_ms;
        }
    }
    *vouches = kept;
}

/* A time of 0 stands for never. */
static uint64_t after(uint64_t time_ms, uint64_t pause_ms)
{
    return time_ms != 0 ? time_ms + pause_ms : 0;
}

struct vouches_due vouches_next(const struct vouches *vouches, unsigned slot,
                                const struct lease *lease, uint64_t now_ms)
{
    const struct vouches_slot *known = &vouches->slots[slot];
    uint64_t ask_ms = MAX(lease_needs_witnesses_at_ms(lease), now_ms);
    ask_ms = MAX(ask_ms, after(known->vouched_ms, lease_overdue_ms(lease)));
    ask_ms = MAX(ask_ms, after(known->sent_ms, lease->lease_ms / 20));
    uint64_t probe_ms = MAX(after(known->reached_ms, PROBE_LEASES * lease->lease_ms),
                            after(known->sent_ms, lease->lease_ms / 5));
    if (ask_ms < lease->end_ms && ask_ms <= MAX(probe_ms, now_ms))
        return (struct vouches_due){.at_ms = ask_ms};
    return (struct vouches_due){.at_ms = probe_ms, .is_probe = true};
}

void vouches_record_response(struct vouches *vouches, unsigned slot, uint64_t sent_ms, bool vouched)
{
    struct vouches_slot *known = &vouches->slots[slot];
    known->reached_ms = MAX(known->reached_ms, sent_ms);
    if (vouched) known->vouched_ms = MAX(known->vouched_ms, sent_ms);
}

static uint64_t set_quorum_ms(const struct vouches_slot *slots, size_t size)
{
    uint64_t best_ms = 0;
    for (size_t i = 0; i < size; i++) {
        size_t count = 0;
        for (size_t j = 0; j < size; j++)
            count += slots[j].vouched_ms >= slots[i].vouched_ms;
        if (count >= witness_vouch_quorum(size)) best_ms = MAX(best_ms, slots[i].vouched_ms);
    }
    return best_ms;
}

uint64_t vouches_quorum_ms(const struct vouches *vouches, const Brood__LeaseParameters *parameters)
{
    uint64_t current_ms = set_quorum_ms(vouches->slots, witness_set_size(parameters->witnesses));
    if (parameters->next_witnesses == NULL) return current_ms;
    return MIN(current_ms, set_quorum_ms(vouches->slots + LIMIT_WITNESSES,
                                         witness_set_size(parameters->next_witnesses)));
}

uint32_t vouches_unreachable(const struct vouches *vouches,
                             const Brood__LeaseParameters *parameters, uint64_t now_ms)
{
    uint32_t unreachable = 0;
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        uint64_t until_ms = after(vouches->slots[slot].reached_ms,
                                  UNREACHABLE_LEASES * (uint64_t)parameters->lease_ms);
        if (lease_parameters_witness(parameters, slot) != NULL && now_ms >= until_ms)
            unreachable |= 1u << slot;
    }
    return unreachable;
}
