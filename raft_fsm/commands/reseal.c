/* reseal.c — replaces the stored form of secrets. The specs mean the same afterwards, so no
 * generation, modify index or assignment changes, and no agent is notified. */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/deployments_internal.h"
#include "raft_fsm/store/history.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/services_internal.h"

struct reseal {
    struct state *state;
    const char *key;
    GHashTable *items; /* digest → Brood__ResealSecrets__Item */
    /* Old spec → new spec, with a reference to both. Records that have shared a spec go on sharing
     * one. The iteration order is never used. */
    GHashTable *specs;
};

bool check_reseal_secrets(const struct state *state, const Brood__ResealSecrets *command,
                          struct apply_result *result)
{
    if (command->key == NULL && command->n_items > 0)
        return fault_set(&result->fault, FAULT_INVALID, "/key",
                         "the request has encrypted secrets, but does not name their key");
    const Brood__ServerRecord *unknown = state_server_with_unknown_keys(state, 0);
    if (unknown != NULL) {
        return fault_set(&result->fault, FAULT_UNAVAILABLE, "",
                         "server %" G_GUINT64_FORMAT " has not reported its secrets keys yet",
                         unknown->id);
    }
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        const char *first = server->n_secrets_keys > 0 ? server->secrets_keys[0] : NULL;
        if (!server_keys_are_known(server) || g_strcmp0(first, command->key) == 0) continue;
        g_autofree char *keys = server_describe_keys(server);
        return fault_set(
            &result->fault, FAULT_CONFLICT, "",
            "the leader encrypts secrets with %s, but server %" G_GUINT64_FORMAT
            " has %s: restart the servers with the same first key in --secrets-key-file",
            command->key != NULL ? command->key : "no key", server->id, keys);
    }
    return true;
}

/* False if the command does not replace this secret. */
static bool replace_value(const struct reseal *reseal, Brood__SecretEntry *entry)
{
    g_autofree char *digest = secret_digest(entry);
    const Brood__ResealSecrets__Item *item = g_hash_table_lookup(reseal->items, digest);
    if (item == NULL) return false;
    secret_set_value(entry->value, g_memdup2(item->value.data, item->value.len), item->value.len);
    string_set(&entry->value->sealed_with, reseal->key);
    return true;
}

/* False if the command replaces none of its secrets. */
static bool replace_values(const struct reseal *reseal, Brood__ChildSpec *spec)
{
    bool replaced = false;
    for (size_t i = 0; i < spec->n_secrets; i++)
        replaced |= replace_value(reseal, spec->secrets[i]);
    return replaced;
}

/* A spec_mapper that also accepts NULL. */
static struct spec *resealed(struct spec *spec, void *data)
{
    const struct reseal *reseal = data;
    if (spec == NULL || !spec->has_secrets) return spec;
    struct spec *next = g_hash_table_lookup(reseal->specs, spec);
    if (next != NULL) return next;
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    next = replace_values(reseal, message) ? spec_new(message) : spec_ref(spec);
    g_hash_table_insert(reseal->specs, spec_ref(spec), next);
    return next;
}

static void replace_spec(struct reseal *reseal, struct spec **spec)
{
    if (*spec == NULL) return;
    struct spec *next = spec_ref(resealed(*spec, reseal));
    spec_unref(*spec);
    *spec = next;
}

static void replace_history(struct lineage *lineage, struct history *history)
{
    history_unref(lineage->history);
    lineage->history = history_ref(history);
}

static void reseal_child(struct reseal *reseal, const struct child_record *child)
{
    struct generation newest = child_generation(child);
    struct history *history = history_map(&newest, resealed, reseal);
    struct spec *assigned = child_assigned_spec(child);
    if (history != child->lineage.history || resealed(child->spec, reseal) != child->spec ||
        resealed(assigned, reseal) != assigned) {
        struct child_record *next = child_copy(child);
        replace_history(&next->lineage, history);
        replace_spec(reseal, &next->spec);
        if (next->prefetch != NULL) replace_spec(reseal, &next->prefetch->outgoing);
        state_load_child(reseal->state, next);
    }
    history_unref(history);
}

static void reseal_service(struct reseal *reseal, const struct service_record *service)
{
    struct generation newest = service_generation(service);
    struct history *history = history_map(&newest, resealed, reseal);
    struct service_record *next = service_copy(service);
    replace_history(&next->lineage, history);
    replace_spec(reseal, &next->spec);
    next->name = next->spec->service;
    state_load_service(reseal->state, next);
    history_unref(history);
}

static void reseal_deployment(struct reseal *reseal, const struct deployment *stored)
{
    struct deployment *deployment = deployment_edit(reseal->state, stored);
    deployment_detach(reseal->state, deployment);
    for (size_t i = 0; i < deployment->change_count; i++) {
        replace_spec(reseal, &deployment->changes[i].target);
        replace_spec(reseal, &deployment->changes[i].before);
    }
    deployment_attach(reseal->state, deployment);
}

/* The records are collected first, because a walk does not survive a change. Each stays valid until
 * it is replaced itself. */
static void reseal_all(struct state *state, const Brood__ResealSecrets *command)
{
    g_autoptr(GHashTable) items = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) specs =
        g_hash_table_new_full(NULL, NULL, (GDestroyNotify)spec_unref, (GDestroyNotify)spec_unref);
    struct reseal reseal = {state, command->key, items, specs};
    for (size_t i = 0; i < command->n_items; i++)
        g_hash_table_insert(items, command->items[i]->digest, command->items[i]);

    if (state->authority != NULL && replace_value(&reseal, state->authority->key))
        state->authority->version++;
    g_autoptr(GPtrArray) services = g_ptr_array_new();
    EACH_SERVICE (service, state, NULL)
        g_ptr_array_add(services, (void *)service);
    for (guint i = 0; i < services->len; i++)
        reseal_service(&reseal, services->pdata[i]);
    g_autoptr(GPtrArray) children = g_ptr_array_new();
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (child->lineage.history != NULL || child->prefetch != NULL ||
            resealed(child->spec, &reseal) != child->spec)
            g_ptr_array_add(children, (void *)child);
    }
    for (guint i = 0; i < children->len; i++)
        reseal_child(&reseal, children->pdata[i]);
    g_autoptr(GPtrArray) deployments = g_ptr_array_new();
    EACH_DEPLOYMENT (deployment, state, UINT64_MAX)
        g_ptr_array_add(deployments, (void *)deployment);
    for (guint i = 0; i < deployments->len; i++)
        reseal_deployment(&reseal, deployments->pdata[i]);
    deployments_trim(state); /* a sealed value is larger than a plain one */
}

static void note_key(const char *name, const Brood__SecretEntry *secret, void *state)
{
    (void)name;
    state_note_secrets_key(state, secret->value->sealed_with);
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
    state_each_secret(state, note_key, state);
    state->cluster_index = state->revision;
}
