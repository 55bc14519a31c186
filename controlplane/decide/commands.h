/* commands.h — builds the commands that the leader decides to propose. Pure.
 * `commands` is an array of Brood__Command *; its owner frees them with message_free. */
#ifndef BROOD_CONTROLPLANE_DECIDE_COMMANDS_H
#define BROOD_CONTROLPLANE_DECIDE_COMMANDS_H

#include "raft_fsm/store/state.h"

/* Appends a command and returns it. Its message of this kind is allocated, and empty. */
Brood__Command *commands_add(GPtrArray *commands, Brood__Command__KindCase kind);
/* Appends a change that applies only to the node's current session, and returns it. Takes
 * ownership of `reason`, which may be NULL. */
Brood__NodeChange *commands_add_node_change(GPtrArray *commands, const struct node_record *node,
                                            Brood__NodeChange__Kind kind, char *reason);

#endif
