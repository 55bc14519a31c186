#include "raft_fsm/store/sealed_secrets.h"
#include "lib/base/compare.h"
#include "lib/model/advice.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

char *const *state_secrets_keys(const struct state *state)
{
    return state->secrets_keys;
}

const Brood__Authority *state_authority(const struct state *state)
{
    return state->authority;
}

void state_record_secrets_key(struct state *state, const char *key)
{
    if (key == NULL || g_strv_contains((const char *const *)state->secrets_keys, key)) return;
    size_t count = g_strv_length(state->secrets_keys);
    state->secrets_keys = g_renew(char *, state->secrets_keys, count + 2);
    state->secrets_keys[count] = g_strdup(key);
    state->secrets_keys[count + 1] = NULL;
}

/* ------------------------------------------------------------------ secrets */

void state_each_secret(const struct state *state, secret_visitor visit, void *data)
{
    if (state->authority != NULL) visit("the cluster's CA", state->authority->key, data);
    Brood__SecretEntry *of_store[OBJECT_SECRETS_MAX];
    size_t count = object_settings_secrets(state->object_store, of_store);
    for (size_t i = 0; i < count; i++)
        visit("saved files", of_store[i], data);
    EACH_TREE_VALUE (const Brood__SecretRecord, record, state->secrets) {
        Brood__SecretEntry entry = BROOD__SECRET_ENTRY__INIT;
        entry.key = record->name;
        entry.value = record->value;
        visit(secret_scope_name(secret_record_scope(record)), &entry, data);
    }
}

/* ------------------------------------------------------------------ servers */

bool server_keys_are_known(const Brood__ServerRecord *server)
{
    return server_is_member(server) && server->version != NULL; /* both come in one report */
}

bool server_has_key(const Brood__ServerRecord *server, const char *key)
{
    return server != NULL && strings_contain(server->secrets_keys, server->n_secrets_keys, key);
}

bool server_has_same_keys(const Brood__ServerRecord *server, char *const *keys, size_t count)
{
    if (server->n_secrets_keys != count) return false;
    for (size_t i = 0; i < count; i++)
        if (strcmp(server->secrets_keys[i], keys[i]) != 0) return false;
    return true;
}

char *server_describe_keys(const Brood__ServerRecord *server)
{
    if (server->n_secrets_keys == 0) return g_strdup("no secrets key");
    GString *text =
        g_string_new(server->n_secrets_keys > 1 ? "the secrets keys" : "the secrets key");
    for (size_t i = 0; i < server->n_secrets_keys; i++)
        g_string_append_printf(text, "%s %s", i > 0 ? "," : "", server->secrets_keys[i]);
    return g_string_free(text, FALSE);
}

const char *state_key_missing_on(const struct state *state, const Brood__ServerRecord *server)
{
    for (char *const *key = state->secrets_keys; *key != NULL; key++)
        if (!server_has_key(server, *key)) return *key;
    return NULL;
}

static size_t count_servers_like(const struct state *state, const Brood__ServerRecord *server)
{
    size_t count = 0;
    EACH_POINTER (const Brood__ServerRecord, other, state->servers)
        count += server_keys_are_known(other) &&
                 server_has_same_keys(other, server->secrets_keys, server->n_secrets_keys);
    return count;
}

const Brood__ServerRecord *state_server_with_usual_keys(const struct state *state)
{
    const Brood__ServerRecord *usual = NULL;
    size_t most = 0;
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        if (!server_keys_are_known(server) || server->n_secrets_keys == 0) continue;
        size_t count = count_servers_like(state, server);
        if (count <= most) continue;
        usual = server;
        most = count;
    }
    return usual;
}

const Brood__ServerRecord *state_server_with_unknown_keys(const struct state *state,
                                                          uint64_t own_id)
{
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        if (server->id != own_id && server_is_member(server) && !server_keys_are_known(server))
            return server;
    }
    return NULL;
}

bool state_check_sealed(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                        struct fault *fault)
{
    if (!secrets_any_plain(specs, count)) return true;
    const Brood__ServerRecord *usual = state_server_with_usual_keys(state);
    const char *key = usual != NULL ? usual->secrets_keys[0] : state_secrets_keys(state)[0];
    if (key == NULL) return true;
    g_autoptr(GString) keyless = g_string_new(NULL);
    EACH_POINTER (const Brood__ServerRecord, server, state->servers) {
        if (server->n_secrets_keys == 0 && !server->awaited)
            g_string_append_printf(keyless, "%s%s", keyless->len > 0 ? ", " : "",
                                   state_server_label(state, server->id).text);
    }
    fault_set(fault, FAULT_CONFLICT, "",
              "cannot encrypt the secret, because the leader has no secrets key");
    return fault_advise(fault, ADVICE_USE_CLUSTER_KEY,
                        keyless->len > 0 ? keyless->str : "the leader", key);
}
