/* worker_problems.h — the problems of on-demand services that approach or reach a limit. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_WORKER_PROBLEMS_H
#define BROOD_CONTROLPLANE_DECIDE_WORKER_PROBLEMS_H

#include "controlplane/decide/problem_list.h"
#include "raft_fsm/store/workloads.h"

/* The longest time for which a refused request is reported. */
#define WORKER_REFUSAL_MS (5 * 60 * UINT64_C(1000))

/* The requests that one server has refused at a service's limits; all zero if there were none. */
struct worker_refusals {
    uint64_t count;
    uint64_t last_ms; /* the steady time of the last one */
    uint64_t release; /* of the service's spec at that time */
    bool is_write;    /* the last one concerned a worker's own state */
};

/* Adds a warning if max_workers or max_state_bytes is at least 80 % used, or an error if the
 * service's present revision has also refused a request recently. A refused write is an error at
 * any level of use, and so is a service whose workers are all in use. Also reports overdue alarms.
 * `now_ms` is the steady time. The caller checks that the list's token and selection include the
 * service. */
void worker_problems_find(struct problem_list *list, const struct state *state,
                          const struct workload *service, struct worker_refusals refusals,
                          uint64_t now_ms);

#endif
