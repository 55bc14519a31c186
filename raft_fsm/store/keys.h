/* keys.h — the sleeping keys of an on-demand service
 * (docs/design/workers.md#keys). Pure; the state's lock guards it.
 *
 * A key is either awake and has a child record, or asleep and has a key record. Within a command, a
 * sleeper can also be a stopped child record (child_is_asleep), so that the code for children
 * applies to it. Such records become key records before the command ends.
 *
 * Pointers are borrowed until the state changes, and no function walks all keys. */
#ifndef BROOD_RAFT_FSM_STORE_KEYS_H
#define BROOD_RAFT_FSM_STORE_KEYS_H

#include "lib/model/stored_state.h"
#include "raft_fsm/store/workloads.h"

#define REASON_ASLEEP "asleep until it is requested"

/* Immutable once stored. The fields without a comment are those of the worker's child record. */
struct key_record {
    gatomicrefcount references;
    uint32_t release; /* of its spec, when it was last awake */
    uint64_t create_index, modify_index;
    uint64_t epoch, started_at_ms;
    uint64_t used_ms;            /* steady time: when it fell asleep, or its state was replaced */
    uint64_t wake_at_ms;         /* the date at which it is woken (worker_due_ms); 0: never */
    struct stored_state *stored; /* may have been discarded: read it with key_table_stored */
    struct inbox *inbox;
    struct saved_files *files;
    uint64_t copy_epoch;
    const char *node;          /* where it ran last, or NULL; a shared string */
    Brood__DataLocation *data; /* or NULL */
    Brood__ChildRare *rare;    /* only the fields that outlast a process; usually NULL */
    uint32_t incarnation, restarts;
    uint32_t worked_spec;
    uint32_t number; /* see dynamic_users.h */
    bool exits_at_once;
    bool has_run;
    uint8_t copy_state; /* of its files on `node`: see copy_state.h */
    bool is_deleted;    /* only `stored` and `used_ms` are left: see key_table_keep_receipts */
    char name[];        /* SERVICE/KEY */
};
/* The part of its name after the service. */
const char *key_text(const struct key_record *key);
/* Whether that part of a name contains `part`, in any case of ASCII letters. */
bool key_name_contains(const char *name, const char *part);
/* Why its last run failed, or NULL if it did not. */
const char *key_failure(const struct key_record *key);

/* The sleeper with this name (see key_name), or NULL. */
const struct key_record *state_sleeper(const struct state *state, const char *name);
/* The service of the sleeper with this name, or NULL if there is no such sleeper. */
const struct workload *state_sleeper_service(const struct state *state, const char *name);
/* A sleeper as a stopped child with its service's newest spec, for child_unref. The record is not
 * part of the state. Its since_ms is the key's used_ms. */
struct child_record *key_as_child(const struct state *state, const struct key_record *key);
/* A reference to the child of this name, or else key_as_child of the sleeper, or else NULL. */
struct child_record *state_child_or_sleeper(const struct state *state, const char *name);

/* Loops (walk.h) over the sleepers of a service, which need not exist. */
#define EACH_KEY(key, walk) EACH_RECORD(key_record, key, walk)
/* In the order of names, from the first after `after` (NULL: all). */
struct record_walk walk_sleepers(const struct state *state, const char *service, const char *after);
/* Each index holds the keys that meet a condition, in the order of used_ms unless noted. */
enum key_index {
    KEYS_HEALTHY,         /* they have run, and their last run did not fail */
    KEYS_FAILING,         /* it failed, had a crash or an incident, or had to be killed */
    KEYS_WITH_FILE_ERROR, /* their files could not be saved or restored */
    KEYS_ON_TRIAL,        /* see ChildRare.trial; in the order of their rollouts */
    KEYS_WITH_RECEIPTS,
    KEYS_WITH_MESSAGES,
    KEYS_WITHOUT_ALARM,
    KEYS_WITH_ALARM,           /* or with a message to handle; in the order of wake_at_ms */
    KEYS_WITH_POSTPONED_ALARM, /* those of them that wake after it, in the order of the alarms */
    KEY_INDEXES,
};
/* From the end of an index, so usually the most recently used first. */
struct record_walk walk_last_keys(const struct state *state, const char *service,
                                  enum key_index index);
/* References to at most `limit` children of the service, with its sleepers as by key_as_child, in
 * the order of names from the first after `after` (NULL: all). The caller unrefs the array. */
GPtrArray *state_service_page(const struct state *state, const char *service, const char *after,
                              size_t limit);
/* Examines the next `limit` of those names after `*after`, and returns only the children for which
 * key_name_contains holds. Replaces `*after`, for g_free, with the last name
 * that it has examined, or with NULL if none is left. */
GPtrArray *state_service_search(const struct state *state, const char *service, const char *part,
                                char **after, size_t limit);
/* Like state_service_page, for all children and the sleepers of the named `services`. */
GPtrArray *state_children_page(const struct state *state, const GPtrArray *services,
                               const char *after, size_t limit);

/* Running totals, without workers that are being removed. All are 0 for any other name. */
struct key_totals {
    uint32_t awake, asleep;
    uint64_t state_bytes, receipt_bytes; /* of both */
    uint64_t version_bytes;              /* likewise: see saved_files_state_bytes */
    uint64_t file_bytes;                 /* likewise, in their newest versions */
};
struct key_totals state_key_totals(const struct state *state, const char *service);
/* How many sleepers of the service have a data location, files or a valid copy on the node. */
uint32_t state_sleepers_on(const struct state *state, const char *service, const char *node);
/* Whether the key `name` has its data or its last run on the node, and is either asleep or
 * is kept for a removed service. */
bool state_key_uses_node(const struct state *state, const char *name, const char *node);
/* Whether the key that was created at this index with this name is awake, is asleep, or
 * is kept for a removed service. */
bool state_key_exists(const struct state *state, const char *name, uint64_t create_index);

#endif
