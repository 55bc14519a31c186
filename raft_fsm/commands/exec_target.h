/* exec_target.h — chooses the child in whose context `brood exec` runs a command. Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_EXEC_TARGET_H
#define BROOD_RAFT_FSM_COMMANDS_EXEC_TARGET_H

#include "raft_fsm/store/state.h"

/* `name` is a child or a service. For a service, the result is a replica, preferably a ready one.
 * A NULL `token` is unrestricted.
 *
 * The result is borrowed from the state, and has a node. The permission holds only for its epoch.
 * If it is still starting, its agent decides whether it has a process. Returns NULL with the fault
 * `invalid`, `not_found`, `forbidden`, or `conflict` if no process can be running. */
const struct child_record *exec_target_find(const struct state *state, const Brood__Token *token,
                                            const char *name, struct fault *fault);
/* The checks of exec_target_find that do not need a process, for the name of one child. A key is
 * woken only after they have passed. */
bool exec_target_check(const struct state *state, const Brood__Token *token, const char *name,
                       struct fault *fault);

#endif
