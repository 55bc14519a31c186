/* key_table.h — the key records of one workload, with their indexes and totals. Private to
 * raft_fsm/. Pure. Every operation on one key costs O(log keys). */
#ifndef BROOD_RAFT_FSM_STORE_KEY_TABLE_H
#define BROOD_RAFT_FSM_STORE_KEY_TABLE_H

#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/worker_places.h"

#define TABLE(kind) BROOD__KEY_TABLE__KIND__##kind

/* A record with all other fields zero. It may be edited until it is put into a table. */
struct key_record *key_record_new(const char *name);
struct key_record *key_copy(const struct key_record *key);
/* The rare fields of a record that is being edited, which gets them if it has none. */
Brood__ChildRare *key_edit_rare(struct key_record *key);
/* Deletes the state and the alarm of a record that is being edited, for the request at `index`. */
void key_discard_state(const struct state *state, struct key_record *key, uint64_t index);
/* Any thread. */
void key_unref(struct key_record *key);
/* The record that contains this name, which comes from one of a table's sets. Accepts NULL. */
const struct key_record *key_of_name(const char *name);

struct key_table {
    Brood__KeyTable *head; /* the replicated fields; the rest is derived */
    struct name_set *keys; /* owns the records; shared with snapshots */
    struct name_set *indexes[KEY_INDEXES];
    /* Likewise the records of deleted keys, and their index by used_ms. The other members ignore
     * them, except for receipt_bytes. */
    struct name_set *deleted, *deletions;
    GTree *claims; /* of the keys' data locations: see claims_new */
    /* Counts by node, whose iteration order is never used: */
    GHashTable *by_node; /* of the keys with a data location or with files that are not saved */
    GHashTable *copies;  /* of the other keys with versions and a valid copy */
    GTree *unsaved;      /* a name_set for each node on which keys have unsaved files */
    GTree *by_home;      /* a name_set for each node and agent id to which keys are bound */
    GHashTable *blobs;   /* see blobs_count_parameters */
    uint64_t state_bytes, receipt_bytes, version_bytes; /* of the keys */
    uint64_t file_bytes;                                /* likewise */
    uint64_t expire_ms;                                 /* from the newest spec, or the last one */

    /* Only while its service exists: */
    struct key_totals children; /* of the workers that have child records */
    struct worker_places places;
    struct inboxes *inboxes;  /* the state's, which count its keys */
    uint64_t max_state_bytes; /* these two are from the newest spec */
    uint32_t max_running;
};
/* Copies `head`. */
struct key_table *key_table_new(const Brood__KeyTable *head);
/* Cost: O(keys). Any thread, once the state no longer refers to the table. */
void key_table_free(struct key_table *table);

/* The next three return borrowed pointers, or NULL. This one accepts a NULL table. */
const struct key_record *key_table_get(const struct key_table *table, const char *name);
const struct key_record *key_table_first(const struct key_table *table, enum key_index index);
/* The key's stored state, unless it has been discarded. */
const struct stored_state *key_table_stored(const struct key_table *table,
                                            const struct key_record *key);
/* Discards the states of all keys at once, in the command with this index. */
void key_table_discard_states(struct key_table *table, uint64_t index);
/* Makes the indexes of inboxes count the table's keys from now on. */
void key_table_share_inboxes(struct key_table *table, struct inboxes *inboxes);
/* Takes ownership of the record, which replaces one of the same name. */
void key_table_put(struct key_table *table, struct key_record *key);
/* `key` must be in the table, possibly as a deleted one, and is invalid afterwards. */
void key_table_remove(struct key_table *table, const struct key_record *key);

/* ---- Deleted keys. A call may still be repeated, so their receipts are kept for a while. */

/* Call when a key is deleted. `stored` is borrowed, and may be NULL. */
void key_table_keep_receipts(struct key_table *table, const char *name,
                             const struct stored_state *stored, uint64_t steady_ms);
/* Call when a key is created. Returns its first stored state, for stored_state_unref; or NULL. */
struct stored_state *key_table_take_receipts(struct key_table *table, const char *name);
/* The record of the earliest deletion, borrowed; or NULL. */
const struct key_record *key_table_first_deleted(const struct key_table *table);
/* Removes that record. */
void key_table_forget_first_deleted(struct key_table *table);

#endif
