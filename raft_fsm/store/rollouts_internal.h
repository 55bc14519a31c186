/* rollouts_internal.h — how rollouts are stored and changed. Private to raft_fsm/. */
#ifndef BROOD_RAFT_FSM_STORE_ROLLOUTS_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_ROLLOUTS_INTERNAL_H

#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/state_internal.h"

/* The trees are sets of struct rollout, by number. */
struct rollouts {
    GTree *all; /* owns them */
    GTree *active, *blocked;
    GTree *ended;    /* ordered by end time instead */
    GTree *removals; /* the ended removals that can still be undone, by end time */
    GTree *touched;  /* those that the current command may have allowed to advance */
    /* Of active ones, hashed by name; the iteration order is never used. */
    GHashTable *changes[LAYERS], *steps[LAYERS];
    GHashTable *numbers;               /* the ids that name a release → uint64_t */
    size_t ended_bytes, removed_count; /* the latter counts the changes of `removals` */
    uint64_t acting;                   /* the one that is changing children just now; 0: none */
};
struct rollouts *rollouts_new(void);
void rollouts_free(struct rollouts *rollouts);
/* The number of active changes and steps. */
size_t rollouts_count_names(const struct rollouts *rollouts);

/* A rollout that is not stored yet is a *draft*. This one takes ownership of `head`. */
struct rollout *rollout_new(Brood__Rollout *head);
/* The id of a rollout that is not a release, for g_free. */
char *rollout_plain_id(const Brood__Rollout *head);
/* Names a draft after the first of its releases, if it has any. A kept rollout of a removed
 * application that had such a name gets its plain id. */
void rollout_name_after_releases(struct state *state, struct rollout *draft);
/* Appends a copy of `change` to a draft, with its own name, messages and references. Invalidates
 * pointers to the draft's other changes. `update` may be NULL for the defaults. */
struct change *rollout_add_change(struct rollout *rollout, const struct change *change);
/* A deep copy, which a change may take ownership of. */
struct canary_state canary_state_copy(const struct canary_state *canary_state);
/* Adds a copy of the name, unless it is present. */
void canary_add(struct canary_state *canary_state, const char *name);
/* Gives the change a copy of `update` (NULL: the defaults), overridden by the rollout's pace. */
void change_set_update(struct change *change, const Brood__UpdatePolicy *update);
/* Appends a copy of `step` to the steps of a change, which must be the rollout's last steps.
 * Invalidates pointers to other steps. */
struct step *change_add_step(struct change *change, const struct step *step);
struct step *change_step(const struct change *change, size_t position);
DEFINE_RECORD_REF(rollout_ref, struct rollout)
/* Accepts NULL. */
void rollout_unref(struct rollout *rollout);

/* Takes ownership of a draft, and invalidates pointers to its changes and steps. If it is active,
 * none of its names may have a change or a step yet. */
void state_load_rollout(struct state *state, struct rollout *rollout);
/* Between these two calls a stored rollout is like a draft: its changes' specs and its steps may
 * be replaced, and state_change and state_step do not find them. */
void rollout_detach(struct state *state, struct rollout *rollout);
void rollout_attach(struct state *state, struct rollout *rollout);
/* Inserts a copy of `step` before the step at `offset` in `step.change`, or removes that step. */
struct step_splice {
    struct step step;
    size_t offset;
    bool removes;
};
/* Applies an array of struct step_splice to an active rollout: at most one for each change, in
 * the order of the changes. The other steps are only moved, which invalidates pointers to them. */
void rollout_splice_steps(struct state *state, struct rollout *rollout, const GArray *splices);
/* Returns the stored rollout for editing. Invalidates earlier pointers to it, its changes and
 * its steps. An active rollout is advanced after the command. */
struct rollout *rollout_edit(struct state *state, const struct rollout *rollout);
/* The same for one of its changes or steps. */
struct change *change_edit(struct state *state, const struct change *change);
struct step *step_edit(struct state *state, const struct step *step);
/* For a step of a stored rollout. These maintain its counts and its range of touched steps.
 * The caller updates the step index. */
void step_set_state(struct step *step, Brood__RolloutStep__State next);
void step_touch(struct step *step);
/* Stamps modify_index and adds an event. */
void rollout_announce(struct state *state, struct rollout *rollout, const char *type);
/* Changes state and reason, with an event named after the state. */
void rollout_enter(struct state *state, struct rollout *rollout, Brood__Rollout__State next,
                   const char *reason);
void rollout_set_blocked(struct state *state, struct rollout *rollout, uint64_t blocked_by);
/* Deletes the specs of a workload from all releases and rollouts, except from a rollout that is
 * changing it, and see purge_spares. Invalidates pointers to them. Cost: O(stored changes). */
void rollouts_erase_workload(struct state *state, const char *name, const struct spec *own);
/* Deletes the ended rollouts that exceed the limits, and the specs of workloads whose removal
 * can no longer be undone. */
void rollouts_trim(struct state *state);

/* Whether the target is a job without a schedule, which is expected to complete. */
bool change_is_job(const struct change *change);
/* Whether it only stores new secrets for the next run of such a job. */
bool change_starts_no_run(const struct change *change);
/* Whether the spec is a job that a rollback must leave in place of `goal`, because it would
 * otherwise run or remove a job. Restoring a schedule or a permanent child repeats no work. Either
 * may be NULL. */
bool spec_is_irreversible(const struct spec *spec, const struct spec *goal);
bool change_is_irreversible(const struct change *change);
/* Does an apply need `child` to complete, although it is stopped? */
bool change_has_stopped_job(const struct change *change, const struct child_record *child);
/* Whether the child is a server process that has exited successfully. A port or a readiness check
 * distinguishes a transient server from a job. */
bool child_is_completed_server(const struct child_record *child);
/* Whether such a server exited before its spec had run well. */
bool child_has_quit(const struct state *state, const struct child_record *child);

/* The first invariant that does not hold, or NULL. */
const char *rollouts_check_invariants(const struct state *state);

#endif
