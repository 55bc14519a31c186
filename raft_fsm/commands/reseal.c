/* reseal.c — replaces the stored form of secrets. Their plain values stay the same, so no child is
 * restarted. */
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/secret_store.h"

bool check_reseal_secrets(const struct state *state, const Brood__ResealSecrets *command,
                          struct apply_result *result)
{
    if (command->key == NULL && command->n_items > 0)
        return fault_set(&result->fault, FAULT_INVALID, "/key",
                         "the request has encrypted secrets, but does not name their key");
    /* In this phase every server has stored the key, even if it does not seal with it yet. */
    const Brood__KeyRotation *rotation = state->key_rotation;
    if (rotation != NULL && rotation->phase == KEY_PHASE(RESEALING) &&
        g_strcmp0(rotation->key, command->key) == 0)
        return true;
    const Brood__ServerRecord *unknown = state_server_with_unknown_keys(state, 0);
    if (unknown != NULL) {
        return fault_set(&result->fault, FAULT_UNAVAILABLE, "",
                         "%s has not reported its secrets keys yet",
                         state_server_label(state, unknown->id).text);
    }
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        const char *first = server->n_secrets_keys > 0 ? server->secrets_keys[0] : NULL;
        if (!server_keys_are_known(server) || g_strcmp0(first, command->key) == 0) continue;
        g_autofree char *keys = server_describe_keys(server);
        fault_set(&result->fault, FAULT_CONFLICT, "",
                  "the leader encrypts secrets with %s, but %s has %s",
                  command->key != NULL ? command->key : "no key",
                  state_server_label(state, server->id).text, keys);
        return fault_advise(&result->fault, ADVICE_USE_SAME_KEY, NULL, NULL);
    }
    return true;
}

/* `items` maps digests to the command's items. False if it does not replace this secret. */
static bool replace_value(GHashTable *items, const char *key, Brood__SecretEntry *entry)
{
    g_autofree char *digest = secret_digest(entry);
    const Brood__ResealSecrets__Item *item = g_hash_table_lookup(items, digest);
    if (item == NULL) return false;
    secret_set_value(entry->value, g_memdup2(item->value.data, item->value.len), item->value.len);
    string_set(&entry->value->sealed_with, key);
    return true;
}

static void reseal_all(struct state *state, const Brood__ResealSecrets *command)
{
    g_autoptr(GHashTable) items = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < command->n_items; i++)
        g_hash_table_insert(items, command->items[i]->digest, command->items[i]);

    if (state->authority != NULL && replace_value(items, command->key, state->authority->key))
        state->authority->version++;
    Brood__SecretEntry *of_store[OBJECT_SECRETS_MAX];
    size_t count = object_settings_secrets(state->object_store, of_store);
    for (size_t i = 0; i < count; i++)
        if (replace_value(items, command->key, of_store[i])) state->object_store->version++;
    g_autoptr(GPtrArray) records = g_ptr_array_new();
    EACH_TREE_VALUE (Brood__SecretRecord, record, state->secrets)
        if (g_strcmp0(record->value->sealed_with, command->key) != 0)
            g_ptr_array_add(records, record);
    EACH_POINTER (const Brood__SecretRecord, record, records) {
        message_autofree Brood__SecretRecord *next = message_copy(&record->base);
        Brood__SecretEntry entry = {.key = next->name, .value = next->value};
        if (replace_value(items, command->key, &entry)) secret_set_put(state->secrets, next);
    }
}

static void record_key(const char *name, const Brood__SecretEntry *secret, void *state)
{
    (void)name;
    state_record_secrets_key(state, secret->value->sealed_with);
}

void apply_reseal_secrets(struct state *state, const Brood__ResealSecrets *command,
                          struct apply_result *result)
{
    if (!check_reseal_secrets(state, command, result)) return;
    if (command->n_items > 0) {
        reseal_all(state, command);
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "resealed", "secrets", -1, -1, NULL);
        result->changed = true;
    }
    g_strfreev(state->secrets_keys);
    state->secrets_keys = g_new0(char *, 1);
    state_each_secret(state, record_key, state);
    state->cluster_index = state->index;
}
