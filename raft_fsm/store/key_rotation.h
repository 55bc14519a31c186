/* key_rotation.h — the progress of replacing the secrets key, and optionally the CA after it. The
 * key itself never enters the state. Pure. See docs/design/security.md#removing-a-machine. */
#ifndef BROOD_RAFT_FSM_STORE_KEY_ROTATION_H
#define BROOD_RAFT_FSM_STORE_KEY_ROTATION_H

#include "lib/model/fault.h"
#include "raft_fsm/store/state.h"

#define KEY_PHASE(name) BROOD__KEY_ROTATION__PHASE__##name

/* The latest rotation, or NULL if there has been none. Borrowed until the state changes. */
const Brood__KeyRotation *state_key_rotation(const struct state *state);
/* Whether a rotation has been requested and is not complete. */
bool state_is_rotating_keys(const struct state *state);
/* Fails with `conflict` if a server has reported that it could not store a new key. */
bool state_check_key_files(const struct state *state, struct fault *fault);
/* The first server that keeps the rotation in its present phase, or NULL. Borrowed. */
const Brood__ServerRecord *key_rotation_awaited_server(const struct state *state);
/* What the rotation waits for, such as "server 2 to store the new key", for g_free. NULL if none is
 * in progress. */
char *key_rotation_describe(const struct state *state);

/* ---- Inside raft_fsm/. */

/* Begins a rotation; one that is in progress starts again with another key. With `with_authority`,
 * the CA is replaced too, if the cluster has one. Does nothing in a cluster without a CA that fails
 * state_check_key_files, because its operator manages the keys. */
void state_request_key_rotation(struct state *state, bool with_authority);

#endif
