/* dependents.h — an index of the assigned children by what they depend on, from which the order of
 * stops is derived (child/stop_plan.h). Pure. */
#ifndef BROOD_RAFT_FSM_STORE_DEPENDENTS_H
#define BROOD_RAFT_FSM_STORE_DEPENDENTS_H

#include "raft_fsm/store/state.h"

/* Siblings are ordered by creation, unless a manifest has reordered them. Negative: `a` is
 * first. */
int child_compare_order(const struct child_record *a, const struct child_record *b);
uint64_t child_order_index(const struct child_record *child);

/* Whether the child has an assignment whose process is being stopped. */
bool child_is_stopping(const struct child_record *child);

struct needs {
    char **names;
    size_t count;
};
/* The `stop_before` that applies to the child's process, borrowed from the record. */
struct needs child_stop_before(const struct child_record *child);
/* Whether that list names `other` or its service. */
bool child_needs(const struct child_record *child, const struct child_record *other);

enum dependent_phase { DEPENDENTS_RUNNING, DEPENDENTS_STOPPING };

/* Returns true to end the search. It must not change the state. */
typedef bool dependent_visitor(const struct child_record *dependent, void *data);

/* Visits the children in that phase that must exit before `child`: its later ordered siblings,
 * nearest first, the children that need it, and its sidecars. A child may be visited twice.
 * Returns the one that ended the search, borrowed, or NULL. Cost: O(log n + visited children). */
const struct child_record *dependents_find(const struct state *state,
                                           const struct child_record *child,
                                           enum dependent_phase phase, dependent_visitor *visit,
                                           void *data);

/* The children that are suspended (rollout/suspension.h), by name. */
struct record_walk walk_suspended(const struct state *state);

/* The rest is private to raft_fsm/. */

struct dependents *dependents_new(void);
void dependents_free(struct dependents *index);
/* Adds or removes a stored record, which the index borrows. */
void dependents_count(struct dependents *index, const struct child_record *child, bool one_more);
/* Marks the stops that this change begins, or may allow to proceed. See changes_record_child. */
void dependents_record_child(struct dependents *index, const struct child_record *old,
                             const struct child_record *next);
bool dependents_are_touched(const struct dependents *index);
/* Removes the first mark, and returns its child's name, for g_free. There must be one. */
char *dependents_take_touched(struct dependents *index);

#endif
