/* stop_settings.h — a process is stopped by the spec that started it. Pure.
 *
 * A release may replace a program that needs SIGQUIT by one that needs SIGTERM. The child's record
 * has the new spec while the old process is still running, so its assignment keeps the old stop
 * settings (StopSettings in storage.proto). Hooks and stop_mode stay with the process's runner. */
#ifndef BROOD_RAFT_FSM_STORE_STOP_SETTINGS_H
#define BROOD_RAFT_FSM_STORE_STOP_SETTINGS_H

#include "raft_fsm/store/state.h"

/* Keeps the settings of `running` until the assignment of `next`, a record that is being edited,
 * ends. Does nothing if it has no assignment, or already keeps those of an earlier spec. */
void stop_settings_keep(struct child_record *next, const Brood__ChildSpec *running);

/* Applies the settings that differ between `before` and `after` to those that `next` keeps, if any.
 * This lets an operator shorten or redirect a stop that hangs. */
void stop_settings_update(struct child_record *next, const Brood__ChildSpec *before,
                          const Brood__ChildSpec *after);

/* The child's assigned spec, with the stop settings that apply to its process. For message_free. */
Brood__ChildSpec *child_unpack_stop_spec(const struct child_record *child);

/* Whether both children have the same spec, stop delay and stop timeout. Unpacks nothing. */
bool stop_settings_are_shared(const struct child_record *a, const struct child_record *b);

#endif
