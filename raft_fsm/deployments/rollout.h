/* rollout.h — what the files on deployments share. A `struct deployment` or `struct step` that is
 * not const comes from deployment_edit. */
#ifndef BROOD_RAFT_FSM_DEPLOYMENTS_ROLLOUT_H
#define BROOD_RAFT_FSM_DEPLOYMENTS_ROLLOUT_H

#include "raft_fsm/commands/apply_internal.h"
#include "raft_fsm/deployments/deployments_internal.h"

#define REASON_ROLLBACK "a rollback was requested"

/* ---- deploy.c: from a manifest to a deployment */
/* Does it leave its children to the deployment, instead of changing all of them at once? */
bool manifest_is_gradual(const Brood__ApplyManifest *command);
bool check_deployment_room(const struct state *state, const Brood__ApplyManifest *command,
                           struct fault *fault);
/* Before any child is changed: sets result->deployment to the one that carries out result->plan.
 * That is a new one, unless the same manifest is being deployed or has been. */
void deployment_of_manifest(struct state *state, const Brood__ApplyManifest *command,
                            struct apply_result *result);
/* What a rollback returns to: the last generation that ran well, or the current one if none that is
 * kept did. A reference. */
struct spec *child_last_good_spec(const struct state *state, const struct child_record *child);
/* Can going from one spec to the other take the child out of service? */
bool change_disrupts(const struct spec *from, const struct spec *to);
/* The head of a deployment that the command under way makes. */
Brood__Deployment *deployment_head_new(const struct state *state,
                                       const Brood__UpdatePolicy *update);
/* Takes ownership of a new deployment, and aborts those that have one of its children. */
void deployment_begin(struct state *state, struct deployment *deployment);

/* ---- deployment_requests.c */
bool check_deployment_request(const struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result);
void apply_deployment_request(struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result);
/* After a recovery: what the older copy was rolling out may have been taken back since. */
void deployments_pause_all(struct state *state);

/* ---- rollout.c: the steps */
/* After each command: takes each deployment that it has touched as far as it can go. */
void deployments_advance(struct state *state);
void apply_deployment_timeout(struct state *state, const Brood__DeploymentTimeout *command,
                              struct apply_result *result);
void step_enter(struct state *state, struct step *step, Brood__DeploymentStep__State next);
/* Changes `target` or `before` of a step in an active deployment; `spec` may be NULL. */
void step_set_spec(struct state *state, struct spec **place, const struct spec *spec);
/* Removes its surge replicas, and leaves all other children as they are. */
void rollout_end(struct state *state, struct deployment *deployment, Brood__Deployment__State end,
                 const char *reason);
/* Makes the steps lead back to `before`, and restores the supervisor's `settings` (or NULL). */
void rollout_reverse(struct state *state, struct deployment *deployment,
                     Brood__SupervisorSpec *settings);
/* The same for an active deployment, which will then end as rolled_back. */
void rollout_roll_back(struct state *state, struct deployment *deployment, const char *reason);
/* Starts the children that a supervisor with `on_limit: stop_all` has stopped along with a failed
 * step. */
void rollout_restart_siblings(struct state *state, const struct deployment *deployment);
/* A job is there to complete. It is never rolled back, which would run the former one again. */
bool step_is_job(const struct step *step);

/* ---- rollout_pacer.c: whether a waiting step may begin */
struct pacer {
    const struct state *state;
    const struct deployment *deployment;
    size_t busy;         /* steps that count for max_parallel */
    size_t open;         /* steps that have not ended, other than deletions */
    bool moving;         /* some step has begun and not ended */
    bool failed;         /* some step has */
    GHashTable *missed;  /* group or stem → its members that are missed; a cache */
    char *reason;        /* why the first blocked step waits; NULL: none is blocked */
    uint64_t blocked_by; /* the same as a hash: see struct deployment */
};
enum pacer_decision { PACER_GO, PACER_WAIT, PACER_NEVER };
void pacer_open(struct pacer *pacer, const struct state *state,
                const struct deployment *deployment);
/* After PACER_GO the caller must begin the step. */
enum pacer_decision pacer_may_begin(struct pacer *pacer, const struct step *step);
/* The part of that which protects the service, for a step that has begun and not stopped its child
 * yet. */
enum pacer_decision pacer_may_stop(struct pacer *pacer, const struct step *step,
                                   const struct child_record *child);
void pacer_close(struct pacer *pacer);
/* Must a surge replica pass before this step may touch its child? */
bool step_needs_surge(const struct step *step, const struct child_record *child);

#endif
