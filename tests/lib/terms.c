#include "tests/lib/terms.h"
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

Brood__LeaseTerms *terms_new(int64_t lease_ms, const char *witnesses, const char *next)
{
    Brood__LeaseTerms *terms = message_new(&brood__lease_terms__descriptor);
    MESSAGE_SET(terms, version, 1);
    MESSAGE_SET(terms, lease_ms, lease_ms);
    MESSAGE_SET(terms, kill_budget_ms, TERMS_KILL_BUDGET_MS);
    MESSAGE_SET(terms, renew_ms, lease_renew_interval_ms(lease_ms, 1));
    MESSAGE_SET(terms, max_outage_ms, LIMIT_OUTAGE_DEFAULT_MS);
    terms->witnesses = set_new(witnesses);
    terms->next_witnesses = set_new(next);
    terms->request_key = g_strdup("the key of the cluster");
    lease_terms_raise_longest(terms);
    return terms;
}
