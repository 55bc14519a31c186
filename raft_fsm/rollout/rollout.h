/* rollout.h — declarations shared by the files in rollout/. A deployment, change or step that
 * is not const belongs to a draft, or comes from deployment_edit. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_ROLLOUT_H
#define BROOD_RAFT_FSM_ROLLOUT_ROLLOUT_H

#include "raft_fsm/child/budget.h"
#include "raft_fsm/rollout/trial.h"
#include "raft_fsm/store/deployments_internal.h"
#include "raft_fsm/store/workload.h"

#define REASON_ROLLBACK "a rollback was requested"
#define ON_FAILURE(what) BROOD__UPDATE_POLICY__ON_FAILURE__##what

/* ---- deploy.c: how a deployment begins */
/* Whether the spec has the manifest's owner or, if neither has one, its supervisor. */
bool manifest_part_covers(const Brood__ApplyManifest__Part *part, const struct spec *spec);
/* The count that a manifest's entry gives to its service, taking `keep_count` into account. */
int32_t entry_count(const struct state *state, const Brood__EntryRule *rule);
/* A manifest that prunes lists everything that should exist. Returns whether it supersedes this
 * active deployment, which may be about to create more, even if the two have no name in common. */
bool manifest_prunes_rollout(const Brood__ApplyManifest *command, const struct deployment *older);
/* Call after deriving all steps. If they are many, that is enough work for one command, and none of
 * them begins before the leader's next tick. */
void rollout_defer_if_large(struct deployment *deployment);
/* The number of deployments that count towards LIMIT_ROLLOUTS. */
size_t rollout_count(const struct state *state);
/* Checks the limit on active rollouts. Superseding the rollout of `replaced` (which
 * may be NULL) is always allowed. */
bool check_deployment_room(const struct state *state, const struct change *replaced,
                           struct fault *fault);
/* What applying a manifest will do. */
struct manifest_plan {
    const GPtrArray
        *steps; /* Brood__PlanStep *: one for each entry, then one for each pruned name */
    bool has_changes;
    const GPtrArray *supervisors; /* Brood__SupervisorStep * */
};
/* Called before any child is changed. Returns the number of the deployment that carries out the
 * plan. That is a new one, unless the same manifest is being deployed or has been. */
uint64_t deployment_of_manifest(struct state *state, const Brood__ApplyManifest *command,
                                const struct manifest_plan *plan);
/* An empty draft for the current command. `pace` may be NULL. */
struct deployment *deployment_draft(const struct state *state, Brood__Deployment__Kind kind,
                                    const Brood__Pace *pace);
/* A draft with the workload's policy and one change, whose `before` is the newest revision. The
 * caller sets the target, unless it removes the workload. `pace` may be NULL. */
struct deployment *workload_draft(const struct state *state, const struct workload *workload,
                                  Brood__Deployment__Kind kind, const Brood__Pace *pace);
/* Overrides the policy of each change with the fields that `pace` has. Accepts NULL. */
void deployment_set_pace(struct deployment *deployment, const Brood__Pace *pace);
/* Makes the deployment act for the token of the current command, or for no token. */
void deployment_set_token(const struct state *state, struct deployment *deployment);
/* Sets in a change of a draft what a rollback returns to: the last generation that ran well, or the
 * newest one if none did. */
void change_set_fallback(const struct state *state, struct change *change);
/* Records in a change of a draft the policy that is stored at present. */
void change_set_policy_before(const struct state *state, struct change *change);
/* Takes ownership of a draft without steps. Aborts the deployments that have one of its names,
 * gives its services their targets, and returns its number. */
uint64_t deployment_begin(struct state *state, struct deployment *draft);
/* Whether the change's target, count and policy are stored, and no deployment holds its name. */
bool change_is_current(const struct state *state, const struct change *change);
/* The policy that is stored with the target. Borrowed; NULL for the defaults. */
const Brood__UpdatePolicy *change_stored_policy(const struct change *change, bool *start_first);
/* Stores the target, count and policy of a change in its service's record, if it is a service. */
void change_put_service(struct state *state, const struct change *change);

/* ---- steps.c: from changes to steps */
/* Can going from one spec to the other take the child out of service? */
bool spec_change_disrupts(const struct spec *from, const struct spec *to);
/* Appends the steps of a draft's change. With `watches`, a child that has its target gets a step
 * if it is not up. `taken` is the set of names that have a step in this draft. */
void change_derive_steps(const struct state *state, struct change *change, bool watches,
                         GHashTable *taken);
/* Gives a change of an active deployment another target or count. Steps that still lead there keep
 * their state. */
void change_amend(struct state *state, struct change *change, const struct spec *target,
                  int32_t count);
/* Adjusts the steps of per-node services after `node` has changed. `changes` holds at least one
 * struct change of one active deployment, in its order. Invalidates pointers to its steps. */
void changes_follow_node(struct state *state, GPtrArray *changes, const char *node);
/* Reverses each change of an active deployment, except for jobs, so that its target is `before`. */
void deployment_reverse(struct state *state, struct deployment *deployment);
/* Gives the change the count and revision that its reversal returns to. Returns a reference to the
 * spec that is to become its target, or NULL if the reversal removes the workload. */
struct spec *change_turn_back(const struct state *state, struct change *change);

/* ---- preview.c: for dry runs. `plan` takes ownership of the Brood__PlanStep * that are added. */
/* Adds what the change would do to its workload, as part of a request of this kind. */
void change_preview(const struct state *state, const struct change *change,
                    Brood__Deployment__Kind kind, GPtrArray *plan);
/* The same for each change of a deployment or draft; with `reversed`, after deployment_reverse. */
void deployment_preview(const struct state *state, const struct deployment *deployment,
                        bool reversed, GPtrArray *plan);

/* ---- rollback.c: drafts that return to earlier specs. NULL and a fault if that is refused. */
/* Rolls back an ended deployment. */
struct deployment *rollback_of_deployment(const struct state *state, const struct deployment *ended,
                                          const Brood__Pace *pace, struct fault *fault);
/* Selects the deployments that concern an owner, a supervisor, or both. */
struct release_filter {
    const char *owner, *supervisor; /* NULL: any */
    const Brood__Token *token;      /* what it may not read is ignored; NULL: nothing is */
};
/* The filter of a request, which borrows from the arguments. */
struct release_filter release_filter_of(const struct state *state,
                                        const Brood__DeploymentRequest *request,
                                        const Brood__Token *token);
/* The selected applies and rollbacks with a number above `after`, newest first. The caller unrefs
 * the array, which borrows them. */
GPtrArray *releases_after(const struct state *state, const struct release_filter *filter,
                          uint64_t after);
/* The newest of them that has changed something other than a job; NULL if there is none. */
const struct deployment *release_latest(const struct state *state,
                                        const struct release_filter *filter);
/* Rolls back all selected releases after an ended deployment. */
struct deployment *rollback_to_deployment(const struct state *state, const struct deployment *ended,
                                          const struct release_filter *filter,
                                          const Brood__Pace *pace, struct fault *fault);
/* Returns a workload to an earlier revision, or undoes its removal: ServiceRequest ROLLBACK. */
struct deployment *rollback_of_workload(const struct state *state,
                                        const Brood__ServiceRequest *request, struct fault *fault);
/* Takes ownership of such a draft, as deployment_begin, and restores the supervisor's settings. */
uint64_t rollback_begin(struct state *state, struct deployment *draft);

/* ---- rollout.c: the steps */
/* Judges the touched steps of an active deployment, and begins those that may begin. The deployment
 * is marked again if this has changed anything. */
void deployment_advance(struct state *state, struct deployment *deployment);
/* Makes the deployment with this number stop its children without a hand-off, and drops the states
 * that are stored for the workloads that it changes. */
void deployment_discard_states(struct state *state, uint64_t number);
/* Passes the steps that have been stable for long enough, and fails those that have missed the
 * deadline. Returns whether anything has changed. */
bool deployment_time_out(struct state *state, const Brood__DeploymentTimeout *command);
void step_enter(struct state *state, struct step *step, Brood__DeploymentStep__State next);
/* Whether its targets come from a manifest that was applied since the last recovery. */
bool deployment_confirms_specs(const struct state *state, const struct deployment *deployment);
/* Removes its surge replicas, and leaves all other children as they are. */
void rollout_end(struct state *state, struct deployment *deployment, Brood__Deployment__State end,
                 const char *reason);
/* Reverses an active deployment, which will then end as rolled_back. */
void rollout_roll_back(struct state *state, struct deployment *deployment, const char *reason);
/* Withdraws the unfinished runs that the deployment has begun: see run_withdraw. An active
 * deployment must come from deployment_edit. */
void rollout_withdraw_runs(struct state *state, const struct deployment *deployment);
/* Restores each Brood__SupervisorSpec in the array, if its supervisor exists. */
void rollout_restore_supervisors(struct state *state, const GPtrArray *settings);
/* Starts the children that a supervisor with `on_limit: stop_all` has stopped along with a failed
 * step. */
void rollout_restart_siblings(struct state *state, const struct deployment *deployment);

/* ---- trial.c: how far an unproven revision may spread */
/* Whether the change's policy has canaries, and its deployment has not been promoted yet. */
bool needs_canaries(const struct change *change);
/* Whether the change cannot be completed without a promotion, even if no step is left. */
bool trial_needs_promotion(const struct change *change);
/* The set of changes that may proceed before the promotion of an active deployment: those that have
 * canaries, and what these need in order to start. It is empty if no promotion is needed. The
 * caller unrefs it. Cost: O(trials + their dependencies). */
GHashTable *trial_leading_changes(const struct state *state, const struct deployment *deployment);
/* Whether the whole change waits for the promotion of other changes' canaries. Same cost. */
bool trial_postpones(const struct state *state, const struct change *change);
/* The replica with the highest rank is the next canary. Those that an unfinished release has left
 * with an unproven revision go first, so that the canaries of successive releases do not add up. */
enum canary_rank { RANK_CANNOT_RUN, RANK_CAN_RUN, RANK_UNPROVEN, RANK_UNPROVEN_DOWN };
/* The rank that the change's next canary must have. Cost: O(steps). */
enum canary_rank trial_best_rank(const struct state *state, const struct change *change);
/* How many more children may get the target before the promotion. */
size_t trial_canaries_left(const struct change *change);
/* Whether a waiting step that creates or updates a child has to wait for the promotion. */
bool trial_withholds(const struct state *state, const struct step *step, enum canary_rank best);
void trial_note_begin(struct step *step);
/* Called before steps begin and before a deployment succeeds. Returns false if it has paused the
 * deployment, because nothing is left that could pass. */
bool trial_review(struct state *state, struct deployment *deployment);
/* Whether the workload's active deployment still awaits a first pass or a promotion. It may do so
 * without any steps, if the replicas have gone with their nodes. */
bool trial_is_open(const struct state *state, const char *name);
/* Continues the trials of the deployments that a draft supersedes with the same release. */
void trial_inherit(const struct state *state, struct deployment *draft);
/* If a release has ended unfinished, returns a replica that still has the last revision that ran
 * well. New replicas then get that revision. Otherwise returns NULL. Borrowed. */
const struct child_record *trial_find_proven_replica(const struct state *state,
                                                     const struct service_record *service);
/* Called when a node is lost or has rebooted unannounced, before its children are released. */
void deployments_note_node_loss(struct state *state, const char *node);

#endif
