/* rotate_keys.c — begins a rotation of the secrets key, and takes it from phase to phase. */
#include "lib/model/advice.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/sealed_secrets.h"

bool check_rotate_keys(const struct state *state, const Brood__RotateKeys *command,
                       struct apply_result *result)
{
    if (command->with_authority && state->authority == NULL) {
        fault_set(&result->fault, FAULT_CONFLICT, "", "this cluster has no CA of its own");
        return fault_advise(&result->fault, ADVICE_CA_NEEDS_INIT, NULL, NULL);
    }
    if (!state_check_key_files(state, &result->fault)) return false;
    if (state_server_with_usual_keys(state) != NULL) return true;
    return fault_set(&result->fault, FAULT_UNAVAILABLE, "",
                     "the servers have not reported their secrets keys yet");
}

void apply_rotate_keys(struct state *state, const Brood__RotateKeys *command,
                       struct apply_result *result)
{
    if (!check_rotate_keys(state, command, result)) return;
    if (!state_is_rotating_keys(state)) {
        state_request_key_rotation(state, command->with_authority);
        result->changed = true;
    } else if (command->with_authority && !state->key_rotation->with_authority) {
        state->key_rotation->with_authority = true;
        result->changed = true;
    }
}

static bool may_advance(const struct state *state, const Brood__AdvanceKeyRotation *command)
{
    if (!state_is_rotating_keys(state) || state->key_rotation->index != command->index)
        return false;
    if (command->key != NULL) return command->digest != NULL;
    return state->key_rotation->key != NULL && key_rotation_awaited_server(state) == NULL;
}

void apply_advance_key_rotation(struct state *state, const Brood__AdvanceKeyRotation *command,
                                struct apply_result *result)
{
    if (!may_advance(state, command)) {
        fault_set(&result->fault, FAULT_CONFLICT, "",
                  "the key rotation changed while this step was being prepared");
        return;
    }
    Brood__KeyRotation *rotation = state->key_rotation;
    if (command->key != NULL) {
        string_set(&rotation->key, command->key);
        string_set(&rotation->digest, command->digest);
        rotation->phase = KEY_PHASE(DISTRIBUTING);
    } else if (rotation->phase == KEY_PHASE(DISTRIBUTING)) {
        rotation->phase = KEY_PHASE(RESEALING);
    } else if (rotation->phase == KEY_PHASE(RESEALING)) {
        rotation->phase = KEY_PHASE(CONFIRMING);
    } else if (rotation->phase == KEY_PHASE(CONFIRMING) && rotation->with_authority &&
               state->authority != NULL) {
        /* Any CA up to now may be in the log, sealed with the previous key. */
        string_set(&rotation->exposed_authority, state->authority->fingerprint);
        rotation->phase = KEY_PHASE(REPLACING_CA);
    } else {
        rotation->phase = KEY_PHASE(COMPLETE);
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "keys", -1, -1, "rotated");
    }
    rotation->index = state->index;
    state->cluster_index = state->index;
    result->changed = true;
}
