/* secrets.h — separates the values of secrets from the specs of a command, and stores them. This is
 * part of applying the command, so two concurrent writes cannot undo each other. Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_SECRETS_H
#define BROOD_RAFT_FSM_COMMANDS_SECRETS_H

#include "raft_fsm/commands/result.h"

/* If the command has specs with secrets, sets `result->secrets` to the values that it sets, and
 * `*merged` to a copy with the specs as they are to be stored, for message_free. The handlers see
 * only that copy. Refuses a name without a value, and a plain value once the cluster has a key. For
 * a preview (access_is_preview), nothing depends on the content or size of a stored value. */
bool command_merge_secrets(const struct state *state, const Brood__Command *command,
                           Brood__Command **merged, struct apply_result *result);

/* In the functions below, `values` is such a `result->secrets`, and may be NULL. */

/* Whether one of the values differs from the stored one. */
bool secrets_have_changes(GTree *values);
/* Whether they are those that the rollout gives to its processes. */
bool secrets_match_rollout(const struct state *state, GTree *values, uint64_t rollout);
/* Whether one of the values replaces a stored one that the spec uses. */
bool secrets_change_spec(const struct state *state, GTree *values, const Brood__ChildSpec *spec);
/* Checks that a rollout may restart the workloads that use the values. */
bool secrets_check_rotation(const struct state *state, GTree *values, struct fault *fault);
/* Adds the effects of new values to the first `count` steps of `result->plan`, which are those of
 * `specs`. */
void secrets_describe(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                      struct apply_result *result);
/* Stores the values, before the command writes its `specs`. With `is_release`, they are pending for
 * the command's rollout. Returns their users' names, as the keys of a tree that the caller unrefs.
 */
GTree *secrets_store(struct state *state, GTree *values, Brood__ChildSpec *const *specs,
                     size_t count, bool is_release);
/* Records that a spec has named its secrets, which ends the time in which any token of the
 * application may do so (secret_rights.h). secrets_store calls it for its specs. */
void secrets_claim(struct state *state, const Brood__ChildSpec *spec);
/* Restarts those `users` of the application or workload `name` that have earlier values. Returns
 * the number of the rollout, or 0 if none is needed. `by` may be NULL. */
uint64_t secrets_rotate(struct state *state, const char *name, GTree *users, const char *by);
/* The number of an active rollout that changes the secrets of the workload, or 0. */
uint64_t secrets_rollout_of(const struct state *state, const char *name);
/* The same for a set of names, such as `users`. */
uint64_t secrets_rollout_of_any(const struct state *state, GTree *workloads);

#endif
