/* secret_store.h — the values of the applications' secrets (docs/design/rollouts.md). Stored specs
 * hold only their names. Pure; the state's lock guards it. Results are borrowed until the state
 * changes. */
#ifndef BROOD_RAFT_FSM_STORE_SECRET_STORE_H
#define BROOD_RAFT_FSM_STORE_SECRET_STORE_H

#include "lib/model/fault.h"
#include "raft_fsm/store/state.h"

/* Identifies an application. Its name would not do, because a supervisor must never get the secrets
 * of a former workload of the same name. */
struct secret_scope {
    const char *application;
    const char *workload; /* "" unless the supervisor is the default one */
};
/* The scope of a workload of that supervisor. It borrows from the arguments. */
struct secret_scope secret_scope_of(const char *application, const char *workload);
/* The scope of the supervisor `name`, or else of the workload `name`. False if neither exists. */
bool state_secret_scope(const struct state *state, const char *name, struct secret_scope *scope);
/* The name of the application. */
const char *secret_scope_name(struct secret_scope scope);
struct secret_scope secret_record_scope(const Brood__SecretRecord *record);

/* NULL if the application has no value of that name. */
const Brood__SecretRecord *state_secret(const struct state *state, struct secret_scope scope,
                                        const char *name);
/* The application's Brood__SecretRecord *, by name. The caller unrefs the array. */
GPtrArray *state_secrets(const struct state *state, struct secret_scope scope);

/* Whether the spec names this secret of its application. Accepts a NULL spec. */
bool spec_uses_secret(const struct spec *spec, const char *name);
/* Visits the application's specs that name secrets: those that are stored, those that still run,
 * and those to which an active rollout may go or return. A spec may be visited repeatedly. Cost:
 * O(services + the application's children + changes of active rollouts) for a supervisor. */
typedef void (*secret_user_visitor)(const char *workload, const struct spec *spec, void *data);
void state_each_secret_user(const struct state *state, struct secret_scope scope,
                            secret_user_visitor visit, void *data);
/* The names of those workloads that use the secret, as the keys of a tree that the caller unrefs.
 */
GTree *state_secret_users(const struct state *state, struct secret_scope scope, const char *name);
/* Fails with `conflict` if a secret that the stored spec names has been deleted. */
bool state_check_has_secrets(const struct state *state, const char *workload,
                             const struct spec *spec, struct fault *fault);

/* Whether the child runs, may start, or has failed with a value that has since been replaced. A run
 * of a job that has already started does not count. Accepts NULL. */
bool child_has_old_secrets(const struct state *state, const struct child_record *child);
/* Whether that is true of any child of the workload. Cost: O(replicas). */
bool workload_has_old_secrets(const struct state *state, const char *name);

/* Stored records are immutable, and may be kept beyond the lock with a reference. Any thread. */
Brood__SecretRecord *secret_record_ref(const Brood__SecretRecord *record);
void secret_record_unref(void *record);

/* A tree that owns records, as its keys and values, ordered by application and name. */
GTree *secret_set_new(void);
/* Adds a copy of the record, in place of any with the same application and name. */
void secret_set_put(GTree *set, const Brood__SecretRecord *record);
const Brood__SecretRecord *secret_set_find(GTree *set, struct secret_scope scope, const char *name);

/* ---- Inside raft_fsm/. */

/* Called before a rollback gives `target` to a workload. If that makes it its own application
 * again, it takes its present values along. Either spec may be NULL. Returns whether a value has
 * changed. */
bool secrets_follow_rollback(struct state *state, const char *workload, const struct spec *present,
                             const struct spec *target);
/* Deletes all secrets of an application. */
void secrets_erase(struct state *state, struct secret_scope scope);
/* Deletes the secrets that a workload has as its own application, unless the workload exists or a
 * rollback could restore it. */
void secrets_drop_workload(struct state *state, const char *name);
/* Called when a spec of the workload has been erased for good. Deletes those of its secrets that no
 * other spec uses, not even in a release that is kept. */
void secrets_drop_spec(struct state *state, const char *workload, const struct spec *spec);

#endif
