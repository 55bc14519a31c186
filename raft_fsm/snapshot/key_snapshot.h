/* key_snapshot.h — the tables of keys in a snapshot: a KeyTable record, followed by a record for
 * each key. Private to raft_fsm/snapshot/. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_KEY_SNAPSHOT_H
#define BROOD_RAFT_FSM_SNAPSHOT_KEY_SNAPSHOT_H

#include "raft_fsm/store/keys_internal.h"

/* The keys of a table at one moment. It shares them with the table, and any thread may use it. */
struct kept_keys;
struct kept_keys *kept_keys_new(const struct key_table *table);
void kept_keys_free(struct kept_keys *kept);
/* Appends the keys after `*after` (NULL: all) until `bytes` has `enough`, and advances `*after`.
 * Returns whether keys remain; if not, `*after` is NULL again. */
bool kept_keys_append(const struct kept_keys *kept, const char **after, GByteArray *bytes,
                      size_t enough);

/* Both return what is wrong with the record, or NULL. The second takes parts of the message. */
const char *key_table_restore(struct state *state, const Brood__KeyTable *head);
const char *key_restore(struct state *state, Brood__SnapshotKey *message);

#endif
