/* sealed_secrets.h — which keys the stored secrets need, and which keys the servers have. The state
 * knows keys only by their ids. Pure. See docs/guides/secrets.md. */
#ifndef BROOD_RAFT_FSM_STORE_SEALED_SECRETS_H
#define BROOD_RAFT_FSM_STORE_SEALED_SECRETS_H

#include "lib/model/fault.h"
#include "raft_fsm/store/state.h"

/* The ids of the keys that stored secrets may need: those that were in use after the last re-seal,
 * and those that have sealed a secret since. NULL-terminated; borrowed until the state changes. */
char *const *state_secrets_keys(const struct state *state);

/* The cluster's CA, with its sealed key. NULL if the cluster does not issue its certificates.
 * Borrowed until the state changes. */
const Brood__Authority *state_authority(const struct state *state);

/* Visits every secret that the state holds: the CA's key, and those of the object store and the
 * applications. `name` says whose it is; both arguments are valid only during the call. */
typedef void (*secret_visitor)(const char *name, const Brood__SecretEntry *secret, void *data);
void state_each_secret(const struct state *state, secret_visitor visit, void *data);

/* Whether the server has joined, is not leaving, and has reported its keys. */
bool server_keys_are_known(const Brood__ServerRecord *server);
/* Accepts a NULL `server`, which has no key. */
bool server_has_key(const Brood__ServerRecord *server, const char *key);
/* Whether it has exactly these keys, in this order. */
bool server_has_same_keys(const Brood__ServerRecord *server, char *const *keys, size_t count);
/* "the secrets keys 1f0c93ab, 77e01c2d" or "no secrets key". For g_free. */
char *server_describe_keys(const Brood__ServerRecord *server);
/* The first key of state_secrets_keys that the server lacks, or NULL. Borrowed. */
const char *state_key_missing_on(const struct state *state, const Brood__ServerRecord *server);
/* The server with which the others are compared: of those that have keys, the first whose keys are
 * the most common. NULL if no server is known to have a key. Borrowed. */
const Brood__ServerRecord *state_server_with_usual_keys(const struct state *state);
/* A server other than `own_id` that has joined but has not reported its keys yet, or NULL. */
const Brood__ServerRecord *state_server_with_unknown_keys(const struct state *state,
                                                          uint64_t own_id);

/* Fails with `conflict` if a command's specs have a plain secret although a server has reported a
 * key, or a stored secret is sealed. The leader must call this before it proposes the command,
 * because a command that is refused when it is applied has already been written to the log. */
bool state_check_sealed(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                        struct fault *fault);

#endif
