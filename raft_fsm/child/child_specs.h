/* child_specs.h — creates children, and gives existing children a new spec. Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_CHILD_SPECS_H
#define BROOD_RAFT_FSM_CHILD_CHILD_SPECS_H

#include "lib/model/spec/parameters.h"
#include "raft_fsm/store/revision.h"
#include "raft_fsm/store/state.h"

/* Gives the stored child the spec of the revision, which it then shares, unless it has an equal
 * one. `message` is that spec with the child's name, or NULL if the caller has not unpacked it. */
void child_update(struct state *state, const struct child_record *child,
                  const struct revision *revision, const Brood__ChildSpec *message);
/* What a rollout or a service knows of a new child besides its spec. */
struct child_origin {
    const struct child_record *stands_in_for; /* it is the surge replica of this child; or NULL */
    const char *pinned_node;                  /* or NULL */
    struct parameters parameters;             /* of a worker's key */
    bool stopped;
    bool paused;    /* its schedule, if it has one */
    bool completed; /* it has run in the cluster that it was exported from */
};
/* Its workload must exist. If a child with that name is still being removed, the new child starts
 * once the old one has stopped. */
void child_create(struct state *state, const char *name, const struct revision *revision,
                  const struct child_origin *origin);

#endif
