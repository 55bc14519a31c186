/* secrets.c — POST /v1/secrets/reseal: the leader seals every stored secret with its first key. */
#include "lib/model/auth/secrets.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/services.h"

#define BATCH_BYTES (LIMIT_COMMAND_BYTES / 2) /* of the items of one command */
#define BATCH_RECORDS 2000
#define NAMES_SHOWN 10

/* ------------------------------------------------------------------ the response */

/* Both are sets of strings that they own. */
struct key_use {
    GTree *digests, *names;
};

static void key_use_free(void *data)
{
    struct key_use *use = data;
    g_tree_unref(use->digests);
    g_tree_unref(use->names);
    g_free(use);
}

/* `uses` maps the id of a key, or "" for plain secrets, to its key_use. */
static void count_secret(const char *name, const Brood__SecretEntry *secret, void *uses)
{
    const char *key = secret->value->sealed_with != NULL ? secret->value->sealed_with : "";
    struct key_use *use = g_tree_lookup(uses, key);
    if (use == NULL) {
        use = g_new(struct key_use, 1);
        use->digests = g_tree_new_full(compare_keys, NULL, g_free, NULL);
        use->names = g_tree_new_full(compare_keys, NULL, g_free, NULL);
        g_tree_insert(uses, g_strdup(key), use);
    }
    g_tree_insert(use->digests, secret_digest(secret), NULL);
    g_tree_insert(use->names, g_strdup(name), NULL);
}

static Brood__SecretsKeyUse *describe_use(const char *key, const struct key_use *use)
{
    Brood__SecretsKeyUse *shown = message_new(&brood__secrets_key_use__descriptor);
    if (key[0] != '\0') shown->key = g_strdup(key);
    shown->secrets = (uint32_t)g_tree_nnodes(use->digests);
    shown->name_count = (uint32_t)g_tree_nnodes(use->names);
    EACH_TREE_KEY (const char, name, use->names)
        if (shown->n_names < NAMES_SHOWN) MESSAGE_APPEND(shown, names, g_strdup(name));
    return shown;
}

/* Describes the state as it is now, so that `complete` does not rest on what was proposed. */
static void reseal_done(struct request *request, struct apply_result *result)
{
    (void)result;
    g_autoptr(GTree) uses = g_tree_new_full(compare_keys, NULL, g_free, key_use_free);
    state_each_secret(request_read_lock(request), count_secret, uses);
    request_read_unlock(request);

    g_auto(GStrv) keys = secret_keys_ids(request->thread->server->options.secret_keys);
    message_autofree Brood__ResealResponse *response =
        message_new(&brood__reseal_response__descriptor);
    response->key = g_strdup(keys[0]);
    response->complete = true;
    EACH_TREE_KEY (const char, key, uses) {
        MESSAGE_APPEND(response, uses, describe_use(key, g_tree_lookup(uses, key)));
        if (g_strcmp0(key, keys[0]) != 0) response->complete = false;
    }
    response_message(request, MHD_HTTP_OK, &response->base);
}

/* ------------------------------------------------------------------ the command */

struct batch {
    const struct secret_keys *keys;
    const char *key;  /* the id of the one that seals */
    GHashTable *seen; /* digests */
    GPtrArray *items; /* Brood__ResealSecrets__Item */
    size_t bytes;
    const struct state *state;
    const char *workload; /* that was counted last */
    size_t records;       /* that the command replaces, unless workloads share a plain secret */
};

/* Whether another secret of that workload fits into the command. */
static bool has_room(const struct batch *batch, const char *name)
{
    if (batch->bytes >= BATCH_BYTES) return false;
    return batch->records < BATCH_RECORDS || g_strcmp0(name, batch->workload) == 0;
}

static void count_workload(struct batch *batch, const char *name)
{
    if (g_strcmp0(name, batch->workload) == 0) return;
    batch->workload = name;
    batch->records++;
    const struct service_record *service = state_service(batch->state, name);
    if (service != NULL) batch->records += state_service_counts(batch->state, service).replicas;
}

static void add_secret(const char *name, const Brood__SecretEntry *secret, void *data)
{
    struct batch *batch = data;
    if (!has_room(batch, name) || g_strcmp0(secret->value->sealed_with, batch->key) == 0 ||
        !g_hash_table_add(batch->seen, secret_digest(secret)))
        return;
    message_autofree Brood__SecretEntry *copy = message_copy(&secret->base);
    if (!secret_keys_reseal(batch->keys, copy)) return; /* the response lists it */
    count_workload(batch, name);
    Brood__ResealSecrets__Item *item = message_new(&brood__reseal_secrets__item__descriptor);
    item->digest = secret_digest(secret);
    item->value.len = copy->value->value.len;
    item->value.data = g_memdup2(copy->value->value.data, item->value.len);
    batch->bytes += protobuf_c_message_get_packed_size(&item->base);
    g_ptr_array_add(batch->items, item);
}

void secrets_reseal(struct request *request)
{
    if (!request_check_empty(request)) return;
    const struct secret_keys *keys = request->thread->server->options.secret_keys;
    g_auto(GStrv) ids = secret_keys_ids(keys);
    g_autoptr(GHashTable) seen = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(GPtrArray) items = g_ptr_array_new_with_free_func(message_free);
    if (keys != NULL) {
        struct batch batch = {keys, ids[0], seen, items, .state = request_read_lock(request)};
        state_each_secret(batch.state, add_secret, &batch);
        request_read_unlock(request);
    }
    Brood__ResealSecrets reseal = BROOD__RESEAL_SECRETS__INIT;
    reseal.key = ids[0];
    MESSAGE_BORROW_ARRAY(&reseal, items, items);
    /* A repetition is harmless, but has other items: it would count as a misuse of the idempotency
     * key. */
    request->idempotency_key = NULL;
    request_write(request, COMMAND(RESEAL_SECRETS, .reseal_secrets = &reseal), reseal_done);
}
