/* search.h — searches for an order of operations that respects their real-time order and in which
 * the model gives the recorded responses.
 *
 * The search of J. M. Wing and C. Gong, "Testing and Verifying Concurrent Objects", J. Parallel
 * Distrib. Comput. 17 (1993), with the memoisation and the list of calls and returns of G. Lowe,
 * "Testing for Linearizability", Concurrency Computat.: Pract. Exper. 29 (2017), as Knossos and
 * Porcupine do it: a set of operations that has led to a state once is not tried again. Names are
 * independent objects, so each is searched alone: M. Herlihy and J. M. Wing, "Linearizability: A
 * Correctness Condition for Concurrent Objects", ACM TOPLAS 12 (1990), theorem 1; A. Horn and D.
 * Kroening, "Faster Linearizability Checking via P-Compositionality", FORTE 2015. Pure; allocates
 * for each set that is remembered. */
#ifndef BROOD_TESTS_SYSTEM_LINEARIZABILITY_SEARCH_H
#define BROOD_TESTS_SYSTEM_LINEARIZABILITY_SEARCH_H

#include "tests/system/linearizability/name_model.h"

enum verdict {
    LINEARIZABLE,
    NOT_LINEARIZABLE,
    UNDECIDED, /* more than `sets_max` sets would have to be remembered */
};

/* Looks for an order from each of the initial states in turn. `tried`, unless NULL, is increased by
 * the number of sets looked at. */
enum verdict search_order(struct operation *const *operations, size_t count,
                          const struct name_state *initial, size_t initial_count, size_t sets_max,
                          size_t *tried);

/* The same of a whole name, which does not exist when its history begins. */
enum verdict search_name(const struct name_history *name, size_t sets_max, size_t *tried);

#endif
