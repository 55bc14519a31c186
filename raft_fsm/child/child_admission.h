/* child_admission.h — checks whether a child may be created or changed. Commands use them for a
 * request, and rollouts again at each step. Each returns false and sets `fault` if the answer is
 * no. Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_CHILD_ADMISSION_H
#define BROOD_RAFT_FSM_CHILD_CHILD_ADMISSION_H

#include "raft_fsm/store/state.h"

/* Refuses a supervisor that is being removed. Accepts NULL. */
bool check_supervisor_stays(const struct supervisor_record *supervisor, const char *field,
                            struct fault *fault);
struct capacity_request {
    const char *application;
    const Brood__ApplicationSettings
        *spec;               /* set by the same command; NULL: the stored one counts */
    size_t joining, leaving; /* children */
    const char *field;       /* the field to report if there are too many children */
};
/* The supervisor exists, is not being removed, and stays within its max_children. */
bool check_supervisor_capacity(const struct state *state, const struct capacity_request *request,
                               struct fault *fault);
/* Checks LIMIT_COUPLED_CHILDREN for a supervisor with this spec and `count` children. */
bool check_coupled_children(const Brood__ApplicationSettings *spec, size_t count, const char *field,
                            struct fault *fault);
/* May a rollout or a service give this spec to that name now? max_children is not checked: surge
 * replicas and the children that are deleted last may exceed it for a while. */
bool check_child_capacity(const struct state *state, const char *name, const struct spec *spec,
                          struct fault *fault);
/* Whether `count` more children fit within the cluster's limit. */
bool check_cluster_capacity(const struct state *state, size_t count, const char *field,
                            struct fault *fault);
/* Whether a spec with this `application` may be written to `name` without `adopt`. */
bool check_stays_in_application(const struct state *state, const char *name,
                                const char *application, const char *field, struct fault *fault);
/* Refuses a replica or a surge replica, unless it is being removed. Accepts NULL. */
bool check_not_managed(const struct child_record *child, const char *field, struct fault *fault);
/* Checks that every blob in the spec exists, or is among the pending ones of `release`, which may
 * be NULL. The fault names `field`, or the artifact if NULL. */
bool check_blobs_exist(const struct state *state, const Brood__ChildSpec *spec,
                       const Brood__ApplyManifest *release, const char *field, struct fault *fault);
/* Whether a child or service may be created with this name. Does not check existing children. */
bool check_name_free(const struct state *state, const char *name, const char *field,
                     struct fault *fault);
/* Only an application's own workload may have its name. The first refuses a workload with this
 * `application`; with `is_created`, the same command creates an application called `name`. The
 * second refuses a new application. */
bool check_workload_name(const struct state *state, const char *name, const char *application,
                         bool is_created, const char *field, struct fault *fault);
bool check_application_name(const struct state *state, const char *name, const char *field,
                            struct fault *fault);
/* Refuses a new image if the cluster has nodes, and none of them could run it. The fault names
 * `field`, or the spec's own field if that is NULL. O(nodes). */
bool check_image_can_run(const struct state *state, const Brood__ChildSpec *spec, const char *field,
                         struct fault *fault);

#endif
