#include "raft_fsm/store/key_rotation.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/state_internal.h"

const Brood__KeyRotation *state_key_rotation(const struct state *state)
{
    return state->key_rotation;
}

bool state_is_rotating_keys(const struct state *state)
{
    return state->key_rotation != NULL && state->key_rotation->phase != KEY_PHASE(COMPLETE);
}

/* Why the server cannot store a key, or NULL. */
static const char *find_obstacle(const Brood__ServerRecord *server)
{
    if (!server_keys_are_known(server)) return NULL;
    if (server->n_secrets_keys == 0) return "it has no key file";
    return server->key_file_error;
}

bool state_check_key_files(const struct state *state, struct fault *fault)
{
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        const char *obstacle = find_obstacle(server);
        if (obstacle == NULL) continue;
        fault_set(fault, FAULT_CONFLICT, "", "%s cannot store a new secrets key: %s",
                  state_server_label(state, server->id).text, obstacle);
        if (server->n_secrets_keys == 0) fault_advise(fault, ADVICE_USE_KEY_FILE, NULL, NULL);
        return false;
    }
    return true;
}

static bool is_awaited(const Brood__KeyRotation *rotation, const Brood__ServerRecord *server)
{
    /* A server that is being removed must not learn the new key. */
    if (server->leaving) return true;
    if (rotation->phase == KEY_PHASE(REQUESTED)) return find_obstacle(server) != NULL;
    if (rotation->key == NULL || !server_has_key(server, rotation->key)) return true;
    return rotation->phase == KEY_PHASE(CONFIRMING) &&
           g_strcmp0(server->secrets_keys[0], rotation->key) != 0;
}

const Brood__ServerRecord *key_rotation_awaited_server(const struct state *state)
{
    const Brood__KeyRotation *rotation = state->key_rotation;
    if (rotation == NULL || rotation->phase == KEY_PHASE(RESEALING) ||
        rotation->phase > KEY_PHASE(CONFIRMING))
        return NULL;
    EACH_POINTER (const Brood__ServerRecord, server, state->servers)
        if (is_awaited(rotation, server)) return server;
    return NULL;
}

char *key_rotation_describe(const struct state *state)
{
    if (!state_is_rotating_keys(state)) return NULL;
    if (state->key_rotation->phase == KEY_PHASE(REPLACING_CA))
        return g_strdup("all machines to obtain certificates from a new CA");
    const Brood__ServerRecord *server = key_rotation_awaited_server(state);
    if (server == NULL) return g_strdup("the leader to seal the secrets with a new key");
    GString *text = g_string_new(NULL);
    g_string_printf(text, "%s to %s", state_server_label(state, server->id).text,
                    server->leaving ? "be removed" : "store the new key");
    const char *obstacle = find_obstacle(server);
    if (obstacle != NULL) g_string_append_printf(text, " (%s)", obstacle);
    return g_string_free(text, FALSE);
}

void state_request_key_rotation(struct state *state, bool with_authority)
{
    bool is_restart = state_is_rotating_keys(state);
    bool is_possible = state_server_with_usual_keys(state) != NULL &&
                       state_check_key_files(state, &(struct fault){0});
    if (state->authority == NULL && !is_restart && !is_possible) return;
    if (is_restart && state->key_rotation->with_authority) with_authority = true;

    message_free(state->key_rotation);
    state->key_rotation = message_new(&brood__key_rotation__descriptor);
    state->key_rotation->phase = KEY_PHASE(REQUESTED);
    state->key_rotation->index = state->index;
    state->key_rotation->requested_ms = state->steady_ms;
    state->key_rotation->with_authority = with_authority && state->authority != NULL;
    state->cluster_index = state->index;
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "keys", -1, -1, "rotating");
}
