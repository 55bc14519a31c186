/* access.h — what a token may see of the state, and do to it. A NULL token stands for a caller whom
 * no rules limit. Faults are `forbidden`, say what would have been needed, and may be NULL. Pure.
 */
#ifndef BROOD_RAFT_FSM_ACCESS_H
#define BROOD_RAFT_FSM_ACCESS_H

#include "raft_fsm/services/services.h"
#include "raft_fsm/tokens.h"

bool access_child(const Brood__Token *token, Brood__Rule__Right right,
                  const struct child_record *child, struct fault *fault);
bool access_service(const Brood__Token *token, Brood__Rule__Right right,
                    const struct service_record *service, struct fault *fault);
/* The service, child or registered name. One that does not exist passes: names are no secret. */
bool access_name(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                 const char *name, struct fault *fault);
bool access_supervisor(const Brood__Token *token, Brood__Rule__Right right, const char *supervisor,
                       struct fault *fault);
/* The group itself, or else each of its members; and each replica of the service of that name. */
bool access_group(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                  const char *group, struct fault *fault);
/* Each service and child that it changes. One that does not exist passes. */
bool access_deployment(const struct state *state, const Brood__Token *token,
                       Brood__Rule__Right right, uint64_t number, struct fault *fault);
bool access_event(const struct state *state, const Brood__Token *token, const struct event *event);

/* May the command's caller do all that it would do to this state? The fault is `unauthorized` if
 * the credentials have been revoked. Checked before a command is proposed, so that a refusal costs
 * no log entry; and again when it is applied, so that nothing can change in between. */
bool access_command(const struct state *state, const Brood__Command *command, struct fault *fault);
/* A preview is the dry run of a manifest by a token that may deploy nothing. For a command that
 * writes specs, this says whether its token is such a one; it is then never applied. */
bool access_is_preview(const struct state *state, const Brood__Command *command);
/* access_command for a dry run. A preview needs `read` wherever applying needs `deploy`, and no
 * users. */
bool access_dry_run(const struct state *state, const Brood__Command *command, struct fault *fault);

#endif
