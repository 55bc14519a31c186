/* rollback.h — plans and begins the return of applications to earlier releases. The plan is the
 * difference between the present workloads and the content of the target release. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_ROLLBACK_H
#define BROOD_RAFT_FSM_ROLLOUT_ROLLBACK_H

#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/applications.h"

/* What a request for a rollback will do. It is valid until the state changes. */
struct rollback {
    /* A new rollout, whose `supervisors_before` holds the settings to restore; or NULL. */
    struct rollout *draft;
    /* Without a draft, an existing rollout fulfils the request. It either has to be reversed, or is
     * already rolling back, or has been rolled back. */
    const struct rollout *existing;
    bool reverses;
    GPtrArray *targets; /* Brood__RollbackTarget *, one for each application */
    GArray *undone;     /* uint64_t: the stored rollouts whose remaining work the draft cancels */
};
void rollback_clear(struct rollback *rollback);
#define rollback_autoclear __attribute__((cleanup(rollback_clear)))

/* The part of a rollback that concerns one application. */
struct rollback_part {
    const struct application *application;
    const Brood__ReleaseRecord *from;
    const Brood__ReleaseRecord *to; /* NULL: the time before its first release */
    /* The names of the workloads to return; NULL: all. If one rollout is undone, each name maps to
     * its struct change there, and otherwise to NULL. */
    GHashTable *only;
    bool keeps_settings; /* those of the supervisor */
    bool retries;        /* also start and await replicas that are down */
};
/* Appends a target that names the two releases. It belongs to the rollback. */
Brood__RollbackTarget *rollback_add_target(struct rollback *rollback,
                                           const struct rollback_part *part);
/* Adds the part's target, and adds its changes to the draft. Returns false with a fault if a
 * workload cannot return. Cost: O(entries and children of the application). */
bool rollback_add_part(const struct state *state, struct rollback *rollback,
                       const struct rollback_part *part, struct fault *fault);
/* Whether states of the workload are kept for undoing its removal by this rollout. */
bool removal_has_states(const struct state *state, const char *workload, uint64_t rollout);
/* Begins the draft, and takes it out of `rollback`. Returns the number of the rollout. */
uint64_t rollback_begin(struct state *state, struct rollback *rollback);

#endif
