/* object_settings.h — the replicated settings of the object store, and the rules that keep
 * collection and commits apart. Pure; the state's lock guards it.
 *
 * An object's id has the index at which its upload began, and no object from before `since_index`
 * is committed. Such an object is therefore garbage as soon as any state shows no reference to it,
 * however old that state is. The leader raises `since_index` from time to time, and so does a
 * change of the store, which would otherwise miss the uploads in progress. */
#ifndef BROOD_RAFT_FSM_STORE_OBJECT_SETTINGS_H
#define BROOD_RAFT_FSM_STORE_OBJECT_SETTINGS_H

#include "lib/model/saved_files.h"
#include "raft_fsm/store/state.h"

/* Sealing authenticates these names. No variable can have them, so the values cannot be passed off
 * as a child's secrets. */
#define OBJECT_KEY_NAME "=objects"
#define BUCKET_SECRET_NAME "=bucket"

#define BUCKET_OBJECT_BYTES_MAX (UINT64_C(5) << 30) /* S3's limit for one PUT */

enum store_phase {
    STORE_SETTLED,
    STORE_COPYING,  /* objects may be only in the previous store */
    STORE_EMPTYING, /* all are on the disks, and are being deleted from the previous bucket */
};
enum store_phase object_settings_phase(const Brood__ObjectStoreSettings *settings);
/* Whether the servers' disks may have the only copies of objects. That includes a move between two
 * buckets, because a backup that was made during it is restored to the disks. */
bool object_settings_use_disks(const Brood__ObjectStoreSettings *settings);

#define OBJECT_SECRETS_MAX 3
/* Borrows the object key and then the buckets' secrets, and returns their number. Accepts NULL. */
size_t object_settings_secrets(const Brood__ObjectStoreSettings *settings,
                               Brood__SecretEntry *secrets[OBJECT_SECRETS_MAX]);

/* Checks the syntax of the URL, the region and the key's id. Fields are named as in ClusterPatch.
 */
bool bucket_settings_check(const Brood__Bucket *bucket, struct fault *fault);
/* Checks what must hold in any state, such as a restored one. */
bool object_settings_check(const Brood__ObjectStoreSettings *settings, struct fault *fault);
/* The settings that follow `current` if `bucket` (NULL: the disks) is selected, for message_free.
 * While objects are being copied, only the two stores concerned can be selected. `abandons`: the
 * bucket that is being left is no longer read or emptied. NULL with a fault. */
Brood__ObjectStoreSettings *object_settings_select(const Brood__ObjectStoreSettings *current,
                                                   const Brood__Bucket *bucket, bool abandons,
                                                   struct fault *fault);

/* NULL until the first leader has stored them. Borrowed. */
const Brood__ObjectStoreSettings *state_object_settings(const struct state *state);
/* Whether a new object with this id may still be committed. */
bool state_accepts_object(const struct state *state, uint64_t object_id);
/* The same with a retryable fault, for the commands that add objects. */
bool state_check_new_object(const struct state *state, uint64_t object_id, struct fault *fault);
/* Whether the object, if it is missing, was given up with a bucket. */
bool state_has_abandoned_object(const struct state *state, uint64_t object_id);
/* Whether the state lists every version that is wanted. After a recovery it does not, until the
 * versions that are newer than the backup have been adopted. Nothing is deleted before then. */
bool state_knows_all_versions(const struct state *state);
/* Whether objects in a bucket may be deleted. A rehearsal of a recovery shares the bucket with the
 * real cluster, so it never may. */
bool state_owns_bucket(const struct state *state);

/* ---- For commands. `next` may be NULL, which changes nothing. */

bool state_check_object_settings(const struct state *state, const Brood__ObjectStoreSettings *next,
                                 struct fault *fault);
void state_put_object_settings(struct state *state, const Brood__ObjectStoreSettings *next);
/* A bucket may have lost objects since the backup, so they are copied there again. */
void object_settings_begin_era(struct state *state);

#endif
