/* permissions.h — decides whether a command's caller may do everything that the command would
 * do. Faults are as in store/access.h. Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_PERMISSIONS_H
#define BROOD_RAFT_FSM_COMMANDS_PERMISSIONS_H

#include "raft_fsm/store/state.h"

/* Who may send a kind of command: the access column of command_table.h. permit_admin and
 * permit_operator require that right for the whole cluster. */
struct permission;
extern const struct permission permit_admin, permit_apply_manifest, permit_child_request,
    permit_create_token, permit_delete_name, permit_delete_supervisor, permit_rollout_request,
    permit_join, permit_node_change, permit_operator, permit_put_blob, permit_put_child,
    permit_put_cluster, permit_put_member, permit_put_name, permit_put_secrets,
    permit_put_supervisor, permit_register_node, permit_report, permit_revoke_token,
    permit_workload_request, permit_key_request, permit_commit_saves, permit_replace_files,
    permit_restore_versions, permit_review_files, permit_inbox_request;

/* May the command's caller do all that it would do to this state? The fault is `unauthorized` if
 * the credentials have been revoked. Checked before a command is proposed, so that a refusal costs
 * no log entry; and again when it is applied, so that nothing can change in between. */
bool access_command(const struct state *state, const Brood__Command *command, struct fault *fault);
/* May the token (NULL: unrestricted) run a command in the context of the child's process? That
 * requires the same rights as replacing the child's spec. */
bool access_exec(const struct state *state, const Brood__Token *token,
                 const struct child_record *child, struct fault *fault);
/* A preview is a dry run of a manifest by a token that has no right to deploy. For a command that
 * writes specs, returns whether it has such a token. Such a command is never applied. */
bool access_is_preview(const struct state *state, const Brood__Command *command);
/* access_command for a dry run. A preview needs `read` wherever applying needs `deploy`, and no
 * users. */
bool access_dry_run(const struct state *state, const Brood__Command *command, struct fault *fault);

#endif
