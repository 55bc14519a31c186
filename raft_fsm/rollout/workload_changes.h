/* workload_changes.h — writes and removes the record of a workload, and checks the names of its
 * replicas. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_WORKLOAD_CHANGES_H
#define BROOD_RAFT_FSM_ROLLOUT_WORKLOAD_CHANGES_H
#include "raft_fsm/store/workloads.h"

/* Compares the replicas required by a template and a count with the children that exist. */
struct replica_plan {
    const char *field;  /* the field to report if a name is in use */
    GPtrArray *adopted; /* receives other children with such a name; NULL: they are an error */
    uint32_t wanted, missing;
    uint32_t kept, outdated; /* replicas that stay, and those of them that have another spec */
    uint32_t stopped;        /* of those that stay */
    uint32_t joining;        /* the supervisor of the template */
};
/* Fills in the numbers, which must be 0. */
bool plan_replicas(const struct state *state, const struct spec *spec, int32_t count,
                   struct replica_plan *plan, struct fault *fault);
struct workload_origin {
    bool by_rollout, deployed;
    bool stopped; /* if the workload is created */
};
/* Makes `revision` the wanted one, and creates the record if necessary. Starts and stops nothing.
 */
void workload_set_wanted(struct state *state, const char *name, const struct revision *revision,
                         struct workload_origin origin);
enum data_fate { DATA_KEPT, DATA_ERASED };
/* Removes the record, and all children at once. `fate` applies to the data of these children. */
void workload_delete(struct state *state, const char *name, enum data_fate fate);

#endif
