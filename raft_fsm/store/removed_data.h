/* removed_data.h — the stored states, keys and saved files of removed workloads and replicas
 * (docs/design/workers.md#removed-data). Private to raft_fsm/. Pure.
 *
 * They belong to a workload's name in one application, return whenever that application creates
 * the name again, and stay until they are purged. Removing or creating a service moves its whole
 * table, and visits only the keys that have messages. */
#ifndef BROOD_RAFT_FSM_STORE_REMOVED_DATA_H
#define BROOD_RAFT_FSM_STORE_REMOVED_DATA_H

#include "raft_fsm/store/key_table.h"

/* With this many tables, no workload that can have data is created. Removals are never refused. */
#define REMOVED_TABLES_MAX 10000

/* The table of this kind, borrowed; or NULL. `application` is "" for FOUND_FILES. */
struct key_table *removed_table(const struct state *state, const char *workload,
                                const char *application, Brood__KeyTable__Kind kind);
/* The table from which a workload with this count would get its data; or NULL. */
struct key_table *removed_table_for(const struct state *state, const char *workload,
                                    const char *application, int32_t count);
/* All tables of the name in any application, including that of an existing service. The array
 * borrows them, and the caller unrefs it. */
GPtrArray *key_tables_named(const struct state *state, const char *workload);
/* The table that keeps the data of the removed child or key of this name, or NULL. If there are
 * several, it is that of the latest removal. */
struct key_table *removed_data_table_of(const struct state *state, const char *name);
/* Takes ownership of the record, and releases the files of one that it replaces. Creates the table
 * if necessary, with a copy of `head`. */
void removed_table_put(struct state *state, const Brood__KeyTable *head, struct key_record *record);
/* Takes out a record whose data has got another owner. The table is freed if it is then empty. */
void removed_table_remove(struct state *state, struct key_table *table,
                          const struct key_record *record);

/* Whether its workload was removed, and has not got it back. */
bool removed_table_is_orphaned(const struct state *state, const struct key_table *table);
/* Whether it has a key, a state or files. */
bool removed_table_has_data(const struct key_table *table);
/* How long the keys outlast their service, because its spec lets them expire; 0: until a purge. */
uint64_t removed_table_kept_ms(const struct state *state, const struct key_table *table);

/* ---- Children. */

/* Call before a child of the workload is removed. A worker's key becomes a sleeper. */
void removed_data_keep(struct state *state, const struct workload *workload,
                       const struct child_record *child);
/* Whether the state of a child that is being removed is kept. Its process may then still change it.
 */
bool removed_data_has_state(const struct state *state, const struct child_record *child);
/* Replaces that kept state, which must exist, with the child's. */
void removed_data_update_state(struct state *state, const struct child_record *child);
/* What the removed child has stored during its trial (child/trial_data.h) stays. */
void removed_data_end_trial(struct state *state, const struct child_record *child);
/* Gives a new child, which is being edited, the state and the files of its name. Returns whether
 * that is the state of `removed`, its predecessor that is still stopping, which may be NULL. */
bool removed_data_inherit(struct state *state, struct child_record *next,
                          const struct child_record *removed);

/* ---- Workloads. */

/* Call before the record `next` replaces `old`, which may be NULL. A new on-demand service gets its
 * keys back, and a workload that moves takes the data of its removed replicas along. */
void removed_data_follow(struct state *state, const struct workload *old,
                         const struct workload *next);
/* Call after the workload and its children have been removed. */
void removed_data_end_workload(struct state *state, const struct workload *workload);
/* Refuses a spec and a count that would exceed REMOVED_TABLES_MAX, or move a workload into an
 * application that has other data under its name. */
bool removed_data_check(const struct state *state, const Brood__ChildSpec *spec, int32_t count,
                        const char *field, struct fault *fault);
/* Deletes the states of all sleepers and removed children of an existing workload, but no files. */
void workload_discard_idle_states(struct state *state, const struct workload *workload);
/* Deletes the application's data under a name that no workload has. NULL means all applications. */
void removed_data_purge(struct state *state, const char *workload, const char *application);
/* Deletes the tables whose removed_table_kept_ms has passed, and after the retention time those
 * without data. Cost: O(tables). */
void removed_data_expire(struct state *state);

#endif
