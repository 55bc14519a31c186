/* handlers.h — the handlers of command_table.c, and what else the files of commands/ share.
 *
 * check_X validates a command against the state and changes nothing. apply_X calls it, then makes
 * the change. A parameter named `next` is an edited copy of a record, which the caller stores
 * afterwards. */
#ifndef BROOD_RAFT_FSM_COMMANDS_HANDLERS_H
#define BROOD_RAFT_FSM_COMMANDS_HANDLERS_H

#include "raft_fsm/commands/result.h"
#include "raft_fsm/store/services.h"
#include "raft_fsm/store/state_internal.h"

/* ---- supervisors.c */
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

/* ---- workers.c */
bool check_worker_request(const struct state *state, const Brood__WorkerRequest *command,
                          struct apply_result *result);
void apply_worker_request(struct state *state, const Brood__WorkerRequest *command,
                          struct apply_result *result);

/* ---- services.c */
bool check_service_request(const struct state *state, const Brood__ServiceRequest *command,
                           struct apply_result *result);
void apply_service_request(struct state *state, const Brood__ServiceRequest *command,
                           struct apply_result *result);
/* The active deployment that the request rolls back or speeds up, or NULL if it does neither. */
const struct deployment *service_request_reverses(const struct state *state,
                                                  const Brood__ServiceRequest *command);

/* ---- schedules.c */
void apply_advance_schedules(struct state *state, const Brood__AdvanceSchedules *command,
                             struct apply_result *result);

/* ---- same_node_as.c */
/* Refuses a target that is a service, a cycle, and a chain of more than LIMIT_FOLLOW_CHAIN links,
 * as they would be once all the specs are written. A target need not exist. */
bool check_targets(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                   const char *field, struct fault *fault);

/* ---- blobs.c */
bool check_put_blob(const struct state *state, const Brood__PutBlob *command,
                    struct apply_result *result);
bool check_delete_blob(const struct state *state, const Brood__DeleteBlob *command,
                       struct apply_result *result);
void apply_put_blob(struct state *state, const Brood__PutBlob *command,
                    struct apply_result *result);
void apply_delete_blob(struct state *state, const Brood__DeleteBlob *command,
                       struct apply_result *result);

/* ---- manifest.c */
/* The caller of a preview cannot push files, so those of the manifest need not exist then. */
bool check_apply_manifest(const struct state *state, const Brood__ApplyManifest *command,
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

/* ---- deployments.c */
bool check_pace(const Brood__Pace *pace, struct fault *fault);
bool check_deployment_request(const struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result);
void apply_deployment_request(struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result);
/* Reverses an active deployment at that pace (or NULL). With `returns_already`, it just
 * continues. */
void deployment_roll_back(struct state *state, struct deployment *deployment,
                          const Brood__Pace *pace, bool returns_already);
/* Called after a recovery, because the rollouts in the older copy may have been rolled back
 * since. */
void deployments_pause_all(struct state *state);
/* Marks this token's active deployments to be advanced after the command, which pauses them. */
void deployments_note_revocation(struct state *state, const char *token);
void apply_deployment_timeout(struct state *state, const Brood__DeploymentTimeout *command,
                              struct apply_result *result);

/* The spec that a command with `like` writes, without the inherited secrets. For message_free; NULL
 * with a fault. */
Brood__ChildSpec *put_child_inherit(const struct state *state, const Brood__PutChild *command,
                                    struct fault *fault);

#endif
