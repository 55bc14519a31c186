/* command_table.h — everything that depends on the kind of a replicated command, from one table.
 * Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_COMMAND_TABLE_H
#define BROOD_RAFT_FSM_COMMANDS_COMMAND_TABLE_H

#include "raft_fsm/commands/result.h"
#include "raft_fsm/store/state.h"

/* Runs the command's handler. Only for state_apply, which has checked the caller's permission and
 * merged the secrets. */
void command_apply(struct state *state, const Brood__Command *command, struct apply_result *result);
/* Whether a server accepts such a command even when its disk is nearly full. */
bool command_may_use_disk_reserve(Brood__Command__KindCase kind);
/* Who may send the command. Static, and never NULL. */
const struct permission *command_permission(const Brood__Command *command);
/* The `*count` specs in the command, which may contain secrets. Borrowed from the command. */
Brood__ChildSpec **command_specs(const Brood__Command *command, size_t *count);
/* A dry run: the result that state_apply would give at the current revision, assuming that
 * access_command allows the command. */
void state_try(const struct state *state, const Brood__Command *command,
               struct apply_result *result);

#endif
