/* worker_places.h — which workers have one of their service's max_running places, and which wait
 * for one (docs/design/workers.md#the-cache). Pure; the state's lock guards it.
 *
 * Pointers are borrowed until the state changes. Times are steady times in milliseconds. */
#ifndef BROOD_RAFT_FSM_STORE_WORKER_PLACES_H
#define BROOD_RAFT_FSM_STORE_WORKER_PLACES_H

#include "raft_fsm/store/state.h"

#define REASON_AWAITS_PLACE "waiting for another worker to give way, because of max_running"
/* If no worker has given way for this long, all are in use. This is less than the default timeout
 * of a call, so that the caller learns the cause. */
#define WORKER_STALL_MS 4000

/* While all of its workers wait, a service may have this many beyond twice its max_running. */
#define CHAIN_PLACES 64

/* The indexes of one service's awake workers. The trees have child records as keys, in the order in
 * which they were woken. */
struct worker_places {
    GTree *requested, *alarms; /* two queues; the second is for inboxes too */
    GTree *awaited;            /* the queue of those for which another child waits */
    GTree *failing;            /* holders that are failing, or were so when they were stored */
    GTree *unready;            /* holders that are starting, or waiting to start again */
    GTree *with_alarm;         /* all that have an alarm, in the order of pending_alarm.at_ms */
    uint32_t holders;
    uint32_t lenders;         /* holders that wait for a reply, or for room in an inbox */
    uint32_t leavers;         /* leaving, in contact, and not waiting for a new place */
    uint32_t starting_alarms; /* woken only for an alarm, and not serving yet */
};
void worker_places_init(struct worker_places *places);
void worker_places_clear(struct worker_places *places);
/* Adds a worker that is awake to the indexes, or takes it out. */
void worker_places_count(struct worker_places *places, const struct child_record *worker,
                         bool one_more);

/* The number of workers in all queues. */
uint32_t worker_places_waiting(const struct worker_places *places);
/* The worker that was woken first in one of the trees, or NULL. */
const struct child_record *worker_places_first(GTree *index);

/* The worker that has waited longest for a place because of a request, or NULL. Accepts any name.
 */
const struct child_record *service_first_requested(const struct state *state, const char *service);

/* Whether the worker is being stopped for good, and that cannot be cancelled. */
bool worker_is_leaving(const struct child_record *worker);
/* Whether the worker counts for max_running. One that is leaving or out of contact does not. */
bool worker_holds_place(const struct child_record *worker);
/* Whether one more worker of the on-demand service may hold a place. Its supervisor must have room
 * too, because a worker counts for that only once it has a place. */
bool service_has_free_place(const struct state *state, const char *service);
/* The same for a worker for which another child waits. It may use the place of one that waits. */
bool service_has_place_to_lend(const struct state *state, const char *service);
/* Whether a child waits for a reply from this name, or for room in its inbox. */
bool state_is_awaited(const struct state *state, const char *name);
/* How many workers of the on-demand service have to give way, so that none waits and the service
 * is within max_running and its lent places. */
uint32_t service_place_shortage(const struct state *state, const char *service);
/* Whether requests wait for a place, and none has become free for WORKER_STALL_MS. */
bool service_is_saturated(const struct state *state, const char *service);
/* Which limit a saturated service has reached, and why no worker gives way. For g_free. */
char *service_explain_saturation(const struct state *state, const char *service);
#define SATURATION_ADVICE "raise the limit, or use fewer keys at once"
/* Returns false with FAULT_THROTTLED if the service is saturated. */
bool service_check_saturation(const struct state *state, const char *service, struct fault *fault);

struct pending_alarm {
    const char *worker; /* its name; NULL: there is no such alarm */
    /* The date for which it was set, however often it has been retried. A worker that serves has
     * got the alarm, so ALARM_HANDLING_MS is added. */
    uint64_t at_ms;
};
#define ALARM_HANDLING_MS 50000
/* The earliest alarm of an on-demand service. Cost: O(log keys). */
struct pending_alarm service_first_alarm(const struct state *state, const char *service);

/* The names of the services that have a queue, or exceed max_running.
 * The caller unrefs the array. Cost: O(result). */
GPtrArray *state_crowded_services(const struct state *state);
/* Whether there is such a service. */
bool state_has_crowded_service(const struct state *state);
/* The indexes of an on-demand service. */
const struct worker_places *service_places(const struct state *state, const char *service);

#endif
