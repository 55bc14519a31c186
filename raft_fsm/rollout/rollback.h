/* rollback.h — plans and begins rollbacks. A rollback is a new rollout, and a new release, whose
 * revisions are earlier ones. It supersedes the rollouts that it undoes. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_ROLLBACK_H
#define BROOD_RAFT_FSM_ROLLOUT_ROLLBACK_H

#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/rollouts.h"

/* What a request for a rollback will do. It is valid until the state changes. */
struct rollback {
    struct rollout *draft; /* a new rollout, or NULL */
    /* Without a draft: the requested rollback, which is under way, or a rollout that has already
     * been rolled back. */
    const struct rollout *existing;
    GPtrArray *targets;  /* Brood__RollbackTarget *, one for each application */
    GPtrArray *settings; /* Brood__ApplicationSettings *: those that the draft restores */
    GArray *undone;      /* uint64_t: the stored rollouts whose remaining work the draft cancels */
};
void rollback_init(struct rollback *rollback);
void rollback_clear(struct rollback *rollback);
#define rollback_autoclear __attribute__((cleanup(rollback_clear)))

/* The part of a rollback that concerns one application. */
struct rollback_part {
    const struct application *application;
    const struct release *from;
    const struct release *to; /* NULL: no kept release has those specs */
    /* The workloads to return; NULL: all. A name's value is the struct change to undo, or NULL. */
    GHashTable *only;
    bool retries; /* also start and await replicas that are down */
};
/* Appends a target that names the two releases. It belongs to the rollback. */
Brood__RollbackTarget *rollback_add_target(struct rollback *rollback,
                                           const struct rollback_part *part);

/* These add targets, and add changes to the draft. They return false with a fault if a workload
 * cannot return. Cost: O(entries and children of the applications).
 *
 * The first returns an application to the content of a release. The second does that for each
 * application of a rollout, but only returns its changes to their `from`. It cannot fail if the
 * rollout is a release in progress. */
bool rollback_to_release(const struct state *state, struct rollback *rollback,
                         const struct rollback_part *part, struct fault *fault);
bool rollback_of_rollout(const struct state *state, struct rollback *rollback,
                         const struct rollout *undone, struct fault *fault);

/* Whether the rollout, which may be NULL, is active, and holds all that its rollback needs. A
 * removal frees its names at once, so it does not count. */
bool rollout_is_in_progress(const struct rollout *rollout);

/* Begins the draft, and takes it out of `rollback`. Returns the number of the rollout. */
uint64_t rollback_begin(struct state *state, struct rollback *rollback);
/* Begins the rollback of a release in progress that has a failed step. The current command must not
 * have begun a rollout. */
void rollback_after_failure(struct state *state, const struct rollout *failed);

#endif
