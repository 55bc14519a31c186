/* object_store_internal.h — what the files of the object store share. */
#ifndef BROOD_OBJECTS_OBJECT_STORE_INTERNAL_H
#define BROOD_OBJECTS_OBJECT_STORE_INTERNAL_H

#include "controlplane/objects/bucket.h"
#include "controlplane/objects/object_pins.h"
#include "controlplane/objects/object_store.h"
#include "controlplane/objects/object_troubles.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/object_settings.h"
#include <stdatomic.h>

#define OBJECT_PATH "/v1/objects"
#define STORE_SERVERS_MAX (2 * LIMIT_SERVERS) /* including servers that are being replaced */

struct object_store {
    struct object_store_options options; /* without data_dir */
    struct controlplane *plane;
    struct object_disk *disk;
    struct object_http *http;
    struct object_pins *pins;
    struct object_troubles *troubles;
    struct object_upkeep *upkeep;
    struct object_merges *merges;
    struct job_pool *pushes;
    atomic_bool closed;
    atomic_bool suspects_bucket;   /* a request to it has failed since its last test */
    atomic_bool has_uploaded;      /* since since_index was last raised */
    atomic_bool has_orphans;       /* an upload was stored, but not committed */
    atomic_bool is_short;          /* of space, so old versions give way */
    _Atomic uint64_t lacking_ms;   /* since when this server's disk lacks objects; or 0 */
    _Atomic uint64_t unread_index; /* as in the settings, which get it with the next since_index */
    _Atomic uint64_t complete_index; /* see object_store_is_complete; 0: none */
    _Atomic uint64_t disk_erased_index, bucket_erased_index; /* see object_store_erased_index */

    GMutex mutex; /* protects the members below; never held across I/O */
    uint64_t last_id;
    GQueue uploads;       /* the open struct object_upload, by id */
    GHashTable *turns;    /* a child's name → its latest open save or replacement; borrowed */
    GHashTable *sought;   /* the names, as text, between store_begin_search and its end */
    GHashTable *replaced; /* the names of the children whose files are being replaced; borrowed */
    GCond turn_ended;
    GArray *stragglers; /* a server's id for each push that has outlasted its upload */
    char *bucket_error; /* of this server's last test; or NULL */
};

struct store_server {
    uint64_t id;
    char *http;
    bool counts; /* towards a majority */
    struct server_label label;
};

/* A copy of all that the state says about the store, at one index. */
struct store_view {
    uint64_t index;
    struct server_status status;
    Brood__ObjectStoreSettings *settings;
    enum store_phase phase;
    bool uses_disks, is_reviewed, knows_all_versions, owns_bucket;
    char *key;                        /* plain */
    struct bucket *bucket, *previous; /* as in the settings */
    /* The other servers, the leader first. */
    struct store_server peers[STORE_SERVERS_MAX];
    size_t peer_count;
    bool self_counts;
    struct server_label self_label;
    size_t majority;
};
/* Does not block. NULL if the state has no settings yet, or their secrets cannot be opened. */
struct store_view *store_view_new(struct object_store *store, GError **error);
void store_view_free(struct store_view *view);
typedef struct store_view store_view_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(store_view_scope, store_view_free)

/* Waits until a quorum has confirmed that the state is current. Returns false if it does not, or if
 * the settings are then no longer those of `view`. */
bool store_confirm_view(struct object_store *store, const struct store_view *view, GError **error);
/* Waits until the command has been applied, or has failed. With NULL, it passes a barrier instead.
 */
bool store_apply(struct object_store *store, Brood__Command *command);
/* Proposes the view's settings as changed by the caller, without waiting. */
void store_propose_settings(struct object_store *store, Brood__ObjectStoreSettings next);
/* Whether a version refers to the object. Takes the state's lock. */
bool store_is_referenced(struct object_store *store, const struct object_name *name);

/* object_upload.c: the id of the oldest open upload, or 0. The caller holds the store's mutex. */
uint64_t store_oldest_upload(const struct object_store *store);

/* object_read.c: object_store_read with a given view, and without a report to `troubles`. */
struct object *store_fetch(struct object_store *store, const struct store_view *view,
                           const struct object_name *name, GError **error);
/* Keeps several threads from fetching the same object. Returns false if another has begun, or if
 * `count_max` searches are in progress. */
bool store_begin_search(struct object_store *store, const struct object_name *name,
                        guint count_max);
void store_end_search(struct object_store *store, const struct object_name *name);
/* Records in `troubles` the result of an attempt to read or copy the object. If a child's newest
 * version is lost with it, this also waits until the leader has recorded that in the state. */
void store_record_attempt(struct object_store *store, const struct store_view *view,
                          const struct object_name *name, const GError *error);
/* That report by itself, for an object that can be read but not used. */
void store_report_loss(struct object_store *store, const struct store_view *view,
                       struct object_name name);
/* Downloads a bundle, and checks its index. NULL with an error. */
struct object_file *store_get_bundle(struct object_store *store, const struct store_view *view,
                                     const struct bucket *bucket, uint64_t id, GError **error);
/* Looks for an object that need not belong to a version. Without `wants_content`, only its header
 * is fetched and verified. Returns NULL without an error if no place has a good copy. */
struct object *store_find(struct object_store *store, const struct store_view *view,
                          const struct object_name *name, bool wants_content, GError **error);
/* Whether the view's bucket has a good copy of the object. Without `wants_content`, only its header
 * is verified. Sets the error if that is unknown. */
bool store_bucket_has(struct object_store *store, const struct store_view *view,
                      const struct object_name *name, bool wants_content, GError **error);

#endif
