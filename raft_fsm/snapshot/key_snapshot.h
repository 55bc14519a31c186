/* key_snapshot.h — the tables of keys in a snapshot: a KeyTable record, followed by a record for
 * each key. Private to raft_fsm/snapshot/. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_KEY_SNAPSHOT_H
#define BROOD_RAFT_FSM_SNAPSHOT_KEY_SNAPSHOT_H

#include "raft_fsm/store/keys_internal.h"

void key_append(GByteArray *bytes, const Brood__KeyTable *head, const struct key_record *key);
/* Both return what is wrong with the record, or NULL. The second takes parts of the message. */
const char *key_table_restore(struct state *state, const Brood__KeyTable *head);
const char *key_restore(struct state *state, Brood__SnapshotKey *message);

#endif
