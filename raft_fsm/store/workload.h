/* workload.h — a workload: a name with a spec and an update policy. Its
 * instances are children. With `count` it is stored in a service record; without, in the record of
 * its only instance, so that a PUT writes one record (docs/design/rollouts.md). Pure. */
#ifndef BROOD_RAFT_FSM_STORE_WORKLOAD_H
#define BROOD_RAFT_FSM_STORE_WORKLOAD_H

#include "lib/model/fault.h"
#include "raft_fsm/store/services.h"

/* A spec of a workload, and the value that its record's counter had for that spec. */
struct revision {
    uint64_t number;
    struct spec *spec;
    struct lineage lineage;
};

/* Borrowed until the state changes. */
struct workload {
    const struct service_record *service; /* one of these two is NULL */
    const struct child_record *child;
    const char *name;
    struct revision newest;            /* the current spec */
    const Brood__UpdatePolicy *update; /* NULL: the defaults */
    int32_t count;                     /* or COUNT_PER_NODE; 1 if it has none */
    bool start_first, keep_count, stopped;
    bool deployed; /* false for a child that is managed by PUT alone */
    uint64_t create_index, modify_index;
};
/* The workload that a record holds. It borrows from the record. The child must be no replica. */
struct workload service_workload(const struct service_record *service);
struct workload child_workload(const struct child_record *child);
/* False if there is none, or it is being removed. A service hides a child of its name. */
bool state_workload(const struct state *state, const char *name, struct workload *workload);
/* The revision that the workload has once `spec` is stored. The counter continues if a change of
 * `count` moves the workload to the other kind of record. */
uint64_t workload_revision_for(const struct state *state, const char *name,
                               const struct spec *spec);
/* The child of that name and the replicas of that service, without surge replicas and those that
 * are being removed. The array borrows them, and the caller unrefs it. */
GPtrArray *workload_children(const struct state *state, const char *name);

/* Sets the fault for a name that state_workload does not find. Returns false, like fault_set. */
bool state_no_workload(const struct state *state, const char *name, struct fault *fault);
/* What the API shows of a workload, with all defaults of its spec. Free with message_free. */
Brood__Service *workload_describe(const struct state *state, const struct workload *workload);

/* Refuses to add or remove the `count` of a workload that is bound to its data, or to change it to
 * or from per_node: its children would get new names, which are not bound to that data. `count` is
 * ignored unless it is to be a service. */
bool workload_check_keeps_data(const struct state *state, const char *name, bool is_service,
                               int32_t count, const char *field, struct fault *fault);

#endif
