/* adoption.h — a recovered state adopts the processes that the lost history started. Pure.
 *
 * A node reports only a digest of each spec. If it is not that of the stored spec, the node keeps
 * running its own spec until an operator writes one. See raft_fsm/store/era.h and
 * docs/design/recovery.md. */
#ifndef BROOD_RAFT_FSM_CHILD_ADOPTION_H
#define BROOD_RAFT_FSM_CHILD_ADOPTION_H

#include "raft_fsm/store/state.h"

/* Marks the spec of every child as unconfirmed. */
void adoption_begin_era(struct state *state);
/* Makes the process that `node` reports the assignment of its child. Returns false, and changes
 * nothing, if there is no such child, or if the state knows of a newer process. */
bool adoption_claim(struct state *state, const char *node, const Brood__LiveChild *live);
/* Ends the assignment that the child has in the copy, because a later epoch has begun on `node`,
 * which is NULL if it is not known. */
void adoption_end_assignment(struct state *state, const struct child_record *child,
                             const char *node);
/* Returns the field `recovery` of a record that is being edited, and creates it if necessary. */
Brood__ChildRecovery *adoption_edit_recovery(struct child_record *next);
/* Records the spec of an epoch that has no process, as evidence of what ran last. */
void adoption_record_idle(struct state *state, const Brood__LiveChild *idle);
/* Whether `spec` may be older than the bound data of the workload `name`. An apply confirms a
 * template, and so do confirmed replicas that have it, other than `except` (may be NULL). */
bool adoption_doubts_spec(const struct state *state, const char *name, const struct spec *spec,
                          const struct child_record *except);
/* An apply has just requested the stored template of the service `name`. */
void adoption_confirm_service(struct state *state, const char *name);
/* Lets a new child adopt the stray of its name. A new replica is unconfirmed if its spec is. */
void adoption_admit(struct state *state, const char *name);
/* An operator has requested the child's stored spec, so a process with another spec is replaced.
 * Accepts NULL. Returns whether the record was replaced. */
bool adoption_confirm(struct state *state, const struct child_record *child);
/* Updates `next`, which is being placed with its stored spec. */
void adoption_end(const struct state *state, struct child_record *next);

#endif
