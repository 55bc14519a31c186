/* secret_store.h — the values of the applications' secrets (docs/design/rollouts.md). Stored specs
 * hold only their names. Pure; the state's lock guards it. Results are borrowed until the state
 * changes.
 *
 * A value with which a release replaces another is *pending*: it is stored beside the committed
 * one, under the number of its rollout. Below, the rollout 0 stands for the committed values alone.
 */
#ifndef BROOD_RAFT_FSM_STORE_SECRET_STORE_H
#define BROOD_RAFT_FSM_STORE_SECRET_STORE_H

#include "lib/model/fault.h"
#include "raft_fsm/store/state.h"

/* Identifies an application. Its name would not do, because a supervisor must never get the secrets
 * of a former workload of the same name. */
struct secret_scope {
    const char *application;
    const char *workload; /* "" unless it is a lone workload */
};
/* The scope of a workload with that `application`. It borrows from the arguments. */
struct secret_scope secret_scope_of(const char *application, const char *workload);
/* The scope of the application `name`, or else of the workload `name`. False if neither exists. */
bool state_secret_scope(const struct state *state, const char *name, struct secret_scope *scope);
/* The name of the application. */
const char *secret_scope_name(struct secret_scope scope);
struct secret_scope secret_record_scope(const Brood__SecretRecord *record);

/* NULL if the application has no committed value of that name. */
const Brood__SecretRecord *state_secret(const struct state *state, struct secret_scope scope,
                                        const char *name);
/* The rollout's pending value, or else the committed one. */
const Brood__SecretRecord *state_secret_for(const struct state *state, struct secret_scope scope,
                                            const char *name, uint64_t rollout);
/* A digest of the rollout's pending values, which is 0 if it has none. */
uint64_t secrets_pending(const struct state *state, uint64_t rollout);
/* Whether the set `values`, which may be NULL, has each secret that is pending for the rollout. */
bool secret_set_covers_pending(const struct state *state, GTree *values, uint64_t rollout);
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

/* The rollout whose values the child gets: one that has given it a spec, or has reached it. */
uint64_t child_secrets_rollout(const struct state *state, const struct child_record *child);
enum secrets_match {
    SECRETS_CURRENT,
    SECRETS_OUTDATED, /* a value has been given since the child's epoch began */
    SECRETS_OTHER,    /* compared with the committed values: it has a pending or discarded one */
};
/* Compares the values with which the child runs, may start, or has failed, with those of the
 * rollout. A run of a job that has already started is always current. */
enum secrets_match child_match_secrets(const struct state *state, const struct child_record *child,
                                       uint64_t rollout);
/* Whether the child's last epoch, even if it has ended, got other values than the rollout's. */
bool child_ran_without_secrets(const struct state *state, const struct child_record *child,
                               uint64_t rollout);
/* Whether a restart would give it other values. Accepts NULL. */
bool child_has_old_secrets(const struct state *state, const struct child_record *child);
/* Whether any child of the workload lacks the committed values. Cost: O(replicas). */
bool workload_has_old_secrets(const struct state *state, const char *name);

/* Stored records are immutable, and may be kept beyond the lock with a reference. Any thread. */
Brood__SecretRecord *secret_record_ref(const Brood__SecretRecord *record);
void secret_record_unref(void *record);

/* A tree that owns records, as its keys and values, ordered by rollout, application and name. */
GTree *secret_set_new(void);
/* Adds a copy of the record, in place of any with the same key. */
void secret_set_put(GTree *set, const Brood__SecretRecord *record);
const Brood__SecretRecord *secret_set_find(GTree *set, struct secret_scope scope, const char *name);

/* ---- Inside raft_fsm/. */

/* Called when an edited copy has begun an epoch. */
void child_record_secrets(const struct state *state, struct child_record *next);
/* Commits or discards the rollout's pending values. Cost: O(children of their applications). */
void secrets_end_pending(struct state *state, uint64_t rollout, bool commits);
/* Called before a rollback moves a workload with secrets to another application. It takes its newer
 * values along, unless others use those names there. */
void secrets_follow_rollback(struct state *state, const char *workload, const struct spec *present,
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
