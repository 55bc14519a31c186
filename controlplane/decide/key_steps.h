/* key_steps.h — decides what a server does next to replace the secrets key. Pure.
 * See docs/design/security.md#removing-a-machine. */
#ifndef BROOD_CONTROLPLANE_DECIDE_KEY_STEPS_H
#define BROOD_CONTROLPLANE_DECIDE_KEY_STEPS_H

#include "controlplane/decide/problem_list.h"
#include "lib/model/auth/secret_sealing.h"
#include "raft_fsm/store/state.h"

enum key_step {
    KEY_STEP_NONE,
    KEY_STEP_STORE,   /* append the offered key to the key file */
    KEY_STEP_PROMOTE, /* make the rotation's key the first in the file */
    /* Only for the leader: */
    KEY_STEP_CREATE,  /* propose a new key */
    KEY_STEP_RESEAL,  /* propose key_steps_reseal; when that is empty, end the phase RESEALING */
    KEY_STEP_ADVANCE, /* propose the next phase */
};

/* What a server knows besides the state. */
struct key_facts {
    uint64_t id;
    bool leads;
    char **keys;    /* the ids in its key file; at least one */
    bool has_offer; /* it has the rotation's key in memory */
};

/* Cost: O(servers · keys). */
enum key_step key_steps_next(const struct state *state, const struct key_facts *facts);
/* The HTTP addresses of the other servers that need the rotation's key, for g_strfreev. */
char **key_steps_recipients(const struct state *state, uint64_t own_id);
/* A command of bounded size that seals stored secrets with the first of `keys` (may be NULL), for
 * message_free. It has no items if all that can be opened are done. Cost: O(secrets). */
Brood__ResealSecrets *key_steps_reseal(const struct state *state, const struct secret_keys *keys);
/* Reports a rotation that takes too long. */
void key_steps_find_problems(struct problem_list *list, const struct state *state,
                             uint64_t steady_ms);

#endif
