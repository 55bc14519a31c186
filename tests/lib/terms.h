/* terms.h — lease terms for tests. A node's name is one letter, so that a set is a word: "abc". */
#ifndef BROOD_TESTS_LIB_TERMS_H
#define BROOD_TESTS_LIB_TERMS_H

#include "base/message.h"
#include "model/lease_terms.h"

#define TERMS_KILL_BUDGET_MS 500

/* With an address and a key that depend on the name. The key is not a usable one. */
Brood__Witness *witness_new(const char *name);
/* Valid terms of version 1 for a small cluster, for message_free. A set may be NULL. */
Brood__LeaseTerms *terms_new(int64_t lease_ms, const char *witnesses, const char *next);

#endif
