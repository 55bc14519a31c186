/* deployments.h — what each apply does to its children, and how far it has come. Pure.
 *
 * A deployment's number is the revision that made it. It is *active* while it is running or paused;
 * a name has a step in at most one active deployment. docs/rollouts.md has the rules. */
#ifndef BROOD_RAFT_FSM_DEPLOYMENTS_DEPLOYMENTS_H
#define BROOD_RAFT_FSM_DEPLOYMENTS_DEPLOYMENTS_H

#include "raft_fsm/state.h"

#define DEPLOYMENT(state) BROOD__DEPLOYMENT__STATE__##state
#define STEP(state) BROOD__DEPLOYMENT_STEP__STATE__##state
#define STEP_ACTION(action) BROOD__DEPLOYMENT_STEP__ACTION__##action

/* With start_first, a second child serves while the first is replaced (decision 14). */
enum __attribute__((packed)) surge {
    SURGE_NONE,
    SURGE_STARTING, /* the step's state is that of the surge replica */
    SURGE_SERVING,  /* it has passed */
};

/* One child of a deployment. */
struct step {
    struct deployment *deployment;
    char *name;
    struct spec *target;  /* NULL: the child is deleted */
    struct spec *before;  /* what a rollback returns to; NULL: there was no such child */
    uint64_t generation;  /* the child's, once it has been given `target` */
    uint64_t since_index; /* when it entered its state */
    Brood__DeploymentStep__Action action;
    Brood__DeploymentStep__State state;
    uint32_t failures; /* of processes that run `target` */
    uint16_t rule;     /* its position in the rules, plus 1; 0: it has none */
    enum surge surge;
    bool disrupts : 1; /* the change can take the child out of service */
    bool touched : 1;  /* its child has changed in the command under way */
};

/* Unlike other records it is changed in place, unless a snapshot shares it. */
struct deployment {
    gatomicrefcount references;
    Brood__Deployment *head; /* without done, total and children */
    size_t step_count, rule_count;
    struct step *steps;
    GStringChunk *names;                /* of the steps */
    size_t by_state[STEP(SKIPPED) + 1]; /* how many steps are in each state */
    size_t touched_first, touched_end;  /* no step outside of these positions is touched */
    Brood__RolloutRule **rules;
    Brood__SupervisorSpec *supervisor_before; /* NULL: it has left the supervisor as it was */
    uint64_t digest;                          /* of its manifest */
    uint64_t progress_index;                  /* from when its deadline counts */
    /* Not 0: a step waits for a child that may have no step, as head->reason explains. The value is
     * a hash of the facts behind that text. */
    uint64_t blocked_by;
    bool gradual; /* the manifest has `update`, `after` or `start_first` */
    bool changed; /* visibly, in the command under way */
};

bool deployment_is_active(const struct deployment *deployment);
/* Is it a rollback, of itself or of another one? */
bool deployment_is_rollback(const struct deployment *deployment);
/* "d-17", for g_free; and back, or 0 if it is no id. */
char *deployment_id(uint64_t number);
uint64_t deployment_number(const char *id);
/* The name that its surge replica has, if it has one. For g_free. */
char *step_surge_name(const struct step *step);
/* The name of the child by which the step is judged now: its own or its surge replica's. For
 * g_free. */
char *step_subject(const struct step *step);
/* The last entry of `failing` for its child or its surge replica, or NULL. Borrowed. */
const Brood__FailingChild *step_failure(const struct step *step);
/* "starting: not ready yet". For g_free. */
char *child_condition(const struct child_record *child);

/* Borrowed until the state changes; NULL if it is not kept. */
const struct deployment *state_deployment(const struct state *state, uint64_t number);
/* These walk until `visit` returns false: those with a number below `below`, newest first; and the
 * active ones, oldest first. */
typedef bool (*deployment_visitor)(const struct deployment *deployment, void *data);
void state_each_deployment(const struct state *state, uint64_t below, deployment_visitor visit,
                           void *data);
void state_each_active_deployment(const struct state *state, deployment_visitor visit, void *data);
/* The step of an active deployment for this child or surge replica; NULL if there is none. */
const struct step *state_step(const struct state *state, const char *name);

#endif
