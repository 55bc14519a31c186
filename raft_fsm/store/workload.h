/* workload.h — a workload: a name with a spec, an update policy and earlier revisions. Its
 * instances are children. With `count` it is stored in a service record; without, in the record of
 * its only instance, so that a PUT writes one record (decision 44). Pure.
 *
 * Whether a generation *ran well* is recorded in its lineage: when all of its children have passed
 * a deployment that ended with it in place, when it is written by a PUT, or when a process of it
 * has been seen to live for ten minutes outside of any deployment. The record is withdrawn only
 * for a scheduled job, when a run of that generation has failed and none has succeeded. */
#ifndef BROOD_RAFT_FSM_STORE_WORKLOAD_H
#define BROOD_RAFT_FSM_STORE_WORKLOAD_H

#include "lib/model/fault.h"
#include "raft_fsm/store/history.h"

/* Borrowed until the state changes. */
struct workload {
    const struct service_record *service; /* one of these two is NULL */
    const struct child_record *child;
    const char *name;
    struct generation newest;          /* that of the record: see also workload_latest */
    const Brood__UpdatePolicy *update; /* NULL: the defaults */
    int32_t count;                     /* or COUNT_PER_NODE; 1 if it has none */
    bool start_first, stopped;
    bool deployed; /* false for a child that is managed by PUT alone */
    uint64_t create_index, modify_index;
};
/* The workload that a record holds. It borrows from the record. The child must be no replica. */
struct workload service_workload(const struct service_record *service);
struct workload child_workload(const struct child_record *child);
/* False if there is none, or it is being removed. A service hides a child of its name. */
bool state_workload(const struct state *state, const char *name, struct workload *workload);
/* The revision that the next one will follow, for generation_release; zeroed if there is none. It
 * differs from `newest` if revisions are pending, or while a change of `count` leaves two records.
 */
struct generation workload_latest(const struct state *state, const char *name);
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

/* Whether the newest generation is recorded as having run well, or a current process proves it. */
bool workload_ran_well(const struct state *state, const struct workload *workload);
/* Is it recorded that the child's spec has run well? */
bool child_ran_well(const struct state *state, const struct child_record *child);
/* Records that the newest generation has run well, if `spec` is its spec. */
void workload_record_good_run(struct state *state, const char *name, const struct spec *spec);
/* Before a child's record is replaced: records a long run before the evidence is gone. */
void workloads_note_child(struct state *state, const struct child_record *old,
                          struct child_record *next);

/* Are two specs the same, apart from their secrets? Either may be NULL. */
bool spec_is_same_release(const struct spec *a, const struct spec *b);
/* `spec` with the changes of secrets that lead from `from` to `to`. A new reference. */
struct spec *spec_follow_secrets(const struct spec *spec, const struct spec *from,
                                 const struct spec *to);

/* A return of a service or child to an earlier spec. */
struct spec_return {
    const char *name;
    const struct spec *undone; /* the spec that is rolled back; may be NULL */
    const struct spec *spec;   /* what it returns to */
    uint64_t number;           /* the generation that `spec` was */
    uint64_t failed;           /* a failed deployment whose secrets are rolled back too; or 0 */
};
/* The spec to run after the rollback: `spec`, plus the secrets that were changed separately since.
 * If only secrets have changed since, they are rolled back instead. Returns a new reference. */
struct spec *workload_return_spec(const struct state *state, const struct spec_return *request);

#endif
