/* apply_internal.h — what the files of commands/ share.
 *
 * check_X validates a command against the state and changes nothing. apply_X calls it, then makes
 * the change. A parameter named `next` is an edited copy of a record, which the caller stores
 * afterwards. */
#ifndef BROOD_RAFT_FSM_COMMANDS_APPLY_INTERNAL_H
#define BROOD_RAFT_FSM_COMMANDS_APPLY_INTERNAL_H

#include "raft_fsm/fsm.h"
#include "raft_fsm/services/services.h"
#include "raft_fsm/state_internal.h"

/* ---- supervisors.c */
struct room_request {
    const char *supervisor;
    const Brood__SupervisorSpec *spec; /* set by the same command; NULL: the stored one counts */
    size_t joining, leaving;           /* children */
    const char *field;                 /* the field to report if there are too many children */
};
/* The supervisor exists, is not being removed, and stays within its max_children. */
bool check_supervisor_room(const struct state *state, const struct room_request *request,
                           struct fault *fault);
bool check_put_supervisor(const struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result);
bool check_delete_supervisor(const struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result);
void apply_put_supervisor(struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result);
void apply_delete_supervisor(struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result);

/* ---- children.c */
bool check_put_child(const struct state *state, const Brood__PutChild *command,
                     struct apply_result *result);
bool check_child_request(const struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result);
void apply_put_child(struct state *state, const Brood__PutChild *command,
                     struct apply_result *result);
void apply_child_request(struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result);
void apply_forget(struct state *state, const Brood__Forget *command, struct apply_result *result);
/* Creates or updates a child from a valid spec, according to `step`. If `step` is NULL, the change
 * is planned here. Takes ownership of `spec`, the stored form of `message`. */
void child_put_spec(struct state *state, const Brood__ChildSpec *message, struct spec *spec,
                    const Brood__PlanStep *step, struct apply_result *result);
/* Gives a child the spec of its deployment, which it then shares. */
void child_change_spec(struct state *state, const struct child_record *child,
                       const struct spec *spec);
/* What a deployment or a service knows of a new child besides its spec. */
struct child_origin {
    const struct child_record *stands_in_for; /* it is the surge replica of this child; or NULL */
    const char *pinned_node;                  /* or NULL */
    uint64_t revision; /* of a replica whose spec is not its service's newest; else 0 */
    bool stopped;
};
/* Takes ownership of `spec`. If a child with that name is still being removed, the new child starts
 * once the old one has stopped. */
void child_create(struct state *state, const char *name, struct spec *spec,
                  const struct child_origin *origin);
/* May a deployment or a service give this spec to that name now? max_children is not checked: surge
 * replicas and the children that are deleted last may exceed it for a while. */
bool check_child_room(const struct state *state, const char *name, const struct spec *spec,
                      struct fault *fault);
/* Whether `count` more children fit within the cluster's limit. */
bool check_cluster_room(const struct state *state, size_t count, const char *field,
                        struct fault *fault);
/* Clears every wait and failure of a child that has no assignment. */
void child_set_idle(struct child_record *next, Brood__ChildState idle);
/* Stops the child, and removes its record as soon as its processes are gone. */
void child_remove(struct state *state, const struct child_record *child);
/* Requests that the agent stop the assignment. */
void child_want_down(struct state *state, struct child_record *next, int64_t stop_within_ms);
/* Derives an assigned child's state and reason from its node, its assignment and the last
 * report. */
void child_settle(const struct state *state, struct child_record *next);

/* Whether the child recently changed nodes because it used up its local restart budget. If so, a
 * new program has no reason to prefer the current node. */
bool child_was_displaced(const struct state *state, const struct child_record *child);
/* Marks a child without a node as failed. It stays so until an operator restarts it. */
void child_give_up(const struct state *state, struct child_record *next, const char *reason);

/* ---- spec_change.c: the effects of a new spec on its child */
/* Appends one step per spec, in order. Evaluates apart_from as if all the specs were applied. */
void plan_puts(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
               GPtrArray *plan);
/* Gives the first `count` steps the warnings about their specs. `planned` is as in node_survey. */
void plan_add_warnings(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                       GHashTable *planned, GPtrArray *plan);
/* Plans the update of a single child. Fills in only the fields of the step that have an effect:
 * restarts, moves, reloads, and the reason, which the caller frees. `stored` is the unpacked spec
 * of `old`. */
void plan_update(const struct state *state, const struct child_record *old,
                 const Brood__ChildSpec *stored, const Brood__ChildSpec *spec,
                 Brood__PlanStep *step);
/* The caller fills in the other fields. */
Brood__PlanStep *plan_step_new(const char *name, const char *action);
/* Stores copies of both specs, from which the response's diff is computed. */
void plan_step_set_specs(Brood__PlanStep *step, const struct spec *before,
                         const struct spec *after);

/* ---- services.c */
bool check_service_request(const struct state *state, const Brood__ServiceRequest *command,
                           struct apply_result *result);
void apply_service_request(struct state *state, const Brood__ServiceRequest *command,
                           struct apply_result *result);
/* The active deployment that the request rolls back or speeds up, or NULL if it does neither. */
const struct deployment *service_request_reverses(const struct state *state,
                                                  const Brood__ServiceRequest *command);
/* Refuses a replica or a surge replica, unless it is being removed. Accepts NULL. */
bool check_not_managed(const struct child_record *child, const char *field, struct fault *fault);
/* Compares the replicas required by a template and a count with the children that exist. */
struct replica_plan {
    const char *field;  /* the field to report if a name is in use */
    GPtrArray *adopted; /* receives other children with such a name; NULL: they are an error */
    uint32_t wanted, missing;
    uint32_t kept, outdated; /* replicas that stay, and those of them that have another spec */
    uint32_t stopped;        /* of those that stay */
    uint32_t joining;        /* the supervisor of the template */
};
/* Fills in the numbers, which must be 0. */
bool plan_replicas(const struct state *state, const struct spec *spec, int32_t count,
                   struct replica_plan *plan, struct fault *fault);

/* ---- schedules.c */
void apply_advance_schedules(struct state *state, const Brood__AdvanceSchedules *command,
                             struct apply_result *result);
/* Makes a job without an assignment wait for its next due time. */
void schedule_set_idle(const struct state *state, struct child_record *next);
/* Starts the schedule of `next`'s spec at the current time, or ends the previous schedule if the
 * spec has none. Due times that were already handled remain handled. */
void schedule_reset(struct state *state, struct child_record *next);
/* Calls schedule_reset if the change of the spec changes the due times. */
void schedule_follow_spec(struct state *state, struct child_record *next,
                          const Brood__ChildSpec *before, const Brood__ChildSpec *after);
/* Refuses a request that needs a schedule if the child has none, and one that conflicts with it. */
bool check_schedule_request(const struct child_record *child, Brood__ChildRequest__Kind kind,
                            struct fault *fault);
/* These carry out a checked request, and return the type of its event; NULL if nothing changes. */
const char *schedule_trigger(struct state *state, struct child_record *next);
const char *schedule_pause(struct child_record *next);
const char *schedule_resume(struct state *state, struct child_record *next);
/* Prevents all due times up to now from running, because the lost history may have run them. */
void schedules_begin_era(struct state *state);

/* ---- same_node_as.c */
/* Refuses a target that is a service, a cycle, and a chain of more than LIMIT_FOLLOW_CHAIN links,
 * as they would be once all the specs are written. A target need not exist. */
bool check_targets(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                   const char *field, struct fault *fault);

/* ---- sibling_order.c */
struct sibling {
    const struct child_record *child; /* NULL: it is not created yet, and would come last */
    const char *supervisor;
    size_t position; /* in its manifest */
};
/* Whether the siblings are ordered as their positions are. Sorts the array of struct sibling. */
bool siblings_are_in_order(GArray *siblings);
/* Reorders the children in the NULL-terminated `names` to match that list. Ignores those that do
 * not exist or are not ordered. */
void siblings_set_order(struct state *state, char *const *names);

/* ---- misplaced.c: running children whose placement forbids their node */
/* "its placement rules exclude node 'n1': constraint not met 'zone == b'". The first of `unmet`,
 * `apart_from` and `target` that is not NULL is the entry that forbids it. For g_free. */
char *place_refusal_text(const char *node, const char *unmet, const char *apart_from,
                         const char *target);
/* After each command: updates `misplaced` of the children on the nodes marked by place_touch. */
void places_review(struct state *state);

/* ---- restarts.c: how often children are started again */
/* Clears the restart history of the child and its supervisor, after a manual start or a new
 * spec. */
void child_reset_restarts(struct state *state, struct child_record *next);
/* Counts the exits that are new in `status` and call for a restart, and returns their number. */
uint32_t child_note_ends(struct child_record *next, const struct child_record *old,
                         const Brood__ChildStatus *status);
/* The back-off after the child's last exit. Sets `often` if its streak exceeds
 * restart_limit.max. */
uint64_t child_wait_ms(const struct child_record *child, bool *often);
/* The delay before a job's next attempt, after the given number of failed attempts. */
uint64_t child_retry_wait_ms(const struct child_record *child, uint32_t attempts);
/* The child's backoff.min_ms, capped at the servers' maximum delay. */
uint64_t child_min_wait_ms(const struct child_record *child);
/* If its streak exceeds its `retries`, the reason for giving up, for g_free; otherwise NULL. An
 * agent applies the same rule to the restarts that it decides on. */
char *child_out_of_retries(const struct child_record *child);
enum restart_limit {
    RESTARTS_KEPT,
    RESTARTS_STOP_CHILD, /* `given_up` is set: the child must not run again */
    RESTARTS_STOP_ALL,   /* the same; store it, then call supervisor_stop_all */
};
/* Counts restarts against the supervisor's max_restarts, at the time of the current command. */
enum restart_limit child_count_restarts(struct state *state, struct child_record *next,
                                        uint32_t added);
void supervisor_stop_all(struct state *state, const char *name, const char *reason);

/* ---- sibling_restart.c: one_for_all and rest_for_one */
/* Siblings are ordered by creation, unless a manifest has reordered them. Negative: `a` is
 * first. */
int child_compare_order(const struct child_record *a, const struct child_record *b);
uint64_t child_order_index(const struct child_record *child);
/* The stored child `cause` has ended: restarts it with all its siblings, or with those after it. A
 * restart in progress starts over. No child starts before `not_before_ms`. */
void sibling_restart_begin(struct state *state, const struct child_record *cause,
                           uint64_t not_before_ms);
/* A child of an ordered supervisor was just created: its turn comes when those before it run. */
void sibling_restart_admit(struct state *state, const struct child_record *child);
/* Makes the supervisor idle. The caller clears the children's turns. */
void sibling_restart_end(struct state *state, const char *supervisor);
/* After each command: advances each restart whose children have changed, as far as it can go. */
void sibling_restarts_advance(struct state *state);

/* ---- handoff.c */
#define REASON_STOPPED "stop requested"
#define MOVE_REASON_MOVE "it is being moved"
#define MOVE_REASON_DRAIN "its node is being drained"
/* Begins to move the child off its node: requests the process's state if possible, or else
 * stops it. `deadline_ms` covers both steps; -1 uses the spec's times. With `leaves`,
 * the child cannot choose to stay. */
void child_move_away(struct state *state, struct child_record *next, const char *reason,
                     int64_t deadline_ms, bool leaves);
/* Whether the status changes the hand-off. */
bool handoff_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
/* Apply the hand-off part of a status, for an assignment that continues and for one that ends. */
void handoff_apply_status(struct state *state, struct child_record *next,
                          const Brood__ChildStatus *status);
void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status);
/* Cancels a pending request for the child's state. */
void handoff_give_up(struct state *state, struct child_record *next, const char *why);
/* Discards the state that waits for the next process. */
void handoff_drop_state(struct state *state, struct child_record *next, const char *why);

/* ---- moves.c: drains and moves under the availability budget */
/* Both take ownership of the node's record, and store it. */
void node_drain(struct state *state, const Brood__NodeChange *command, struct node_record *next);
void node_undrain(struct state *state, struct node_record *next);
/* Moves the replicas off a draining node whose budget allows it, or for which the deadline is near.
 * With `force`, moves all of them. The others wait. */
void drain_replicas(struct state *state, const char *node, bool force);
/* The time until the deadline of the node's drain; -1 if there is none. */
int64_t drain_left_ms(const struct state *state, const struct node_record *node);
/* Begins to move a child that is wanted on its node, or makes it wait for its budget. */
void child_request_move(struct state *state, const struct child_record *old,
                        struct child_record *next);
void child_end_move_wait(struct child_record *next);
/* Withdraws a move that waits. */
void child_cancel_move(const struct state *state, struct child_record *next);
/* The reason to show while its move waits for a peer. For g_free. */
char *move_wait_reason(const struct state *state, const struct child_record *child);
/* After each command: moves the followers that their targets have left behind, or no longer keep on
 * a draining node. */
void followers_advance(struct state *state);
/* After each command: begins the waiting moves that the command has made possible. */
void moves_advance(struct state *state);

/* ---- prefetch.c: `before` is the spec that the child's node runs, `after` its new one */
#define REASON_UPDATED "its spec has changed"
/* Begins a prefetch if the child is running and gets different artifacts, or is a running job that
 * gets a different program. Otherwise ends any prefetch in progress. */
void prefetch_review(struct state *state, struct child_record *next, const struct child_record *old,
                     const Brood__ChildSpec *before, const Brood__ChildSpec *after);
bool prefetch_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
void prefetch_apply_status(struct state *state, struct child_record *next,
                           const Brood__ChildStatus *status);
bool prefetch_has_failed(const struct child_record *child);
/* Makes the node retry now. */
void prefetch_retry(struct state *state, const struct child_record *child);
/* The reason to show during a prefetch. For g_free. */
char *prefetch_reason(const struct child_record *child);
/* If `before` ran well, makes its node keep its files for a rollback. */
void child_keep_folder(struct child_record *next, const Brood__ChildSpec *before);

/* ---- blobs.c */
bool check_put_blob(const struct state *state, const Brood__PutBlob *command,
                    struct apply_result *result);
bool check_delete_blob(const struct state *state, const Brood__DeleteBlob *command,
                       struct apply_result *result);
void apply_put_blob(struct state *state, const Brood__PutBlob *command,
                    struct apply_result *result);
void apply_delete_blob(struct state *state, const Brood__DeleteBlob *command,
                       struct apply_result *result);
/* Checks that every blob in the spec exists. The fault names `field`, or the artifact if NULL. */
bool check_blobs_exist(const struct state *state, const Brood__ChildSpec *spec, const char *field,
                       struct fault *fault);

/* ---- overlap.c: children that may run twice */
/* Records that the child's process may still run on the lost node. */
void overlap_begin(struct state *state, struct child_record *next, const char *node);
/* Ends all overlaps on the node, except those among the `count` entries of `live`. */
void overlaps_end(struct state *state, const char *node, Brood__LiveChild *const *live,
                  size_t count);
/* Whether `live` is an overlapping older epoch, which may hand over its state before it is
 * killed. */
bool overlap_conflicts(const struct state *state, const char *node, const Brood__LiveChild *live);
/* Applies the response or the end of an overlapping epoch. False if the status is neither. */
bool overlap_apply_response(struct state *state, const char *node,
                            const Brood__ChildStatus *status);
/* The reason to show for a running child that may overlap, or NULL. For g_free. */
char *overlap_reason(const struct child_record *child);

/* ---- manifest.c */
bool check_apply_manifest(const struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result);
/* The same. The caller of a preview cannot push files, so those of the manifest need not exist. */
bool plan_manifest(const struct state *state, const Brood__ApplyManifest *command, bool is_preview,
                   struct apply_result *result);
void apply_apply_manifest(struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result);

/* ---- nodes.c */
bool check_register_node(const struct state *state, const Brood__RegisterNode *command,
                         struct apply_result *result);
bool check_node_change(const struct state *state, const Brood__NodeChange *command,
                       struct apply_result *result);
void apply_register_node(struct state *state, const Brood__RegisterNode *command,
                         struct apply_result *result);
void apply_node_change(struct state *state, const Brood__NodeChange *command,
                       struct apply_result *result);

/* Calls child_settle for each child of the node, and stores those whose state changes. If the node
 * is `newly_lost`, it stores all: those that were unknown have another reason now. */
void node_settle_children(struct state *state, const char *node, bool newly_lost);

/* ---- era.c: see era.h */
void apply_begin_era(struct state *state, const Brood__BeginEra *command,
                     struct apply_result *result);
void apply_settle_era(struct state *state, const Brood__SettleEra *command,
                      struct apply_result *result);
/* Raises the revision if an agent has seen a later one than the recovery estimated. */
void era_raise_revision(struct state *state, const Brood__AgentRegistration *registration);
/* Handles a node's first registration in this era: releases the children that are assigned to the
 * node but do not run there. */
void era_reconcile_children(struct state *state, const char *node,
                            const Brood__AgentRegistration *registration);
/* Records the processes that the node must kill before their children may start anywhere. Without
 * `may_add`, keeps only those that are already strays. */
void era_record_strays(struct state *state, const char *node,
                       const Brood__AgentRegistration *registration,
                       const Brood__AgentRegistered *response, bool may_add);

/* ---- assignments.c: what the leader and the agents report of placements */
bool check_report(const struct state *state, const Brood__Report *command,
                  struct apply_result *result);
void apply_assign(struct state *state, const Brood__Assign *command, struct apply_result *result);
void apply_report(struct state *state, const Brood__Report *command, struct apply_result *result);
/* Ends an assignment whose processes are gone. What happens next depends on why. */
enum release_reason {
    RELEASE_ENDED,     /* the agent reported it, in `status` */
    RELEASE_NODE_LOST, /* the lease has expired */
    RELEASE_NODE_GONE, /* its node rebooted, left, or was confirmed dead */
    RELEASE_NOT_FOUND, /* after a recovery, its agent does not have it */
};
void child_release(struct state *state, const struct child_record *child, enum release_reason why,
                   const Brood__ChildStatus *status);
/* The same for all of a node's children. Held children are released only with `held_too`. */
void node_release_children(struct state *state, const char *node, enum release_reason why,
                           bool held_too);

/* ---- start_elsewhere.c: a node has just failed to start `next` */
/* Records the failed node, and returns whether another one should try. */
bool child_tries_elsewhere(const struct state *state, struct child_record *next);
/* Whether a failure to start may be transient, because the child has run with this spec before. */
bool child_may_start_later(const struct child_record *next);
/* The reason for giving up, with the nodes that tried if there are several. For g_free. */
char *child_tried_reason(const struct child_record *child, const char *reason);

/* ---- cluster.c */
bool check_put_cluster(const struct state *state, const Brood__PutCluster *command,
                       struct apply_result *result);
void apply_put_cluster(struct state *state, const Brood__PutCluster *command,
                       struct apply_result *result);
bool check_add_server(const struct state *state, const Brood__AddServer *command,
                      struct apply_result *result);
bool check_put_server_release(const struct state *state, const Brood__PutServerRelease *command,
                              struct apply_result *result);
void apply_put_server_release(struct state *state, const Brood__PutServerRelease *command,
                              struct apply_result *result);
bool check_remove_server(const struct state *state, const Brood__RemoveServer *command,
                         struct apply_result *result);
void apply_add_server(struct state *state, const Brood__AddServer *command,
                      struct apply_result *result);
void apply_remove_server(struct state *state, const Brood__RemoveServer *command,
                         struct apply_result *result);

/* ---- tokens.c */
bool check_create_token(const struct state *state, const Brood__CreateToken *command,
                        struct apply_result *result);
bool check_revoke_token(const struct state *state, const Brood__RevokeToken *command,
                        struct apply_result *result);
void apply_create_token(struct state *state, const Brood__CreateToken *command,
                        struct apply_result *result);
void apply_revoke_token(struct state *state, const Brood__RevokeToken *command,
                        struct apply_result *result);
/* Called when the node is removed. The record of an earlier revocation is kept. */
void node_remove_token(struct state *state, const char *node);

/* ---- groups.c */
bool check_put_member(const struct state *state, const Brood__PutMember *command,
                      struct apply_result *result);
void apply_put_member(struct state *state, const Brood__PutMember *command,
                      struct apply_result *result);

/* ---- names.c */
bool check_put_name(const struct state *state, const Brood__PutName *command,
                    struct apply_result *result);
bool check_delete_name(const struct state *state, const Brood__DeleteName *command,
                       struct apply_result *result);
void apply_put_name(struct state *state, const Brood__PutName *command,
                    struct apply_result *result);
void apply_delete_name(struct state *state, const Brood__DeleteName *command,
                       struct apply_result *result);
void apply_expire_names(struct state *state, const Brood__ExpireNames *command,
                        struct apply_result *result);
/* Whether a child or service may be created with this name. Does not check existing children. */
bool check_name_free(const struct state *state, const char *name, const char *field,
                     struct fault *fault);

/* ---- rebalance.c */
void apply_rebalance(struct state *state, const Brood__Rebalance *command,
                     struct apply_result *result);
/* A node has joined or returned. Starts a rebalance if the cluster's policy says so, or if all
 * nodes were gone within the last hour. */
void rebalance_on_join(struct state *state);
/* A node has left, or is lost. */
void rebalance_on_leave(struct state *state);

/* ---- conditions */
/* If-Match and If-None-Match against an object's modify index; 0: there is none. */
bool check_condition(const Brood__Condition *condition, uint64_t modify_index, struct fault *fault);

/* secrets.c. If the command writes specs that have or had secrets, sets `*merged` to a copy with
 * the specs as they are to be stored, for message_free. All other code sees only that copy.
 * Refuses a plain value once the cluster has a key. For a preview (access_is_preview), it uses
 * secrets_merge_blindly. */
bool command_merge_secrets(const struct state *state, const Brood__Command *command,
                           Brood__Command **merged, struct fault *fault);
/* Records the keys that have sealed the secrets of a command that was applied. */
void command_note_secrets_keys(struct state *state, const Brood__Command *command);

/* ---- reseal.c */
bool check_reseal_secrets(const struct state *state, const Brood__ResealSecrets *command,
                          struct apply_result *result);
void apply_reseal_secrets(struct state *state, const Brood__ResealSecrets *command,
                          struct apply_result *result);

/* ---- lease_settings.c */

/* The part of PutCluster that concerns leases. */
bool lease_settings_check(const struct state *state, const Brood__PutCluster *command,
                          struct fault *fault);
void lease_settings_apply(struct state *state, const Brood__PutCluster *command);
/* While an era settles: takes the witnesses and the longest durations from an agent with newer
 * terms, because nodes that have not registered may be vouching for each other under them. */
void lease_terms_adopt(struct state *state, const Brood__AgentRegistration *registration);
/* Whether the era is settling and `node` is a witness. The state may have no record of it. */
bool lease_terms_await_witness(const struct state *state, const char *node);
/* Sets or clears Witness.confirmed_dead while an era settles; the second clears it for all. */
void lease_terms_mark_dead(struct state *state, const char *node, bool dead);
void lease_terms_forget_deaths(struct state *state);

#endif
