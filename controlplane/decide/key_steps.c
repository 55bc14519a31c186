#include "controlplane/decide/key_steps.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/sealed_secrets.h"

#define BATCH_BYTES (LIMIT_COMMAND_BYTES / 2) /* of the items of one command */
#define BATCH_RECORDS 2000
#define PATIENCE_MS 60000

static bool holds(const struct key_facts *facts, const char *key)
{
    return g_strv_contains((const char *const *)facts->keys, key);
}

static bool is_held_elsewhere(const struct state *state, uint64_t own_id, const char *key)
{
    EACH_SERVER (server, state)
        if (server->id != own_id && server_has_key(server, key)) return true;
    return false;
}

/* A state that is being replayed may show an earlier rotation, whose key must not become the first
 * again. Such a state does not know the server's later keys. */
static bool knows_own_keys(const struct state *state, const struct key_facts *facts)
{
    const Brood__ServerRecord *self = state_find_server(state, facts->id);
    return self != NULL && server_has_same_keys(self, facts->keys, g_strv_length(facts->keys));
}

/* This happens when a backup is restored with a later key file, or the files are edited by hand. */
static bool uses_superseded_key(const struct state *state, const struct key_facts *facts)
{
    EACH_SERVER (server, state) {
        if (!server_is_member(server)) continue;
        if (server->n_secrets_keys == 0 || g_strcmp0(server->secrets_keys[0], facts->keys[0]) != 0)
            return false;
    }
    for (char *const *key = state_secrets_keys(state); *key != NULL; key++)
        if (g_strcmp0(*key, facts->keys[0]) != 0 && holds(facts, *key)) return true;
    return false;
}

enum key_step key_steps_next(const struct state *state, const struct key_facts *facts)
{
    const Brood__KeyRotation *rotation = state_key_rotation(state);
    if (rotation == NULL || rotation->phase > KEY_PHASE(CONFIRMING))
        return facts->leads && uses_superseded_key(state, facts) ? KEY_STEP_RESEAL : KEY_STEP_NONE;

    bool may_proceed = facts->leads && key_rotation_awaited_server(state) == NULL;
    if (rotation->key == NULL) return may_proceed ? KEY_STEP_CREATE : KEY_STEP_NONE;
    if (!holds(facts, rotation->key)) {
        if (facts->has_offer) return KEY_STEP_STORE;
        /* The leader that created the key may have died before it could pass it on. */
        bool is_lost = !is_held_elsewhere(state, facts->id, rotation->key);
        return facts->leads && is_lost ? KEY_STEP_CREATE : KEY_STEP_NONE;
    }
    if (rotation->phase != KEY_PHASE(DISTRIBUTING) && g_strcmp0(facts->keys[0], rotation->key) != 0)
        return facts->leads || knows_own_keys(state, facts) ? KEY_STEP_PROMOTE : KEY_STEP_NONE;
    if (!may_proceed) return KEY_STEP_NONE;
    return rotation->phase == KEY_PHASE(RESEALING) ? KEY_STEP_RESEAL : KEY_STEP_ADVANCE;
}

char **key_steps_recipients(const struct state *state, uint64_t own_id)
{
    char **addresses = g_new0(char *, state_server_count(state) + 1);
    const char *key = state_is_rotating_keys(state) ? state_key_rotation(state)->key : NULL;
    size_t count = 0;
    for (size_t i = 0; key != NULL && i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (server->id != own_id && server_keys_are_known(server) && !server_has_key(server, key))
            addresses[count++] = g_strdup(server->http);
    }
    return addresses;
}

void key_steps_find_problems(struct problem_list *list, const struct state *state,
                             uint64_t steady_ms)
{
    const Brood__KeyRotation *rotation = state_key_rotation(state);
    /* The CA's rotation has a problem of its own. */
    if (rotation == NULL || rotation->phase > KEY_PHASE(CONFIRMING)) return;
    if (steady_ms <= rotation->requested_ms + PATIENCE_MS) return;
    g_autofree char *awaited = key_rotation_describe(state);
    problem_raise(list, PROBLEM_KEY_ROTATION_DELAYED, NULL,
                  "the rotation of the secrets key is waiting for %s", awaited);
}

/* ------------------------------------------------------------------ resealing */

struct batch {
    const struct secret_keys *keys;
    Brood__ResealSecrets *command;
    GHashTable *seen; /* digests */
    size_t bytes;
};

static void add_secret(const char *name G_GNUC_UNUSED, const Brood__SecretEntry *secret, void *data)
{
    struct batch *batch = data;
    if (batch->bytes >= BATCH_BYTES || batch->command->n_items >= BATCH_RECORDS) return;
    if (g_strcmp0(secret->value->sealed_with, batch->command->key) == 0) return;
    if (!g_hash_table_add(batch->seen, secret_digest(secret))) return;
    message_autofree Brood__SecretEntry *copy = message_copy(&secret->base);
    if (!secret_keys_reseal(batch->keys, copy)) return;
    /* Another thread may have changed the first key. */
    if (g_strcmp0(copy->value->sealed_with, batch->command->key) != 0) return;
    Brood__ResealSecrets__Item *item = message_new(&brood__reseal_secrets__item__descriptor);
    item->digest = secret_digest(secret);
    item->value.len = copy->value->value.len;
    item->value.data = g_memdup2(copy->value->value.data, item->value.len);
    batch->bytes += protobuf_c_message_get_packed_size(&item->base);
    MESSAGE_APPEND(batch->command, items, item);
}

Brood__ResealSecrets *key_steps_reseal(const struct state *state, const struct secret_keys *keys)
{
    Brood__ResealSecrets *command = message_new(&brood__reseal_secrets__descriptor);
    if (keys == NULL) return command;
    g_auto(GStrv) ids = secret_keys_ids(keys);
    command->key = g_strdup(ids[0]);
    g_autoptr(GHashTable) seen = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    struct batch batch = {keys, command, seen, .bytes = 0};
    state_each_secret(state, add_secret, &batch);
    return command;
}
