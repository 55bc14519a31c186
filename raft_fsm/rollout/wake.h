/* wake.h — wakes or creates a key, within its service's limits and in the revision that the
 * service's rollout allows. Pure. `key` is a valid key, and may belong to a key record. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_WAKE_H
#define BROOD_RAFT_FSM_ROLLOUT_WAKE_H

#include "lib/model/spec/parameters.h"
#include "raft_fsm/child/worker_queue.h"
#include "raft_fsm/store/keys.h"

/* Whether there is a sleeper with this name, or a child that is not being removed. */
bool key_exists(const struct state *state, const char *name);
/* Returns false with a fault unless the key's worker can have a child record now. For a new key,
 * that includes the service's limits. */
bool key_check_record(const struct state *state, const struct workload *service, const char *key,
                      struct fault *fault);
/* The same for a removed key that is brought back. */
bool key_check_room(const struct state *state, const struct workload *service, const char *key,
                    struct fault *fault);
/* The same, and the worker must also be allowed to run. */
bool key_check_wake(const struct state *state, const struct workload *service, const char *key,
                    struct fault *fault);
/* Requires that key_check_wake has passed. A new key gets a copy of `parameters`. The worker may
 * then have to wait for a place. */
void key_wake(struct state *state, const char *service, const char *key,
              struct parameters parameters, enum wake_cause cause);
/* The sleeper of an on-demand service that is next to wake for its alarm or its messages, if it can
 * at this date; or NULL. */
const struct key_record *sleeper_due(const struct state *state, const char *service,
                                     uint64_t date_ms);
/* Wakes that sleeper, or postpones it if a limit forbids that. Returns false if there is none. */
bool sleeper_wake_if_due(struct state *state, const char *service);
/* Creates a sleeper for the found files of this name (raft_fsm/child/file_adoption.h), if there are
 * any and its service allows that key. No manifest would bring it back. */
void key_admit_found(struct state *state, const char *name);

#endif
