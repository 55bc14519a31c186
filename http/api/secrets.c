/* secrets.c — the secrets key: sealing all stored secrets with it, and replacing it. */
#include "lib/model/auth/secrets.h"
#include "controlplane/decide/key_steps.h"
#include "controlplane/key_file.h"
#include "http/api/authority.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/auth/secret_sealing.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/sealed_secrets.h"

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

struct tally {
    GTree *uses; /* the id of a key, or "" for plain secrets → its key_use */
    bool has_key;
};

static void count_secret(const char *name, const Brood__SecretEntry *secret, void *data)
{
    const struct tally *tally = data;
    GTree *uses = tally->uses;
    /* Every cluster has an object key, which alone is no reason to demand a secrets key. */
    if (!tally->has_key && secret_is_plain(secret->value) &&
        g_str_equal(secret->key, OBJECT_KEY_NAME))
        return;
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
    struct tally tally = {uses, request->thread->server->options.secret_keys != NULL};
    state_each_secret(request_read_lock(request), count_secret, &tally);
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

void secrets_reseal(struct request *request)
{
    if (!request_check_empty(request)) return;
    const struct secret_keys *keys = request->thread->server->options.secret_keys;
    message_autofree Brood__ResealSecrets *reseal =
        key_steps_reseal(request_read_lock(request), keys);
    request_read_unlock(request);
    /* A repetition is harmless, but has other items: it would count as a misuse of the idempotency
     * key. */
    request->write.idempotency_key = NULL;
    request_write(request, COMMAND(RESEAL_SECRETS, .reseal_secrets = reseal), reseal_done);
}

/* ------------------------------------------------------------------ rotation */

void secrets_rotate_key(struct request *request)
{
    bool with_authority = false;
    if (!request_check_empty(request)) return;
    if (!request_flag(request, "ca", &with_authority)) return;
    if (!authority_check_stored(request)) return;
    Brood__RotateKeys rotate = BROOD__ROTATE_KEYS__INIT;
    rotate.with_authority = with_authority;
    request_write(request, COMMAND(ROTATE_KEYS, .rotate_keys = &rotate), response_accepted);
}

void secrets_receive_key(struct request *request)
{
    struct key_file *file = request->thread->server->options.key_file;
    message_autofree Brood__SecretsKeyDelivery *body =
        request_decode(request, &brood__secrets_key_delivery__descriptor);
    if (body == NULL) return;
    if (body->key == NULL) {
        response_problem(request, FAULT_INVALID, "/key", "'key' is required");
        return;
    }
    g_autofree char *digest = key_file_digest(body->key);
    const Brood__KeyRotation *rotation = state_key_rotation(request_read_lock(request));
    bool is_expected = rotation != NULL && g_strcmp0(rotation->digest, digest) == 0;
    request_read_unlock(request);
    if (file == NULL || !is_expected) {
        response_problem(request, FAULT_CONFLICT, "/key", "this server does not expect this key");
        return;
    }
    key_file_offer(file, body->key);
    response_empty(request, MHD_HTTP_ACCEPTED);
}
