/* workers.h — how the workers of an on-demand service fall asleep and start again. Pure.
 *
 * A worker is the process of a key. Once it has stopped, the key is asleep, and gets a key record
 * before the command ends (store/keys.h). */
#ifndef BROOD_RAFT_FSM_CHILD_WORKERS_H
#define BROOD_RAFT_FSM_CHILD_WORKERS_H

#include "lib/model/spec/parameters.h"
#include "raft_fsm/store/workloads.h"

/* The numeric `on_demand` settings of the service's newest revision, or their defaults. */
Brood__OnDemand on_demand_limits(const struct workload *service);
/* If the child is falling asleep, withdraws that stop, or lets a new process follow it. */
void worker_keep_awake(struct state *state, struct child_record *next);
/* After each command: tells the agents which workers a rollout has begun or ceased to watch. A
 * rollout must see them run for stable_ms without interruption. */
void workers_follow_watches(struct state *state);
/* For a worker whose assignment has ended with a stop that puts it to sleep, or with a successful
 * exit. */
void worker_fall_asleep(struct child_record *next);
/* Puts a stored worker without a node to sleep. Its key remembers `failure`, which is copied. */
void worker_put_to_sleep(struct state *state, const struct child_record *worker,
                         const char *failure);
/* Deletes a key that has a child record, with its state and files. */
void key_delete(struct state *state, const struct child_record *worker);
/* Wakes an existing key, for which key_check_record must pass, in that revision of its
 * service. One that is still stopping keeps its spec, and starts again afterwards. For one that is
 * awake, this only records the request. Borrows `spec`.
 */
void worker_start(struct state *state, const char *name, const struct revision *revision);
/* Whether the key exists, and one of the given values is not its own. */
bool key_parameters_differ(const struct state *state, const char *name, struct parameters given);
/* Gives a key that has just been requested new values for some of the parameters that `spec`
 * declares, and replaces its worker, if it has one. */
void key_change_parameters(struct state *state, const char *name, const Brood__ChildSpec *spec,
                           struct parameters given);
/* The part of child_store that applies only to workers. */
void worker_update_record(struct state *state, struct child_record *next);

#endif
