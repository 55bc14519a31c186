/* keys_internal.h — how workers change between child records and key records, and how stored states
 * are kept while a removal can be undone. Private to raft_fsm/. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_KEYS_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_KEYS_INTERNAL_H

#include "raft_fsm/store/key_table.h"
#include "raft_fsm/store/state_internal.h"

struct keys {
    GTree *tables;      /* name of an on-demand service → its key_table */
    GTree *removed;     /* Brood__KeyTable → key_table, by workload and then by removed_by */
    GTree *asleep;      /* name → child record that is asleep; empty between two commands */
    GTree *crowded;     /* a part of `tables`: see state_crowded_services */
    GPtrArray *dropped; /* tables that wait to be freed; not replicated */
};
struct keys *keys_new(void);
void keys_free(struct keys *keys);
/* The tables that commands have deleted, or NULL. Unreffing the array frees them, which can take
 * long and may be done by any thread. */
GPtrArray *keys_take_dropped(struct state *state);
/* Whether a parameter of a sleeper, or of a key whose removal can be undone, names the blob. */
bool sleepers_use_blob(const struct state *state, const char *sum);
/* NULL, or the first invariant that does not hold. */
const char *keys_check_invariants(const struct state *state);

/* ---- The keys of existing services (keys.c). */

/* NULL unless it is an on-demand service. */
struct key_table *state_key_table(const struct state *state, const char *service);
/* Call when a service's record is stored. Creates its table if it needs one. */
void keys_follow_service(struct state *state, const struct workload *service);
/* Adds a child to the totals or takes it out, if it is a worker. */
void keys_count_child(struct state *state, const struct child_record *child, bool one_more);

/* Call when the table's places or its max_running have changed (worker_places.c). */
void keys_index_crowded(struct state *state, struct key_table *table);

/* Turns the sleeper of this name into a stopped child for the rest of the command, without an
 * event. Does nothing if there is no such sleeper, if a child has the name, or if the service's
 * supervisor is missing. Returns the child of that name, or NULL. */
const struct child_record *sleeper_load(struct state *state, const char *name);
/* Turns every child that is asleep into a key record. */
void sleepers_unload(struct state *state);
/* Stores the key record of a worker whose child record the caller is about to remove. */
void sleeper_store(struct state *state, const struct child_record *worker);
/* Deletes a sleeper with its state, and adds an event. `reason` may be NULL. */
void sleeper_delete(struct state *state, const struct key_record *key, const char *reason);
/* The date at which to wake a sleeper for the alarm in `stored`; 0 if there is none. An alarm that
 * is overdue has just failed, so it waits for as long again, within bounds. */
uint64_t sleeper_wake_at_ms(const struct state *state, const struct stored_state *stored);

/* Both take effect at once for all sleepers of a service, and ignore any other name. The first
 * deletes their stored states. The second is adoption_confirm. */
void sleepers_discard_states(struct state *state, const char *service);
void sleepers_confirm(struct state *state, const char *service);

/* ---- The states and saved files of removed workloads (removed_states.c). `rollout` is the number
 * of the one whose rollback undoes the removal. If it is 0, nothing is kept or restored. */

/* In place of a rollout: the files of a removed replica are kept for as long as its service. */
#define KEPT_BY_SERVICE UINT64_MAX
/* Likewise, for the found files of raft_fsm/child/file_adoption.h. The table's confirmed_index and
 * sweep_after say how far its keys have been offered to their service. */
#define KEPT_BY_RECOVERY (UINT64_MAX - 1)

/* The table that is kept for that removal, or NULL. */
struct key_table *removed_states(const struct state *state, const char *workload, uint64_t rollout);
/* Takes ownership of the record, and releases the files of one that it replaces. */
void removed_states_put(struct state *state, const char *workload, uint64_t rollout,
                        struct key_record *record);
/* Takes out a record whose files have got another owner. The table is freed if it is then empty. */
void removed_states_remove(struct state *state, struct key_table *table,
                           const struct key_record *record);
/* Call before a child is removed. A worker's key stays with its service, as a sleeper. */
void removed_states_keep_child(struct state *state, const struct child_record *child,
                               uint64_t rollout);
/* Call before any child is removed. Keeps its files if it is a replica whose service stays. */
void removed_files_keep_replica(struct state *state, const struct child_record *child);
/* Gives a new child, which is being edited, the files that are kept for its name. */
void removed_files_inherit(struct state *state, struct child_record *next);
/* Whether the state of a child that is being removed is kept. Its process may then still change it.
 */
bool removed_states_has(const struct state *state, const struct child_record *child);
/* Replaces that kept state, which must exist, with the child's. */
void removed_states_update(struct state *state, const struct child_record *child);
/* Call after a service and its children have been removed. */
void removed_states_keep_keys(struct state *state, const char *service, uint64_t rollout);
/* Takes out the state of a child that is no worker. For stored_state_unref; NULL if none is kept.
 * The caller must create the child at once, which inherits its files. */
struct stored_state *removed_states_take(struct state *state, const char *workload,
                                         const char *child, uint64_t rollout);
/* Call before a service is stored. Returns its keys or files to it, unless it exists already. */
void removed_states_restore_keys(struct state *state, const char *service, bool is_on_demand,
                                 uint64_t rollout);
/* Deletes the states that are kept, but not the files. */
void removed_states_discard(struct state *state, const char *workload, uint64_t rollout);
/* Deletes what is kept, because the removal can no longer be undone. */
void removed_states_drop(struct state *state, const char *workload, uint64_t rollout);

#endif
