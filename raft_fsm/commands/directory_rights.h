/* directory_rights.h — which directories a token without the right to deploy as root may declare
 * (docs/design/security.md#users-and-directories). Pure.
 *
 * An agent gives an ordinary directory to the child's user, even /var/lib/dpkg. Such a token may
 * therefore keep those that a workload has, but may add only confined ones. */
#ifndef BROOD_RAFT_FSM_COMMANDS_DIRECTORY_RIGHTS_H
#define BROOD_RAFT_FSM_COMMANDS_DIRECTORY_RIGHTS_H

#include "raft_fsm/store/state.h"

/* Completes a requested spec before it is proposed. A directory that does not set `confined`
 * inherits it from the workload, so that a manifest means the same whoever applies it next. A new
 * one is confined if `token` requires that. NULL stands for a token with all rights. */
void directories_confine(const struct state *state, const Brood__Token *token,
                         Brood__ChildSpec *spec);

/* The first directory of `spec` that requires the right to deploy as root, or NULL. Borrowed. The
 * caller must also check that the token may replace the workload's present and pending specs. */
const Brood__Directory *directories_find_privileged(const struct state *state,
                                                    const Brood__ChildSpec *spec);

#endif
