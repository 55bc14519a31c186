#include "raft_fsm/store/dynamic_users.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/spec/isolation.h"
#include "raft_fsm/store/state_internal.h"

/* Keys have the first part of the range. Its size divides 2^32, so their numbers may overflow. */
#define KEY_UIDS (1u << 27)
#define WORKLOAD_UIDS (DYNAMIC_UID_COUNT - KEY_UIDS)
#define ERA_GAP (1u << 21)

uint32_t dynamic_users_number_key(struct state *state)
{
    state->last_key_number += 1;
    return state->last_key_number;
}

void dynamic_users_begin_era(struct state *state)
{
    /* The gap varies, because the same backup may be restored twice. */
    g_autofree char *index = g_strdup_printf("%" G_GUINT64_FORMAT, state->era.index);
    state->last_key_number += ERA_GAP + (uint32_t)(hash_pair("era", index) % ERA_GAP);
}

const char *state_uid_key(const struct state *state)
{
    return state->uid_key;
}

/* Without the secret, anyone could compute a name that gets the uid of another workload. */
static uint32_t keyed_hash(const char *uid_key, const char *text)
{
    const char *key = uid_key != NULL ? uid_key : "";
    g_autofree char *digest =
        g_compute_hmac_for_string(G_CHECKSUM_SHA256, (const guchar *)key, strlen(key), text, -1);
    return (uint32_t)hash_pair("", digest);
}

Brood__DynamicUser *child_dynamic_user(const struct child_record *child,
                                       const Brood__ChildSpec *spec, const char *uid_key)
{
    Brood__DynamicUser *user = message_new(&brood__dynamic_user__descriptor);
    uint32_t offset;
    bool has_own_user = spec_has_own_user(spec);
    if (child->is_worker) MESSAGE_SET(user, key_number, child->rare->key_number);
    if (child->is_worker && spec_is_isolated(spec)) {
        user->owner = g_strdup_printf("%s@%" G_GUINT64_FORMAT, child->name, child->create_index);
        /* Clusters begin at different uids, since they may share a machine or a file server. */
        offset = (keyed_hash(uid_key, "") + user->key_number) % KEY_UIDS;
    } else {
        const char *workload = spec->user_of ?: child_workload_name(child);
        user->owner = g_strjoin("/", spec->application, has_own_user ? workload : "", NULL);
        offset = KEY_UIDS + keyed_hash(uid_key, user->owner) % WORKLOAD_UIDS;
    }
    MESSAGE_SET(user, uid, DYNAMIC_UID_FIRST + offset);
    return user;
}
