/* step_index.h — finds the steps of an active rollout that need attention, without visiting the
 * others. Pure.
 *
 * Each step belongs to a set of classes, which follows from the step, its child and that child's
 * node. The index is not stored in snapshots. A search or an update costs O(log steps). */
#ifndef BROOD_RAFT_FSM_STORE_STEP_INDEX_H
#define BROOD_RAFT_FSM_STORE_STEP_INDEX_H

#include "raft_fsm/store/rollouts.h"

/* A step is *open* until it is done, failed or skipped. A *put* is any step but a deletion. */
enum step_class {
    /* A waiting step is in exactly one of these queues. The steps of one change in one queue
     * usually wait for the same reason. UP means that the child is up and has not crashed. */
    STEPS_DOWN_PRUNE = 1 << 0, /* the whole workload is removed */
    STEPS_DOWN_PUT = 1 << 1,
    STEPS_DOWN_OTHER = 1 << 2, /* it may be exempt from a rule that holds back the other steps */
    STEPS_UP_PRUNE = 1 << 3,
    STEPS_UP_SURPLUS = 1 << 4, /* the child is deleted, and its workload stays */
    STEPS_UP_STOP = 1 << 5,    /* a put that needs the availability budget of its service */
    STEPS_UP_PUT = 1 << 6,
    STEPS_UP_OTHER = 1 << 7,

    STEPS_STARTING = 1 << 8,
    STEPS_WATCHING = 1 << 9,
    STEPS_FAILED = 1 << 10,
    STEPS_OPEN_PUT = 1 << 11,
    STEPS_REPLACING = 1 << 12,    /* an open creation or update */
    STEPS_ABANDONED = 1 << 13,    /* a put that has failed or was skipped, and is not excused */
    STEPS_IN_SLOT = 1 << 14,      /* it is in progress, and counts for max_parallel */
    STEPS_HAD_SLOT = 1 << 15,     /* the same, or it has ended */
    STEPS_SURGED = 1 << 16,       /* it waits, and has a surge replica */
    STEPS_FETCHED = 1 << 17,      /* it is starting, and its child's node has the new artifacts */
    STEPS_STRANDED = 1 << 18,     /* it is starting, and child_is_stranded holds */
    STEPS_UNPLACED = 1 << 19,     /* it is starting, and no node fits its child */
    STEPS_WAS_STRANDED = 1 << 20, /* see struct step */
    STEPS_WAKING = 1 << 21,       /* see `wakes` in struct step */
    STEPS_DOUBTFUL = 1 << 22,     /* it is in progress, for a worker whose failure does not count */
    STEPS_DISRUPTING = 1 << 23,   /* it can take a replica that is not stopped out of service */
    STEPS_INHERITED = 1 << 24,    /* its child had the target already, and is not a canary */
    STEPS_IN_BATCH = 1 << 25,     /* it is in STEPS_IN_SLOT, and change_has_batches holds */

    STEPS_DOWN = STEPS_DOWN_PRUNE | STEPS_DOWN_PUT | STEPS_DOWN_OTHER,
    STEPS_UP = STEPS_UP_PRUNE | STEPS_UP_SURPLUS | STEPS_UP_STOP | STEPS_UP_PUT | STEPS_UP_OTHER,
    STEPS_WAITING = STEPS_DOWN | STEPS_UP,
    STEPS_IN_PROGRESS = STEPS_STARTING | STEPS_WATCHING,
};

/* Whether the child is unable to run for a reason other than its spec. */
bool child_is_stranded(const struct state *state, const struct child_record *child);
/* Whether the step counts for max_parallel while it is in progress. */
bool step_uses_slot(const struct step *step);
/* Whether the change replaces workers, and nobody has given it a max_parallel. It waits for a slot
 * like any other, but then takes as many as its batches need. */
bool change_has_batches(const struct change *change);
/* How many keys of such a change start at a time, once a few have passed. */
uint32_t state_key_batch_size(const struct state *state);

/* ---- Queries. The rollout must be active. Steps are borrowed from it. */

struct step_search {
    uint32_t classes;  /* a step must be in at least one of them */
    size_t first, end; /* the range of positions in the rollout */
    size_t used_slots; /* only for queues: omits the steps that then have no free slot */
};
/* Returns the first matching step and advances `search->first` past it; NULL if there is none. */
struct step *steps_next(const struct rollout *rollout, struct step_search *search);
struct step_search steps_of_rollout(const struct rollout *rollout, uint32_t classes);
struct step_search steps_of_change(const struct change *change, uint32_t classes);
bool change_has_step(const struct change *change, uint32_t classes);

/* Loops in the order of the steps. The body may change steps, but not add or remove them. */
#define EACH_STEP(each, rollout, classes)                                                          \
    EACH_FOUND_STEP (each, rollout, steps_of_rollout(rollout, classes))
#define EACH_STEP_OF_CHANGE(each, change, classes)                                                 \
    EACH_FOUND_STEP (each, (change)->rollout, steps_of_change(change, classes))
#define EACH_FOUND_STEP(each, rollout, search)                                                     \
    for (struct step_search each##_at = (search); each##_at.classes != 0; each##_at.classes = 0)   \
        for (struct step * each; (each = steps_next(rollout, &each##_at)) != NULL;)

/* The first change after `after` (NULL: any) with a step in one of the classes, or NULL. */
const struct change *change_next_with_step(const struct rollout *rollout,
                                           const struct change *after, uint32_t classes);
#define EACH_CHANGE_WITH_STEP(each, rollout, classes)                                              \
    for (const struct change *each = NULL;                                                         \
         (each = change_next_with_step(rollout, each, classes)) != NULL;)

/* The number of steps in STEPS_IN_SLOT. */
size_t rollout_used_slots(const struct rollout *rollout);
/* The changes to which canaries may apply, in order: those of on-demand services, those with
 * canaries, and those that have lost all their puts. Borrowed until steps are added or removed. */
GPtrArray *rollout_canary_changes(const struct rollout *rollout);

/* ---- Maintenance, private to raft_fsm/. */

/* Builds the index of a rollout, and replaces any that it has. Cost: O(steps + changes). */
void step_index_build(const struct state *state, struct rollout *rollout);
/* The same after steps were inserted or removed, without looking at the children of the others.
 * `origins` has the previous position of each step, or STEP_IS_NEW. */
#define STEP_IS_NEW SIZE_MAX
void step_index_rearrange(const struct state *state, struct rollout *rollout,
                          const size_t *origins);
/* Accepts NULL. */
void step_index_free(struct step_index *index);
/* To be called after a step has changed. Does nothing if its rollout has no index. */
void step_index_update(const struct state *state, const struct step *step);
/* To be called after the child `name` was stored or removed, or its node was lost or returned. */
void step_index_update_child(const struct state *state, const char *name);
/* Whether the index of an active rollout agrees with one that is built now. */
bool step_index_is_current(const struct state *state, const struct rollout *rollout);

#endif
