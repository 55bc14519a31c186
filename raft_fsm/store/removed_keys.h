/* removed_keys.h — the keys that were removed one by one, and can still be brought back
 * (docs/design/workers.md#removed-keys). Pure; the state's lock guards it.
 *
 * Their whole records are in a table beside that of their service (removed_data.h), so a process
 * that is still stopping can save and hand off. There, `used_ms` is the time at which a record
 * expires. A new key of the same name takes the record's versions, and has ChildRare.earlier_key.
 */
#ifndef BROOD_RAFT_FSM_STORE_REMOVED_KEYS_H
#define BROOD_RAFT_FSM_STORE_REMOVED_KEYS_H

#include "raft_fsm/store/key_table.h"

/* The removed key of this name in an existing service, borrowed; or NULL. */
const struct key_record *state_removed_key(const struct state *state, const char *name);
/* The files_id that a new key of this name would inherit, or 0. */
uint64_t state_inherited_files_id(const struct state *state, const char *name);

/* ---- For raft_fsm/ alone. */

/* The table of an existing service's removed keys, or NULL. */
struct key_table *removed_keys_of(const struct state *state, const char *service);
/* That record of a key, unless it is NULL or its time has passed. `rare` may be NULL. */
const Brood__EarlierKey *earlier_key_of(const struct state *state, const Brood__ChildRare *rare);

/* Call before the existing key of this name is deleted on request. */
void removed_key_keep(struct state *state, const char *name);
/* Call before it deletes itself or expires. It is kept only if its versions have an earlier key. */
void removed_key_keep_earlier(struct state *state, const char *name);
/* Gives a new worker, which is being edited, the versions of its removed predecessor, followed by
 * an empty one. */
void removed_key_inherit(struct state *state, struct child_record *next);
/* Makes a sleeper of `key`, which is the removed key of its name, or an edited copy of that. */
void removed_key_bring_back(struct state *state, const struct key_record *key);
/* Whether a removed key has this name: in its service, or in any removed one if there is none. */
bool removed_key_is_kept(const struct state *state, const char *name);
/* Deletes those keys. */
void removed_key_purge(struct state *state, const char *name);

/* The first removed key of an existing service that has expired at this time, or NULL. */
const struct key_record *removed_key_due(const struct state *state, const char *service,
                                         uint64_t steady_ms);

#endif
