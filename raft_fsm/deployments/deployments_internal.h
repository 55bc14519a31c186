/* deployments_internal.h — how deployments are stored and changed. Private to raft_fsm/. */
#ifndef BROOD_RAFT_FSM_DEPLOYMENTS_DEPLOYMENTS_INTERNAL_H
#define BROOD_RAFT_FSM_DEPLOYMENTS_DEPLOYMENTS_INTERNAL_H

#include "raft_fsm/deployments/deployments.h"
#include "raft_fsm/state_internal.h"

/* The trees are sets of struct deployment, by number. */
struct deployments {
    GTree *all; /* owns them */
    GTree *active, *blocked;
    GTree *ended;      /* this one by the time of their end */
    GTree *touched;    /* those that the command under way may have allowed to advance */
    GHashTable *steps; /* of active ones, hashed by name; the iteration order is never used */
    size_t gradual;    /* active ones */
    size_t ended_bytes;
    uint64_t acting; /* the one that is changing children just now; 0: none */
};
struct deployments *deployments_new(void);
void deployments_free(struct deployments *deployments);

/* Takes ownership of `head`, copies the rules, and has room for `step_max` steps. */
struct deployment *deployment_new(Brood__Deployment *head, Brood__RolloutRule *const *rules,
                                  size_t rule_count, size_t step_max);
/* Appends a copy of `step`, with a name and references of its own. */
struct step *deployment_add_step(struct deployment *deployment, const struct step *step);
struct deployment *deployment_ref(const struct deployment *deployment);
void deployment_unref(struct deployment *deployment);

/* Takes ownership. If it is active, none of its names may have a step yet. */
void state_load_deployment(struct state *state, struct deployment *deployment);
/* Returns the stored deployment for changing; pointers to it and its steps from before are void. An
 * active one is advanced after the command. */
struct deployment *deployment_edit(struct state *state, const struct deployment *deployment);
/* The same for one of its steps. */
struct step *step_edit(struct state *state, const struct step *step);
/* For a step of a stored deployment: they keep its counts and its range of touched steps. */
void step_set_state(struct step *step, Brood__DeploymentStep__State next);
void step_touch(struct step *step);
/* Stamps modify_index and adds an event. */
void deployment_announce(struct state *state, struct deployment *deployment, const char *type);
/* Changes state and reason, with an event named after the state. */
void deployment_enter(struct state *state, struct deployment *deployment,
                      Brood__Deployment__State next, const char *reason);
void deployment_set_blocked(struct state *state, struct deployment *deployment,
                            uint64_t blocked_by);
/* Forgets the ended ones that exceed the limits. */
void deployments_trim(struct state *state);

/* Is it ready, and not about to be stopped? Accepts NULL. */
bool child_serves(const struct child_record *child);
/* The same, and with its newest spec. */
bool child_is_up(const struct child_record *child);
/* Is it a service that should serve, and does not? */
bool child_is_missed(const struct child_record *child);
/* Is it a service that has exited with success before its spec was proven? A port or a readiness
 * check tells a transient service from a job. */
bool child_has_quit(const struct child_record *child);
/* Before a child's record is replaced; one of the two is NULL if it is created or removed. */
void deployments_note_child(struct state *state, const struct child_record *old,
                            const struct child_record *next);

/* deployment_snapshot.c. `children` are those of the same snapshot, and are restored first. The
 * other two return what is wrong, or NULL. */
void deployment_append(GByteArray *bytes, const struct deployment *deployment,
                       const struct name_set *children);
const char *deployment_restore(struct state *state, const Brood__SnapshotDeployment *message);
const char *deployments_check_invariants(const struct state *state);

#endif
