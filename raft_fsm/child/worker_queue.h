/* worker_queue.h — how workers wait for one of their service's max_running places, and get it
 * (docs/design/workers.md#the-cache). Pure.
 *
 * The state machine frees only the places of failing workers, and of unready ones for which nobody
 * waits. Agents alone know which others are unused: see controlplane/decide/evictions.h. `service`
 * names an on-demand service. */
#ifndef BROOD_RAFT_FSM_CHILD_WORKER_QUEUE_H
#define BROOD_RAFT_FSM_CHILD_WORKER_QUEUE_H

#include "raft_fsm/store/worker_places.h"

enum wake_cause { WAKE_FOR_REQUEST, WAKE_FOR_ALARM };

/* Whether the worker of this name can run only after it has been given a place. */
bool worker_lacks_place(const struct state *state, const char *name);
/* Whether a request for this awake worker has to be committed at the steady time `now_ms`, so that
 * the worker keeps its place although it is not ready. That is needed at most once a second. */
bool worker_needs_claim(const struct state *state, const struct child_record *worker,
                        uint64_t now_ms);
/* Returns false with FAULT_THROTTLED if a request cannot wait for a place for the worker `name`,
 * because all workers are in use or the queue is full. */
bool worker_queue_check(const struct state *state, const char *service, const char *name,
                        struct fault *fault);
/* Whether another sleeper may be woken for its alarm now. The others wait as sleepers. */
bool worker_queue_takes_alarm(const struct state *state, const char *service);
/* Whether the worker `name` has to wait if it is woken now. If so, a failing one gives way if it
 * can. */
bool worker_queue_must_wait(struct state *state, const char *service, const char *name,
                            enum wake_cause cause);
/* Records why a stored worker that lacked a place was woken, and whether it has to wait. */
void worker_queue_add(struct state *state, const char *name, enum wake_cause cause, bool must_wait);
/* Updates the edited copy of a worker that is about to be stored. `old` may be NULL. */
void worker_queue_track(const struct state *state, const struct child_record *old,
                        struct child_record *next);
/* Gives the free places of all services to the workers that have waited longest, first to those
 * that are awaited, and then to those that were requested. While a service has messages, the
 * workers that were woken for an alarm or an inbox get every second place. Called before each
 * command ends. */
void worker_queues_advance(struct state *state);

/* Whether worker_queue_run_timer would change something at the steady time `now_ms`. */
bool worker_queue_is_due(const struct state *state, const char *service, uint64_t now_ms);
/* Makes one failing or unready worker give way, or records that the service is saturated. Returns
 * false if neither is due. */
bool worker_queue_run_timer(struct state *state, const char *service);

#endif
