/* rollout.h — declarations shared by the files in rollout/. A rollout, change or step that
 * is not const belongs to a draft, or comes from rollout_edit. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_ROLLOUT_H
#define BROOD_RAFT_FSM_ROLLOUT_ROLLOUT_H

#include "raft_fsm/child/budget.h"
#include "raft_fsm/rollout/canary.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/workloads.h"

#define REASON_ROLLBACK "a rollback was requested"
#define ON_FAILURE(what) BROOD__UPDATE_POLICY__ON_FAILURE__##what

/* ---- deploy.c: how a rollout begins */
/* The count that a manifest's entry gives to its workload, taking `keep_count` into account. The
 * rule may be NULL. */
int32_t entry_count(const struct state *state, const Brood__EntryRule *rule);
/* A manifest that prunes lists everything that should exist. Returns whether it supersedes this
 * active rollout, which may be about to create more, even if the two have no name in common. */
bool manifest_prunes_rollout(const Brood__ApplyManifest *command, const struct rollout *older);
/* Call after deriving all steps. If they are many, that is enough work for one command, and none of
 * them begins before the leader's next tick. */
void rollout_defer_if_large(struct rollout *rollout);
/* The number of rollouts that count towards LIMIT_ACTIVE_ROLLOUTS. */
size_t rollout_count(const struct state *state);
/* Checks the limit on active rollouts. Superseding the rollout of `replaced` (which
 * may be NULL) is always allowed. */
bool check_rollout_capacity(const struct state *state, const struct change *replaced,
                            struct fault *fault);
/* What applying a manifest will do. */
struct manifest_plan {
    const GPtrArray
        *steps; /* Brood__PlanStep *: one for each entry, then one for each pruned name */
    bool has_changes;
    /* Only for rollout_of_manifest: its keys are the workloads that use a new value of a secret. */
    GTree *secret_users;
    const GPtrArray *supervisors; /* Brood__ApplicationStep * */
};
/* Called before any child is changed. Returns the number of the rollout that carries out the
 * plan. That is a new one, unless the same manifest is being deployed or has been. */
uint64_t rollout_of_manifest(struct state *state, const Brood__ApplyManifest *command,
                             const struct manifest_plan *plan);
/* Begins the release of the current command's values of secrets, and returns its number. Takes
 * ownership of `draft`, which has the kind SECRETS, and a change for each spec that it alters. The
 * keys of `users` are the names of the workloads that need the values. With `force`, these are
 * committed at once, and no failure stops the rollout. */
uint64_t rollout_of_secrets(struct state *state, struct rollout *draft, GTree *users, bool force);
/* The active rollouts, each once, that hold a name of the plan or that the manifest prunes. The
 * caller unrefs the array, which borrows them. */
GPtrArray *manifest_rivals(const struct state *state, const Brood__ApplyManifest *command,
                           const GPtrArray *steps);
/* Whether `earlier` already does all that the manifest requests, if their secrets are the same. */
bool manifest_joins(const struct state *state, const Brood__ApplyManifest *command,
                    const struct manifest_plan *plan, const struct rollout *earlier);
/* An empty draft for the current command. `pace` may be NULL. */
struct rollout *rollout_draft(const struct state *state, Brood__Rollout__Kind kind,
                              const Brood__Pace *pace);
/* Adds a change with the workload's policy, from its wanted revision. The caller sets `to`, unless
 * it removes the workload. The result is valid until the next one is added. */
struct change *rollout_add_workload(struct rollout *draft, const struct workload *workload);
/* Sets the message of a draft that has all such changes, and its application if they share one. */
void rollout_describe(struct rollout *draft, const char *verb);
/* The active rollout with a change or step of that name, from the layer `first` on; or NULL. */
const struct rollout *rollout_holding(const struct state *state, enum layer first,
                                      const char *name);
/* Refuses a restart or reload (`kind`) of a workload that another rollout is busy with. */
bool check_can_operate(const struct state *state, const char *name, Brood__Rollout__Kind kind,
                       struct fault *fault);
/* Overrides the policy of each change with the fields that `pace` has. Accepts NULL. */
void rollout_set_pace(struct rollout *rollout, const Brood__Pace *pace);
/* Makes the rollout act for the token of the current command, or for no token. */
void rollout_set_token(const struct state *state, struct rollout *rollout);
/* What a failed release of the workload would return to: what is serving, or what was serving when
 * the release that it supersedes began. Borrowed; NULL if there is nothing. */
const struct revision *workload_fallback(const struct state *state, const char *name);
/* Takes ownership of a draft without steps, records its releases, gives its workloads their
 * revisions, and returns its number. It supersedes the rollouts that have one of its names, and the
 * active ones among the numbers (uint64_t) in `rivals`. `targets` is as in releases_begin. Both may
 * be NULL. */
uint64_t rollout_begin_instead(struct state *state, struct rollout *draft, const GArray *rivals,
                               const GPtrArray *targets);
uint64_t rollout_begin(struct state *state, struct rollout *draft);
/* Makes `to` the wanted revision of the change's workload, unless the change removes that. */
void change_put_workload(struct state *state, const struct change *change);
/* ---- steps.c: from changes to steps */
/* Can going from one spec to the other take the child out of service? */
bool spec_change_disrupts(const struct spec *from, const struct spec *to);
/* Appends the steps of a draft's change. With `watches`, a child that has its target gets a step
 * if it is not up. `taken` is the set of names that have a step in this draft. */
void change_derive_steps(const struct state *state, struct change *change, bool watches,
                         GHashTable *taken);
/* Derives the steps of an active rollout's change again, after its count or its children have
 * changed. Steps that are still needed keep their state. */
void change_amend(struct state *state, struct change *change);
/* Adjusts a waiting step whose child the rollout of the other layer has created or removed. */
void step_follow_child(struct state *state, struct step *step);
/* Adjusts the steps of per-node services after `node` has changed. `changes` holds at least one
 * struct change of one active rollout, in its order. Invalidates pointers to its steps. */
void changes_follow_node(struct state *state, GPtrArray *changes, const char *node);
/* Whether the child needs a restart to get the values of secrets that the change's release gives. A
 * job never does. A rollback restarts only the children that have a value which was never
 * committed. */
bool change_restarts_child(const struct state *state, const struct change *change,
                           const struct child_record *child);
/* Whether the child is a job that has to run again, once its present run, if any, has completed. */
bool change_repeats_job(const struct state *state, const struct change *change,
                        const struct child_record *child);
/* Called when all steps of an active rollout have ended. Adds one for each child that has started
 * with other values of secrets meanwhile, and returns whether there was any. */
bool rollout_add_late_steps(struct state *state, struct rollout *rollout);
/* ---- preview.c: for dry runs. `plan` takes ownership of the Brood__PlanStep * that are added. */
/* Sets `keys` and `data`. The workload gets this application and count; NULL and 0 remove it. */
void plan_step_add_data(const struct state *state, Brood__PlanStep *step, const char *application,
                        int32_t count);
/* Adds what the change would do to its workload, as part of a request of this kind. */
void change_preview(const struct state *state, const struct change *change,
                    Brood__Rollout__Kind kind, GPtrArray *plan);
/* The same for each change of a rollout or draft. */
void rollout_preview(const struct state *state, const struct rollout *rollout, GPtrArray *plan);
/* Whether the change gives an existing workload another update policy or `keep_count`. */
bool change_alters_policy(const struct state *state, const struct change *change);

/* ---- rollout.c: the steps */
/* Evaluates the touched steps of an active rollout, and begins those that may begin. The rollout
 * is marked again if this has changed anything. */
void rollout_advance(struct state *state, struct rollout *rollout);
/* Makes the rollout with this number stop its children without a hand-off, and drops the states
 * that are stored for the workloads that it changes. */
void rollout_discard_states(struct state *state, uint64_t number);
/* Passes the steps that have been stable for long enough, and fails those that have missed the
 * deadline. Returns whether anything has changed. */
bool rollout_time_out(struct state *state, const Brood__RolloutTimeout *command);
void step_enter(struct state *state, struct step *step, Brood__RolloutStep__State next);
void step_skip(struct state *state, struct step *step);
/* Applies a request to the child, unless the child is gone or the request would be refused. */
void rollout_request_child(struct state *state, const char *name, Brood__ChildRequest__Kind kind);
/* Whether its targets come from a manifest that was applied since the last recovery. */
bool rollout_confirms_specs(const struct state *state, const struct rollout *rollout);
/* Removes its surge replicas, and leaves all other children as they are. */
void rollout_end(struct state *state, struct rollout *rollout, Brood__Rollout__State end,
                 const char *reason);
/* Describes the last failure of a rollout that has one, after `prefix`. For g_free. */
char *rollout_last_failure(const struct rollout *rollout, const char *prefix);
/* Withdraws the unfinished runs that the rollout has begun: see run_withdraw. An active
 * rollout must come from rollout_edit. */
void rollout_withdraw_runs(struct state *state, const struct rollout *rollout);
/* Starts the children that a supervisor with `on_limit: stop_all` has stopped along with a failed
 * step. */
void rollout_restart_siblings(struct state *state, const struct rollout *rollout);

/* ---- canary.c: how far an unproven revision may spread */
/* Whether the change cannot be completed without a promotion, even if no step is left. */
bool canary_needs_promotion(const struct change *change);
/* The set of changes that may proceed before the promotion of an active rollout: those that have
 * canaries, and what these need in order to start. It is empty if no promotion is needed. The
 * caller unrefs it. Cost: O(canaries + their dependencies). */
GHashTable *canary_leading_changes(const struct state *state, const struct rollout *rollout);
/* Whether the whole change waits for the promotion of other changes' canaries. Same cost. */
bool canary_postpones(const struct state *state, const struct change *change);
/* Whether the change is paused, or may have to await a promotion. Nothing should wait for it. */
bool canary_holds(const struct state *state, const struct change *change);
/* The replica with the highest rank is the next canary. Those that an unfinished release has left
 * with an unproven revision go first, so that the canaries of successive releases do not add up. */
enum canary_rank { RANK_CANNOT_RUN, RANK_CAN_RUN, RANK_UNPROVEN, RANK_UNPROVEN_DOWN };
/* The rank that the change's next canary must have. Cost: O(steps). */
enum canary_rank canary_best_rank(const struct state *state, const struct change *change);
/* How many more children may get the target before the promotion. */
size_t canary_slots_left(const struct change *change);
/* Whether a waiting step that creates or updates a child has to wait for the promotion. */
bool canary_withholds(const struct state *state, const struct step *step, enum canary_rank best);
void canary_record_begin(struct step *step);
/* Called before steps begin and before a rollout succeeds. Returns false if it has paused the
 * rollout, because nothing is left that could pass. */
bool canary_review(struct state *state, struct rollout *rollout);
/* Whether the workload's active rollout still awaits a first pass or a promotion. It may do so
 * without any steps, if the replicas have gone with their nodes. */
bool canary_is_open(const struct state *state, const char *name);
/* Continues the canaries of the rollouts that a draft supersedes with the same release. */
void canary_inherit(const struct state *state, struct rollout *draft);
/* The revision for the new replica `name`: the accepted one, unless it replaces a canary. If a
 * release has ended unfinished, the last one that ran well, if a replica still has it. Borrowed. */
const struct revision *canary_proven(const struct state *state, const struct workload *workload,
                                     const char *name);
/* Called when a node is lost or has rebooted unannounced, before its children are released. */
void rollouts_record_node_loss(struct state *state, const char *node);

#endif
