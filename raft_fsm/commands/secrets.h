/* secrets.h — separates the values of secrets from the specs of a command, and stores them. This is
 * part of applying the command, so two concurrent writes cannot undo each other. Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_SECRETS_H
#define BROOD_RAFT_FSM_COMMANDS_SECRETS_H

#include "raft_fsm/commands/result.h"

struct rollout;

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
/* The workloads that a release has to give the values, as the keys of a tree that the caller
 * unrefs. Jobs are not among them, because each run gets the committed values. Call before
 * secrets_store. */
GTree *secrets_users_to_release(const struct state *state, GTree *values);
/* Checks that an apply may add those workloads to its release. `plan` has the Brood__PlanStep * of
 * those that it lists or prunes. */
bool secrets_check_users(const struct state *state, GTree *values, const GPtrArray *plan,
                         struct fault *fault);
/* Adds the effects of new values to the first `count` steps of `result->plan`, which are those of
 * `specs`. */
void secrets_describe(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                      struct apply_result *result);
/* Stores the values, before the command writes its `specs`. With `is_release`, they are pending for
 * the command's rollout. */
void secrets_store(struct state *state, GTree *values, Brood__ChildSpec *const *specs, size_t count,
                   bool is_release);
/* Records that a spec has named its secrets, which ends the time in which any token of the
 * application may do so (secret_rights.h). secrets_store calls it for its specs. */
void secrets_claim(struct state *state, const Brood__ChildSpec *spec);

/* A request that changes nothing but secrets. */
struct secrets_request {
    const char *name;        /* of an application or a workload that exists */
    const char *by;          /* may be NULL */
    const Brood__Pace *pace; /* may be NULL */
    bool force;              /* see rollout_of_secrets */
    bool changes_spec;       /* it adds or removes a secret of the workload `name` */
};
/* Refuses it if its release would interrupt a rollout whose work it cannot take over. */
bool secrets_check_request(const struct state *state, const struct secrets_request *request,
                           GTree *values, struct fault *fault);
/* Stores the values. Returns the number of their release's rollout, which is that of an earlier
 * request if this one repeats it; or 0 if no workload needs one. Takes ownership of `draft`, which
 * has the new spec if `changes_spec` is set, and is otherwise NULL. */
uint64_t secrets_apply_request(struct state *state, const struct secrets_request *request,
                               GTree *values, struct rollout *draft);

#endif
