/* access.h — what a token may read and change in the state. A NULL token means an unrestricted
 * caller. Faults have the code `forbidden` and name the missing right; `fault` may be NULL.
 * Pure. */
#ifndef BROOD_RAFT_FSM_STORE_ACCESS_H
#define BROOD_RAFT_FSM_STORE_ACCESS_H

#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/tokens.h"
#include "raft_fsm/store/workloads.h"

bool access_child(const Brood__Token *token, Brood__Rule__Right right,
                  const struct child_record *child, struct fault *fault);
bool access_service(const Brood__Token *token, Brood__Rule__Right right,
                    const struct workload *service, struct fault *fault);
/* Checks a service, child or registered name. An unknown name is allowed: names are not secret. */
bool access_name(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                 const char *name, struct fault *fault);
/* The right that waking a key of the service needs. A visit has no parameters, and obeys
 * `auto_create`. */
Brood__Rule__Right access_right_to_wake(const struct state *state, const char *service,
                                        bool is_visit);
bool access_supervisor(const Brood__Token *token, Brood__Rule__Right right, const char *application,
                       struct fault *fault);
/* Checks the group itself, or else each member; and each replica of the service with that name. */
bool access_group(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                  const char *group, struct fault *fault);
/* Checks each service and child that the rollout changes. An unknown rollout is allowed. */
bool access_rollout(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                    uint64_t number, struct fault *fault);
/* Checks one of them. */
bool access_change(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                   const struct change *change, struct fault *fault);
/* Checks a registered name, which need not exist. */
bool access_registered(const Brood__Token *token, Brood__Rule__Right right, const char *name,
                       struct fault *fault);
/* Checks a child's own call to a child or service against its `may_call`. Fails with `not_found` if
 * there is no such callee. */
bool access_callee(const struct state *state, const struct child_record *caller, const char *name,
                   bool is_service, struct fault *fault);
/* What a token's rules are matched against; it borrows from the arguments. It includes the groups
 * that `member` has joined, unless that is NULL. */
struct subject access_subject(const char *name, const struct spec *spec,
                              const struct child_record *member);
bool access_event(const struct state *state, const Brood__Token *token, const struct event *event);

#endif
