/* child_specs.h — creates children, and gives existing children a new spec. Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_CHILD_SPECS_H
#define BROOD_RAFT_FSM_CHILD_CHILD_SPECS_H

#include "lib/model/spec/parameters.h"
#include "raft_fsm/store/state.h"

/* Gives the stored child `old` a different spec. Takes ownership of `spec`, the stored form of
 * `message`. */
void child_update(struct state *state, const struct child_record *old,
                  const Brood__ChildSpec *message, struct spec *spec);
/* Gives a child the spec of its rollout, which it then shares. */
void child_change_spec(struct state *state, const struct child_record *child,
                       const struct spec *spec);
/* What a rollout or a service knows of a new child besides its spec. */
struct child_origin {
    const struct child_record *stands_in_for; /* it is the surge replica of this child; or NULL */
    const char *pinned_node;                  /* or NULL */
    struct parameters parameters;             /* of a worker's key */
    const struct stored_state *stored;        /* from before a removal that is undone; or NULL */
    bool resumes;      /* that removal is still stopping the process, which may yet hand off */
    uint64_t revision; /* of a replica whose spec is not its service's newest; else 0 */
    bool stopped;
    bool paused;    /* its schedule, if it has one */
    bool completed; /* it has run in the cluster that it was exported from */
    /* For a workload without a count that a rollout creates: see child_set_policy. */
    bool deployed, start_first;
    const Brood__UpdatePolicy *update;
};
/* Takes ownership of `spec`. If a child with that name is still being removed, the new child starts
 * once the old one has stopped. */
void child_create(struct state *state, const char *name, struct spec *spec,
                  const struct child_origin *origin);

#endif
