/* history.h — returns a child, or all keys of a service, to an earlier version
 * (docs/design/versions.md#restores). Pure.
 *
 * A restore makes a new version with the files, the state and the alarm of the earlier one. It
 * copies no object. It happens only between two assignments, so a running child is stopped first,
 * and what the restore replaces has its last writes. ChildRare.restore waits for that.
 *
 * The restore of a service is a cursor in its KeyTable, which AdvanceKeys moves. */
#ifndef BROOD_RAFT_FSM_CHILD_HISTORY_H
#define BROOD_RAFT_FSM_CHILD_HISTORY_H

#include "raft_fsm/store/key_table.h"
#include "raft_fsm/store/versions.h"

/* Counts what the restore would do to the child or sleeper, in one of its fields from `restored` to
 * `failed`, and sets `version`. `fault` then says why it is skipped or fails. Any thread. */
void restore_plan_child(const struct state *state, const struct child_record *child,
                        Brood__Restore *restore, struct fault *fault);

/* ---- For raft_fsm/ alone. `next` is an edited copy, which the caller stores. */

/* Refuses to replace data of which a recovered cluster may not know yet. */
bool restore_check_adopted(const struct state *state, const char *name, struct fault *fault);
/* Sets the fault that what a request replaces cannot be held, and returns false. */
bool restore_refuse_unheld(const struct child_record *child, struct fault *fault);

/* What becomes of `stored` when a request gives it this valid text, which may be NULL, and this
 * alarm; for stored_state_unref. Calls and messages are not taken back: the receipts stay, so that
 * none takes effect twice, but lose their replies, which are no longer true. */
struct stored_state *child_replaced_state(const struct state *state,
                                          const struct stored_state *stored, const char *text,
                                          uint64_t alarm_at_ms);
/* Gives an unassigned child the data of `version`, which is one of its own that is not lost. `id`
 * identifies the restore for an undo. Does nothing if it has those data. Fails, and changes
 * nothing, if the present data cannot be kept, unless the caller `abandons_data`. */
bool child_restore(struct state *state, struct child_record *next, const struct version *version,
                   uint64_t id, bool abandons_data, struct fault *fault);
/* Plans as restore_plan_child does, and then restores or stops the child or sleeper of this name.
 */
void restore_begin_child(struct state *state, const char *name, Brood__Restore *restore);
/* Call for every change of a child. Returns true if it has changed the record. */
bool restore_review(struct state *state, struct child_record *next);

/* Whether the restore of the table's service has keys to examine. */
bool service_restore_is_due(const struct key_table *table);
/* Examines the next of them, or returns false. */
bool service_restore_advance(struct state *state, struct key_table *table);

/* Finds the version that a restore to this time would choose. False with a fault. */
bool child_find_version_at(const struct child_record *child, uint64_t time_ms,
                           struct version *found, struct fault *fault);

#endif
