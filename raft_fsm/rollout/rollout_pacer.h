/* rollout_pacer.h — plans what a running rollout does next. A step may begin after the entries
 * that it names, within max_parallel (for keys, usually a batch) and the number of canaries, as far
 * as the availability budget allows, and if the new process has a node. Pure: the pacer never
 * changes the state.
 *
 * A plan is a sequence of actions and a conclusion. The caller carries out each action before it
 * asks for the next, because an action can use up the room on a node that the next one needs. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_ROLLOUT_PACER_H
#define BROOD_RAFT_FSM_ROLLOUT_ROLLOUT_PACER_H

#include "raft_fsm/store/rollouts.h"

struct pacer_action {
    enum {
        PACER_BEGIN, /* the waiting step */
        PACER_SKIP,  /* the waiting step, because something that it needs has failed */
        PACER_STOP,  /* the child of the starting step, whose new artifacts have arrived */
    } kind;
    size_t position;                       /* of the step in its rollout */
    const struct node_record *destination; /* to book for the child that is stopped; or NULL */
};

enum pacer_outcome {
    PACER_CONTINUES,
    PACER_NEEDS_PROMOTION,
    PACER_SUCCEEDED,
    PACER_STRANDED, /* only children that cannot run on any node are left */
};

struct pacer_conclusion {
    enum pacer_outcome outcome;
    char *reason;         /* why the first blocked step waits, for g_free; NULL: none is blocked */
    const char *unplaced; /* the name of that step, if it waits for a node that fits. Borrowed */
    uint64_t blocked_by;  /* see struct rollout */
};

/* Begins a plan for an active rollout. No step may be added or removed until it is closed. */
struct pacer *pacer_open(const struct state *state, const struct rollout *rollout);
/* Sets the next action, or returns false if there is none. */
bool pacer_next(struct pacer *pacer, struct pacer_action *action);
/* Frees the pacer, after pacer_next has returned false or a PACER_BEGIN. */
struct pacer_conclusion pacer_close(struct pacer *pacer);

/* Whether a surge replica must pass before this step may touch its child, which may be NULL. */
bool step_needs_surge(const struct state *state, const struct step *step,
                      const struct child_record *child);

#endif
