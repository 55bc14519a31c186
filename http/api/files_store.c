#include "http/api/files_store.h"
#include "controlplane/object_secrets.h"
#include "controlplane/objects/object_store.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "http/handling/transfer.h"
#include "lib/base/message.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/sealed_secrets.h"
#include <string.h>

#define PROPOSALS_MAX 10

Brood__FilesStore *files_store_describe(const struct state *state)
{
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    const Brood__Bucket *bucket = settings != NULL ? settings->bucket : NULL;
    Brood__FilesStore shown = BROOD__FILES_STORE__INIT;
    MESSAGE_SET(&shown, migrating,
                settings != NULL && object_settings_phase(settings) != STORE_SETTLED);
    if (bucket != NULL) {
        shown.url = bucket->url;
        shown.region = bucket->region;
        shown.access_key_id = bucket->access_key_id;
    }
    return message_copy(&shown.base);
}

struct selection_attempt {
    struct transfer transfer;
    struct object_store *store;
    Brood__Bucket *bucket; /* NULL: the disks */
    bool abandons;
    Brood__PutCluster *put;
    write_done done;
    unsigned proposals; /* so far */
};

static void attempt_clear(void *data)
{
    struct selection_attempt *attempt = data;
    message_free(attempt->bucket);
    message_free(attempt->put);
}

/* Sets put->object_store from the present state. */
static bool prepare_settings(struct request *request, struct fault *fault)
{
    struct selection_attempt *attempt = request->data;
    g_clear_pointer(&attempt->put->object_store, message_free);
    const Brood__ObjectStoreSettings *current = state_object_settings(request_read_lock(request));
    if (current != NULL)
        attempt->put->object_store =
            object_settings_select(current, attempt->bucket, attempt->abandons, fault);
    else
        fault_set(fault, FAULT_UNAVAILABLE, "", "the store of saved files has not been set up yet");
    request_read_unlock(request);
    return attempt->put->object_store != NULL;
}

static void test_bucket(void *data)
{
    struct selection_attempt *attempt = data;
    g_autoptr(GError) error = NULL;
    if (attempt->bucket == NULL) return;
    if (!object_store_test_bucket(attempt->store, attempt->bucket, &error))
        fault_set(&attempt->transfer.fault, FAULT_CONFLICT, "/files_store", "%s", error->message);
}

/* The leader changes the settings too, as it moves and collects objects. If such a change commits
 * first, the selection is derived again, because the client has set no condition. */
static void propose_settings(struct request *request)
{
    struct selection_attempt *attempt = request->data;
    struct fault fault;
    if (!prepare_settings(request, &fault)) {
        response_fault(request, &fault);
        return;
    }
    attempt->proposals++;
    request->write.derive_again = attempt->proposals < PROPOSALS_MAX ? propose_settings : NULL;
    request_write(request, COMMAND(PUT_CLUSTER, .put_cluster = attempt->put), attempt->done);
}

/* Without a key the secret stays plain, and may then enter the log only if no server has one. */
static bool check_sealing(struct request *request, struct fault *fault)
{
    const struct http_options *options = &request->thread->server->options;
    if (options->secret_keys != NULL) return true;
    const struct state *state = request_read_lock(request);
    bool may_have_key =
        state_server_with_usual_keys(state) != NULL || state_secrets_keys(state)[0] != NULL;
    bool is_reported = request_check_keys_reported(state, options->server_id, fault);
    request_read_unlock(request);
    if (!may_have_key) return is_reported;
    return fault_set(fault, FAULT_CONFLICT, "/files_store/secret_access_key",
                     "cannot encrypt the secret: the leader has no secrets key, but another server "
                     "may have one");
}

static bool read_bucket(struct request *request, const Brood__FilesStore *wanted,
                        Brood__Bucket **result, struct fault *fault)
{
    const char *secret = wanted->secret_access_key;
    if (strlen(wanted->region) > LIMIT_TEXT_BYTES)
        return fault_set(fault, FAULT_INVALID, "/files_store/region", "the region is too long");
    if (wanted->url[0] == '\0') {
        bool has_credentials = secret != NULL || wanted->access_key_id != NULL;
        if (!has_credentials && wanted->url != brood__files_store__url__default_value) return true;
        if (!has_credentials)
            return fault_set(fault, FAULT_INVALID, "/files_store",
                             "'url' is required; an empty string selects the servers' disks");
        const char *field =
            secret != NULL ? "/files_store/secret_access_key" : "/files_store/access_key_id";
        return fault_set(fault, FAULT_INVALID, field, "credentials require a 'url'");
    }
    Brood__Bucket *bucket = *result = message_new(&brood__bucket__descriptor);
    size_t size = strlen(wanted->url);
    bucket->url = g_strndup(wanted->url, size - (wanted->url[size - 1] == '/'));
    bucket->region = g_strdup(wanted->region);
    bucket->access_key_id = g_strdup(wanted->access_key_id != NULL ? wanted->access_key_id : "");
    if (!bucket_settings_check(bucket, fault)) return false;
    if (secret == NULL || secret[0] == '\0')
        return fault_set(fault, FAULT_INVALID, "/files_store/secret_access_key",
                         "a bucket requires 'secret_access_key'");
    bucket->secret_access_key =
        object_secret_for_bucket(secret, request->thread->server->options.secret_keys);
    return check_sealing(request, fault);
}

void files_store_select(struct request *request, const Brood__FilesStore *wanted,
                        const Brood__PutCluster *put, write_done done)
{
    struct fault fault;
    struct selection_attempt *attempt =
        transfer_begin(request, OBJECT_RECEIVE, sizeof *attempt, &fault);
    bool is_valid = attempt != NULL;
    if (is_valid) {
        attempt->transfer.clear = attempt_clear;
        attempt->store = request->thread->server->objects;
        attempt->put = message_copy(&put->base);
        attempt->done = done;
        attempt->abandons = wanted->abandon_data;
        is_valid = read_bucket(request, wanted, &attempt->bucket, &fault);
    }
    if (is_valid) is_valid = prepare_settings(request, &fault);
    if (is_valid) transfer_try(request, test_bucket, propose_settings);
    else response_fault(request, &fault);
}
