/* secret_rights.h — which secrets of an application a token may name in a spec, and which it may
 * change. A token may cover only some workloads of an application, or only some of their users, so
 * its rights to a secret follow from the workloads that use the secret. See docs/guides/tokens.md.
 * Pure; the state's lock guards it. */
#ifndef BROOD_RAFT_FSM_COMMANDS_SECRET_RIGHTS_H
#define BROOD_RAFT_FSM_COMMANDS_SECRET_RIGHTS_H

#include "lib/model/schema/api.pb-c.h"
#include "raft_fsm/store/secret_store.h"

/* Whether the token could replace this spec of the workload, and so make it reveal its secrets. */
typedef bool (*spec_control)(const struct state *state, const Brood__Token *token,
                             const char *workload, const struct spec *spec);

/* The checks for one command. Each application is examined at most once, so the state must not
 * change between them. The arguments are borrowed. */
struct secret_rights *secret_rights_new(const struct state *state, const Brood__Token *token,
                                        spec_control controls);
void secret_rights_free(struct secret_rights *rights);

/* The following functions assume that the token may deploy some workload of the application. They
 * fail with `forbidden`, and their results never depend on a value. `fault` may be NULL. */

/* Checks that the token may set or delete the secret `name`. */
bool secret_rights_check_change(struct secret_rights *rights, struct secret_scope scope,
                                const char *name, struct fault *fault);
/* Checks that the token may give the secrets of `spec` to `workload`, and may set the values that
 * `spec` contains. The other fields of `spec` are ignored. */
bool secret_rights_check_spec(struct secret_rights *rights, const char *application,
                              const char *workload, const Brood__ChildSpec *spec,
                              struct fault *fault);

#endif
