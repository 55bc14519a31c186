/* access.h — what a token may read and change in the state. A NULL token means an unrestricted
 * caller. Faults have the code `forbidden` and name the missing right; `fault` may be NULL.
 * Pure. */
#ifndef BROOD_RAFT_FSM_ACCESS_H
#define BROOD_RAFT_FSM_ACCESS_H

#include "raft_fsm/services/services.h"
#include "raft_fsm/tokens.h"

bool access_child(const Brood__Token *token, Brood__Rule__Right right,
                  const struct child_record *child, struct fault *fault);
bool access_service(const Brood__Token *token, Brood__Rule__Right right,
                    const struct service_record *service, struct fault *fault);
/* Checks a service, child or registered name. An unknown name is allowed: names are not secret. */
bool access_name(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                 const char *name, struct fault *fault);
bool access_supervisor(const Brood__Token *token, Brood__Rule__Right right, const char *supervisor,
                       struct fault *fault);
/* Checks the group itself, or else each member; and each replica of the service with that name. */
bool access_group(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                  const char *group, struct fault *fault);
/* Checks each service and child that the deployment changes. An unknown deployment is allowed. */
bool access_deployment(const struct state *state, const Brood__Token *token,
                       Brood__Rule__Right right, uint64_t number, struct fault *fault);
bool access_event(const struct state *state, const Brood__Token *token, const struct event *event);

/* May the command's caller do all that it would do to this state? The fault is `unauthorized` if
 * the credentials have been revoked. Checked before a command is proposed, so that a refusal costs
 * no log entry; and again when it is applied, so that nothing can change in between. */
bool access_command(const struct state *state, const Brood__Command *command, struct fault *fault);
/* A preview is a dry run of a manifest by a token that has no right to deploy. For a command that
 * writes specs, returns whether it has such a token. Such a command is never applied. */
bool access_is_preview(const struct state *state, const Brood__Command *command);
/* access_command for a dry run. A preview needs `read` wherever applying needs `deploy`, and no
 * users. */
bool access_dry_run(const struct state *state, const Brood__Command *command, struct fault *fault);

#endif
