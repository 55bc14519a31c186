/* sibling_order.h — orders the children of a manifest as it lists them, if their supervisor is
 * ordered. They only exchange positions among themselves, so other siblings keep their
 * positions. */
#ifndef BROOD_RAFT_FSM_CHILD_SIBLING_ORDER_H
#define BROOD_RAFT_FSM_CHILD_SIBLING_ORDER_H

#include "raft_fsm/store/dependents.h"

struct sibling {
    const struct child_record *child; /* NULL: it is not created yet, and would come last */
    const char *application;
    size_t position; /* in its manifest */
};
/* Whether the siblings are ordered as their positions are. Sorts the array of struct sibling. */
bool siblings_are_in_order(GArray *siblings);
/* Reorders the children in the NULL-terminated `names` to match that list. Ignores those that do
 * not exist or are not ordered. */
void siblings_set_order(struct state *state, char *const *names);

#endif
