/* dynamic_users.h — chooses the uid that all nodes use for an application, a workload or a key
 * (docs/design/isolation.md#users). Pure.
 *
 * The uid of an application or workload is a keyed hash of its name, so it survives a removal and a
 * recovery, as its files do. There are too many keys for a hash, so each gets a serial number when
 * it is created. */
#ifndef BROOD_RAFT_FSM_STORE_DYNAMIC_USERS_H
#define BROOD_RAFT_FSM_STORE_DYNAMIC_USERS_H

#include "lib/model/schema/agent.pb-c.h"
#include "raft_fsm/store/state.h"

/* Returns the number for a new key. Every key needs one, since a release may add `isolation`. */
uint32_t dynamic_users_number_key(struct state *state);

/* Skips the numbers that the lost history may have used. Call it after the era's index is set. */
void dynamic_users_begin_era(struct state *state);

/* Returns the cluster's secret from which uids are derived, borrowed; NULL until the first leader
 * has chosen it. */
const char *state_uid_key(const struct state *state);
/* Returns the user for an assignment of the child that has `spec`, for message_free. `uid_key` may
 * be NULL. Any thread. */
Brood__DynamicUser *child_dynamic_user(const struct child_record *child,
                                       const Brood__ChildSpec *spec, const char *uid_key);

#endif
