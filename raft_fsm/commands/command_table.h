/* command_table.h — everything that depends on the kind of a replicated command, from one table.
 * Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_COMMAND_TABLE_H
#define BROOD_RAFT_FSM_COMMANDS_COMMAND_TABLE_H

#include "raft_fsm/commands/result.h"
#include "raft_fsm/store/state.h"

/* One row for each member of Command.kind. After the member's name come five columns:
 *
 * apply    Validates the command, and changes the state.
 * dry run  Validates it without changing anything.
 * disk     NEEDS_SPACE commands are refused when the disk is nearly full. USES_RESERVE is for those
 *          that keep children and registered names alive, stop a rollout, free space or are
 *          needed to replace a server.
 * access   Who may send it; see permissions.h. The leader's own commands have no caller.
 * secrets  Finds the specs in it, whose secrets are sealed before it enters the log. */
#define COMMANDS(ROW)                                                                              \
    ROW(PUT_SUPERVISOR, put_supervisor, apply_put_supervisor, check_put_supervisor, NEEDS_SPACE,   \
        permit_put_supervisor, no_specs)                                                           \
    ROW(DELETE_SUPERVISOR, delete_supervisor, apply_delete_supervisor, check_delete_supervisor,    \
        USES_RESERVE, permit_delete_supervisor, no_specs)                                          \
    ROW(PUT_CHILD, put_child, apply_put_child, check_put_child, NEEDS_SPACE, permit_put_child,     \
        child_spec)                                                                                \
    ROW(CHILD_REQUEST, child_request, apply_child_request, check_child_request, NEEDS_SPACE,       \
        permit_child_request, no_specs)                                                            \
    ROW(APPLY_MANIFEST, apply_manifest, apply_apply_manifest, check_apply_manifest, NEEDS_SPACE,   \
        permit_apply_manifest, manifest_specs)                                                     \
    ROW(ROLLOUT_REQUEST, rollout_request, apply_rollout_request, check_rollout_request,            \
        USES_RESERVE, permit_rollout_request, no_specs)                                            \
    ROW(ROLLOUT_TIMEOUT, rollout_timeout, apply_rollout_timeout, no_dry_run, USES_RESERVE,         \
        permit_admin, no_specs)                                                                    \
    ROW(WORKLOAD_REQUEST, workload_request, apply_workload_request, check_workload_request,        \
        NEEDS_SPACE, permit_workload_request, service_spec)                                        \
    ROW(KEY_REQUEST, key_request, apply_key_request, check_key_request, NEEDS_SPACE,               \
        permit_key_request, no_specs)                                                              \
    ROW(INBOX_REQUEST, inbox_request, apply_inbox_request, check_inbox_request, NEEDS_SPACE,       \
        permit_inbox_request, no_specs)                                                            \
    ROW(REGISTER_NODE, register_node, apply_register_node, check_register_node, USES_RESERVE,      \
        permit_register_node, no_specs)                                                            \
    ROW(NODE_CHANGE, node_change, apply_node_change, check_node_change, USES_RESERVE,              \
        permit_node_change, no_specs)                                                              \
    ROW(ASSIGN, assign, apply_assign, no_dry_run, USES_RESERVE, permit_admin, no_specs)            \
    ROW(REPORT, report, apply_report, check_report, USES_RESERVE, permit_report, no_specs)         \
    ROW(FORGET, forget, apply_forget, no_dry_run, USES_RESERVE, permit_admin, no_specs)            \
    ROW(ADVANCE_KEYS, advance_keys, apply_advance_keys, no_dry_run, USES_RESERVE, permit_admin,    \
        no_specs)                                                                                  \
    ROW(ADVANCE_SCHEDULES, advance_schedules, apply_advance_schedules, no_dry_run, USES_RESERVE,   \
        permit_admin, no_specs)                                                                    \
    ROW(PUT_CLUSTER, put_cluster, apply_put_cluster, check_put_cluster, USES_RESERVE,              \
        permit_put_cluster, no_specs)                                                              \
    ROW(CREATE_TOKEN, create_token, apply_create_token, check_create_token, USES_RESERVE,          \
        permit_create_token, no_specs)                                                             \
    ROW(REVOKE_TOKEN, revoke_token, apply_revoke_token, check_revoke_token, USES_RESERVE,          \
        permit_revoke_token, no_specs)                                                             \
    ROW(JOIN, join, apply_join, check_join, USES_RESERVE, permit_join, no_specs)                   \
    ROW(ADD_SERVER, add_server, apply_add_server, check_add_server, USES_RESERVE, permit_admin,    \
        no_specs)                                                                                  \
    ROW(REMOVE_SERVER, remove_server, apply_remove_server, check_remove_server, USES_RESERVE,      \
        permit_admin, no_specs)                                                                    \
    ROW(REMOVE_MACHINE, remove_machine, apply_remove_machine, check_remove_machine, USES_RESERVE,  \
        permit_admin, no_specs)                                                                    \
    ROW(PUT_SERVER_REPORT, put_server_report, apply_put_server_report, check_put_server_report,    \
        USES_RESERVE, permit_admin, no_specs)                                                      \
    ROW(PUT_MEMBER, put_member, apply_put_member, check_put_member, NEEDS_SPACE,                   \
        permit_put_member, no_specs)                                                               \
    ROW(PUT_BLOB, put_blob, apply_put_blob, check_put_blob, NEEDS_SPACE, permit_put_blob,          \
        no_specs)                                                                                  \
    ROW(DELETE_BLOB, delete_blob, apply_delete_blob, check_delete_blob, USES_RESERVE,              \
        permit_admin, no_specs)                                                                    \
    ROW(DROP_VERSIONS, drop_versions, apply_drop_versions, no_dry_run, USES_RESERVE, permit_admin, \
        no_specs)                                                                                  \
    ROW(FORGET_DATA, forget_data, apply_forget_data, check_forget_data, USES_RESERVE,              \
        permit_admin, no_specs)                                                                    \
    ROW(COMMIT_SAVES, commit_saves, apply_commit_saves, no_dry_run, NEEDS_SPACE,                   \
        permit_commit_saves, no_specs)                                                             \
    ROW(MERGE_LINKS, merge_links, apply_merge_links, no_dry_run, USES_RESERVE, permit_admin,       \
        no_specs)                                                                                  \
    ROW(RESTORE_VERSIONS, restore_versions, apply_restore_versions, check_restore_versions,        \
        NEEDS_SPACE, permit_restore_versions, no_specs)                                            \
    ROW(REPLACE_FILES, replace_files, apply_replace_files, check_replace_files, NEEDS_SPACE,       \
        permit_replace_files, no_specs)                                                            \
    ROW(REVIEW_FILES, review_files, apply_review_files, no_dry_run, USES_RESERVE,                  \
        permit_review_files, no_specs)                                                             \
    ROW(PUT_NAME, put_name, apply_put_name, check_put_name, USES_RESERVE, permit_put_name,         \
        no_specs)                                                                                  \
    ROW(DELETE_NAME, delete_name, apply_delete_name, check_delete_name, USES_RESERVE,              \
        permit_delete_name, no_specs)                                                              \
    ROW(EXPIRE_NAMES, expire_names, apply_expire_names, no_dry_run, USES_RESERVE, permit_admin,    \
        no_specs)                                                                                  \
    ROW(REBALANCE, rebalance, apply_rebalance, always_valid, NEEDS_SPACE, permit_operator,         \
        no_specs)                                                                                  \
    ROW(PUT_SECRETS, put_secrets, apply_put_secrets, check_put_secrets, NEEDS_SPACE,               \
        permit_put_secrets, secrets_spec)                                                          \
    ROW(RESEAL_SECRETS, reseal_secrets, apply_reseal_secrets, check_reseal_secrets, NEEDS_SPACE,   \
        permit_admin, no_specs)                                                                    \
    ROW(ROTATE_KEYS, rotate_keys, apply_rotate_keys, check_rotate_keys, NEEDS_SPACE, permit_admin, \
        no_specs)                                                                                  \
    ROW(ADVANCE_KEY_ROTATION, advance_key_rotation, apply_advance_key_rotation, no_dry_run,        \
        NEEDS_SPACE, permit_admin, no_specs)                                                       \
    ROW(PUT_AUTHORITY, put_authority, apply_put_authority, check_put_authority, USES_RESERVE,      \
        permit_admin, no_specs)                                                                    \
    ROW(BEGIN_ERA, begin_era, apply_begin_era, no_dry_run, USES_RESERVE, permit_admin, no_specs)   \
    ROW(SETTLE_ERA, settle_era, apply_settle_era, no_dry_run, USES_RESERVE, permit_admin, no_specs)

/* Runs the command's handler. Only for state_apply, which has checked the caller's permission and
 * merged the secrets. */
void command_apply(struct state *state, const Brood__Command *command, struct apply_result *result);
/* After each command: takes the steps of the machines' removals that have become possible. Returns
 * whether it removed a node. Cost: O(former servers and machines that are being removed). */
bool machines_advance(struct state *state);
/* Whether a server accepts the command even when its disk is nearly full. */
bool command_may_use_disk_reserve(const Brood__Command *command);
/* Who may send the command. Static, and never NULL. */
const struct permission *command_permission(const Brood__Command *command);
/* The `*count` specs in the command, which may contain secrets. Borrowed from the command. */
Brood__ChildSpec **command_specs(const Brood__Command *command, size_t *count);
/* A dry run: the result that state_apply would give at the current index, assuming that
 * access_command allows the command. */
void state_try(const struct state *state, const Brood__Command *command,
               struct apply_result *result);

#endif
