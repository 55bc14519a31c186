/* handlers.h — the handlers of command_table.h, and what else the files of commands/ share.
 *
 * check_X validates a command against the state and changes nothing. apply_X calls it, then makes
 * the change. A parameter named `next` is an edited copy of a record, which the caller stores
 * afterwards. */
#ifndef BROOD_RAFT_FSM_COMMANDS_HANDLERS_H
#define BROOD_RAFT_FSM_COMMANDS_HANDLERS_H

#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/commands/result.h"
#include "raft_fsm/store/services.h"
#include "raft_fsm/store/state_internal.h"

/* Declares the handlers of each row, which take their member of Command: check_put_child and
 * apply_put_child take a Brood__PutChild. A command without a dry run defines no check. */
#define COMMAND_TYPE(member) __typeof__(*((Brood__Command *)NULL)->member)
#define DECLARE_HANDLERS(KIND, member, apply, dry_run, disk, access, secrets)                      \
    bool check_##member(const struct state *state, const COMMAND_TYPE(member) * command,           \
                        struct apply_result * result);                                             \
    void apply(struct state *state, const COMMAND_TYPE(member) * command,                          \
               struct apply_result * result);
COMMANDS(DECLARE_HANDLERS)

/* ---- services.c */
/* The active deployment that the request rolls back or speeds up, or NULL if it does neither. */
const struct deployment *service_request_reverses(const struct state *state,
                                                  const Brood__ServiceRequest *command);

/* ---- same_node_as.c */
/* Refuses a target that is a service, a cycle, and a chain of more than LIMIT_FOLLOW_CHAIN links,
 * as they would be once all the specs are written. A target need not exist. */
bool check_targets(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                   const char *field, struct fault *fault);

/* ---- era.c: see era.h */
/* Raises the revision if an agent has seen a later one than the recovery estimated. */
void era_raise_revision(struct state *state, const Brood__AgentRegistration *registration);
/* Updates the strays of a registering node. At its first registration in this era, also adopts its
 * processes, or keeps them as strays. */
void era_adopt_processes(struct state *state, const char *node,
                         const Brood__AgentRegistration *registration, bool is_first);
/* Handles a node's first registration in this era: releases the children that are assigned to the
 * node but do not run there. */
void era_reconcile_children(struct state *state, const char *node,
                            const Brood__AgentRegistration *registration, bool rebooted);
/* Records the processes that the node must kill before their children may start anywhere. */
void era_record_kills(struct state *state, const char *node,
                      const Brood__AgentRegistration *registration,
                      const Brood__AgentRegistered *response);
/* Applies `confirm_nodes` and `stop_stray`. */
void era_apply_requests(struct state *state, const Brood__PutCluster *command);

/* ---- join.c */
/* For a node that registers with a certificate from the cluster's CA: binds its name to the
 * caller's key. The first node has never joined, and a restored state lacks the later joins. */
void node_adopt_key(struct state *state, const char *name);
/* For a node that is being removed: refuses its certificates, if a key is bound to its name. */
void node_release_key(struct state *state, const char *name);
/* Refuses the node's certificates and its key. The node can no longer renew its lease, so it
 * becomes lost in the usual, safe way. */
void node_revoke_credentials(struct state *state, const char *name);

/* ---- tokens.c */
/* The longest lifetime with which the cluster's CA, which must exist, has issued certificates. */
uint64_t certificates_longest_ms(const struct state *state);
/* Removes the tokens, and the credentials of former nodes, that expired at least retention_ms ago.
 */
void tokens_remove_expired(struct state *state);
/* Called when 'brood init' secures the cluster. Lets a server import init's admin token, even if
 * somebody created an admin token while the server was open. */
void tokens_allow_import(struct state *state);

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

/* secrets.c. If the command writes specs that have or had secrets, sets `*merged` to a copy with
 * the specs as they are to be stored, for message_free. All other code sees only that copy.
 * Refuses a plain value once the cluster has a key. For a preview (access_is_preview), it uses
 * secrets_merge_blindly. */
bool command_merge_secrets(const struct state *state, const Brood__Command *command,
                           Brood__Command **merged, struct fault *fault);
/* Records the keys that have sealed the secrets of a command that was applied. */
void command_note_secrets_keys(struct state *state, const Brood__Command *command);

/* ---- lease_settings.c */

/* The part of PutCluster that concerns leases and retention. */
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
/* Reverses an active deployment at that pace (or NULL). With `returns_already`, it just
 * continues. */
void deployment_roll_back(struct state *state, struct deployment *deployment,
                          const Brood__Pace *pace, bool returns_already);
/* Called after a recovery, because the rollouts in the older copy may have been rolled back
 * since. */
void deployments_pause_all(struct state *state);
/* Marks this token's active deployments to be advanced after the command, which pauses them. */
void deployments_note_revocation(struct state *state, const char *token);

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
