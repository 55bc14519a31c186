/* service_changes.h — writes and removes the record of a service, and checks the names of its
 * replicas. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_SERVICE_CHANGES_H
#define BROOD_RAFT_FSM_ROLLOUT_SERVICE_CHANGES_H

#include "raft_fsm/store/workload.h"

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
/* The desired settings of a service. All fields are borrowed. */
struct service_settings {
    struct spec *spec;
    int32_t count;
    const Brood__UpdatePolicy *update;
    bool start_first, keep_count;
    bool stopped;     /* if it is created */
    uint64_t rollout; /* of the new revision, if `spec` makes one */
};
/* Creates or updates the service's record, unless it has these settings. Starts and stops
 * nothing. */
void service_put(struct state *state, const struct service_settings *settings);
/* Stores the policy of a workload without a count, if its child exists. */
void child_put_policy(struct state *state, const char *name, const Brood__UpdatePolicy *update,
                      bool start_first);
bool workload_has_policy(const struct workload *workload, const Brood__UpdatePolicy *update,
                         bool start_first);
/* Removes the record, and all replicas at once. Their stored states are kept for a rollback of
 * `rollout`, unless that is 0. */
void service_remove(struct state *state, const char *name, uint64_t rollout);
/* Does it have a replica that is not being removed? */
bool service_has_replicas(const struct state *state, const char *name);

#endif
