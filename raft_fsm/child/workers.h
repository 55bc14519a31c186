/* workers.h — how the workers of an on-demand service fall asleep. Pure.
 *
 * A worker is a replica with a key. While it sleeps it is a stopped child that holds its state, and
 * rollouts ignore it. commands/workers.c wakes it. */
#ifndef BROOD_RAFT_FSM_CHILD_WORKERS_H
#define BROOD_RAFT_FSM_CHILD_WORKERS_H

#include "raft_fsm/store/services.h"

/* The numeric `on_demand` settings of the service's newest revision, or their defaults. */
Brood__OnDemand worker_limits(const struct service_record *service);
/* Returns false with a fault if `name` belongs to anything but the worker with this key. */
bool worker_check_name(const struct state *state, const char *name, const char *key,
                       struct fault *fault);
/* Begins the planned stop of a stored worker that its agent reports as idle, unless it is already
 * stopping. Returns whether the record has changed. */
bool worker_stop_idle(struct state *state, const char *node, const Brood__ChildStatus *status);
/* For a worker whose assignment has ended with an idle stop or a successful exit. */
void worker_fall_asleep(struct state *state, struct child_record *next);
/* Gives a worker without a node another revision of its service. Borrows `spec`. */
void worker_set_spec(struct state *state, struct child_record *next, const struct spec *spec,
                     uint64_t revision);
/* The part of child_store that applies only to workers. */
void worker_update_record(struct state *state, struct child_record *next);

#endif
