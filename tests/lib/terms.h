/* terms.h — lease terms for tests. Node names are single letters, so "abc" is a set of three. */
#ifndef BROOD_TESTS_LIB_TERMS_H
#define BROOD_TESTS_LIB_TERMS_H

#include "lib/base/message.h"
#include "lib/model/lease_terms.h"

#define TERMS_KILL_BUDGET_MS 500

/* The address and the key are derived from the name. The key is not usable for cryptography. */
Brood__Witness *witness_new(const char *name);
/* Valid terms of version 1 for a small cluster. Free them with message_free. A set may be NULL. */
Brood__LeaseTerms *terms_new(int64_t lease_ms, const char *witnesses, const char *next);

#endif
