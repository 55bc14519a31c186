/* rollouts.h — what an apply, a rollback or a request to a service changes, and how far it has
 * come. docs/reference/rollouts.md has the rules. Pure.
 *
 * A rollout has a *change* for each workload that it concerns, which says what should
 * run there and what ran before. Its *steps*, one for each child that has to change or to be
 * watched, are derived from the changes, and derived again when one is amended.
 *
 * A rollout's number is the index that made it. It is *active* while it is running or paused;
 * a name has a change, or a step, in at most one active rollout of each layer. */
#ifndef BROOD_RAFT_FSM_STORE_ROLLOUTS_H
#define BROOD_RAFT_FSM_STORE_ROLLOUTS_H

#include "lib/model/manifest/manifest.h"
#include "raft_fsm/store/revision.h"
#include "raft_fsm/store/workloads.h"

#define ROLLOUT(state) BROOD__ROLLOUT__STATE__##state
#define ROLLOUT_KIND(kind) BROOD__ROLLOUT__KIND__##kind
#define HALT(cause) BROOD__ROLLOUT__HALT__##cause
#define STEP(state) BROOD__ROLLOUT_STEP__STATE__##state
#define STEP_ACTION(action) BROOD__ROLLOUT_STEP__ACTION__##action

/* An *operation* is a scaling, restart or reload. It changes no child's spec, so it can
 * run beside a release. A new rollout supersedes others in its own layer and in the next. */
enum layer { LAYER_RELEASE, LAYER_OPERATION, LAYERS };

/* With start_first, a second child serves while the first is replaced (docs/design/rollouts.md). */
enum __attribute__((packed)) surge {
    SURGE_NONE,
    SURGE_STARTING, /* the step's state is that of the surge replica */
    SURGE_SERVING,  /* it has passed */
};

/* One child of a rollout. */
struct step {
    struct change *change;
    char *name;
    uint64_t since_index; /* when it entered its state */
    uint32_t release;     /* that of its child, once this has been given the target */
    uint32_t failures;    /* of processes that run the target */
    uint8_t action;       /* Brood__RolloutStep__Action */
    uint8_t state;        /* Brood__RolloutStep__State */
    enum surge surge;
    bool disrupts : 1;     /* it can take the child out of service */
    bool trusted : 1;      /* it cannot, and the previous spec ran well: it passes unwatched */
    bool was_stranded : 1; /* no node fitted the child even before it began */
    bool touched : 1;      /* its child has changed in the command under way */

    /* Only for workers: see rollout/worker_trial.h. */
    bool counts : 1;     /* its failure counts against the target */
    bool excused : 1;    /* it was skipped because it says nothing about the target */
    bool wakes : 1;      /* it tries the target on a sleeper, or on the temporary key */
    bool has_failed : 1; /* it counted, but is excused unless other keys fail too */
};

/* What a change has done with its target so far. Unlike the steps, it is never derived again. */
struct canary_state {
    GTree *canaries; /* the names that got the target before the promotion; NULL: none */
    bool is_limited; /* update.canary applies, because running replicas are replaced */
    bool withholds;  /* it has had more to do than its canaries, so it needs a promotion */
    bool has_begun;  /* a child has been given a target that is not known to work */
    bool has_passed; /* a child has passed */

    /* Only for on-demand services. */
    bool uses_sleeper; /* no awake worker was healthy, so the target is tried on a sleeper */
    bool lacks_proof;  /* the target should be tried, but no key has passed with it */
    uint32_t sleepers_tried, keys_passed, keys_failed;
};

/* One workload of a rollout. The spec of `to` is its *target*. */
struct change {
    struct rollout *rollout;
    char *name;
    struct revision *to;   /* NULL: it is removed */
    struct revision *from; /* what a rollback returns to; NULL: there was nothing of this name */
    Brood__EntryRule *initial; /* for entry_initial_state; NULL if all children begin to run */
    /* Governs its steps, and includes the rollout's pace. It belongs to the rollout. */
    const Brood__UpdatePolicy *update;
    size_t first_step, step_count; /* its part of the rollout's steps */
    struct canary_state canary_state;
    Brood__DownloadProgress *download; /* see rollout/release_downloads.h; or NULL */
    /* The release lists it, but changes none of its children. It has no steps, and does not hold
     * the name: state_change does not find it. */
    bool unchanged;
    /* The release includes the workload only because it uses a secret. Each child keeps its spec,
     * even one that an aborted release has left. */
    bool only_secrets;
    bool tries_secrets;    /* its target uses a new value of the rollout: see secret_store.h */
    bool repeats_job;      /* it is a job that others await, and has to complete with that value */
    bool was_unproven;     /* a manifest lists it, and it is new or had not run well */
    bool fails_at_timeout; /* max_failures is a first release's default, which is for crashes */
    bool adopts;           /* other children that have its replicas' names become replicas */
    bool was_stopped;      /* so what a rollback creates is stopped too */
    bool has_no_fallback;  /* a child has failed with the very spec that this rollback returns to */
};

/* Unlike other records it is changed in place, unless a snapshot shares it. */
struct rollout {
    gatomicrefcount references;
    Brood__Rollout *head; /* without done, total and children */
    size_t change_count, step_count;
    struct change *changes;
    struct step *steps;
    GStringChunk *names;                /* of the changes and steps */
    size_t by_state[STEP(SKIPPED) + 1]; /* how many steps are in each state */
    size_t touched_first, touched_end;  /* no step outside of these positions is touched */
    struct step_index *index;           /* see step_index.h; NULL unless it is active */
    GPtrArray *policies;                /* Brood__UpdatePolicy *, shared by its changes */
    GPtrArray *supervisors_before; /* Brood__ApplicationSettings *: of those that it has changed */
    char **order;    /* the manifest's children, if their order matters to a supervisor; or NULL */
    uint64_t digest; /* of its manifest */
    char *token;     /* the id of the token that began or last resumed it; or NULL */
    uint64_t progress_index;    /* the index from which its deadline counts */
    uint64_t ended_steady_ms;   /* head->ended_at in steady time */
    uint64_t end_index;         /* 0 while it is active */
    uint64_t successor, undoes; /* the numbers of head->superseded_by and head->rollback_of; or 0 */
    /* Not 0: a step waits for a child that may have no step, as head->reason explains. The value is
     * a hash of the facts behind that text. */
    uint64_t blocked_by;
    /* A command has done as much work as it may. Further steps, or its rollback, wait for a
     * RolloutTimeout, which the leader sends at its next tick. */
    bool is_deferred;
    bool changed; /* visibly, by the current command */
};

/* The spec that decides whom the change belongs to; NULL if it has none. Borrowed. */
static inline struct spec *change_spec(const struct change *change)
{
    return revision_spec(change->to ?: change->from);
}

/* Whether `after` governs its steps, and whether they begin with a surge replica. */
bool change_follows_order(const struct change *change);
bool change_starts_first(const struct change *change);

/* What the step gives to its child; NULL if it deletes it. Borrowed. */
struct spec *step_target(const struct step *step);
/* Whether `spec` is the step's target, and has yet to prove that it works. */
bool step_is_testing(const struct step *step, const struct spec *spec);
/* Whether it is a release other than a rollback or a removal. */
static inline bool rollout_deploys(const struct rollout *rollout)
{
    Brood__Rollout__Kind kind = rollout->head->kind;
    return kind == ROLLOUT_KIND(APPLY) || kind == ROLLOUT_KIND(SECRETS);
}
/* Whether it is a restart or a reload. These change no spec, so there is nothing to roll back. */
static inline bool rollout_keeps_specs(const struct rollout *rollout)
{
    Brood__Rollout__Kind kind = rollout->head->kind;
    return kind == ROLLOUT_KIND(RESTART) || kind == ROLLOUT_KIND(RELOAD);
}
static inline enum layer rollout_layer(const struct rollout *rollout)
{
    bool operates = rollout->head->kind == ROLLOUT_KIND(SCALE) || rollout_keeps_specs(rollout);
    return operates ? LAYER_OPERATION : LAYER_RELEASE;
}
/* Whether the step updates, restarts or watches a worker. */
bool step_is_of_worker(const struct step *step);
/* Whether the child `name` was given the change's target ahead of the promotion. */
bool canary_includes(const struct change *change, const char *name);
/* Whether it is waiting, starting or being watched. */
bool step_is_open(const struct step *step);
/* The name of its child's service, or NULL. Borrowed. */
const char *step_service(const struct step *step);
/* How long an active one may go without progress: the longest deadline_ms of the steps that have
 * begun, or else of those that wait. Cost: O(changes with such steps). */
int64_t rollout_deadline_ms(const struct rollout *rollout);
/* Whether it, or one of its entries, belongs to this application. */
bool rollout_concerns(const struct rollout *rollout, const char *application);
/* Whether it has only created things, and has nothing left to do but watch them. */
bool rollout_only_watches(const struct rollout *rollout);
/* How much longer than deadline_ms the rollout may go without progress at present, because
 * processes of earlier specs are using their time to stop. Cost: O(starting steps). */
uint64_t rollout_grace_ms(const struct state *state, const struct rollout *rollout);
/* Whether the node of a child that it has replaced has yet to admit the new process. Cost: O(steps
 * that are starting). */
bool rollout_awaits_admission(const struct state *state, const struct rollout *rollout);
bool rollout_is_active(const struct rollout *rollout);
/* Its change for this workload, or NULL. Borrowed. Cost: O(changes). */
const struct change *rollout_find_change(const struct rollout *rollout, const char *name);
bool rollout_is_rollback(const struct rollout *rollout);
/* The rollback that has superseded the rollout in order to undo it, or NULL. Borrowed. */
const struct rollout *rollout_rollback(const struct state *state, const struct rollout *rollout);
/* Whether the rollout's token has been revoked, or has expired by `at_ms` (since 1970). */
bool rollout_token_has_ended(const struct state *state, const struct rollout *rollout,
                             uint64_t at_ms);
/* The id of a rollout, such as "shop@9" or "restart-1148", for g_free. One that is not kept has
 * only its number. */
char *rollout_id(const struct state *state, uint64_t number);
/* The number of the kept rollout that has this id, or carries out this release; otherwise 0. */
uint64_t rollout_number(const struct state *state, const char *id);
/* The name of the child by which the step is evaluated now: its own or its surge replica's. For
 * g_free. */
char *step_subject(const struct step *step);
/* The last entry of `failing` for its child or its surge replica, or NULL. Borrowed. */
const Brood__FailingChild *step_failure(const struct step *step);
/* "starting: not ready yet". For g_free. */
char *child_condition(const struct child_record *child);

/* Borrowed until the state changes; NULL if it is not kept. */
const struct rollout *state_rollout(const struct state *state, uint64_t number);
/* Loops (walk.h) over those with a number below `below`, newest first; and over the active ones,
 * oldest first. */
#define EACH_ROLLOUT(each, state, below) EACH_RECORD(rollout, each, walk_rollouts(state, below))
#define EACH_ACTIVE_ROLLOUT(each, state) EACH_RECORD(rollout, each, walk_active_rollouts(state))
struct record_walk walk_rollouts(const struct state *state, uint64_t below);
struct record_walk walk_active_rollouts(const struct state *state);
/* The active change for this workload, and the active step for this child or surge replica, or
 * NULL. Without a layer, the release's is preferred, except to an operation's step in progress. */
const struct change *state_change(const struct state *state, const char *name);
const struct change *state_change_in(const struct state *state, enum layer layer, const char *name);
const struct step *state_step(const struct state *state, const char *name);
const struct step *state_step_in(const struct state *state, enum layer layer, const char *name);

/* The state in which the change creates the child `name`. An entry's initial_state applies only to
 * a new workload. */
Brood__InitialState__Kind change_initial_state(const struct change *change, const char *name);
/* Whether the child is not to run, and its entry's initial_state says so too. The rollout then
 * neither retries it nor fails because of it. */
bool change_expects_idle(const struct change *change, const struct child_record *child);

#endif
