/* keys_internal.h — how workers change between child records and key records. Private to
 * raft_fsm/. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_KEYS_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_KEYS_INTERNAL_H

#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/state_internal.h"

struct keys {
    GTree *tables;      /* name of an on-demand service → its key_table */
    GTree *removed;     /* Brood__KeyTable → key_table, by workload, application and kind */
    GTree *asleep;      /* name → child record that is asleep; empty between two commands */
    GTree *crowded;     /* a part of `tables`: see state_crowded_services */
    GTree *awaited;     /* name → how many children wait for it */
    GPtrArray *dropped; /* tables that wait to be freed; not replicated */
};
struct keys *keys_new(void);
void keys_free(struct keys *keys);
/* The tables that commands have deleted, or NULL. Unreffing the array frees them, which can take
 * long and may be done by any thread. */
GPtrArray *keys_take_dropped(struct state *state);
/* Whether a parameter of a sleeper, or of a removed service's key, names the blob. */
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
/* Adds the names for which any child waits to `awaited`, or takes them out (worker_places.c). */
void keys_count_awaited(struct state *state, const struct child_record *child, bool one_more);

/* Turns the sleeper of this name into a stopped child for the rest of the command, without an
 * event. Does nothing if there is no such sleeper, if a child has the name, or if the service's
 * supervisor is missing. Returns the child of that name, or NULL. */
const struct child_record *sleeper_load(struct state *state, const char *name);
/* Turns every child that is asleep into a key record. */
void sleepers_unload(struct state *state);
/* Like key_as_child, for a record in the table of a removed workload, whose last spec is `spec`. */
struct child_record *removed_as_child(const struct key_table *table, const struct spec *spec,
                                      const struct key_record *key);
/* The key record of a worker, which is in no table yet. It has no inbox. */
struct key_record *key_of_worker(const struct state *state, const struct child_record *worker);
/* Stores the key record of a worker whose child record the caller is about to remove with its
 * inbox. */
void sleeper_store(struct state *state, const struct child_record *worker);
/* Deletes a sleeper with its state, and adds an event. `reason` may be NULL. */
void sleeper_delete(struct state *state, const struct key_record *key, const char *reason);
/* The date at which to wake a sleeper for a worker_due_ms; 0 for 0. What is overdue has just
 * failed, so it waits for as long again, within bounds. */
uint64_t sleeper_wake_at_ms(const struct state *state, uint64_t due_ms);

/* Does adoption_confirm for all sleepers of a service at once, and ignores any other name. */
void sleepers_confirm(struct state *state, const char *service);

#endif
