/* lease_parameters.h — lease parameters for tests. Node names are single letters, so "abc" is a set
 * of three. */
#ifndef BROOD_TESTS_LIB_LEASE_PARAMETERS_H
#define BROOD_TESTS_LIB_LEASE_PARAMETERS_H

#include "lib/base/message.h"
#include "lib/model/lease_parameters.h"

#define PARAMETERS_KILL_BUDGET_MS 500

/* The address and the key are derived from the name. The key is not usable for cryptography. */
Brood__Witness *witness_new(const char *name);
/* Valid parameters of version 1 for a small cluster. Free them with message_free. A set may be
 * NULL. */
Brood__LeaseParameters *parameters_new(int64_t lease_ms, const char *witnesses, const char *next);

#endif
