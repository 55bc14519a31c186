#include "raft_fsm/store/object_settings.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

#define ALPHANUMERIC G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS
#define URL_SIZE_MAX 512 /* S3 limits a whole key to 1,024 bytes */

enum store_phase object_settings_phase(const Brood__ObjectStoreSettings *settings)
{
    if (settings->migrating) return STORE_COPYING;
    return settings->previous != NULL ? STORE_EMPTYING : STORE_SETTLED;
}

bool object_settings_use_disks(const Brood__ObjectStoreSettings *settings)
{
    return settings->bucket == NULL || settings->migrating;
}

size_t object_settings_secrets(const Brood__ObjectStoreSettings *settings,
                               Brood__SecretEntry *secrets[OBJECT_SECRETS_MAX])
{
    size_t count = 0;
    if (settings == NULL) return 0;
    secrets[count++] = settings->key;
    if (settings->bucket != NULL) secrets[count++] = settings->bucket->secret_access_key;
    if (settings->previous != NULL) secrets[count++] = settings->previous->secret_access_key;
    return count;
}

/* ------------------------------------------------------------------ validation */

static bool consists_of(const char *text, const char *allowed)
{
    return text[0] != '\0' && text[strspn(text, allowed)] == '\0';
}

/* The path must need no escaping or normalisation, because it is signed as it is. */
static bool is_bucket_url(const char *url)
{
    if (!g_str_has_prefix(url, "http://") && !g_str_has_prefix(url, "https://")) return false;
    g_auto(GStrv) parts = g_strsplit(strstr(url, "//") + 2, "/", 0);
    if (strlen(url) > URL_SIZE_MAX || g_strv_length(parts) < 2) return false;
    for (char **part = parts + 1; *part != NULL; part++)
        if (!consists_of(*part, ALPHANUMERIC "._-") || consists_of(*part, ".")) return false;
    return consists_of(parts[0], ALPHANUMERIC "._-:[]");
}

bool bucket_settings_check(const Brood__Bucket *bucket, struct fault *fault)
{
    /* The URL is not quoted, because an invalid one may contain a password. */
    if (!is_bucket_url(bucket->url))
        return fault_set(fault, FAULT_INVALID, "/files_store/url",
                         "'url' must be http[s]://HOST[:PORT]/BUCKET[/PREFIX] of at most %d bytes, "
                         "with only letters, digits, '.', '_' and '-' in the bucket and prefix",
                         URL_SIZE_MAX);
    if (!consists_of(bucket->region, ALPHANUMERIC "_-"))
        return fault_set(fault, FAULT_INVALID, "/files_store/region",
                         "'region' must consist of letters, digits, '_' and '-'");
    if (!consists_of(bucket->access_key_id, ALPHANUMERIC "._-+=@"))
        return fault_set(fault, FAULT_INVALID, "/files_store/access_key_id",
                         "a bucket requires 'access_key_id', which consists of letters, digits and "
                         "the characters ._-+=@");
    return true;
}

static bool check_secret(const Brood__SecretEntry *entry, const char *name, struct fault *fault)
{
    const Brood__Secret *secret = entry->value;
    if (g_strcmp0(entry->key, name) == 0 && secret != NULL && secret->has_value &&
        secret->value.len > (secret->sealed_with != NULL ? SECRET_TAG_BYTES : 0))
        return true;
    return fault_set(fault, FAULT_INVALID, "/files_store", "the store's settings lack a secret");
}

static bool check_bucket(const Brood__Bucket *bucket, struct fault *fault)
{
    if (bucket == NULL) return true;
    if (!bucket_settings_check(bucket, fault)) return false;
    return check_secret(bucket->secret_access_key, BUCKET_SECRET_NAME, fault);
}

bool object_settings_check(const Brood__ObjectStoreSettings *settings, struct fault *fault)
{
    if (!check_secret(settings->key, OBJECT_KEY_NAME, fault)) return false;
    if (!check_bucket(settings->bucket, fault)) return false;
    return check_bucket(settings->previous, fault);
}

/* ------------------------------------------------------------------ changes */

static bool is_same_store(const Brood__Bucket *a, const Brood__Bucket *b)
{
    if (a == NULL || b == NULL) return a == b;
    return strcmp(a->url, b->url) == 0;
}

static const char *describe_store(const Brood__Bucket *bucket)
{
    return bucket != NULL ? bucket->url : "the servers' disks";
}

Brood__ObjectStoreSettings *object_settings_select(const Brood__ObjectStoreSettings *current,
                                                   const Brood__Bucket *bucket, bool abandons,
                                                   struct fault *fault)
{
    enum store_phase phase = object_settings_phase(current);
    bool stays = is_same_store(bucket, current->bucket);
    bool returns = is_same_store(bucket, current->previous);
    if (!stays && phase == STORE_COPYING && !returns) {
        fault_set(fault, FAULT_CONFLICT, "/files_store",
                  "versions are still being moved from %s to %s; wait for that, or select one of "
                  "these two",
                  describe_store(current->previous), describe_store(current->bucket));
        fault_advise(fault, ADVICE_ABANDON_BUCKET, NULL, NULL);
        return NULL;
    }
    if (!stays && phase == STORE_EMPTYING) {
        fault_set(fault, FAULT_CONFLICT, "/files_store",
                  "the previous bucket %s is still being emptied; wait for that",
                  current->previous->url);
        return NULL;
    }
    Brood__ObjectStoreSettings next = *current;
    next.version += 1;
    next.bucket = (Brood__Bucket *)bucket;
    if (!stays) {
        next.previous = current->bucket;
        MESSAGE_SET(&next, migrating, true);
    }
    /* The move goes on, and finds that the objects which have not been copied are lost. */
    if (abandons && next.previous != NULL) {
        next.previous = NULL;
        if (next.migrating)
            MESSAGE_SET(&next, abandoned_index, UINT64_MAX); /* until it is stored */
    }
    return message_copy(&next.base);
}

bool state_check_object_settings(const struct state *state, const Brood__ObjectStoreSettings *next,
                                 struct fault *fault)
{
    if (next == NULL) return true;
    if (!object_settings_check(next, fault)) return false;
    if (next->version == (state->object_store != NULL ? state->object_store->version + 1 : 1))
        return true;
    fault_set(fault, FAULT_CONFLICT, "/files_store",
              "the store's settings changed while this update was being prepared");
    if (fault != NULL) fault->retryable = true;
    return false;
}

static void add_event(struct state *state, const char *text, const Brood__Bucket *bucket)
{
    g_autofree char *reason = g_strconcat(text, describe_store(bucket), NULL);
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "files_store", -1, -1, reason);
}

void state_put_object_settings(struct state *state, const Brood__ObjectStoreSettings *next)
{
    if (next == NULL) return;
    message_autofree Brood__ObjectStoreSettings *former = state->object_store;
    Brood__ObjectStoreSettings *stored = state->object_store = message_copy(&next->base);
    Brood__SecretEntry *secrets[OBJECT_SECRETS_MAX];
    size_t count = object_settings_secrets(stored, secrets);
    for (size_t i = 0; i < count; i++)
        state_record_secrets_key(state, secrets[i]->value->sealed_with);
    bool moves = former != NULL && !is_same_store(former->bucket, stored->bucket);
    if (former == NULL || moves || !secret_has_same_value(former->key->value, stored->key->value))
        MESSAGE_SET(stored, since_index, state->index);
    else
        MESSAGE_SET(stored, since_index,
                    MAX(former->since_index, MIN(stored->since_index, state->index)));
    if (former != NULL && stored->abandoned_index > state->index) {
        stored->abandoned_index = state->index;
        add_event(state, "abandoning the versions that exist only in ",
                  moves ? former->bucket : former->previous);
    }
    if (moves) MESSAGE_SET(stored, unread_index, state->index);
    if (moves) add_event(state, "saved files are being moved to ", stored->bucket);
    if (moves || former == NULL || !former->migrating || stored->migrating) return;
    add_event(state, "all saved files have been moved to ", stored->bucket);
    if (former->previous != NULL && stored->previous == NULL)
        add_event(state, "the old objects have not been deleted from ", former->previous);
}

void object_settings_begin_era(struct state *state)
{
    Brood__ObjectStoreSettings *settings = state->object_store;
    if (settings == NULL) return;
    settings->version += 1;
    MESSAGE_SET(settings, since_index, state->index);
    if (settings->bucket != NULL) MESSAGE_SET(settings, migrating, true);
}

/* ------------------------------------------------------------------ queries */

const Brood__ObjectStoreSettings *state_object_settings(const struct state *state)
{
    return state->object_store;
}

bool state_accepts_object(const struct state *state, uint64_t object_id)
{
    return state->object_store == NULL ||
           object_id >> OBJECT_INDEX_SHIFT >= state->object_store->since_index;
}

bool state_check_new_object(const struct state *state, uint64_t object_id, struct fault *fault)
{
    if (state_accepts_object(state, object_id)) return true;
    return fault_set(fault, FAULT_UNAVAILABLE, "",
                     "the object store changed during the upload; try again");
}

bool state_has_abandoned_object(const struct state *state, uint64_t object_id)
{
    return state->object_store != NULL &&
           object_id >> OBJECT_INDEX_SHIFT < state->object_store->abandoned_index;
}

bool state_knows_all_versions(const struct state *state)
{
    return !state->era.settling && state_has_adopted_files(state);
}

bool state_owns_bucket(const struct state *state)
{
    return state_knows_all_versions(state) && (state->era.number == 1 || state->era.taken_over);
}
