#include "tests/lib/lease_parameters.h"
#include <glib.h>
#include <string.h>

Brood__Witness *witness_new(const char *name)
{
    Brood__Witness *witness = message_new(&brood__witness__descriptor);
    uint8_t key[WITNESS_KEY_BYTES];
    memset(key, name[0], sizeof key);
    witness->name = g_strdup(name);
    witness->address = g_strdup_printf("192.0.2.%d:4701", name[0]);
    witness->key = g_base64_encode(key, sizeof key);
    return witness;
}

static Brood__WitnessSet *set_new(const char *names)
{
    if (names == NULL) return NULL;
    Brood__WitnessSet *set = message_new(&brood__witness_set__descriptor);
    set->members = g_new0(Brood__Witness *, strlen(names) + 1);
    for (; *names != '\0'; names++)
        set->members[set->n_members++] = witness_new((char[]){*names, '\0'});
    return set;
}

Brood__LeaseParameters *parameters_new(int64_t lease_ms, const char *witnesses, const char *next)
{
    Brood__LeaseParameters *parameters = message_new(&brood__lease_parameters__descriptor);
    MESSAGE_SET(parameters, version, 1);
    MESSAGE_SET(parameters, lease_ms, lease_ms);
    MESSAGE_SET(parameters, kill_budget_ms, PARAMETERS_KILL_BUDGET_MS);
    MESSAGE_SET(parameters, renew_ms, lease_renew_interval_ms(lease_ms, 1));
    MESSAGE_SET(parameters, max_outage_ms, LIMIT_OUTAGE_DEFAULT_MS);
    parameters->witnesses = set_new(witnesses);
    parameters->next_witnesses = set_new(next);
    parameters->request_key = g_strdup("the key of the cluster");
    lease_parameters_raise_longest(parameters);
    return parameters;
}
