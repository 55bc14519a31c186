/* handlers.h — the handlers of command_table.h, and what else the files of commands/ share.
 *
 * check_X validates a command against the state and changes nothing. apply_X calls it, then makes
 * the change. A parameter named `next` is an edited copy of a record, which the caller stores
 * afterwards. */
#ifndef BROOD_RAFT_FSM_COMMANDS_HANDLERS_H
#define BROOD_RAFT_FSM_COMMANDS_HANDLERS_H

#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/commands/result.h"
#include "raft_fsm/store/state_internal.h"

/* Declares the handlers of each row, which take their member of Command: check_put_child and
 * apply_put_child take a Brood__PutChild. A command without a dry run defines no check. */
#define COMMAND_TYPE(member) typeof(*((Brood__Command *)NULL)->member)
#define DECLARE_HANDLERS(KIND, member, apply, dry_run, disk, access, secrets)                      \
    bool check_##member(const struct state *state, const COMMAND_TYPE(member) * command,           \
                        struct apply_result * result);                                             \
    void apply(struct state *state, const COMMAND_TYPE(member) * command,                          \
               struct apply_result * result);
COMMANDS(DECLARE_HANDLERS)

/* ---- same_node_as.c */
/* Refuses a target that is a service, a cycle, and a chain of more than LIMIT_FOLLOW_CHAIN links,
 * as they would be once all the specs are written. A target need not exist. */
bool check_targets(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                   const char *field, struct fault *fault);

/* ---- era.c: see era.h */
/* Raises the index if an agent has seen a later one than the recovery estimated. */
void era_raise_index(struct state *state, const Brood__AgentRegistration *registration);
/* Updates the strays of a registering node. At its first registration in this era, also adopts its
 * processes, or keeps them as strays. */
void era_adopt_processes(struct state *state, const char *node,
                         const Brood__AgentRegistration *registration, bool is_first);
/* Handles a node's first registration in this era: unassigns the children that are assigned to the
 * node but do not run there. */
void era_reconcile_children(struct state *state, const char *node,
                            const Brood__AgentRegistration *registration, bool rebooted);
/* Records the processes that the node must kill before their children may start anywhere. */
void era_record_kills(struct state *state, const char *node,
                      const Brood__AgentRegistration *registration,
                      const Brood__AgentRegistered *response);
/* Applies `confirm_nodes` and `stop_stray`. */
void era_apply_requests(struct state *state, const Brood__PutCluster *command);
/* Makes the era that has just begun that of a different cluster. */
void era_become_copy(struct state *state, const Brood__BeginEra__Copy *copy);
/* Stops every workload, as a request for all applications would. */
void workloads_stop_all(struct state *state);

/* ---- key_requests.c */
/* Checks that the request's key, which does not exist, may be created with its parameters. */
bool check_key_creation(const struct state *state, const Brood__KeyRequest *command,
                        struct fault *fault);

/* ---- nodes.c */
/* Refuses if the node has the only copy of any child's files. */
bool check_node_is_dispensable(const struct state *state, const char *node, struct fault *fault);

/* ---- machines.c */
/* Ends the removal of the machine, if it has not got beyond draining the node. */
void machine_cancel_drain(struct state *state, const char *name);

/* ---- join.c */
/* For a node that registers with a certificate from the cluster's CA: binds its name to the
 * caller's key. The first node has never joined, and a restored state lacks the later joins. */
void node_adopt_key(struct state *state, const char *name);
/* For a node that is being removed: refuses its certificates, if a key is bound to its name. */
void node_forget_key(struct state *state, const char *name);
/* Removes a node that is gone and has no children, and abandons its data. */
void node_remove(struct state *state, const char *name);
/* Refuses the node's certificates and its key. The node can no longer renew its lease, so it
 * becomes lost in the usual, safe way. */
void node_revoke_credentials(struct state *state, const char *name);

/* ---- tokens.c */
/* The longest lifetime with which the cluster's CA, which must exist, has issued certificates. */
uint64_t certificates_longest_ms(const struct state *state);
/* Removes the tokens, and the credentials of former nodes, that expired at least retention_ms ago.
 */
void tokens_remove_expired(struct state *state);
/* Stores the admin token whose hash the server has reported, in place of its previous one. */
void tokens_grant_server(struct state *state, const Brood__ServerRecord *server);
/* Revokes the admin token of the server with this id, if it has one. */
void tokens_revoke_server(struct state *state, uint64_t id);
/* Revokes the admin token of the machine's former server, which a recovery has dropped. */
void tokens_revoke_lost_server(struct state *state, const char *machine);

/* ---- aborts.c */
/* Refuses a command with `protects_releases` that would end an unfinished release, unless the
 * command itself concerns every workload that the release changes. */
bool check_aborts_no_release(const struct state *state, const Brood__Command *command,
                             struct fault *fault);
/* Adds a warning to the complete plan in `result` for each unfinished release that the manifest
 * supersedes. */
void plan_warn_of_superseded(const struct state *state, const Brood__ApplyManifest *command,
                             struct apply_result *result);

/* ---- workload_sets.c. The caller unrefs the arrays, which hold distinct names. */
/* The command's own names in their order, then the workloads of its applications. The result may be
 * incomplete if it has more than LIMIT_RELEASE_ENTRIES. Sets `fault` for an unknown application. */
GPtrArray *request_workloads(const struct state *state, const Brood__WorkloadRequest *command,
                             struct fault *fault);
/* Borrows the names of these workloads, with each after those in its `stop_before`, unless they
 * form a cycle. */
GPtrArray *workloads_in_order(const struct state *state, const GPtrArray *names);
/* Refuses to take the `interrupted` workloads down beneath a running dependent that the request
 * has not `included`. */
bool check_no_dependents(const struct state *state, const GPtrArray *interrupted,
                         const GPtrArray *included, struct apply_result *result);

/* ---- services.c */
/* Sets `workloads` and `skipped` in the result, or its fault. */
void select_workloads(const struct state *state, const Brood__WorkloadRequest *command,
                      struct apply_result *result);

/* ---- retention.c */
/* Removes the nodes, supervisors and tokens whose retention time has passed. Cost: O(state). */
void retention_sweep(struct state *state);

/* ---- rebalance.c */
/* A node has joined or returned. Starts a rebalance if the cluster's policy says so, or if all
 * nodes were gone within the last hour. */
void rebalance_on_join(struct state *state);
/* A node has left, or is lost. */
void rebalance_on_leave(struct state *state);

/* ---- conditions */
/* If-Match and If-None-Match against an object's modify index; 0: there is none. */
bool check_condition(const Brood__Condition *condition, uint64_t modify_index, struct fault *fault);

/* ---- lease_settings.c */

/* The part of PutCluster that concerns leases and retention. */
bool lease_settings_check(const struct state *state, const Brood__PutCluster *command,
                          struct fault *fault);
void lease_settings_apply(struct state *state, const Brood__PutCluster *command);
/* While an era settles: takes the witnesses and the longest durations from an agent with newer
 * parameters, because nodes that have not registered may be vouching for each other under them. */
void lease_parameters_adopt(struct state *state, const Brood__AgentRegistration *registration);
/* Whether the era is settling and `node` is a witness. The state may have no record of it. */
bool lease_parameters_await_witness(const struct state *state, const char *node);
/* Sets or clears Witness.confirmed_dead while an era settles; the second clears it for all. */
void lease_parameters_mark_dead(struct state *state, const char *node, bool dead);
void lease_parameters_forget_deaths(struct state *state);

/* ---- rollouts.c */
bool check_pace(const Brood__Pace *pace, struct fault *fault);
/* Called after a recovery, because the rollouts in the older copy may have been rolled back
 * since. */
void rollouts_pause_all(struct state *state);
/* Marks this token's active rollouts to be advanced after the command, which pauses them. */
void rollouts_record_revocation(struct state *state, const char *token);

/* The spec that a command with `like` writes, without the inherited secrets. For message_free; NULL
 * with a fault. */
Brood__ChildSpec *put_child_inherit(const struct state *state, const Brood__PutChild *command,
                                    struct fault *fault);

/* Checks LIMIT_RELEASE_MIB, and LIMIT_RELEASE_CHILDREN with the per-node services, which the reader
 * of a manifest cannot count. Call it before any work for each replica. `fault` may be NULL. Cost:
 * O(entries). */
bool check_release_size(const struct state *state, const Brood__ApplyManifest *command,
                        struct fault *fault);

#endif
